// Tests which member is reported as corrupt when hashes differ, and that none is if the comparison is inconclusive.
import { beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import {
  emptyKeyspaceCompactRev,
  toPeerKvHash,
  type PeerKvHash,
} from '../../../../src/server/consensus/peer-transport.ts';
import type { MemberFacade } from '../../../../src/server/consensus/facade.ts';
import type { HashResult } from '../../../../src/server/mvcc/types.ts';
import { DataInconsistencyError, CorruptionMonitor } from '../../../../src/server/maintenance/corruption.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';

const some: HashResult = { hash: 7, hashRevision: 100, compactRevision: 50, bare: false };
const peer = (change: Partial<PeerKvHash> = {}): PeerKvHash => ({
  hash: 7,
  hashRevision: 100,
  compactRevision: 50,
  revision: 100,
  ...change,
});

let own: HashResult;
let alarms: bigint[];
let compactions: HashResult[];
const monitor = (peers: Readonly<Record<string, PeerKvHash | undefined>>): CorruptionMonitor =>
  new CorruptionMonitor(
    {
      memberId: 1n,
      log: silentLog,
      clock: new RealClock(),
      isLeader: true,
      config: {},
      cluster: { members: () => ['1', ...Object.keys(peers)].map((id) => ({ id: BigInt(id), isLearner: false })) },
      kv: {
        hashByRev: (_rev: number, done: (e: undefined, r: HashResult) => void) => done(undefined, own),
        compactionHashes: () => compactions,
      },
      linearizableRead: (done: (e: undefined) => void) => done(undefined),
      propose: (r: { alarm: { memberID: bigint } }) => alarms.push(r.alarm.memberID),
    } as unknown as MemberFacade,
    { hashes: (_rev, done) => done(new Map(Object.entries(peers).map(([id, h]) => [BigInt(id), h]))) },
  );

beforeEach(() => {
  alarms = [];
  own = some;
  compactions = [own];
});

describe('CorruptionMonitor.checkAtStart', () => {
  it('passes if peers are absent, match, do not respond or have another compact revision', async () => {
    await monitor({}).checkAtStart();
    await monitor({ 2: peer(), 3: undefined }).checkAtStart();
    await monitor({ 2: peer({ hash: 8, compactRevision: 60 }) }).checkAtStart();
  });
  it('fails if a peer with the same compact revision has a different hash', async () => {
    await expect(monitor({ 2: undefined, 3: peer({ hash: 8 }) }).checkAtStart()).rejects.toThrow(
      DataInconsistencyError,
    );
    await expect(monitor({ 2: peer(), 3: peer({ hash: 8 }), 4: undefined }).checkAtStart()).rejects.toThrow(
      DataInconsistencyError,
    );
  });
  it('passes despite a corrupt peer if a majority has the same hash', async () => {
    await monitor({ 2: peer(), 3: peer({ hash: 8 }) }).checkAtStart();
  });
});

describe('the periodic corruption check', () => {
  it('raises an alarm for a follower that is ahead or has a different hash', async () => {
    await monitor({ 2: peer() }).checkNow();
    expect(alarms).toEqual([]);
    await monitor({ 2: peer(), 3: peer({ hash: 8 }) }).checkNow();
    await monitor({ 2: peer({ revision: 101 }) }).checkNow();
    await monitor({ 2: peer({ compactRevision: 51 }) }).checkNow();
    expect(alarms).toEqual([3n, 2n, 2n]);
  });
  it('starts again only after the previous check has finished', async () => {
    const ticks: (() => void)[] = [];
    const answers: ((peers: Map<bigint, PeerKvHash>) => void)[] = [];
    const m = new CorruptionMonitor(
      {
        memberId: 1n,
        log: silentLog,
        clock: { every: (_ms: number, fn: () => void) => void ticks.push(fn) },
        isLeader: true,
        config: { corruptCheckTimeMs: 1000 },
        kv: { hashByRev: (_rev: number, done: (e: undefined, r: HashResult) => void) => done(undefined, own) },
        linearizableRead: (done: (e: undefined) => void) => done(undefined),
        propose: (r: { alarm: { memberID: bigint } }) => alarms.push(r.alarm.memberID),
      } as unknown as MemberFacade,
      { hashes: (_rev, done) => void answers.push(done as never) },
    );
    m.start();
    const turns = async (): Promise<void> => {
      for (let i = 0; i < 20; i++) await Promise.resolve();
    };
    for (const rounds of [1, 2]) {
      ticks[0]?.();
      await turns();
      ticks[0]?.();
      await turns();
      expect(answers).toHaveLength(1);
      answers.shift()?.(new Map([[2n, peer({ hash: 8 })]]));
      await turns();
      expect(alarms).toHaveLength(rounds);
    }
  });
});

describe('CorruptionMonitor.checkCompactions', () => {
  it('raises no alarm when all members have the same hash', async () => {
    const m = monitor({ 2: peer(), 3: peer() });
    await m.checkCompactions();
    compactions = [own];
    await m.checkCompactions();
    expect(alarms).toEqual([]);
  });
  it('raises an alarm for the minority, even if that is the leader', async () => {
    await monitor({ 2: peer(), 3: peer({ hash: 8 }) }).checkCompactions();
    expect(alarms).toEqual([3n]);
    alarms = [];
    await monitor({ 2: peer({ hash: 8 }), 3: peer({ hash: 8 }) }).checkCompactions();
    expect(alarms).toEqual([1n]);
  });
  it('raises an alarm for member ID 0 when no hash has a majority', async () => {
    await monitor({ 2: peer({ hash: 8 }) }).checkCompactions();
    expect(alarms).toEqual([0n]);
  });
  it('ignores peers that do not respond or have another compact revision', async () => {
    await monitor({ 2: undefined, 3: peer({ compactRevision: 1, hash: 9 }) }).checkCompactions();
    expect(alarms).toEqual([]);
  });
});

describe('CorruptionMonitor with an empty keyspace', () => {
  const all = async (m: CorruptionMonitor): Promise<bigint[]> => {
    await m.checkNow();
    await m.checkCompactions();
    return alarms;
  };

  it('raises no alarm if hashes differ only by compaction progress', async () => {
    own = { ...some, bare: true };
    compactions = [{ ...own, hash: 6 }];
    // Peers 2 to 4 are etcd members: 2 has applied the compaction, 3 has not, and 4 is still running the previous one.
    // Peer 5 is a tsetcd member.
    const peers = {
      2: peer({ hash: 6 }),
      3: peer({ hash: 7 }),
      4: peer({ hash: 8 }),
      5: peer({ hash: 6, compactRevision: emptyKeyspaceCompactRev }),
    };
    await monitor(peers).checkAtStart();
    expect(await all(monitor(peers))).toEqual([]);
  });
  it('still compares the hashes of stores that were never compacted', async () => {
    own = { ...some, compactRevision: -1, bare: true };
    compactions = [own];
    const peers = {
      2: peer({ compactRevision: -1, hash: 8 }),
      3: peer({ compactRevision: -1 }),
      4: peer({ compactRevision: emptyKeyspaceCompactRev }),
    };
    await expect(monitor(peers).checkAtStart()).rejects.toThrow(DataInconsistencyError);
    expect(await all(monitor(peers))).toEqual([2n, 0n]);
  });
  it('raises an alarm for an empty member whose peers have keys', async () => {
    const peers = { 2: peer(), 3: peer({ hash: 6, compactRevision: emptyKeyspaceCompactRev }) };
    await expect(monitor({ ...peers, 2: undefined }).checkAtStart()).rejects.toThrow(DataInconsistencyError);
    expect(await all(monitor(peers))).toEqual([3n, 3n]);
  });
  it('reports the empty keyspace to peers only if the store has been compacted', () => {
    expect(toPeerKvHash(some, 120)).toEqual({ hash: 7, hashRevision: 100, compactRevision: 50, revision: 120 });
    expect(toPeerKvHash({ ...some, bare: true }, 100).compactRevision).toBe(emptyKeyspaceCompactRev);
    expect(toPeerKvHash({ ...some, bare: true, compactRevision: -1 }, 100).compactRevision).toBe(-1);
  });
});
