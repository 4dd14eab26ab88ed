// Tests the check at a member's first start that its data matches its peers', when some were restored from a backup.
import { describe, expect, it } from 'vitest';
import type { Status } from '../../../../src/api/status.ts';
import { errors } from '../../../../src/api/status.ts';
import { findDataMismatch } from '../../../../src/server/fencing/restored-data.ts';
import { ErrorWithReason } from '../../../../src/base/error-with-reason.ts';
import { withReason } from '../../../support/error-reason.ts';

interface There {
  /** This member's successive revisions. Each linearizable read advances to the next one. */
  readonly own: readonly number[];
  readonly reads?: readonly (Status | undefined)[];
  /** The peers' responses to each successive request for their revisions, as [member ID, revision] pairs. */
  readonly rounds: readonly (readonly [bigint, number | undefined][])[];
  readonly restoredRev?: number;
  readonly leader?: bigint;
  /** The hash of the data at the restored revision, as [this member's hash, the leader's hash]. */
  readonly hashes?: readonly [number, number | undefined];
  readonly bytes?: number;
  /** The successive leaders, one for each 50 ms of fake time. Overrides `leader`. */
  readonly leaders?: readonly bigint[];
  /** Receives the `readTimeoutMs` argument of each request for the peers' revisions. */
  readonly onReadTimeout?: (ms: number | undefined) => void;
  /** Receives the start revision of each request for member 2's revision. */
  readonly onFrom?: (revision: number) => void;
  /** The members that receive log entries from this one. The others need a snapshot first. */
  readonly replicating?: readonly bigint[];
  /** The peers that list themselves with client URLs, which shows that they have served clients. */
  readonly served?: readonly bigint[];
}

async function compare({
  own,
  reads = [],
  rounds,
  restoredRev = 0,
  leader = 2n,
  hashes = [1, 1],
  bytes = 1,
  ...more
}: There): Promise<number> {
  let [nowMs, round, read] = [0, 0, 0];
  const others = [...new Set([2n, ...rounds.flat().map(([id]) => id)])];
  const progress = { match: 4, next: 5, isLearner: false, recentActive: true, pendingSnapshot: 0, endsAt: 0 };
  const mismatch = await findDataMismatch({
    member: {
      memberId: 1n,
      get leader() {
        return more.leaders?.[Math.min(Math.floor(nowMs / 50), more.leaders.length - 1)] ?? leader;
      },
      stopped: false,
      cluster: {
        members: () => [1n, ...others].map((id) => ({ id, name: '', peerUrls: [], clientUrls: [], isLearner: false })),
      },
      raftStatus: () => ({
        progress: new Map(
          others.map((id) => [
            id,
            { ...progress, state: more.replicating?.includes(id) === true ? 'replicate' : 'snapshot' },
          ]),
        ),
      }),
      kv: {
        get currentRev() {
          return own[Math.min(read, own.length - 1)] ?? 0;
        },
        hashByRev: (rev, done) =>
          done(undefined, { hash: hashes[0], hashRevision: rev, compactRevision: -1, bare: false }),
      },
      backend: { sizeInUseBytes: bytes },
      linearizableRead: (done) => done(reads[read++]),
    },
    clock: {
      mono: () => nowMs,
      after: (ms, fn) => {
        nowMs += ms;
        queueMicrotask(fn);
        return { cancel: () => undefined };
      },
    },
    transport: {
      revisions: (from, done, readTimeoutMs) => {
        more.onFrom?.(from(2n));
        more.onReadTimeout?.(readTimeoutMs);
        done(new Map(rounds[Math.min(round++, rounds.length - 1)]));
      },
      requestMembers: (id, done) =>
        done([
          { id, name: '', peerUrls: [], clientUrls: more.served?.includes(id) ? ['http://a:1'] : [], isLearner: false },
        ]),
      hashAt: (_id, rev, done) =>
        done(
          hashes[1] === undefined
            ? undefined
            : { hash: hashes[1], hashRevision: rev, compactRevision: -1, revision: rev },
        ),
    },
    restoredRev,
  });
  if (mismatch !== undefined) throw new ErrorWithReason(mismatch.message, { reason: mismatch.reason });
  return round;
}

const lacks = withReason('memberLacksBackup');

describe('findDataMismatch at a member’s first start', () => {
  it('passes at once if the leader is not ahead, and after retries if it does not respond', async () => {
    expect(await compare({ own: [1], rounds: [[[2n, 1]]] })).toBe(1);
    expect(await compare({ own: [1], rounds: [[], [[2n, undefined]], [[2n, 1]]] })).toBe(3);
    expect(await compare({ own: [1], rounds: [[]] })).toBeGreaterThan(3);
  });

  it('ignores a peer with pre-restore data but rejects one restored from a newer backup', async () => {
    const there = {
      own: [8],
      restoredRev: 8,
      rounds: [
        [
          [2n, 8],
          [3n, 20],
        ],
      ],
    } satisfies There;
    expect(await compare({ ...there, served: [3n] })).toBe(1);
    await expect(compare(there)).rejects.toThrow(lacks);
    await expect(compare({ ...there, restoredRev: 0, served: [3n] })).rejects.toThrow(lacks);
  });

  it('passes immediately for a single member', async () => {
    for (const restoredRev of [0, 8])
      expect(await compare({ own: [8], rounds: [[]], restoredRev, leader: 1n })).toBe(1);
  });

  it('waits for a follower’s response on the leader', async () => {
    expect(await compare({ own: [1], rounds: [[[2n, undefined]], [[2n, 1]]], leader: 1n })).toBe(2);
  });

  it('does not mistake recent client writes for restored data', async () => {
    expect(await compare({ own: [1, 9], rounds: [[[2n, 8]]] })).toBe(1);
    expect(await compare({ own: [1, 1, 1, 8], reads: [undefined, errors.timeout], rounds: [[[2n, 8]]] })).toBe(2);
  });

  // An etcd peer is slow to respond only if it has the requested revision. A new member must wait for that response,
  // since it reveals a data mismatch. A restored member need not, since its peers should have the backup's revision.
  it('uses a 60-second peer read timeout unless this member was restored', async () => {
    const times: unknown[] = [];
    for (const restoredRev of [0, 8])
      await compare({ own: [8], rounds: [[[2n, 8]]], restoredRev, onReadTimeout: (ms) => times.push(ms) });
    expect(times).toEqual([60_000, undefined]);
  });

  it('queries peers only after this member has caught up', async () => {
    const asked: number[] = [];
    expect(
      await compare({
        own: [1, 1, 8],
        reads: [errors.timeout],
        rounds: [[[2n, 8]]],
        onFrom: (from) => asked.push(from),
      }),
    ).toBe(1);
    expect(asked).toEqual([9]);
  });

  it('keeps waiting while there is no leader, and still detects missing data', async () => {
    const leaders = [...Array.from({ length: 200 }, () => 0n), 2n];
    await expect(compare({ own: [1], rounds: [[[2n, 8]]], leaders })).rejects.toThrow(lacks);
  });

  it('fails if this member lacks its peers’ backup or has an older one', async () => {
    await expect(
      compare({
        own: [1],
        rounds: [
          [
            [2n, 1],
            [3n, 8],
          ],
        ],
      }),
    ).rejects.toThrow(lacks);
    await expect(compare({ own: [5, 6], rounds: [[[2n, 8]]], restoredRev: 5 })).rejects.toThrow(lacks);
  });

  it('fails if the leader has a different backup with the same revision', async () => {
    const restored: There = { own: [8], rounds: [[[2n, 8]]], restoredRev: 8 };
    await expect(compare({ ...restored, hashes: [1, 2] })).rejects.toThrow(withReason('othersLackBackup'));
    // Hashes are compared only on a restored follower with a small store. Large backups are slow to hash, and unlikely
    // to share a revision by chance.
    for (const more of [{ hashes: [1, undefined] }, { leader: 1n }, { bytes: 1e9 }, { restoredRev: 0 }] as const)
      expect(await compare({ ...restored, hashes: [1, 2], ...more })).toBe(1);
  });

  it('fails if the leader lacks the backup but has advanced past its revision', async () => {
    await expect(compare({ own: [8, 28], rounds: [[[2n, 25]]], restoredRev: 8, hashes: [1, 2] })).rejects.toThrow(
      withReason('othersLackBackup'),
    );
  });

  it('gives the leader time to catch up, however long the first read took', async () => {
    const reads = Array.from({ length: 200 }, () => errors.timeout);
    expect(await compare({ own: [8], reads, rounds: [[[2n, 7]], [[2n, 8]]], restoredRev: 8 })).toBe(2);
  });

  it('passes with a constantly lagging leader only if the backup hashes match', async () => {
    const busy: There = {
      own: Array.from({ length: 999 }, (_, i) => 20 + i),
      rounds: Array.from({ length: 999 }, (_, i) => [[2n, 18 + i]]),
    };
    expect(await compare({ ...busy, restoredRev: 8 })).toBeGreaterThan(3);
    await expect(compare({ ...busy, restoredRev: 8, hashes: [1, 2] })).rejects.toThrow(withReason('othersLackBackup'));
  });

  it('fails if the leader’s revision stays below that of the restored backup', async () => {
    await expect(compare({ own: [8], rounds: [[[2n, 1]]], restoredRev: 8 })).rejects.toThrow(
      withReason('othersLackBackup'),
    );
    expect(await compare({ own: [8], rounds: [[[2n, 1]], [[2n, 8]]], restoredRev: 8 })).toBe(2);
  });

  // If the leader did not wait, it could commit writes with a member that is about to be rejected for lacking the
  // backup.
  it('waits on a restored leader until a majority has the backup', async () => {
    const round = (second?: number, third?: number): There['rounds'][number] => [
      ...new Map([second, third].map((r, i) => [BigInt(i + 2), r])),
    ];
    const restored: There = { own: [8], restoredRev: 8, leader: 1n, rounds: [round(1)] };
    expect(await compare({ ...restored, rounds: [round(1), round(1), round(1, 8)] })).toBe(3);
    // There is no time limit while a follower is receiving a snapshot.
    expect(await compare({ ...restored, rounds: [...Array.from({ length: 500 }, () => round(1)), round(8)] })).toBe(
      501,
    );
    await expect(compare({ ...restored, replicating: [2n] })).rejects.toThrow(withReason('othersLackBackup'));
    // If the follower without the backup has stopped, the leader does not fail, since other members may still start.
    expect(await compare({ ...restored, rounds: [round(1), round()] })).toBeGreaterThan(2);
  });
});
