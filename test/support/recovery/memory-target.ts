/** Provides a cluster of in-memory members for the client recovery tests in `table.ts`. */
import { Code, errors, RpcError } from '../../../src/api/status.ts';
import { silentLog } from '../../../src/base/log.ts';
import { Client } from '../../../src/client/client.ts';
import { sleepOrCancel } from '../../../src/client/timers.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { restoreSnapshot } from '../../../src/server/offline/restore.ts';
import { buildEmbeddedConfig } from '../../../src/server/start/embedded.ts';
import { TestClusterMember } from '../../../src/testing/cluster-member.ts';
import { TestLeaseClock } from '../../../src/testing/lease-clock.ts';
import { TestMemberChannel } from '../../../src/testing/member-channel.ts';
import { waitForStableLeaderInProcess } from '../net/stable-leader.ts';
import { until } from '../wait.mjs';
import type { LoginOptions, Target, TargetOptions } from './target.ts';

export async function startMemoryTarget({ members: count, flags, commonName }: TargetOptions): Promise<Target> {
  const [clock, leaseClock] = [new RealClock(), new TestLeaseClock()];
  const names = Array.from({ length: count }, (_, i) => `m${i}`);
  const peerUrl = (name: string): string => `http://127.0.0.1:${2380 + names.indexOf(name)}`;
  const initialCluster = names.map((name) => `${name}=${peerUrl(name)}`).join();
  const configure = (name: string): ReturnType<typeof buildEmbeddedConfig> => {
    const peers = { 'initial-cluster': initialCluster, 'initial-advertise-peer-urls': peerUrl(name) };
    const config = buildEmbeddedConfig({ name, url: 'http://127.0.0.1:0', flags: { ...flags, ...peers } });
    return {
      ...config,
      clientTls: { ...config.clientTls, clientCertAuth: commonName !== undefined },
      listenPeerUrls: [],
    };
  };
  const members: TestClusterMember[] = [];
  const create = (name: string): TestClusterMember =>
    new TestClusterMember({ config: configure(name), listen: false, clock, leaseClock, members });
  members.push(...names.map(create));
  const channels: TestMemberChannel[] = [];
  let isHidden = false;

  const connect = (endpoints: string[], options: LoginOptions, isDirect: boolean): Client =>
    new Client({
      ...options,
      endpoints,
      connect: ({ text }) => {
        const member = (): TestClusterMember => members[names.indexOf(text)]!;
        const reach = (): TestClusterMember['server'] =>
          member().state === 'serving' && (isDirect || !isHidden) ? member().server : undefined;
        const channel = new TestMemberChannel(text, clock, reach, () => undefined);
        channels.push(channel);
        if (commonName !== undefined && !isDirect) presentCertificate(commonName, channel);
        return silenceWhile(() => member().isIsolated, channel);
      },
    });
  const start = async (how?: 'hidden'): Promise<void> => {
    isHidden = how === 'hidden';
    for (const member of members) if (member.state === 'stopped') await member.start();
    await until('the members to serve', () => members.every(({ state }) => state === 'serving'));
  };
  await start();
  await waitForStableLeaderInProcess(members.map(({ server }) => server!.member));
  return {
    endpoints: [],
    connect: (options) => connect(names, options, false),
    connectDirectly: (options) => connect(names.slice(-1), options, true),
    start,
    async stop() {
      const stopped = members[0]!.stop();
      for (const channel of channels) channel.dropIfUnreachable();
      await stopped;
    },
    freeze: async () => void (members[0]!.isIsolated = true),
    async restore(snapshot, bumpRevision) {
      const { disk } = (members[0] = create('m0'));
      const file = disk.open('snapshot.db', { write: true, create: true });
      file.write(snapshot, 0);
      file.close();
      const cluster = {
        name: 'm0',
        initialCluster,
        initialAdvertisePeerUrls: peerUrl('m0'),
        initialClusterToken: 'etcd-cluster',
      };
      const files = { path: 'snapshot.db', dataDir: configure('m0').dataDir, walDir: '', skipHashCheck: false };
      await restoreSnapshot(
        { disk, clock, log: silentLog, storageLog: silentLog, lockTimeoutMs: 0 },
        { ...cluster, ...files, bumpRevision, markCompacted: bumpRevision > 0 },
      );
    },
    close: async () => void (await Promise.all(members.map(async (member) => member.stop()))),
  };
}

function presentCertificate(commonName: string, channel: TestMemberChannel): void {
  const [unary, stream] = [channel.unary.bind(channel), channel.stream.bind(channel)];
  const caller = { peer: { address: 'in-process', commonName, viaGateway: false } };
  channel.unary = (method, request, options) => unary(method, request, { ...options, ...caller });
  channel.stream = (method, options) => stream(method, { ...options, ...caller });
}

/**
 * Makes the channel's member look suspended: calls end only by their timeout, signal or keepalive,
 * and streams deliver nothing.
 */
function silenceWhile(isFrozen: () => boolean, channel: TestMemberChannel): TestMemberChannel {
  const [unary, stream] = [channel.unary.bind(channel), channel.stream.bind(channel)];
  channel.unary = async (method, request, options) => {
    if (!isFrozen()) return unary(method, request, options);
    await sleepOrCancel(options?.timeoutMs ?? 6000, options?.signal);
    throw new RpcError(
      options?.timeoutMs === undefined
        ? { code: Code.Unavailable, message: 'keepalive failed' }
        : errors.contextDeadlineExceeded,
    );
  };
  channel.stream = (method, options) => {
    const inner = stream(method, options);
    const outer: typeof inner = {
      send: (request) => isFrozen() || inner.send(request),
      halfClose: () => inner.halfClose(),
      cancel: () => inner.cancel(),
      pause: () => inner.pause(),
      resume: () => inner.resume(),
      onMessage: undefined,
      // The inner stream holds back an early end until it has a listener.
      set onEnd(listener) {
        inner.onEnd = listener && ((status) => isFrozen() || listener(status));
      },
    };
    inner.onMessage = (message) => isFrozen() || outer.onMessage?.(message);
    return outer;
  };
  return channel;
}
