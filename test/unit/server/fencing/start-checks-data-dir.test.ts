// Tests the start-up checks that reject a copy of a running member's data directory.
import { describe, expect, it } from 'vitest';
import { utf8Bytes, utf8Text } from '../../../../src/base/bytes.ts';
import { otherInitialPeerUrls } from '../../../../src/server/bootstrap/existing-cluster.ts';
import { checkJoinData } from '../../../../src/server/bootstrap/join-data.ts';
import { checkDataStart } from '../../../../src/server/fencing/start-checks.ts';
import { type BootstrapOptions, refuseStartIf } from '../../../../src/server/bootstrap/bootstrap-options.ts';
import { computeClusterId, formatIdAsHex } from '../../../../src/server/membership/ids.ts';
import { formatMemberJson, type ClusterMember } from '../../../../src/server/membership/member-json.ts';
import type { RemoteClusterSource } from '../../../../src/server/membership/remote-cluster.ts';
import { configFromArgs } from '../bootstrap/harness.ts';
import { type LogFields } from '../../../../src/base/log.ts';
import { withReason } from '../../../support/error-reason.ts';

const memberOf = (id: bigint, url: string): ClusterMember => ({
  id,
  name: `m${id}`,
  peerUrls: [url],
  clientUrls: [],
  isLearner: false,
});
const one = memberOf(1n, 'http://10.0.0.1:2380');
const two = memberOf(2n, 'http://10.0.0.2:2380');
const own = { memberId: 1n, clusterId: computeClusterId([1n, 2n]) };

interface Case {
  readonly members?: readonly ClusterMember[];
  /** The IDs of the running members, by peer URL. */
  readonly running?: Readonly<Record<string, bigint>>;
  /** The current member list, as the peers report it. */
  readonly now?: readonly ClusterMember[];
  readonly args?: readonly string[];
  readonly found?: typeof own;
  readonly asked?: string[];
  /** The member IDs that this member's store lists as removed. */
  readonly removed?: readonly bigint[];
  readonly warned?: unknown[];
}

async function start(
  { members = [one, two], running = {}, now, args = [], found, asked = [], removed = [], warned = [] }: Case,
  me = own,
): Promise<void> {
  const remote: Partial<RemoteClusterSource> = {
    members: (urls) =>
      Promise.resolve(now === undefined ? undefined : (asked.push(...urls), { clusterId: me.clusterId, members: now })),
    findRunningUrl: ({ memberId }, urls) =>
      Promise.resolve((asked.push(...urls), urls.find((url) => running[url] === memberId))),
  };
  const config = configFromArgs(args);
  const join = found === undefined ? config.join : { endpoints: [], user: '', passwordFile: '', found };
  const entries = members.map((m) => [utf8Bytes(formatIdAsHex(m.id)), utf8Bytes(formatMemberJson(m))]);
  const backend = {
    entries: (bucket: string) => (bucket === 'members' ? entries : []),
    get: (_bucket: string, key: Uint8Array) =>
      removed.some((id) => formatIdAsHex(id) === utf8Text(key)) ? key : undefined,
  };
  const log = { warn: (_: string, fields?: LogFields) => warned.push(fields?.['event']) };
  const options = {
    config: { ...config, join },
    remote,
    backend,
    paths: { dataDir: 'copy' },
    log,
  } as unknown as BootstrapOptions;
  checkJoinData(options, me);
  refuseStartIf(await checkDataStart(options, me, otherInitialPeerUrls(config)));
}

describe('checkDataStart with a copied data directory', () => {
  it('refuses to start while the original member runs at its old or a new address', async () => {
    await expect(start({ running: { 'http://10.0.0.1:2380': 1n } })).rejects.toThrow(
      withReason('dataDirCopied', 'member 1', 'http://10.0.0.1:2380', 'and copy '),
    );
    const moved = memberOf(1n, 'http://10.0.0.9:2380');
    await expect(start({ now: [moved, two], running: { 'http://10.0.0.9:2380': 1n } })).rejects.toThrow(
      withReason('dataDirCopied'),
    );
  });

  it('allows the start if nothing, or a different member, answers at the original address', async () => {
    await start({});
    await start({ now: [one, two], running: { 'http://10.0.0.1:2380': 2n } });
  });

  it('allows the start if forced, if fencing is skipped, or as a sole member without --join', async () => {
    const running = { 'http://10.0.0.1:2380': 1n };
    await start({ running, args: ['--force-new-cluster'] });
    await start({ running, args: ['--unsafe-skip-fencing'] });
    await start({ running, members: [one] });
    await expect(start({ running, members: [one], args: ['--join=10.0.0.1'] })).rejects.toThrow(
      withReason('dataDirCopied'),
    );
  });

  it('does not probe an address that this process listens on', async () => {
    const asked: string[] = [];
    await start({ asked, args: ['--listen-peer-urls=http://10.0.0.1:2380'], running: { 'http://10.0.0.1:2380': 1n } });
    expect(asked).toEqual([]);
  });
});

describe('checkDataStart after a restore as a single member, while the cluster serves', () => {
  const original = { ...one, clientUrls: ['http://10.0.0.1:2379'] };
  it.each([
    { at: 'the original', peerPort: 12380, clientPort: 12379, isRefused: false },
    { at: 'the original', peerPort: 2380, clientPort: 2379, isRefused: false },
    { at: 'a closed port', peerPort: 12380, clientPort: 12379, advertises: 'http://10.0.0.1:12379', isRefused: false },
    // A load balancer in front of the member, which maps its ports.
    { at: 'a closed port', peerPort: 12380, clientPort: 12379, isRefused: true },
    { at: 'a closed port', peerPort: 2380, clientPort: 12379, advertises: 'http://10.0.0.1:12379', isRefused: true },
    { at: 'a closed port', peerPort: 12380, clientPort: 2379, advertises: 'http://localhost:2379', isRefused: true },
    { at: 'this process', peerPort: 12380, clientPort: 12379, isRefused: true },
  ])(
    'with $at at the advertised URL, and ports $peerPort and $clientPort, refuses: $isRefused',
    async ({ at, peerPort, clientPort, advertises = original.clientUrls[0], isRefused }) => {
      const remote: Partial<RemoteClusterSource> = {
        members: async ([url]) =>
          url === two.peerUrls[0] || at === 'the original' ? { clusterId: 7n, members: [original, two] } : undefined,
        serves: async (_clusterId, [url]) => url,
        isStoppedAt: async () => at === 'a closed port',
      };
      const config = configFromArgs([
        `--initial-advertise-peer-urls=${one.peerUrls[0]}`,
        `--advertise-client-urls=${advertises}`,
        `--listen-peer-urls=http://0.0.0.0:${peerPort}`,
        `--listen-client-urls=http://0.0.0.0:${clientPort}`,
      ]);
      const backend = { entries: () => [[utf8Bytes('1'), utf8Bytes(formatMemberJson(one))]] };
      const options = { config, remote, backend, paths: { dataDir: 'copy' } } as unknown as BootstrapOptions;
      const refusal = await checkDataStart(options, own, two.peerUrls, { isRestoredAlone: true });
      expect(refusal?.reason).toBe(isRefused ? 'restoredBesideCluster' : undefined);
    },
  );
});

describe('checkDataStart with --join', () => {
  const alone = { memberId: 1n, clusterId: computeClusterId([1n]) };

  it('refuses to start if the same member answers at a --join endpoint', async () => {
    await expect(start({ members: [one], found: alone }, alone)).rejects.toThrow(
      withReason('dataDirCopied', 'endpoints of --join'),
    );
  });

  it('rejects the data of a different single-member cluster', async () => {
    // Both IDs are 0 if the contacted member rejects the login.
    for (const found of [
      { memberId: 2n, clusterId: 7n },
      { memberId: 0n, clusterId: 0n },
    ])
      await expect(start({ members: [one], found }, alone)).rejects.toThrow(
        withReason('dataOfAnotherCluster', 'copy', '--join'),
      );
  });

  it('allows the first member of a cluster that others have since joined', async () => {
    for (const found of [
      { memberId: 2n, clusterId: 7n },
      { memberId: 0n, clusterId: 0n },
    ])
      await start({ found }, alone);
  });

  it('allows a member that has already joined, whoever now answers at the endpoint', async () => {
    await start({ found: { memberId: 2n, clusterId: 7n } });
    await start({ found: { memberId: 2n, clusterId: own.clusterId } });
    // Member IDs are derived from URLs, so a new cluster at the same address may reuse this member's ID.
    await start({ found: { memberId: 1n, clusterId: 7n } });
  });
});

describe('checkDataStart after a forced new cluster', () => {
  const args = [
    '--name=m1',
    '--initial-advertise-peer-urls=http://10.0.0.1:2380',
    '--initial-cluster=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380',
    '--initial-cluster-state=existing',
  ];

  it('refuses to start if the former cluster expects a new member at this address', async () => {
    await expect(start({ members: [one], now: [two, memberOf(3n, 'http://10.0.0.1:2380')], args })).rejects.toThrow(
      withReason('memberReplaced', 'http://10.0.0.1:2380', 'copy', 'member 1'),
    );
  });

  it('rejects a replaced member even when it is started with bootstrap flags', async () => {
    const now = [two, memberOf(3n, 'http://10.0.0.1:2380')];
    await expect(start({ members: [one], now, args: args.slice(0, -1) })).rejects.toThrow(withReason('memberReplaced'));
  });

  it('only warns if the peers expect a member that was already removed here', async () => {
    for (const members of [[one], [one, two]]) {
      const warned: unknown[] = [];
      await start({ members, now: [two, memberOf(3n, 'http://10.0.0.1:2380')], removed: [3n], args, warned });
      expect(warned).toEqual(['clusterPossiblyRebootstrapped']);
    }
  });

  it('allows the start if no new member is expected at this address', async () => {
    await start({ members: [one], args });
    for (const now of [[one, two], [two], [two, memberOf(3n, 'http://10.0.0.3:2380')]])
      await start({ members: [one], now, args });
  });
});
