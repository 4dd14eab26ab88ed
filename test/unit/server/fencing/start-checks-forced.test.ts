// Tests that a member checks for running peers when it starts with --force-new-cluster, or for the first time after a
// rescue (which forces a new cluster offline).
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { type LogFields, silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { type BootstrapOptions, refuseStartIf } from '../../../../src/server/bootstrap/bootstrap-options.ts';
import { checkForcedStart } from '../../../../src/server/fencing/start-checks.ts';
import { formatIdAsHex } from '../../../../src/server/membership/ids.ts';
import { formatMemberJson, type ClusterMember } from '../../../../src/server/membership/member-json.ts';
import type { RemoteClusterSource } from '../../../../src/server/membership/remote-cluster.ts';
import { configFromArgs } from '../bootstrap/harness.ts';
import { mentioning, withReason } from '../../../support/error-reason.ts';

const url = (id: bigint): string => `http://127.0.0.1:${id}`;
const member = (id: bigint): ClusterMember => ({
  id,
  name: `m${id}`,
  peerUrls: [url(id)],
  clientUrls: [`http://127.0.0.1:${id}1`],
  isLearner: false,
});
const all = [1n, 2n, 3n].map(member);

interface Case {
  readonly flags?: readonly string[];
  /** The members that were removed by forcing a new cluster, if no client has written since. */
  readonly forcedOut?: readonly ClusterMember[];
  readonly serving?: string | undefined;
  /** The member list, as the peers report it. */
  readonly now?: readonly ClusterMember[];
  /** The address that this member advertises. */
  readonly at?: string;
  /** The address at which the peers reach this member. */
  readonly reached?: string;
  /** The peers that respond, with or without a leader. */
  readonly running?: readonly bigint[];
  /** The peers that are still starting, and have not read their data yet. */
  readonly starting?: readonly bigint[];
  /** This member's own member list. */
  readonly known?: readonly ClusterMember[];
  readonly remote?: Partial<RemoteClusterSource>;
  readonly dataDir?: string;
  /** The disk that holds the `member` directory. */
  readonly disk?: MemoryDisk;
  /** Collects the log lines. */
  readonly said?: unknown[];
}

function newDisk(): MemoryDisk {
  const disk = new MemoryDisk(new RealClock());
  disk.mkdir('member', 0o700);
  return disk;
}

function start(how: Case): Promise<void> {
  const { flags = ['--force-new-cluster'], serving = url(2n), now = all, at = url(1n), reached = at } = how;
  const { running = [2n, 3n], starting = [], known = all } = how;
  const remote: Partial<RemoteClusterSource> = {
    isStartingAt: (urls) => Promise.resolve([reached, ...starting.map(url)].some((u) => urls.includes(u))),
    serves: (_, urls) => Promise.resolve(urls.find((u) => u === serving)),
    members: (urls) =>
      Promise.resolve(running.some((id) => urls.includes(url(id))) ? { clusterId: 7n, members: now } : undefined),
    ...how.remote,
  };
  const entries = known.map((m) => [utf8Bytes(formatIdAsHex(m.id)), utf8Bytes(formatMemberJson(m))]);
  const backend = { entries: (bucket: string) => (bucket === 'members' ? entries : []) };
  const config = { ...configFromArgs(flags), initialAdvertisePeerUrls: [at], dataDir: how.dataDir ?? '/data' };
  const log = { ...silentLog, info: (_: string, fields?: LogFields) => void how.said?.push(fields?.['event']) };
  const own = { memberId: 1n, clusterId: 7n, forcedOut: how.forcedOut ?? [] };
  const { disk = newDisk() } = how;
  return checkForcedStart(
    { config, remote, backend, log, disk, paths: { memberDir: 'member' } } as unknown as BootstrapOptions,
    own,
  ).then(refuseStartIf);
}

it('checkForcedStart rejects --force-new-cluster while other members are serving', async () => {
  await expect(start({})).rejects.toThrow(withReason('othersServing', url(2n), '--force-new-cluster'));
});

const nobody = { serving: 'nobody', running: [] };
const rescued: Case = { flags: [], forcedOut: all.slice(1) };

it('checkForcedStart rejects a rescued member while peers serve, and names the pre-rescue copy', async () => {
  await expect(start(rescued)).rejects.toThrow(
    withReason('othersServingAfterRescue', url(2n), ' /data.before-rescue,'),
  );
  await expect(start({ ...rescued, serving: 'nobody', running: [3n] })).rejects.toThrow(withReason('quorumPossible'));
  await expect(start({ ...rescued, now: all.slice(1) })).rejects.toThrow(withReason('othersServingWithoutMember'));
});

it('checkForcedStart detects running peers even if the store or member list omits them', async () => {
  await expect(start({ ...rescued, known: all.slice(0, 1) })).rejects.toThrow(withReason('othersServingAfterRescue'));
  await expect(start({ ...rescued, known: all.slice(0, 1), serving: 'nobody', running: [3n] })).rejects.toThrow(
    withReason('quorumPossible'),
  );
  await expect(start({ ...rescued, running: [] })).rejects.toThrow(withReason('othersServingAfterRescue'));
});

it('checkForcedStart rejects a rescued member if its peers bootstrapped again without data', async () => {
  const now = all.map((m) => ({ ...m, clientUrls: [] }));
  await expect(start({ ...rescued, now })).rejects.toThrow(
    withReason('othersServingWithoutData', '--force-new-cluster'),
  );
});

it.each([{}, rescued])(
  'checkForcedStart keeps refusing when the peers become unreachable, until overridden',
  async (how) => {
    const disk = newDisk();
    await expect(start({ ...how, disk })).rejects.toThrow(
      expect.objectContaining({
        reason: expect.stringMatching(/^(othersServing|quorumPossible)/),
        message: mentioning('--force-new-cluster'),
      }),
    );
    const later = { ...how, ...nobody, disk };
    await expect(start(later)).rejects.toThrow(withReason('othersRanEarlier', '--unsafe-skip-fencing'));
    await start({ ...later, flags: ['--force-new-cluster', '--unsafe-skip-fencing'] });
    await expect(start(later)).resolves.toBeUndefined();
    // A normal start in the cluster also clears the record that peers were seen running.
    await expect(start({ ...how, disk })).rejects.toThrow();
    await start({ flags: [], disk });
    await expect(start(later)).resolves.toBeUndefined();
  },
);

it('checkForcedStart passes once the peers seen running are stopped, even if another is down', async () => {
  const disk = newDisk();
  await expect(start({ disk, serving: 'nobody', running: [2n] })).rejects.toThrow(withReason('quorumPossible'));
  const stopped = (id: bigint): Case => ({
    ...nobody,
    disk,
    remote: { isStoppedAt: (urls) => Promise.resolve(urls.every((u) => u === url(id))) },
  });
  await expect(start(stopped(3n))).rejects.toThrow(withReason('othersRanEarlier'));
  // Without --force-new-cluster, the start is still rejected, since the peers may only be restarting.
  await expect(start({ ...rescued, ...stopped(2n) })).rejects.toThrow(withReason('othersRanEarlier'));
  await start(stopped(2n));
  expect(disk.list('member')).toEqual(['force-flag']);
});

it('checkForcedStart refuses to start on a version 1 others-ran marker file', async () => {
  const disk = newDisk();
  const note = disk.open('member/others-ran', { write: true, create: true });
  note.write(readFileSync(join(import.meta.dirname, '../../../data/stores/others-ran-1.txt')), 0);
  note.close();
  await expect(start({ ...rescued, ...nobody, disk })).rejects.toThrow(withReason('othersRanEarlier'));
});

it('checkForcedStart refuses a flag that stayed while the cluster grew, until a start without it', async () => {
  const disk = newDisk();
  await start({ ...nobody, disk, known: [member(1n)] });
  await expect(start({ ...nobody, disk })).rejects.toThrow(withReason('forceFlagLeft', 'cluster rescue'));
  await start({ flags: [], disk });
  await expect(start({ ...nobody, disk })).resolves.toBeUndefined();
});

it.each([
  ['after an interrupted forced start', all, all],
  ['while the member stays alone', all, [member(1n)]],
  ['after a member was added that never started', [member(1n)], [member(1n), { ...member(2n), name: '' }]],
])('checkForcedStart accepts the flag again %s', async (_, before, after) => {
  const disk = newDisk();
  await start({ ...nobody, disk, known: before });
  await expect(start({ ...nobody, disk, known: after })).resolves.toBeUndefined();
});

it('checkForcedStart reads a version 1 force-flag marker file', async () => {
  const disk = newDisk();
  const note = disk.open('member/force-flag', { write: true, create: true });
  note.write(readFileSync(join(import.meta.dirname, '../../../data/stores/force-flag-1.txt')), 0);
  note.close();
  await expect(start({ ...nobody, disk })).rejects.toThrow(withReason('forceFlagLeft'));
  await expect(start({ ...nobody, disk, known: all.slice(0, 2) })).resolves.toBeUndefined();
});

it('checkForcedStart names the pre-rescue WAL copy in its error if --wal-dir is set', async () => {
  for (const dataDir of ['/data', '/data/', '/data.before-rescue', '/data.before-rescue.2/'])
    await expect(start({ ...rescued, flags: ['--wal-dir=/wal'], dataDir })).rejects.toThrow(
      withReason('othersServingAfterRescue', ' /data.before-rescue,', '--wal-dir', '/data.before-rescue.wal'),
    );
});

it('checkForcedStart names the right pre-rescue copy when a copy was itself rescued', async () => {
  const disk = newDisk();
  disk.mkdir('/data.before-rescue.before-rescue', 0o700);
  await expect(start({ ...rescued, disk, dataDir: '/data.before-rescue' })).rejects.toThrow(
    withReason('othersServingAfterRescue', ' /data.before-rescue.before-rescue,'),
  );
});

it('checkForcedStart rejects a member reachable at its old address, whatever it advertises', async () => {
  await expect(start({ at: 'http://localhost:2380', reached: url(1n) })).rejects.toThrow(
    withReason('othersServing', '--force-new-cluster'),
  );
});

it('checkForcedStart logs that it is checking the other members', async () => {
  const said: unknown[] = [];
  await start({ serving: 'nobody', running: [], said });
  expect(said).toEqual(['checkingOtherMembers']);
});

it('checkForcedStart runs all its peer probes concurrently', async () => {
  const asked = new Set<string>();
  let answer: (() => void) | undefined;
  const together = new Promise<void>((resolve) => (answer = resolve));
  const ask = async (what: string): Promise<void> => {
    asked.add(what);
    if (asked.size === 3) answer?.();
    await together;
  };
  await start({
    serving: 'nobody',
    running: [],
    remote: {
      serves: () => ask('serves').then(() => undefined),
      members: () => ask('members').then(() => undefined),
      isStartingAt: () => ask('starts').then(() => false),
    },
  });
  expect([...asked].sort()).toEqual(['members', 'serves', 'starts']);
});

const [own, second, third] = all as [ClusterMember, ClusterMember, ClusterMember];
it.each<[string, Case]>([
  ['one of two others runs', { ...nobody, running: [3n] }],
  ['one of two others starts', { ...nobody, starting: [3n] }],
  ['the second of two runs', { ...nobody, running: [2n], known: [own, second] }],
  ['a learner runs', { ...nobody, running: [2n], known: [own, { ...second, isLearner: true }] }],
])('checkForcedStart refuses with quorumPossible when %s', async (_, how) => {
  await expect(start(how)).rejects.toThrow(withReason('quorumPossible'));
});

it.each<[string, Case]>([
  ['without --force-new-cluster', { flags: [] }],
  ['when nobody else runs', nobody],
  ['after a rescue when nobody else runs', { ...rescued, ...nobody }],
  [
    'when the running peers and this member are not a majority',
    { ...nobody, running: [3n], known: [...all, member(4n)] },
  ],
  [
    'when a learner runs, which has no vote',
    { ...nobody, running: [3n], known: [own, second, { ...third, isLearner: true }] },
  ],
  [
    'when the only running peer was restarted with an empty directory',
    { ...nobody, running: [3n], now: all.map((m) => ({ ...m, clientUrls: [] })) },
  ],
  ['when the only running peer has removed this member', { ...nobody, running: [2n], now: all.slice(1) }],
  ['of a copy at another address', { at: url(9n) }],
  ['of a member that its peers have removed', { now: all.slice(1) }],
])('checkForcedStart allows a start %s', async (_, how) => {
  await expect(start(how)).resolves.toBeUndefined();
});
