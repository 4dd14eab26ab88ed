// Tests when the leader compares the members' hashes, and that it discards the result if it loses leadership or its own
// data changes meanwhile.
import { beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import type { MemberFacade } from '../../../../src/server/consensus/facade.ts';
import type { PeerKvHash } from '../../../../src/server/consensus/peer-transport.ts';
import { CorruptionMonitor } from '../../../../src/server/maintenance/corruption.ts';
import type { HashResult } from '../../../../src/server/mvcc/types.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const own: HashResult = { hash: 7, hashRevision: 100, compactRevision: 50, bare: false };
const peer = (change: Partial<PeerKvHash> = {}): PeerKvHash => ({
  hash: 7,
  hashRevision: 100,
  compactRevision: 50,
  revision: 100,
  ...change,
});

let clock: FakeClock;
let member: { isLeader: boolean };
let config: Record<string, unknown>;
/** The results of this member's successive hash computations. */
let hashes: (HashResult | undefined)[];
let compactions: HashResult[];
let peers: Map<bigint, PeerKvHash | undefined>;
/** The revisions at which the peers were asked for their hashes. */
let asked: number[];
let readFails: Status | undefined;
/** Called while the requests to the peers are in flight. */
let meanwhile: () => void;
let alarms: bigint[];
let monitor: CorruptionMonitor;

beforeEach(() => {
  clock = new FakeClock();
  [config, hashes, compactions, asked, alarms] = [{}, [own, own], [own], [], []];
  [readFails, meanwhile] = [undefined, () => undefined];
  peers = new Map([[2n, peer({ hash: 8 })]]);
  const made = {
    isLeader: true,
    memberId: 1n,
    log: silentLog,
    clock,
    config,
    kv: {
      hashByRev: (rev: number, done: (error: Status | undefined, result: HashResult | undefined) => void) => {
        expect(rev, 'the newest').toBe(0);
        const hash = hashes.shift();
        done(hash === undefined ? errors.compacted : undefined, hash);
      },
      compactionHashes: () => compactions,
    },
    linearizableRead: (done: (error: Status | undefined) => void) => done(readFails),
    propose: (request: { alarm: { memberID: bigint } }) => alarms.push(request.alarm.memberID),
  };
  member = made;
  monitor = new CorruptionMonitor(made as unknown as MemberFacade, {
    hashes: (rev, done) => {
      asked.push(rev);
      meanwhile();
      done(peers);
    },
  });
});

describe('CorruptionMonitor.checkNow', () => {
  it.each<[string, () => void, bigint[]]>([
    ['raises an alarm for a member with a different hash', () => undefined, [2n]],
    ['raises only one alarm per check', () => peers.set(3n, peer({ hash: 9, revision: 101 })), [2n]],
    ['raises no alarm if the local hash is unavailable', () => (hashes = []), []],
    ['raises no alarm if the second local hash is unavailable', () => (hashes = [own]), []],
    ['raises no alarm if no quorum confirms the leader', () => (readFails = errors.timeout), []],
    ['raises no alarm if leadership is lost during the check', () => (meanwhile = () => (member.isLeader = false)), []],
    ['raises no alarm if the peer does not respond', () => peers.set(2n, undefined), []],
  ])('%s', async (_, before, blamed) => {
    before();
    await monitor.checkNow();
    expect(alarms).toEqual(blamed);
  });

  it.each<[string, Partial<HashResult>, bigint[]]>([
    ['that differs at the same revision', { hash: 8 }, [1n]],
    ['at a later revision', { hash: 8, hashRevision: 101 }, []],
    ['after a compaction', { hash: 8, compactRevision: 51 }, []],
  ])('checks the leader against its own second hash %s (alarms for: [%s])', async (_, change, blamed) => {
    peers = new Map([[2n, peer()]]);
    hashes = [own, { ...own, ...change }];
    await monitor.checkNow();
    expect(alarms).toEqual(blamed);
  });
});

describe('CorruptionMonitor.checkCompactions', () => {
  it('starts at the newest compaction and stops at the first conclusive one', async () => {
    compactions = [30, 50, 40].map((hashRevision) => ({ ...own, hashRevision }));
    await monitor.checkCompactions();
    expect([asked, alarms]).toEqual([[50], [0n]]);
  });

  it('raises no alarm if leadership is lost during the check', async () => {
    meanwhile = () => (member.isLeader = false);
    await monitor.checkCompactions();
    expect(alarms).toEqual([]);
  });
});

it('CorruptionMonitor runs each enabled check at its interval on the leader until stopped', async () => {
  const runFor = async (ms: number): Promise<number[]> => {
    const end = clock.now + ms;
    while (clock.step(end - clock.now)) await new Promise((resolve) => setImmediate(resolve));
    clock.now = end;
    return asked.splice(0);
  };
  Object.assign(config, { corruptCheckTimeMs: 0, compactHashCheckEnabled: false, compactHashCheckTimeMs: 300 });
  monitor.start();
  expect(clock.step()).toBe(false);
  compactions = [{ ...own, hashRevision: 60 }];
  config.compactHashCheckEnabled = true;
  monitor.start();
  expect(await runFor(300)).toEqual([60]);
  monitor.stop();
  expect(clock.step()).toBe(false);
  Object.assign(config, { corruptCheckTimeMs: 1, compactHashCheckEnabled: false });
  monitor.start();
  expect(await runFor(1)).toEqual([100]);
  member.isLeader = false;
  expect(await runFor(5)).toEqual([]);
  monitor.stop();
});
