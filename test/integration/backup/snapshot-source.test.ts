// Tests which member a backup is taken from, and that incomplete snapshots are rejected.
import { createHash } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { StatusResponse } from '../../../src/api/gen/etcdserverpb.ts';
import { KV, Maintenance } from '../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { Backup } from '../../../src/api/gen/tsetcdpb.ts';
import { Code, errors, RpcError, type Status } from '../../../src/api/status.ts';
import type { Manifest } from '../../../src/backup/catalog.ts';
import { fetchSnapshotFromBestMember } from '../../../src/backup/snapshot-source.ts';
import { ParsedFlags } from '../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../src/commands/cli/flags/globals.ts';
import { CommandInvocation } from '../../../src/commands/cli/invocation.ts';
import { clientRootCommand } from '../../../src/commands/client-commands.ts';
import { ScriptedMember } from '../commands/scripted-member.ts';
import { captureOutput, type CapturedOutput } from '../../unit/commands/capture-output.ts';
import { reasonOf } from '../../../src/base/error-with-reason.ts';
import { OperationError } from '../../../src/base/operation-error.ts';
import { exitCodeFor } from '../../../src/commands/process/exit.ts';
import { clusterAccess, createReporter } from '../../../src/commands/cluster/engine-access.ts';

const content = Buffer.alloc(1024, 'x');
const hash = createHash('sha256').update(content).digest();
const whole = Buffer.concat([content, hash]);

let open: ScriptedMember[];
let said: CapturedOutput;
beforeEach(() => {
  open = [];
  said = captureOutput();
});
afterEach(async () => {
  said.restore();
  await Promise.all(open.map((m) => m.close()));
});

/** Starts a fake member that streams `pieces` as its snapshot. With `breaksOff`, the stream then fails. */
async function member(
  status: MessageInit<StatusResponse>,
  pieces: readonly Uint8Array[],
  breaksOff = false,
): Promise<ScriptedMember> {
  const one = await ScriptedMember.start();
  open.push(one);
  return one
    .on(Maintenance.status, () => ({ version: '3.7.1', leader: 1n, ...status }))
    .onStream(Maintenance.snapshot, () => ({
      messages: pieces.map((blob, i) => ({ blob, version: i === 0 ? '3.7.1' : '' })),
      ...(breaksOff ? { end: errors.corrupt } : {}),
    }));
}
const header = (memberId: number, revision = 5000, clusterId = 0xcn) => ({
  header: { clusterId, memberId: BigInt(memberId), revision },
});

/** A full backup on which a differential backup can be based. */
const since: Manifest = {
  ...{
    format: 1,
    name: 'etcd-20260102T030405Z-0000000a.db',
    time: '',
    timeMs: 0,
    clusterId: 'c',
    memberId: '1',
    host: 'h',
  },
  ...{ version: '3.7.1', revision: 7, bytes: 1000, sha256: '' },
};

function take(...members: readonly ScriptedMember[]): Promise<{ taken: unknown; written: string[] }> {
  return takeSince(undefined, ...members);
}

async function takeSince(
  whole: Manifest | undefined,
  ...members: readonly ScriptedMember[]
): Promise<{ taken: unknown; written: string[] }> {
  const flags = new ParsedFlags(allGlobalFlags);
  flags.parse([`--endpoints=${members.map((m) => m.endpoint).join(',')}`]);
  const inv = new CommandInvocation(
    { name: 'tsetcd', root: clientRootCommand, globals: allGlobalFlags, env: {} },
    { spec: clientRootCommand, parents: [] },
    flags,
  );
  const got: string[] = [];
  const taken = await fetchSnapshotFromBestMember(
    { cluster: clusterAccess(inv), reporter: createReporter(inv) },
    (bytes) => void got.push(`${bytes.length}`),
    () => void got.push('again'),
    new AbortController().signal,
    7n,
    async () => whole,
  ).catch((error: Error) => [
    error instanceof OperationError ? exitCodeFor(error) : undefined,
    reasonOf(error) ?? error.message,
  ]);
  return { taken, written: got };
}

it('backup prefers an up-to-date follower, then the leader, then lagging members or learners', async () => {
  const learner = await member({ ...header(4), isLearner: true }, [], true);
  const behind = await member(header(5, 3999), [], true);
  const leader = await member(header(1), [], true);
  const follower = await member(header(2, 4000), [], true);
  const { taken, written } = await take(learner, behind, leader, follower);
  const order = [follower, leader, learner, behind].map((m) => m.endpoint);
  // Each failure is logged as a warning, except the last, which becomes the command's error.
  expect(said.err.split('\n')).toEqual([
    ...order.slice(0, -1).map((e) => `${e}: etcdserver: corrupt cluster; trying another member`),
    '',
  ]);
  expect([taken, written]).toEqual([
    [undefined, 'etcdserver: corrupt cluster'],
    ['again', 'again', 'again'],
  ]);
});

it('backup uses a leaderless member only as a last resort, with a warning', async () => {
  const alone = await member({ ...header(3), leader: 0n }, [whole]);
  const leader = await member(header(1, 4990), [whole]);
  expect((await take(alone, leader)).taken).toMatchObject({ memberId: '1' });
  expect(said.err).toBe('');
  expect((await take(alone)).taken).toMatchObject({ memberId: '3', leaderless: true });
  expect(said.err).toBe(`${alone.endpoint}: it has no leader, so the newest writes may be missing from its snapshot\n`);
});

it('a backup from a learner that has a leader is not marked as leaderless', async () => {
  const learner = (await member({ ...header(4), isLearner: true }, [whole])).on(KV.range, () => {
    throw new RpcError(errors.notSupportedForLearner);
  });
  const { taken } = await take(learner);
  expect(taken).toMatchObject({ memberId: '4' });
  expect(taken).not.toHaveProperty('leaderless');
});

it.each([
  ['returns a timeout error', errors.timeout],
  ['resets the stream', { code: Code.Canceled, message: 'stream terminated by RST_STREAM' }],
])('backup uses a member that cannot reach its leader as a last resort, when it %s', async (_what, status) => {
  const late = (await member(header(2), [whole])).on(KV.range, () => {
    throw new RpcError(status);
  });
  const leader = await member(header(1), [whole]);
  expect((await take(late, leader)).taken).toMatchObject({ memberId: '1' });
  expect((await take(late)).taken).toMatchObject({ memberId: '2', leaderless: true });
  expect(said.err).toContain('it does not reach the leader');
});

it.each(['memberID:2 alarm:CORRUPT', 'memberID:2  alarm:CORRUPT ', 'alarm:CORRUPT'])(
  'backup uses a member with alarm "%s" as a last resort, and marks the backup corrupt',
  async (alarm) => {
    const corrupt = await member({ ...header(2), errors: [alarm] }, [whole]);
    const alone = await member(
      { ...header(3), leader: 0n, errors: ['memberID:9 alarm:CORRUPT', 'memberID:3 alarm:NOSPACE'] },
      [whole],
    );
    if (alarm.startsWith('memberID')) {
      expect((await take(corrupt, alone)).taken).toEqual({
        clusterId: 'c',
        comparableEndpoints: [],
        memberId: '3',
        version: '3.7.1',
        unmarked: true,
        leaderless: true,
      });
      said.restore();
      said = captureOutput();
    }
    expect((await take(corrupt)).taken).toEqual({
      clusterId: 'c',
      comparableEndpoints: [],
      memberId: '2',
      version: '3.7.1',
      unmarked: true,
      corrupt: true,
    });
    expect(said.err).toBe(
      `${corrupt.endpoint}: its data differs from that of other members (alarm CORRUPT), so its backup does not replace earlier ones\n`,
    );
  },
);

it('a differential backup falls back to a full snapshot if the member cannot send changes', async () => {
  const asked: number[] = [];
  const changes = (end: Status | undefined, ...blobs: readonly Uint8Array[]) => ({
    messages: [{ compacted: 9, kept: Buffer.from([5, 0, 3, 0]) }, ...blobs.map((blob) => ({ compacted: 9, blob }))],
    ...(end === undefined ? {} : { end }),
  });
  const etcd = await member(header(1), [whole]);
  expect(await takeSince(since, etcd)).toEqual({
    taken: { clusterId: 'c', memberId: '1', version: '3.7.1', unmarked: true, comparableEndpoints: [etcd.endpoint] },
    written: ['1056'],
  });
  const new1 = (await member(header(2), [], true)).onStream(Backup.changes, ({ revision }) => {
    asked.push(revision);
    return changes(undefined, whole);
  });
  const { taken, written } = await takeSince(since, new1);
  expect([taken, written.length, written[1], asked]).toEqual([expect.objectContaining({ since }), 2, '1056', [7]]);
  // If compactions keep aborting the differential backup, it is retried and then replaced by a full one.
  const busy = (await member(header(3), [whole])).onStream(Backup.changes, ({ revision }) => {
    asked.push(revision);
    return changes({ code: Code.Aborted, message: 'compacted' });
  });
  expect((await takeSince(since, busy)).written).toEqual(['1056']);
  expect(asked).toEqual([7, 7, 7, 7]);
  // If the stream fails midway, the backup restarts from the next member.
  const broken = (await member(header(4, 5001), [])).onStream(Backup.changes, () =>
    changes(errors.stopped, whole.subarray(0, 100)),
  );
  expect((await takeSince(since, broken, etcd)).written.slice(1)).toEqual(['100', 'again', '1056']);
});

it('an interrupted snapshot download restarts from the beginning on another member', async () => {
  const first = await member(header(2), [whole.subarray(0, 600)], true);
  const leader = await member(header(1), [whole.subarray(0, 600), whole.subarray(600, 1040), whole.subarray(1040)]);
  expect(await take(leader, first)).toEqual({
    taken: {
      clusterId: 'c',
      memberId: '1',
      version: '3.7.1',
      unmarked: true,
      comparableEndpoints: [first.endpoint, leader.endpoint],
    },
    written: ['600', 'again', '600', '440', '16'],
  });
});

describe('a snapshot', () => {
  it.each([
    ['without its checksum', [content], 'sha256 checksum not found [bytes: 1024]'],
    ['that is truncated', [whole.subarray(0, -512)], `expected sha256 [${'120 '.repeat(32).trim()}], got [`],
    ['with a checksum mismatch', [Buffer.alloc(1024, 'y'), hash], `expected sha256 [${[...hash].join(' ')}], got [`],
  ])('%s is refused', async (_what, pieces, why) => {
    const { taken } = await take(await member(header(1), pieces));
    expect(taken).toEqual([5, expect.stringContaining(why)]);
  });
});

it('backup rejects endpoints of different clusters, and skips a member whose Status fails', async () => {
  const [one, other] = [await member(header(1), [whole]), await member(header(1, 5000, 0xdn), [whole])];
  expect((await take(one, other)).taken).toEqual([1, 'multipleClusters']);
  one.on(Maintenance.status, () => {
    throw new RpcError(errors.corrupt);
  });
  // The member whose Status call fails is skipped.
  expect((await take(one, other)).taken).toMatchObject({ clusterId: 'd', memberId: '1', version: '3.7.1' });
  expect((await take(one)).taken).toEqual([1, 'etcdserver: corrupt cluster']);
});
