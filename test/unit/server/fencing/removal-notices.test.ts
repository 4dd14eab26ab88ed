// Who is believed that this member was removed: not one that was forced to go on alone while the others serve.
import { beforeEach, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { type MemberId, noMemberId } from '../../../../src/raft/types.ts';
import { RemovalNoticeHandler } from '../../../../src/server/fencing/removal-notices.ts';
import { Markers } from '../../../../src/server/fencing/markers.ts';
import { clock } from '../bootstrap/harness.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';

const voters = (...ids: bigint[]): ClusterMember[] =>
  ids.map((id) => ({ id, name: '', peerUrls: [], clientUrls: [], isLearner: false }));

let nowMs: number;
let leader: MemberId;
/** How long ago member 2 was forced to go on alone, seconds; undefined if it does not say so. */
let forcedAgo: number | undefined;
/** How long ago members 1 and 3 had a leader without member 2, seconds. */
let ownAgo: number | undefined;
let theirAgo: number | undefined;
/** How far the clock of member 2 is ahead of the others', seconds. */
let aheadSeconds: number;
/** For how long member 1 has had a leader, in seconds. */
let ledSeconds: number;
let hasAbsenceLog: boolean;
/** Since when member 2 is connected. */
let connectedMs: number | undefined;
let members: readonly ClusterMember[];
let removed: number;
/** By which member, if it was forced to go on alone. */
let forcedBy: MemberId | undefined;
let warnings: number;
let notices: RemovalNoticeHandler;
let disk: MemoryDisk;
const without = (ago: number | undefined): Map<MemberId, number> => new Map(ago === undefined ? [] : [[2n, ago]]);
const nowSeconds = 1_798_099_550;
const start = (): void => {
  notices = new RemovalNoticeHandler({
    memberId: 1n,
    clock: { mono: () => nowMs },
    log: { ...silentLog, warn: () => warnings++ },
    leader: () => leader,
    members: () => members,
    markers: new Markers(disk, 'member', silentLog),
    report: () => ({ forcedOut: new Map(), goneOnWithout: without(ownAgo), nowSeconds }),
    absences: { secondsWithLeader: ledSeconds, isComplete: hasAbsenceLog },
    transport: {
      activeSince: () => connectedMs,
      requestPartitionReport: (peer, done) =>
        done(
          peer === 2n
            ? {
                forcedOut: new Map(forcedAgo === undefined ? [] : [[1n, forcedAgo]]),
                goneOnWithout: new Map(),
                nowSeconds: nowSeconds + aheadSeconds,
              }
            : { forcedOut: new Map(), goneOnWithout: without(theirAgo), nowSeconds },
        ),
    },
    onRemoved: (by) => {
      removed++;
      forcedBy = by;
    },
  });
};
beforeEach(() => {
  [forcedAgo, ownAgo, theirAgo] = [undefined, undefined, undefined];
  [aheadSeconds, ledSeconds, hasAbsenceLog, connectedMs] = [0, 0, true, undefined];
  [nowMs, leader, members, removed, forcedBy, warnings] = [0, noMemberId, voters(1n, 2n, 3n), 0, undefined, 0];
  disk = new MemoryDisk(clock);
  disk.mkdir('member', 0o700);
  start();
  nowMs = 30_000;
});

it('a notice is ignored while there is another leader, or this member leads, and logged once', () => {
  for (leader of [3n, 1n]) for (nowMs = 30_000; nowMs < 100_000; nowMs += 1000) notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
});

it('without a leader, or from it, a majority is believed at once', () => {
  notices.received(2n);
  notices.received(2n);
  expect(removed).toBe(0);
  leader = 3n;
  notices.received(3n);
  expect(removed).toBe(1);
});

it('one of two others is believed when no leader appears for half a minute', () => {
  notices.received(2n);
  nowMs = 59_000;
  notices.received(2n);
  leader = 3n;
  notices.received(2n);
  leader = noMemberId;
  notices.received(2n);
  nowMs = 88_000;
  notices.received(2n);
  expect(removed).toBe(0);
  nowMs = 89_000;
  notices.received(2n);
  expect(removed).toBe(1);
});

it('the only other voter is believed, and anybody while no members are known', () => {
  members = voters(1n, 2n);
  notices.received(2n);
  members = [];
  notices.received(4n);
  expect(removed).toBe(2);
});

it('a member that has just started believes everybody: its cluster may have been given up while it was down', () => {
  [nowMs, leader] = [29_999, 3n];
  notices.received(2n);
  expect([removed, forcedBy]).toEqual([1, noMemberId]);
});

it.each([
  ['this one', 20, undefined],
  ['another member', undefined, 20],
  ['the killed one, which had not saved its last time', 68, undefined],
])('unless %s had a leader after that peer was forced to go on alone', (_, own, theirs) => {
  [nowMs, forcedAgo, ownAgo, theirAgo] = [0, 60, own, theirs];
  notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
  // However long the next leader takes, and after each restart.
  for (; nowMs < 3_600_000; nowMs += 60_000) notices.received(2n);
  start();
  notices.received(2n);
  expect(removed).toBe(0);
});

it('a peer that was forced to go on alone when the cluster had been lost for a while is believed', () => {
  [nowMs, forcedAgo, ownAgo, theirAgo] = [0, 60, 75, 80];
  notices.received(2n);
  expect([removed, forcedBy]).toEqual([1, 2n]);
});

it('also if a member that has joined it since, at the address of a former one, is heard first', () => {
  [nowMs, forcedAgo] = [0, 60];
  notices.received(3n);
  expect([removed, forcedBy]).toEqual([1, 2n]);
});

it('a member that was removed by the others hears nothing of one that split off before', () => {
  [nowMs, forcedAgo, ownAgo] = [0, 60, 20];
  notices.received(3n);
  expect([removed, forcedBy]).toEqual([1, noMemberId]);
});

it('a clock that is wrong since the restart does not make it so: the dates are right', () => {
  // All clocks of the majority are two hours ahead.
  [nowMs, forcedAgo, ownAgo, theirAgo, aheadSeconds] = [0, 60, 7220, 7220, -7200];
  notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
});

it.each([
  ['a leader since before that', 62, true, 0],
  ['a leader only since then', 61, true, 1],
  ['no absence log, so that it waits for a leader', 0, false, 0],
])('without any note, this member judges by what it has: %s', (_, led, hasLog, ends) => {
  [nowMs, forcedAgo, ledSeconds, hasAbsenceLog] = [0, 60, led, hasLog];
  start();
  notices.received(2n);
  expect(removed).toBe(ends);
});

it('a pause without a leader does not end a member either whose cluster went on', () => {
  [forcedAgo, ownAgo] = [600, 20];
  for (nowMs = 100_000; nowMs < 200_000; nowMs += 1000) notices.received(2n);
  expect(removed).toBe(0);
});

it('an etcd without which the cluster went on may have been forced: the next leader shows that', () => {
  [nowMs, ownAgo] = [0, 20];
  for (; nowMs < 300_000; nowMs += 1000) notices.received(2n);
  leader = 3n;
  for (; nowMs < 320_000; nowMs += 1000) notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
});

it('if none appears for ten minutes, or the others agree, it is believed', () => {
  [nowMs, ownAgo] = [0, 20];
  notices.received(2n);
  notices.received(2n);
  nowMs = 599_000;
  notices.received(2n);
  expect(removed).toBe(0);
  nowMs = 600_000;
  notices.received(2n);
  expect(removed).toBe(1);
  start();
  nowMs = 700_000;
  notices.received(2n);
  notices.received(3n);
  expect(removed).toBe(2);
});

it('a member that has split off is not believed when this one restarts, or its cluster pauses', () => {
  leader = 3n;
  for (nowMs = 30_000; nowMs <= 40_000; nowMs += 1000) notices.received(2n);
  leader = noMemberId;
  for (nowMs = 41_000; nowMs <= 100_000; nowMs += 1000) notices.received(2n);
  start();
  notices.received(2n);
  expect(removed).toBe(0);
  // The others are still believed.
  notices.received(3n);
  expect(removed).toBe(1);
});

it('a member that is back with its former data is believed when it is forced once more', () => {
  [nowMs, forcedAgo, ownAgo] = [0, 60, 20];
  notices.received(2n);
  [connectedMs, ownAgo] = [0, undefined];
  for (nowMs of [9999, 10_000]) {
    notices.forgetRejoined();
    start();
    notices.received(2n);
    expect(removed).toBe(nowMs === 9999 ? 0 : 1);
  }
});
