/**
 * Scenarios in which a member's data is wiped, copied, restored or forced into a new cluster. Each checks which members
 * serve which keys afterwards.
 */
import { findPublishedMember } from '../../../src/server/fencing/raft-log.ts';
import type { Machine } from '../machine.ts';
import type { FencingHarness } from './harness.ts';

type Three = [Machine, Machine, Machine];
/** An outage that outlasts the time for which a member waits for a leader before it acts on a peer's fencing notice. */
const longOutageMs = 11 * 60_000;
const backupRevision = 10;

/** Members `a` and `b` commit the key `new` while `c` is down. Then `a` goes down too, and `b` loses its disk. */
async function loseAcknowledgement(s: FencingHarness): Promise<Three> {
  const [a, b, c] = await s.bootstrap();
  s.kill(c);
  await s.put(a, 'new');
  s.kill(a);
  s.wipe(b);
  s.mayStop.add(b);
  return [a, b, c];
}

/** All members are restored, and serve. After a power cut, `c` has its directory from before the restore. */
async function returnToFormerDirectory(s: FencingHarness, prepare?: (all: Three) => Promise<void>): Promise<Three> {
  const all = await s.bootstrap();
  const [a, , c] = all;
  const backup = await s.backUp(a);
  await s.put(a, 'lost');
  await prepare?.(all);
  s.kill(...all);
  const former = c.disk.image();
  await s.restore(backup, ...all);
  await s.serve(...all);
  await s.put(a, 'new', 8);
  s.wipe(c);
  s.kill(...all);
  c.disk.replaceWith(former);
  return all;
}

/** Checks that no write is lost: member `c`, which lacks a write, must not be elected while `a` is down. */
async function expectNoLoss(s: FencingHarness, [a, , c]: Three): Promise<void> {
  s.fenced.add(c);
  await s.advance(35_000);
  s.fenced.delete(c);
  await s.serve(a);
  await s.expectKeys([a, c], 'old', 'new');
}

/**
 * Members `a` and `b` lose their disks, bootstrap the cluster again, and write the key `new`. Member `c` stays down
 * with the old data.
 */
async function bootstrapAgain(s: FencingHarness, prepare?: (c: Machine) => Promise<void>): Promise<Three> {
  const [a, b, c] = await s.bootstrap();
  await prepare?.(c);
  await s.raiseTerm(a, b, c);
  s.kill(c);
  s.wipe(a, b);
  await s.serve(a, b);
  await s.put(a, 'new');
  return [a, b, c];
}

/** Restarts member `c` while `b` is down, so that `a` has no leader and could vote for `c`. */
async function returnWithoutLeader(s: FencingHarness, [a, b, c]: Three, downMs: number): Promise<void> {
  s.kill(b);
  await s.advance(3000);
  await s.startFenced(c);
  await s.advance(downMs);
  await s.serve(b);
  await s.expectKeys([a, b], 'new');
}

/** Partitions member `c` and forces a new cluster on it, while `a` and `b` keep running. */
async function forceApart(s: FencingHarness, { asEtcd = false } = {}): Promise<Three> {
  const [a, b, c] = await s.bootstrap();
  if (asEtcd) s.runAsEtcd(c);
  s.isolate(c);
  await s.forceNewCluster(c);
  await s.put(a, 'new');
  await s.advance(6000);
  return [a, b, c];
}

/** Forces a new cluster on member `c` right after `a` and `b` have started, before they record that `c` is absent. */
async function forceAfterStart(s: FencingHarness): Promise<Three> {
  const [a, b, c] = await s.bootstrap();
  s.kill(a, b, c);
  s.isolate(c);
  await s.serve(a, b);
  await s.forceNewCluster(c);
  s.heal();
  return [a, b, c];
}

/** Takes a backup, then wipes the disks of all three members. */
async function loseAll(s: FencingHarness): Promise<[...Three, Uint8Array]> {
  const [a, b, c] = await s.bootstrap();
  await s.writeUntilRevision(a, 'old', backupRevision);
  const backup = await s.backUp(a);
  s.wipe(a, b, c);
  // Let messages in flight expire. Unlike TCP, the simulated network would deliver them to the restarted processes.
  await s.advance(2000);
  return [a, b, c, backup];
}

function swapWithRescueCopy({ disk }: Machine): void {
  disk.rename('data', 'other');
  disk.rename('data.before-rescue', 'data');
  disk.rename('other', 'data.before-rescue');
}

export const fencingScenarios = {
  async 'emptied: joins as an existing member'(s) {
    const [a, b, c] = await loseAcknowledgement(s);
    s.runAsEtcd(c);
    await s.launch(c);
    b.joining = true;
    await s.launch(b);
    await expectNoLoss(s, [a, b, c]);
  },
  async 'emptied: starts before the others'(s) {
    const [a, b, c] = await loseAcknowledgement(s);
    s.runAsEtcd(c);
    await s.launch(b);
    await s.launch(c);
    await expectNoLoss(s, [a, b, c]);
  },
  async 'emptied: meets a peer that is too busy to answer'(s) {
    const [a, b, c] = await loseAcknowledgement(s);
    s.runAsEtcd(c);
    await s.launch(b);
    c.dropsRequests = true;
    await s.launch(c);
    await s.advance(3000);
    c.dropsRequests = false;
    await expectNoLoss(s, [a, b, c]);
  },
  async 'emptied: an etcd votes'(s) {
    const [a, b, c] = await loseAcknowledgement(s);
    s.runAsEtcd(b);
    await s.launch(b);
    await s.launch(c);
    await expectNoLoss(s, [a, b, c]);
  },
  async 'emptied: the majority, which has a leader'(s) {
    const [a, b, c] = await bootstrapAgain(s);
    await s.startFenced(c);
    await s.stopped(c);
    await s.expectKeys([a, b], 'new');
  },
  async 'emptied: the majority, which has no leader'(s) {
    await returnWithoutLeader(s, await bootstrapAgain(s), 45_000);
  },
  async 'emptied: the majority, and the former data is compacted'(s) {
    const three = await bootstrapAgain(s, (c) => s.put(c, 'old', 12).then(() => s.compact(c)));
    await returnWithoutLeader(s, three, 45_000);
  },
  async 'emptied: the majority, with an etcd'(s) {
    const three = await bootstrapAgain(s, (c) => s.put(c, 'old', 12));
    s.runAsEtcd(three[0]);
    await returnWithoutLeader(s, three, 10_000);
  },
  async 'emptied: the founder of a cluster that has grown'(s) {
    const [a, b, c] = await s.bootstrap({ grown: true });
    s.wipe(a);
    s.mayStop.add(a);
    await s.launch(a);
    await s.stopped(a);
    await s.expectKeys([b, c], 'old');
  },

  async 'copied: starts beside the original'(s) {
    const [a, b, c] = await s.bootstrap();
    const twin = s.cluster.addMachine();
    c.disk.settle();
    twin.disk.replaceWith(c.disk.image());
    twin.initialCluster = c.initialCluster;
    await s.startFenced(twin);
    await s.advance(5000);
    await s.expectKeys([a, b, c], 'old');
  },
  async 'copied: the rescued directory, after the member has run with the copy'(s) {
    const [a, b, c] = await s.bootstrap();
    s.kill(a, b, c);
    await s.rescue(c);
    swapWithRescueCopy(c);
    await s.serve(a, b, c);
    await s.put(c, 'new');
    s.kill(a, b, c);
    swapWithRescueCopy(c);
    await s.startFenced(c);
    await s.advance(5000);
    await s.serve(a, b);
    await s.expectKeys([a, b], 'old', 'new');
  },

  async 'restored: one machine after another'(s) {
    const all = await s.bootstrap();
    const backup = await s.backUp(all[0]);
    await s.put(all[0], 'new');
    for (const m of all) s.mayStop.add(m);
    for (const m of all) {
      await s.restore(backup, m);
      // Restart the members that have stopped, as a service manager would.
      for (let i = s.random.u32() % 3; i >= 0; i--) await s.launch(...all).then(() => s.advance(3000));
    }
    s.mayStop.clear();
    await s.serve(...all);
    await s.expectKeys(all, 'old');
  },
  async 'restored: a former member returns as an etcd'(s) {
    const [a, b, c] = await s.bootstrap();
    const backup = await s.backUp(a);
    await s.put(a, 'lost');
    await s.raiseTerm(a, b, c);
    s.kill(c);
    await s.restore(backup, a, b);
    await s.serve(a, b);
    await s.put(a, 'new');
    s.kill(a, b);
    await s.serve(a, b);
    s.runAsEtcd(c);
    s.mayStop.add(c);
    await s.launch(c);
    await s.advance(20_000);
    await s.expectKeys([a, b], 'old', 'new');
  },
  async 'restored: the founder alone, and the former members return'(s) {
    const [a, b, c] = await s.bootstrap({ grown: true });
    const backup = await s.backUp(a);
    s.kill(b, c);
    await s.restore(backup, a);
    await s.serve(a);
    await s.put(a, 'new');
    await s.launch(b, c);
    await s.advance(10_000);
    await s.expectKeys([a], 'old', 'new');
  },
  async 'restored: two, after the third has started empty'(s) {
    const [a, b, c, backup] = await loseAll(s);
    await s.restore(backup, a, b);
    await s.startFenced(c);
    await s.serve(a, b);
    await s.stopped(c);
    await s.expectKeys([a, b], 'old');
  },
  async 'restored: one, after the others have started empty'(s) {
    const [a, b, c, backup] = await loseAll(s);
    await s.restore(backup, c);
    await s.serve(a, b);
    await s.startFenced(c);
    await s.stopped(c);
    await s.expectKeys([a, b]);
  },
  async 'restored: one, beside an empty etcd'(s) {
    const [a, , c, backup] = await loseAll(s);
    await s.restore(backup, c);
    s.runAsEtcd(a);
    // Give member `a` a longer election timeout, so that `c` becomes the leader.
    a.extraFlags = ['--election-timeout=10000'];
    await s.launch(a);
    await s.startFenced(c);
    await s.stopped(c);
  },
  async 'restored: from two backups with the same revision'(s) {
    const [a, b, c, other] = await loseAll(s);
    await s.serve(a, b, c);
    await s.writeUntilRevision(a, 'new', backupRevision);
    await s.restore(await s.backUp(a), a, b);
    await s.restore(other, c);
    await s.serve(a, b);
    await s.startFenced(c);
    await s.stopped(c);
    await s.expectKeys([a, b], 'new');
  },

  async 'forced: while the others serve, and again when they are stopped'(s) {
    const [a, b, c] = await s.bootstrap();
    s.kill(c);
    await s.put(a, 'new');
    s.fenced.add(c);
    await s.forceNewCluster(c);
    await s.advance(3000);
    s.isolate(c);
    await s.forceNewCluster(c);
    await s.advance(3000);
    s.heal();
    await s.expectKeys([a, b], 'old', 'new');
    s.kill(a, b);
    s.fenced.delete(c);
    await s.forceNewCluster(c);
    await s.expectKeys([c], 'old');
  },
  async 'forced: while another one needs only this one'(s) {
    const [a, b, c] = await s.bootstrap();
    s.kill(c);
    await s.put(a, 'new');
    s.kill(a);
    await s.advance(3000);
    s.fenced.add(c);
    await s.forceNewCluster(c);
    await s.advance(3000);
    s.fenced.delete(c);
    await s.serve(c);
    await s.expectKeys([b, c], 'old', 'new');
  },
  async 'forced: after the majority was lost, which then returns'(s) {
    const [a, b, c] = await s.bootstrap();
    s.kill(a, b);
    await s.forceNewCluster(c);
    await s.put(c, 'new');
    s.mayStop.add(a).add(b);
    await s.launch(a, b);
    await s.stopped(a, b);
    await s.expectKeys([c], 'old', 'new');
    s.kill(c);
    await s.launch(a, b);
    await s.stopped(a, b);
  },
  async 'forced: just after the majority has started'(s) {
    const [a, b] = await forceAfterStart(s);
    await s.advance(20_000);
    await s.expectKeys([a, b], 'old');
  },
  async 'forced: while cut off, and the majority restarts'(s) {
    const [a, b] = await forceApart(s);
    s.kill(a, b);
    // Sometimes delete the file that records absent members, to imitate older releases, which did not write it.
    if (s.random.float() < 0.5) for (const m of [a, b]) m.disk.unlink('data/member/gone-on-without');
    s.heal();
    await s.serve(a, b);
    await s.advance(20_000);
    await s.expectKeys([a, b], 'old', 'new');
  },
  async 'forced: an etcd, and the majority returns slowly'(s) {
    const [a, b] = await forceApart(s, { asEtcd: true });
    s.kill(a, b);
    s.heal();
    await s.launch(a);
    await s.advance(60_000);
    await s.serve(b);
    await s.expectKeys([a, b], 'old', 'new');
  },
  async 'forced: an etcd, and later the majority has a long outage'(s) {
    const [a, b, c] = await forceApart(s, { asEtcd: true });
    s.heal();
    await s.advance(45_000);
    s.kill(b);
    await s.advance(longOutageMs);
    s.kill(c);
    await s.serve(b);
    await s.expectKeys([a, b], 'old', 'new');
  },
  async 'forced: while cut off, and started again after it was replaced'(s) {
    const [a, b, c] = await forceApart(s);
    await s.put(c, 'apart');
    s.kill(c);
    s.heal();
    await s.removeMember(a, c);
    await s.addMember(a, c);
    await s.startFenced(c);
    await s.advance(5000);
    await s.expectKeys([a, b], 'old', 'new');
  },

  // Add new scenarios at the end: a seed selects its scenario by position, and `main.ts` records specific seeds.
  async 'emptied: the majority, which grows again without the third member'(s) {
    const [a, b, c] = await s.bootstrap({ grown: true });
    await s.put(c, 'old', 12);
    await s.compact(c);
    await s.raiseTerm(a, b, c);
    s.kill(c);
    s.wipe(a, b);
    await s.serve(a);
    await s.addMember(a, b);
    await s.serve(b);
    await s.put(a, 'new');
    await returnWithoutLeader(s, [a, b, c], 45_000);
  },
  async 'emptied: the majority, whose leader has a higher term'(s) {
    const [a, b, c] = await s.bootstrap();
    s.kill(c);
    s.wipe(a, b);
    await s.serve(a, b);
    await s.put(a, 'new');
    await s.raiseTerm(a, b);
    await s.startFenced(c);
    await s.stopped(c);
    await s.expectKeys([a, b], 'new');
  },
  async 'forced: just after the majority has started, which then restarts'(s) {
    const [a, b] = await forceAfterStart(s);
    await s.advance(3000);
    s.kill(a, b);
    await s.serve(a, b);
    await s.expectKeys([a, b], 'old');
  },
  async 'restored: a former member returns just after the first election, and one is down'(s) {
    const [a, b, c] = await s.bootstrap();
    const backup = await s.backUp(a);
    await s.put(a, 'lost');
    await s.raiseTerm(a, b, c);
    s.kill(c);
    await s.restore(backup, a, b);
    s.start(a, b);
    await s.until('a leader', () => (a.process?.server?.member.leader ?? 0n) !== 0n);
    s.kill(b);
    s.runAsEtcd(c);
    // Member `a` may stop too: if it has received only the leader's first message, fencing still treats it as new.
    s.mayStop.add(a).add(c);
    await s.launch(c);
    await s.advance(15_000);
    s.kill(c);
    s.mayStop.clear();
    await s.serve(a, b);
    await s.expectKeys([a, b], 'old');
  },
  async 'restored: one alone while the others serve, and again when they are stopped'(s) {
    const [a, b, c] = await s.bootstrap();
    const backup = await s.backUp(a);
    const { initialCluster } = c;
    c.initialCluster = `${c.name}=${c.url}`;
    await s.restore(backup, c);
    c.initialCluster = initialCluster;
    await s.put(a, 'new');
    for (let attempt = 0; attempt < 2; attempt++) {
      await s.startFenced(c);
      await s.stopped(c);
    }
    await s.expectKeys([a, b], 'old', 'new');
    s.kill(a, b);
    s.fenced.delete(c);
    await s.serve(c);
    await s.expectKeys([c], 'old');
  },

  async 'intact: a follower is elected before it has learned that a late member serves'(s) {
    const [a, b, late] = s.addMachines();
    await s.serve(a, b);
    const [leader, follower] = a.process?.server?.member.leadership.isLeader ? [a, b] : [b, a];
    const { raft } = follower.process!.server!;
    const from = raft.lastIndex + 1;
    s.start(late);
    await s.until("the late member's entry", () =>
      raft.entriesBetween(from, Infinity, Infinity).some(findPublishedMember),
    );
    s.isolate(follower);
    await s.serve(late);
    s.kill(leader, late);
    await s.advance(5000);
    s.heal();
    await s.serve(late);
    await s.expectKeys([follower, late]);
  },
  async 'intact: all are killed before they have stored which members serve'(s) {
    const all = s.addMachines();
    s.start(...all);
    await s.until('two members to serve', () => all.filter((m) => m.process?.channel !== undefined).length >= 2);
    await s.advance(s.random.u32() % 100);
    s.kill(...all);
    await s.advance(2000);
    await s.serve(...all);
    await s.expectKeys(all);
  },

  async 'restored: one returns with its former directory'(s) {
    const [a, b, c] = await returnToFormerDirectory(s);
    await s.serve(a, b);
    await s.startFenced(c);
    await s.stopped(c);
    await s.expectKeys([a, b], 'old', 'new');
  },
  async 'restored: a former directory with a higher term starts first'(s) {
    const [a, b, c] = await returnToFormerDirectory(s, (all) => s.raiseTerm(...all));
    await s.startFenced(c);
    await s.launch(a);
    await s.advance(40_000);
    await s.serve(b);
    await s.stopped(c);
    await s.expectKeys([a, b], 'old', 'new');
  },
} satisfies Record<string, (s: FencingHarness) => Promise<void>>;
