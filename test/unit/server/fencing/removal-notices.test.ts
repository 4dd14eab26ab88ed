// Tests when a member trusts a peer's notice that it was removed. It must ignore a peer that forced a new cluster while
// the others kept serving.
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
/** The seconds since member 2 forced a new cluster, or undefined if it does not report that. */
let forcedAgo: number | undefined;
/** The seconds since member 1 last had a leader while member 2 was absent. */
let ownAgo: number | undefined;
/** The seconds since member 3 last had a leader while member 2 was absent. */
let theirAgo: number | undefined;
/** How many seconds member 2's clock is ahead of the others. */
let aheadSeconds: number;
/** For how long member 1 has had a leader, in seconds. */
let ledSeconds: number;
let hasAbsenceLog: boolean;
/** The time at which member 2 connected. */
let connectedMs: number | undefined;
let members: readonly ClusterMember[];
let removed: number;
/** The member that removed this one by forcing a new cluster, if any. */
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

it('a removal notice from a non-leader is ignored while there is a leader, and logged once', () => {
  for (leader of [3n, 1n]) for (nowMs = 30_000; nowMs < 100_000; nowMs += 1000) notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
});

it('removal notices from a majority that includes the leader are accepted immediately', () => {
  notices.received(2n);
  notices.received(2n);
  expect(removed).toBe(0);
  leader = 3n;
  notices.received(3n);
  expect(removed).toBe(1);
});

it('a removal notice from one of two peers is accepted after 30 seconds without a leader', () => {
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

it('a removal notice is accepted from the only other voter, or if no members are known', () => {
  members = voters(1n, 2n);
  notices.received(2n);
  members = [];
  notices.received(4n);
  expect(removed).toBe(2);
});

it('a removal notice from a non-leader is accepted in the first 30 seconds after startup', () => {
  [nowMs, leader] = [29_999, 3n];
  notices.received(2n);
  expect([removed, forcedBy]).toEqual([1, noMemberId]);
});

it.each([
  ['this member', 20, undefined],
  ['another member', undefined, 20],
  ['this member, allowing for an unsaved timestamp,', 68, undefined],
])('a removal notice from a peer that forced a new cluster is ignored if %s had a leader since', (_, own, theirs) => {
  [nowMs, forcedAgo, ownAgo, theirAgo] = [0, 60, own, theirs];
  notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
  // The notices stay ignored through an hour without a leader, and after a restart.
  for (; nowMs < 3_600_000; nowMs += 60_000) notices.received(2n);
  start();
  notices.received(2n);
  expect(removed).toBe(0);
});

it('a removal notice is accepted from a peer that forced a new cluster after quorum was lost', () => {
  [nowMs, forcedAgo, ownAgo, theirAgo] = [0, 60, 75, 80];
  notices.received(2n);
  expect([removed, forcedBy]).toEqual([1, 2n]);
});

it('a removal is attributed to the peer that forced a new cluster even if another reports it', () => {
  [nowMs, forcedAgo] = [0, 60];
  notices.received(3n);
  expect([removed, forcedBy]).toEqual([1, 2n]);
});

it('a regular removal is not attributed to a peer that forced a new cluster earlier', () => {
  [nowMs, forcedAgo, ownAgo] = [0, 60, 20];
  notices.received(3n);
  expect([removed, forcedBy]).toEqual([1, noMemberId]);
});

it('a removal notice from a split-off peer is still ignored after a two-hour clock jump', () => {
  // The clocks of members 1 and 3 have jumped two hours (7,200 s) ahead of member 2's clock.
  [nowMs, forcedAgo, ownAgo, theirAgo, aheadSeconds] = [0, 60, 7220, 7220, -7200];
  notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
});

it.each([
  ['ignored if there has been a leader since before the forced start', 62, true, 0],
  ['accepted if there has been a leader only since the forced start', 61, true, 1],
  ['deferred if the absence log is missing', 0, false, 0],
])('with no recorded absence, a forced-removal notice is %s', (_, led, hasLog, ends) => {
  [nowMs, forcedAgo, ledSeconds, hasAbsenceLog] = [0, 60, led, hasLog];
  start();
  notices.received(2n);
  expect(removed).toBe(ends);
});

it('a removal notice from a split-off peer is ignored during a later leaderless period', () => {
  [forcedAgo, ownAgo] = [600, 20];
  for (nowMs = 100_000; nowMs < 200_000; nowMs += 1000) notices.received(2n);
  expect(removed).toBe(0);
});

it('a removal notice from a previously absent etcd peer is ignored if a leader appears', () => {
  [nowMs, ownAgo] = [0, 20];
  for (; nowMs < 300_000; nowMs += 1000) notices.received(2n);
  leader = 3n;
  for (; nowMs < 320_000; nowMs += 1000) notices.received(2n);
  expect([removed, warnings]).toEqual([0, 1]);
});

it('an absent peer’s removal notice is accepted after 10 leaderless minutes or if others agree', () => {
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

it('removal notices from a split-off peer stay ignored after leader loss or a restart', () => {
  leader = 3n;
  for (nowMs = 30_000; nowMs <= 40_000; nowMs += 1000) notices.received(2n);
  leader = noMemberId;
  for (nowMs = 41_000; nowMs <= 100_000; nowMs += 1000) notices.received(2n);
  start();
  notices.received(2n);
  expect(removed).toBe(0);
  // A notice from another peer is still accepted.
  notices.received(3n);
  expect(removed).toBe(1);
});

it('a removal notice from a split-off peer is accepted again 10 seconds after it rejoins', () => {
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
