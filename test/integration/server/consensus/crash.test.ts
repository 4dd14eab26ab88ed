// Crashes a follower, with its real ready loop, WAL and snapshot files, at every disk operation. The workload includes
// segment rotation, local and received snapshots, and aggressive purging. The follower must restart with all
// acknowledged entries.
// @module-tag windows-disk
import { expect, test } from 'vitest';
import type { Clock } from '../../../../src/base/clock.ts';
import { DiskError, type DiskOp } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { RawNode } from '../../../../src/raft/raw-node.ts';
import { type Entry, type Message, MessageType, type Snapshot } from '../../../../src/raft/types.ts';
import { nullPeerTransport } from '../../../../src/server/consensus/peer-transport.ts';
import { RaftTraceSpans } from '../../../../src/server/consensus/raft-spans.ts';
import { ReadyLoop } from '../../../../src/server/consensus/ready-loop.ts';
import type { Backend } from '../../../../src/store/backend.ts';
import { openWalAtNewestSnapshot, type RecoveredWal } from '../../../../src/server/snap/recover.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { WAL, type WalOptions } from '../../../../src/server/wal/wal.ts';
import { SimCrash, SimDisk, type DiskFaults } from '../../../simulation/sim-disk.ts';
import { raftConfig, voters } from '../../../unit/raft/support.ts';
import { FakeClock, whileAlive } from '../../../support/fake-clock.ts';

const walDir = 'data/wal';
const snapDir = 'data/snap';
const storePath = 'data/store';
const confState = voters(1, 2, 3);
/** An election timeout that is longer than any test, so that the follower never starts an election. */
const electionTicks = 100_000;

/** A simulated leader, whose state survives the follower's crashes. */
class Leader {
  readonly log: Entry[] = [];
  term = 1;
  commit = 0;
  /** The highest index that the follower has acknowledged in this term. No entry up to it may be lost. */
  match = 0;
  next = 1;

  termAt(index: number): number {
    return this.log[index - 1]?.Term ?? 0;
  }

  append(count: number, random: SeededRandom): void {
    for (let i = 0; i < count; i++)
      this.log.push({ Type: 0, Term: this.term, Index: this.log.length + 1, Data: random.bytes(random.u32() % 400) });
  }

  /** Simulates a leader change, which overwrites uncommitted entries. */
  succeed(): void {
    this.term++;
    this.log.length = Math.max(this.commit, this.log.length - 2);
    this.match = 0;
    this.next = this.log.length + 1;
    this.log.push({ Type: 0, Term: this.term, Index: this.log.length + 1, Data: new Uint8Array(0) });
  }

  message(type: number): Message {
    const m = newRaftMessage(type, 1n);
    m.from = 2n;
    m.term = this.term;
    return m;
  }

  appendMessage(): Message {
    const m = this.message(MessageType.MsgApp);
    m.index = this.next - 1;
    m.logTerm = this.termAt(m.index);
    m.entries = this.log.slice(m.index);
    m.commit = this.commit;
    return m;
  }

  take(m: Message): void {
    if (m.type !== MessageType.MsgAppResp || m.term !== this.term) return;
    if (m.reject) this.next = Math.max(this.match, Math.min(m.index - 1, m.rejectHint)) + 1;
    else {
      this.match = Math.max(this.match, m.index);
      this.next = this.match + 1;
      // The leader and this follower form a quorum.
      if (this.termAt(this.match) === this.term) this.commit = Math.max(this.commit, this.match);
    }
  }
}

interface Store {
  index: number;
  term: number;
}

class Follower {
  readonly disk: SimDisk;
  readonly leader = new Leader();
  readonly random: SeededRandom;
  readonly keep: number;
  readonly #clock = new FakeClock();
  loop: ReadyLoop | undefined;
  lost = false;
  readonly seen = { ownSnapshots: 0, received: 0, purged: 0, crashes: 0, failures: 0 };
  #wal: WAL | undefined;
  #snapshotter: Snapshotter | undefined;
  #life = 0;

  constructor(seed: number, keep: number, crashKeeps: DiskFaults['crashKeeps']) {
    this.random = new SeededRandom(seed);
    this.keep = keep;
    this.disk = new SimDisk({ clock: this.#clock, random: new SeededRandom(seed), faults: { crashKeeps } });
    this.disk.mkdir(snapDir, 0o700);
    this.disk.open(storePath, { write: true, create: true }).write(new Uint8Array(16), 0);
    this.disk.settle();
  }

  /** Returns a clock for a new process. Callbacks of earlier processes are dropped. */
  #clockOfLife(): Clock {
    const life = ++this.#life;
    return whileAlive(this.#clock, () => life === this.#life);
  }

  /** Starts the follower with the same steps as `bootstrap`. */
  start(): void {
    const { disk, leader } = this;
    const clock = this.#clockOfLife();
    const options: WalOptions = {
      disk,
      clock,
      dir: walDir,
      log: silentLog,
      segmentBytes: 2048,
      onFatal: (error) => this.#end(error),
    };
    const snapshotter = new Snapshotter({ disk, dir: snapDir, log: silentLog });
    snapshotter.removeOrphans();
    let recovered: RecoveredWal | undefined;
    if (!WAL.exists(disk, walDir)) this.#wal = WAL.create(options, new Uint8Array([8, 1]));
    else {
      recovered = openWalAtNewestSnapshot(options, snapshotter);
      this.#wal = recovered.wal;
    }
    this.#snapshotter = snapshotter;
    const store = this.#readStore();
    // Rewrite the fake store, in case its last sync failed. The real store recovers from that by itself.
    this.#runNow(storeOps(disk, store));
    const position = recovered?.snapshot?.metadata;
    const snapshotIndex = position?.index ?? 0;
    if (snapshotIndex > store.index) {
      expect(
        disk.stat(snapshotter.databasePath(snapshotIndex)),
        `the database of snapshot ${snapshotIndex}`,
      ).toBeDefined();
      Object.assign(store, { index: snapshotIndex, term: position?.term ?? 0 });
      this.#runNow(storeOps(disk, store));
    }
    if (recovered !== undefined) this.#check(recovered, store);
    const raft = new RawNode(
      raftConfig(1, confState, {
        electionTicks,
        initial: {
          hardState: {
            ...(recovered?.hardState ?? { term: 0, vote: 0n }),
            commit: Math.max(recovered?.hardState.commit ?? 0, store.index),
          },
          confState,
          entries: recovered?.entries ?? [],
          snapshotIndex,
          snapshotTerm: position?.term ?? 0,
          applied: store.index,
        },
      }),
    );
    this.#run(clock, raft, store, snapshotIndex);
    // After a restart, the leader probes the follower's log again from the end.
    leader.next = leader.log.length + 1;
  }

  #check({ entries, lastIndex, hardState }: RecoveredWal, store: Store): void {
    const { leader } = this;
    expect(lastIndex, 'what was acknowledged is there').toBeGreaterThanOrEqual(leader.match);
    expect(lastIndex, 'the log reaches the store').toBeGreaterThanOrEqual(store.index);
    expect(hardState.commit).toBeLessThanOrEqual(leader.commit);
    for (const entry of entries) {
      if (entry.Index > Math.max(leader.match, hardState.commit)) break;
      const there = leader.log[entry.Index - 1];
      expect([entry.Term, Buffer.from(entry.Data).toString('hex')]).toEqual([
        there?.Term,
        Buffer.from(there?.Data ?? []).toString('hex'),
      ]);
    }
  }

  #run(clock: Clock, raft: RawNode, store: Store, snapshotIndex: number): void {
    const { disk, leader } = this;
    const wal = this.#wal as WAL;
    const snapshotter = this.#snapshotter as Snapshotter;
    const thread = disk.thread('store');
    const end = (error: DiskError): void => this.#end(error);
    const backend = {
      consistentIndex: store.index,
      consistentTerm: store.term,
      durableIndex: store.index,
      isBehind: false,
      setConsistentIndex(index: number, term: number) {
        backend.consistentIndex = index;
        backend.consistentTerm = term;
      },
      commit(done: () => void) {
        const { consistentIndex: index, consistentTerm: term } = backend;
        thread.submit(storeOps(disk, { index, term }), (error) => {
          if (error !== undefined) return end(error);
          backend.durableIndex = Math.max(backend.durableIndex, index);
          done();
        });
      },
    };
    this.loop = new ReadyLoop({
      raft,
      log: {
        save: (entries, hardState, sync, done) => wal.save(entries, hardState, sync, done),
        saveSnapshot: ({ metadata }, done) =>
          wal.saveSnapshot({ index: metadata!.index, term: metadata!.term, confState }, done),
        release: (index) => wal.releaseTo(index),
        lost: () => {
          this.lost = true;
        },
      },
      snapshots: {
        save: (snapshot, done) =>
          snapshotter.save(snapshot, (error) => (error === undefined ? done() : this.#end(error))),
        recorded: (index) => snapshotter.recorded(index),
      },
      backend: () => backend as unknown as Backend,
      transport: { ...nullPeerTransport, send: (messages) => messages.forEach((m) => leader.take(m)) },
      clock,
      spans: new RaftTraceSpans(),
      logger: silentLog,
      memberId: 1n,
      heartbeatMs: 100,
      electionMs: 100 * electionTicks,
      snapshotCount: 12,
      snapshotCatchupEntries: 5,
      snapshotIndex,
      events: {
        feed() {},
        softState() {},
        readStates() {},
        beginApplySlice() {},
        applyNormal: () => true,
        applyConfChange() {},
        entryApplied() {},
        appliedTo() {},
        installSnapshot: (snapshot, done) => {
          const { index, term } = snapshot.metadata!;
          thread.submit(storeOps(disk, { index, term }), (error) => {
            if (error !== undefined) return this.#end(error);
            this.seen.received++;
            backend.setConsistentIndex(index, term);
            backend.durableIndex = index;
            done();
            snapshotter.releaseDatabases(index + 1);
          });
        },
        snapshotOf: (index, term) => {
          this.seen.ownSnapshots++;
          return snapshotAt(index, term);
        },
        heartbeatLate() {},
        suspended() {},
        diskWait() {},
        confChangeInStore() {},
      },
    });
    this.loop.start();
  }

  /** Performs one random event, then runs a few clock steps. */
  act(): void {
    const { leader, random } = this;
    const loop = this.loop as ReadyLoop;
    const kind = random.u32() % 16;
    if (kind < 9) {
      leader.append(1 + (random.u32() % 3), random);
      loop.step(leader.appendMessage());
    } else if (kind < 14) {
      const m = leader.message(MessageType.MsgHeartbeat);
      m.commit = Math.min(leader.match, leader.commit);
      loop.step(m);
    } else if (kind === 14) {
      leader.succeed();
      loop.step(leader.appendMessage());
    } else this.#sendSnapshot(loop);
    for (let i = random.u32() % 24; i > 0; i--) {
      this.#clock.step();
      // Purge at random moments, since the real purge timer is independent of work in progress.
      if (random.u32() % 6 === 0) this.#purge();
    }
  }

  #purge(): void {
    this.seen.purged +=
      (this.#snapshotter as Snapshotter).purge(this.keep).length + (this.#wal as WAL).purge(this.keep).length;
  }

  /** Commits entries without the follower, then sends it a snapshot. */
  #sendSnapshot(loop: ReadyLoop): void {
    const { leader, disk, random } = this;
    leader.append(1 + (random.u32() % 12), random);
    leader.commit = leader.log.length;
    const index = leader.commit;
    const to = (this.#snapshotter as Snapshotter).databasePath(index);
    const file = disk.open(`${snapDir}/tmp-received`, { write: true, create: true, truncate: true });
    file.write(new Uint8Array(700).fill(1), 0);
    this.#runNow([
      { kind: 'sync', file },
      { kind: 'rename', from: `${snapDir}/tmp-received`, to },
      { kind: 'syncDir', path: snapDir },
    ]);
    file.close();
    const m = leader.message(MessageType.MsgSnap);
    m.snapshot = snapshotAt(index, leader.termAt(index));
    loop.step(m);
  }

  #runNow(ops: readonly DiskOp[]): void {
    for (const op of ops) {
      if (op.kind === 'sync') op.file.sync();
      else if (op.kind === 'write') op.file.write(op.bytes, op.position);
      else if (op.kind === 'rename') this.disk.rename(op.from, op.to);
      else if (op.kind === 'syncDir') this.disk.syncDir(op.path);
    }
  }

  #readStore(): Store {
    const bytes = new Uint8Array(16);
    this.disk.open(storePath, { write: false }).read(bytes, 0);
    const view = new DataView(bytes.buffer);
    return { index: view.getFloat64(0), term: view.getFloat64(8) };
  }

  /** Simulates a process exit without a power loss. */
  #end(error: DiskError): void {
    this.#life++;
    throw error;
  }

  /**
   * Runs up to `acts` events with random sync failures, which end the process. The page cache survives for the next
   * start.
   */
  liveWithErrors(acts: number): void {
    const { disk } = this;
    disk.faults.syncError = 0.03;
    try {
      this.start();
      for (let i = 0; i < acts; i++) this.act();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.seen.failures++;
    }
    disk.faults.syncError = 0;
    expect(this.lost, 'a member that lost nothing is not stopped').toBe(false);
    this.#life++;
    disk.kill();
  }

  /** Runs `acts` events with a crash at disk operation `crashIn`. Returns whether the crash occurred. */
  live(acts: number, crashIn: number): boolean {
    const { disk } = this;
    const { epoch } = disk;
    disk.crashAt = disk.operations + crashIn;
    try {
      this.start();
      for (let i = 0; i < acts && disk.epoch === epoch; i++) this.act();
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    expect(this.lost, 'a member that lost nothing is not stopped').toBe(false);
    this.loop = undefined;
    this.#life++;
    const crashed = disk.epoch !== epoch;
    if (crashed) this.seen.crashes++;
    else disk.crash();
    return crashed;
  }
}

function storeOps(disk: SimDisk, { index, term }: Store): DiskOp[] {
  const bytes = new Uint8Array(16);
  const view = new DataView(bytes.buffer);
  view.setFloat64(0, index);
  view.setFloat64(8, term);
  const file = disk.open(storePath, { write: true });
  return [
    { kind: 'write', file, bytes, position: 0 },
    { kind: 'sync', file },
  ];
}

function snapshotAt(index: number, term: number): Snapshot {
  return { data: new Uint8Array(3), metadata: { index, term, confState } };
}

test.each(['nothing', 'all', 'random'] as const)(
  'a follower keeps acknowledged entries after a crash at any disk operation (unsynced kept: %s)',
  (crashKeeps) => {
    let [ownSnapshots, received, purged] = [0, 0, 0];
    for (const keep of [1, 2]) {
      for (let k = 1; ; k++) {
        const member = new Follower(7 + keep, keep, crashKeeps);
        const crashed = member.live(60, k);
        // Restart twice, since recovery itself writes to the disk.
        member.live(3, Infinity);
        member.live(3, Infinity);
        ownSnapshots += member.seen.ownSnapshots;
        received += member.seen.received;
        purged += member.seen.purged;
        if (!crashed) {
          expect(k).toBeGreaterThan(200);
          break;
        }
      }
    }
    expect(Math.min(ownSnapshots, received, purged)).toBeGreaterThan(200);
  },
);

test('a follower keeps acknowledged entries across repeated random crashes', () => {
  let crashes = 0;
  for (let seed = 1; seed <= 40; seed++) {
    const member = new Follower(seed, 1 + (seed % 2), 'random');
    for (let life = 0; life < 15; life++) member.live(40, 1 + (member.random.u32() % 250));
    crashes += member.seen.crashes;
  }
  expect(crashes).toBeGreaterThan(200);
});

test('a follower keeps acknowledged entries after a failed sync, a restart and a power loss', () => {
  let failures = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const member = new Follower(seed, 1 + (seed % 2), seed % 3 === 0 ? 'random' : 'nothing');
    for (let life = 0; life < 4; life++) {
      member.liveWithErrors(30);
      member.live(6, Infinity);
    }
    failures += member.seen.failures;
  }
  expect(failures).toBeGreaterThan(100);
});
