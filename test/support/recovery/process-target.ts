/** Provides tsetcd or etcd processes for the client recovery tests, optionally behind proxies. */
import { execFile } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '../../../src/client/index.ts';
import { type ServerKind, ProcessCluster } from '../cluster.ts';
import { command, freePorts, MemberProcess, referenceBin } from '../member.ts';
import { type RouteName, startRoute } from '../net/route.ts';
import { sleep } from '../wait.mjs';
import type { Target, TargetOptions } from './target.ts';

export async function startProcessTarget(
  kind: ServerKind,
  routeName: RouteName,
  { members: count, flags, hasRelays, hasEtcdProxies }: TargetOptions,
): Promise<Target & { heal(): Promise<void> }> {
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const cluster = await ProcessCluster.start({ kinds: Array<ServerKind>(count).fill(kind), args });
  const { members } = cluster;
  const first = cluster.member(0);
  const direct = members.map(({ endpoint }) => endpoint);
  const route = await startRoute(routeName, direct, { hasRelays, reference: hasEtcdProxies });
  const { endpoints } = route;
  let isFrozen = false;
  return {
    endpoints,
    route,
    losesLeasesWithAuth: routeName === "etcd's proxy",
    connect: (options) => connect({ ...options, endpoints }),
    connectDirectly: (options) => connect({ ...options, endpoints: cluster.member(count - 1).endpoint }),
    stop: async () => void (await cluster.member(0).stop('SIGKILL')),
    async start(how) {
      const [clientPort = 0] = await freePorts(1);
      members[0] = how === 'hidden' ? new MemberProcess({ ...first.options, clientPort }) : first;
      await members[0].start();
    },
    async freeze() {
      first.child?.kill('SIGSTOP');
      isFrozen = true;
      if (routeName !== "etcd's proxy") return;
      // Resume the member after a while, since etcd's proxy never fails over from a suspended member.
      await sleep(6000);
      first.child?.kill('SIGCONT');
    },
    /** Lets a suspension or a link's fault last for some seconds, and then ends it. */
    async heal() {
      if (isFrozen || (route.proxies.length > 1 && hasRelays)) await sleep(7000);
      first.child?.kill('SIGCONT');
      for (const relay of route.relays) relay.heal();
    },
    async restore(snapshot, bumpRevision) {
      const { dataDir, initialCluster, peerPort } = first.options;
      writeFileSync(`${dataDir}.db`, snapshot);
      rmSync(dataDir, { recursive: true });
      const [tool = '', ...words] = kind === 'etcd' ? [join(referenceBin, 'etcdutl')] : [...command, 'util'];
      await promisify(execFile)(tool, [
        ...[...words, 'snapshot', 'restore', `${dataDir}.db`, '--name=m0', `--data-dir=${dataDir}`],
        ...[`--initial-cluster=${initialCluster}`, `--initial-advertise-peer-urls=http://127.0.0.1:${peerPort}`],
        ...(bumpRevision > 0 ? [`--bump-revision=${bumpRevision}`, '--mark-compacted'] : []),
      ]);
    },
    async close() {
      await route.close();
      await cluster.remove();
    },
  };
}
