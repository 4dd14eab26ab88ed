/**
 * Known bugs that the simulator must detect. Each is injected by wrapping a disk or replacing a method of a running
 * member, so none can be enabled in a real server.
 */
import {
  DiskError,
  type DiskFile,
  type DiskOp,
  type DiskStat,
  type DiskThread,
  type FileOpenOptions,
} from '../../src/base/disk.ts';
import { ConfChangeCodec } from '../../src/api/gen/raftpb.ts';
import { type MemberId, MessageType, noMemberId } from '../../src/raft/types.ts';
import { type RaftMachine, type Ready, type ReadState, StateType } from '../../src/raft/machine.ts';
import { RaftLog } from '../../src/raft/log.ts';
import { ProgressTracker } from '../../src/raft/tracker/tracker.ts';
import { StoreCorruptError } from '../../src/store/backend.ts';
import type { WatchHub } from '../../src/server/mvcc/watch-hub.ts';
import { type DeadRowFilter, IndexBulkLoader } from '../../src/store/revlog/checkpoint/index-bulk-loader.ts';
import { LogBackend } from '../../src/store/revlog/log-backend.ts';
import { LogScan, SnapshotExpiredError } from '../../src/store/revlog/recovery/log-scan.ts';
import { RevisionSet } from '../../src/store/revlog/revision-set.ts';
import { headerRecordBytes, newerFormatVersion } from '../../src/store/revlog/format.ts';
import { UnmarkedDeadRows } from '../../src/store/revlog/repair/unmarked-dead-rows.ts';
import { CatchUpLogRetention } from '../../src/server/consensus/log-retention.ts';
import { WalError } from '../../src/server/wal/errors.ts';
import { WAL } from '../../src/server/wal/wal.ts';
import type { Bug } from './cluster.ts';
import { DiskWrapper } from './disk-wrapper.ts';
import { type Fault, type FaultKind, type Knobs, extendPlan } from './knobs.ts';
import { type Machine, Process } from './machine.ts';
import type { WatchStream } from '../../src/server/mvcc/watcher.ts';

/** A buggy disk: the I/O threads listed in `names` report their writes as complete before syncing them. */
class EarlyDisk extends DiskWrapper {
  readonly #names: readonly string[];
  /** Whether the skipped syncs run afterwards. Otherwise they are dropped. */
  readonly #later: boolean;

  constructor(inner: DiskWrapper['inner'], names: readonly string[], later = true) {
    super(inner);
    this.#names = names;
    this.#later = later;
  }

  override thread(name: string): DiskThread {
    const thread = super.thread(name);
    if (!this.#names.includes(name)) return thread;
    const later = this.#later;
    return {
      submit(ops, done) {
        const isSync = (op: DiskOp): boolean => op.kind === 'sync' || op.kind === 'syncDir';
        thread.submit(
          ops.filter((op) => !isSync(op)),
          done,
        );
        if (later) thread.submit(ops.filter(isSync), () => undefined);
      },
      get pending() {
        return thread.pending;
      },
      close: () => thread.close(),
    };
  }
}

/** A disk whose `stat` reports files of the given name as missing. */
class ForgetfulDisk extends DiskWrapper {
  readonly #name: string;

  constructor(inner: DiskWrapper['inner'], name: string) {
    super(inner);
    this.#name = name;
  }

  override stat(path: string): DiskStat | undefined {
    return path.endsWith(`/${this.#name}`) ? undefined : super.stat(path);
  }
}

/** A buggy disk that returns zeros for the header of a store segment in a newer format, which hides that format. */
class ShortSightedDisk extends DiskWrapper {
  override open(path: string, options: FileOpenOptions): DiskFile {
    const file = super.open(path, options);
    if (!path.endsWith('.seg')) return file;
    const read = file.read.bind(file);
    file.read = (into, position) => {
      const n = read(into, position);
      if (position === 0 && n === headerRecordBytes && newerFormatVersion(Buffer.from(into)) !== undefined)
        into.fill(0);
      return n;
    };
    return file;
  }
}

/** A disk that stops the member on any error with the given code. */
class UnforgivingDisk extends DiskWrapper {
  readonly #machine: Machine;
  readonly #code: string;

  constructor(inner: DiskWrapper['inner'], machine: Machine, code: string) {
    super(inner);
    this.#machine = machine;
    this.#code = code;
  }

  override open(path: string, options: FileOpenOptions): DiskFile {
    const file = this.#strict(() => super.open(path, options));
    const read = file.read.bind(file);
    file.read = (into, position) => this.#strict(() => read(into, position));
    return file;
  }

  override thread(name: string): DiskThread {
    const thread = super.thread(name);
    const submit = thread.submit.bind(thread);
    thread.submit = (ops, done) =>
      submit(ops, (error, syncMs) => {
        this.#end(error);
        done(error, syncMs);
      });
    return thread;
  }

  #strict<T>(act: () => T): T {
    try {
      return act();
    } catch (error) {
      this.#end(error);
      throw error;
    }
  }

  #end(error: unknown): void {
    const { process } = this.#machine;
    if (error instanceof DiskError && error.code === this.#code && process !== undefined)
      this.#machine.ended(process, error);
  }
}

/** Replaces a method of a class until the returned function is called. */
function replace<T extends object, K extends keyof T>(prototype: T, name: K, make: (before: T[K]) => T[K]): () => void {
  const before = prototype[name];
  prototype[name] = make(before);
  return () => {
    prototype[name] = before;
  };
}

/** Transforms each raft Ready before the ready loop receives it. */
function onReady(raft: RaftMachine, change: (ready: Ready) => Ready): void {
  const ready = raft.ready.bind(raft);
  raft.ready = () => change(ready());
}

/** Calls `change` on each watch stream that the hub opens. */
function onStream(hub: WatchHub, change: (stream: WatchStream) => void): void {
  const open = hub.open.bind(hub);
  hub.open = (deliver) => {
    const stream = open(deliver);
    change(stream);
    return stream;
  };
}

const withThree = (knobs: Knobs): Knobs => ({ ...knobs, members: Math.max(3, knobs.members) });
const withLeases = (knobs: Knobs): Knobs => ({ ...knobs, leaseClients: Math.max(2, knobs.leaseClients) });
const withWatchers = (knobs: Knobs): Knobs => ({ ...knobs, watchers: Math.max(2, knobs.watchers) });
const flag = (knobs: Knobs, name: string, value: string | number): string[] => [
  ...knobs.flags.filter((f) => !f.startsWith(`--${name}=`)),
  `--${name}=${value}`,
];
const withSnapshots = (knobs: Knobs): Knobs => ({
  ...knobs,
  members: Math.max(3, knobs.members),
  thinkMs: 20,
  flags: flag({ ...knobs, flags: flag(knobs, 'snapshot-count', 10) }, 'snapshot-catchup-entries', 5),
  sizes: { ...knobs.sizes, logCutEntries: 1 },
});

/** Schedules a fault of one kind every `ms`, each time on another machine. */
const every =
  (kind: FaultKind, ms: number, dice: number | ((i: number) => number)) =>
  ({ durationMs }: Knobs): Fault[] =>
    Array.from({ length: Math.floor(durationMs / ms) }, (_, i) => ({
      at: (i + 1) * ms,
      kind,
      target: i,
      ms: 50,
      dice: typeof dice === 'number' ? dice : dice(i),
    }));
/** The value of `Fault.dice` that makes a membership fault try to add an existing member again. */
const addAgain = 1 << 20;
/**
 * Adjusts the workload to leave many obsolete key versions and some live ones, so that the store rewrites its segments.
 */
const withRewrites = (knobs: Knobs): Knobs => ({
  ...knobs,
  clients: 6,
  thinkMs: 10,
  reads: 0.1,
  keys: 30,
  valueBytesMax: 200,
  compactions: true,
  sizes: { ...knobs.sizes, store: { ...knobs.sizes.store, segmentBytes: 4096 } },
});

export const bugs: readonly Bug[] = [
  {
    name: 'acknowledge-before-sync',
    rule: 'D-1: entries and votes are durable before they are acknowledged',
    disk: (disk) => new EarlyDisk(disk, ['wal']),
  },
  {
    name: 'apply-before-durable',
    rule: 'D-3: an entry is applied only when it is in the own WAL',
    onServerBuilt(_process, { raft }) {
      const done = raft.appendDone.bind(raft);
      const ready = raft.ready.bind(raft);
      raft.appendDone = () => undefined;
      raft.ready = () => {
        const r = ready();
        done(r.token);
        return r;
      };
    },
  },
  {
    name: 'vote-forgotten',
    rule: 'G-R-3: a vote outlives a crash',
    onServerBuilt(_process, { raft }) {
      onReady(raft, (r) => (r.hardState === undefined ? r : { ...r, hardState: { ...r.hardState, vote: 0n } }));
    },
  },
  {
    name: 'term-not-synced',
    rule: 'D-1: a term without entries is synced as well',
    onServerBuilt(_process, { raft }) {
      onReady(raft, (r) => (r.entries.length > 0 || r.snapshot !== undefined ? r : { ...r, mustSync: false }));
    },
  },
  {
    name: 'commit-of-an-older-term',
    rule: 'G-R-4: only entries of the own term are committed by counting',
    install(cluster) {
      let counting = false;
      const first = replace(ProgressTracker.prototype, 'committedIndex', (before) => {
        return function (this: ProgressTracker) {
          const index = before.call(this);
          counting = true;
          return index;
        };
      });
      const second = replace(RaftLog.prototype, 'termAt', (before) => {
        return function (this: RaftLog, index: number) {
          const owner = cluster.world.current?.process;
          if (counting && owner instanceof Process && owner.server !== undefined) {
            counting = false;
            if (before.call(this, index) !== undefined && index > this.committed) return owner.server.raft.term;
          }
          counting = false;
          return before.call(this, index);
        };
      });
      return () => {
        second();
        first();
      };
    },
  },
  {
    name: 'commit-without-a-majority',
    rule: 'G-R-2: what is committed is on a majority',
    install: () =>
      replace(ProgressTracker.prototype, 'committedIndex', () => {
        return function (this: ProgressTracker) {
          return Math.max(0, ...this.members.filter((m) => !m.isLearner).map((m) => m.match));
        };
      }),
  },
  {
    name: 'read-without-a-quorum',
    rule: 'G-KV-9: a leader asks a quorum before it answers a read',
    // Use a high request rate, since the period in which two members both believe that they lead is short.
    knobs: (knobs) => ({ ...knobs, clients: 6, thinkMs: 10, reads: 0.6, members: Math.max(3, knobs.members) }),
    // Periodically isolate the leader for long enough that the others elect a new one.
    faults: ({ durationMs, tickMs, electionTicks }) => {
      const faults: Fault[] = [];
      const ms = 3 * tickMs * electionTicks;
      for (let at = 600; at < durationMs; at += 2 * ms) faults.push({ at, kind: 'partition', target: -1, ms, dice: 0 });
      return faults;
    },
    onServerBuilt(_process, { raft }) {
      const states: ReadState[] = [];
      const readIndex = raft.readIndex.bind(raft);
      const hasReady = raft.hasReady.bind(raft);
      raft.readIndex = (context) => {
        if (raft.state !== StateType.Leader || raft.termAt(raft.commit) !== raft.term) return readIndex(context);
        states.push({ index: raft.commit, context });
        return 'ok';
      };
      raft.hasReady = () => states.length > 0 || hasReady();
      onReady(raft, (r) => (states.length === 0 ? r : { ...r, readStates: [...r.readStates, ...states.splice(0)] }));
    },
  },
  {
    name: 'read-from-an-earlier-round',
    rule: 'G-KV-9: a read uses only a round that began after it arrived',
    knobs: (knobs) => ({
      ...knobs,
      clients: 8,
      thinkMs: 10,
      reads: 0.8,
      members: 3,
      durationMs: 8000,
      network: { delayMinMs: 0, delayMeanMs: 0.2, loss: 0, duplicate: 0, inOrder: true },
    }),
    onServerBuilt(_process, { raft, member: { reads } }, { network }) {
      // Add latency to one member, so that the others complete writes during its ReadIndex rounds.
      for (const from of [0, 1]) network.throttle(from, 2, { bytesPerMs: Infinity, extraDelayMs: 40 });
      // The bug: every ReadIndex response is attributed to the newest of the overlapping rounds.
      let context: Uint8Array = new Uint8Array(0);
      const readIndex = raft.readIndex.bind(raft);
      const readStates = reads.readStates.bind(reads);
      raft.readIndex = (newest) => readIndex((context = newest));
      reads.readStates = (states) => readStates(states.map(({ index }) => ({ index, context })));
    },
  },
  {
    name: 'read-before-applied',
    rule: 'G-KV-9: a linearizable read waits until its index is applied',
    onServerBuilt(process, { member }) {
      member.reads.read = (done) => process.clock.defer(() => done(undefined));
    },
  },
  {
    name: 'lease-revoked-by-a-deposed-leader',
    rule: 'G-L-5: a revoke is checked against the term in which the end was decided',
    knobs: withLeases,
    onServerBuilt(process, { member }) {
      // The bug: a former leader keeps its lease expiry times, and revokes leases without confirming its leadership.
      member.lessor.demote = () => undefined;
      process.clock.every(300, () => {
        for (const id of member.lessor.isPrimary ? member.lessor.due(500) : [])
          member.propose({ leaseRevoke: { ID: id } }, undefined, { complete: () => undefined });
      });
    },
  },
  {
    name: 'lease-shortened-by-a-new-leader',
    rule: 'G-L-4: a new leader grants every lease all of the time that it cannot know of',
    knobs: withLeases,
    onServerBuilt(_process, { member }) {
      const promote = member.lessor.promote.bind(member.lessor);
      member.lessor.promote = () => promote(-900);
    },
  },
  {
    name: 'lease-renewed-by-a-follower',
    rule: 'G-L-6: only the leader confirms a renewal',
    knobs: withLeases,
    onServerBuilt(_process, { member }) {
      const renew = member.renewLease.bind(member);
      member.renewLease = (id, done) => {
        const lease = member.lessor.lookup(id);
        if (member.isLeader || lease === undefined) renew(id, done);
        else done(undefined, lease.ttl);
      };
    },
  },
  {
    name: 'leases-lost-in-a-snapshot',
    rule: 'G-L-9: leases come along with a snapshot',
    knobs: (knobs) => withSnapshots(withLeases(knobs)),
    onServerBuilt(_process, { member }) {
      member.lessor.restore = () => undefined;
    },
  },
  {
    name: 'watch-skips-at-a-compaction',
    rule: 'G-W-5: a watch from a compacted revision is cancelled, it does not skip',
    knobs: (knobs) => ({ ...withWatchers(knobs), compactions: true }),
    onServerBuilt(_process, { member }) {
      onStream(member.kv.watchers, (stream) => {
        const watch = stream.watch.bind(stream);
        stream.watch = (options, id) => {
          const skips = options.startRev > 0 && options.startRev <= member.kv.compactRev;
          return watch(skips ? { ...options, startRev: member.kv.compactRev + 1 } : options, id);
        };
      });
    },
  },
  {
    name: 'watch-skips-at-a-snapshot',
    rule: 'G-W-3: a member that catches up by snapshot tells its watchers of all of it',
    knobs: (knobs) => ({ ...withSnapshots(knobs), watchers: 6, clients: 6, thinkMs: 10, reads: 0.2 }),
    onServerBuilt(_process, { member }) {
      const hub = member.kv.watchers as WatchHub;
      const restore = hub.restore.bind(hub);
      hub.restore = (_oldRev, done) => restore(hub.rev, done);
    },
  },
  {
    name: 'progress-too-early',
    rule: 'G-W-6: a mark vouches for every event up to it',
    knobs: withWatchers,
    onServerBuilt(_process, { member }) {
      onStream(member.kv.watchers, (stream) =>
        Object.defineProperty(stream, 'progressRev', { get: () => member.kv.currentRev }),
      );
    },
  },
  {
    name: 'index-outside-the-transaction',
    rule: 'D-4: the consistent index moves in the transaction of its entry',
    onServerBuilt(process, { member }) {
      const { backend } = member;
      const set = backend.setConsistentIndex.bind(backend);
      backend.setConsistentIndex = (index, term) => void process.clock.after(3, () => set(index, term));
    },
  },
  {
    name: 'snapshot-on-a-volatile-store',
    rule: 'D-7: a snapshot stands on a durable store',
    knobs: withSnapshots,
    install: () => {
      const commit = replace(LogBackend.prototype, 'commit', (before) => {
        return function (this: LogBackend, done?: () => void) {
          if (done === undefined) before.call(this, () => undefined);
          else done();
        };
      });
      const durable = Object.getOwnPropertyDescriptor(LogBackend.prototype, 'durableIndex') as PropertyDescriptor;
      Object.defineProperty(LogBackend.prototype, 'durableIndex', {
        ...durable,
        get(this: LogBackend) {
          return this.consistentIndex;
        },
      });
      return () => {
        Object.defineProperty(LogBackend.prototype, 'durableIndex', durable);
        commit();
      };
    },
  },
  {
    name: 'snapshot-acknowledged-before-sync',
    rule: 'D-8: a received database is durable before raft hears of it',
    knobs: withSnapshots,
    disk: (disk) => new EarlyDisk(disk, ['snapshot', 'snap'], false),
  },
  {
    name: 'store-committed-before-sync',
    rule: 'D-6: what the WAL has let go of is in the store',
    knobs: (knobs) => ({ ...withSnapshots(knobs), disk: { latencyMinMs: 5, latencyMeanMs: 50 } }),
    disk: (disk) => new EarlyDisk(disk, ['revlog']),
  },
  {
    name: 'index-lost-for-good',
    rule: 'F-7: a lost index is made anew from the log, whatever was rewritten',
    knobs: withRewrites,
    faults: every('lostIndex', 700, 7),
    install: () => {
      // The bug: an index rebuild expects to find every key version that the log lists as compacted, even if a segment
      // rewrite has already removed it.
      let missing = 0;
      const undo = [
        replace(RevisionSet.prototype, 'add', (before) => {
          return function (this: RevisionSet, main, sub) {
            missing++;
            before.call(this, main, sub);
          };
        }),
        replace(IndexBulkLoader.prototype, 'finish', (before) => {
          return function (this: IndexBulkLoader, dead) {
            const leftOut: DeadRowFilter['leftOut'] = (...row) => {
              missing--;
              dead?.leftOut(...row);
            };
            const rows = before.call(this, dead && { isDead: dead.isDead, leftOut });
            const isWhole = missing === 0;
            missing = 0;
            if (!isWhole) throw new StoreCorruptError({ path: 'log', offset: 0, what: 'a dead row is not there' });
            return rows;
          };
        }),
      ];
      return () => undo.forEach((one) => one());
    },
  },
  {
    name: 'dead-rows-come-back',
    rule: 'F-7: an index that is made anew shows no version that is dead',
    knobs: withRewrites,
    faults: every('lostIndex', 700, 7),
    install: () => replace(RevisionSet.prototype, 'has', () => () => false),
  },
  {
    name: 'refused-change-counts',
    rule: 'G-R-6: a configuration change that is refused when it is applied changes nothing',
    faults: every('members', 400, addAgain),
    onServerBuilt(_process, { raft, member }) {
      let refused: MemberId | undefined;
      const applyConfChange = raft.applyConfChange.bind(raft);
      raft.applyConfChange = (change) =>
        applyConfChange(
          'nodeId' in change && change.nodeId === noMemberId ? { ...change, nodeId: refused ?? noMemberId } : change,
        );
      const { changes } = member;
      const apply = changes.apply.bind(changes);
      changes.apply = (entry) => {
        refused = ConfChangeCodec.decode(entry.Data).nodeId;
        return apply(entry);
      };
    },
  },
  {
    name: 'ghost-voter',
    rule: 'G-R-6: a store taken over from etcd counts nobody who was refused',
    faults: (knobs) => [...every('members', 400, addAgain)(knobs), ...every('takeOver', 900, 0)(knobs)],
    onServerBuilt(process, { raft }, cluster) {
      // The bug: a configuration change is replayed from the log, although it was rejected when first applied.
      const [ghost] = cluster.oracle.refused;
      if (process.tookOver && ghost !== undefined)
        raft.applyConfChange({ id: 0n, type: 0, nodeId: ghost, context: new Uint8Array(0) });
    },
  },
  {
    name: 'forgetful-member-goes-on',
    rule: 'F-6: a member that lacks what it acknowledged stops',
    knobs: withThree,
    faults: every('emptied', 1500, 0),
    onServerBuilt(_process, { raft }) {
      const step = raft.step.bind(raft);
      raft.step = (m) =>
        step(m.type === MessageType.MsgHeartbeat ? { ...m, commit: Math.min(m.commit, raft.lastIndex) } : m);
    },
  },
  {
    name: 'older-copy-starts-again',
    rule: 'F-6: a member that lacks what it acknowledged does not start again either',
    knobs: withThree,
    faults: every('olderCopy', 1500, 0),
    disk: (disk) => new ForgetfulDisk(disk, 'entries-lost'),
  },
  {
    name: 'failed-sync-forgotten',
    rule: 'F-1: after a failed sync nothing counts that only the memory has',
    knobs: (knobs) => ({ ...knobs, staysUp: true }),
    faults: (knobs) => [...every('failedSync', 900, 0)(knobs), ...every('blackout', 1500, 0)(knobs)],
    disk: (disk) => new ForgetfulDisk(disk, 'failed-sync'),
  },
  {
    name: 'later-format-not-known',
    rule: 'F-12: a store of a later format is refused by that name, and left as it is',
    faults: every('laterFormat', 900, 0),
    disk: (disk) => new ShortSightedDisk(disk),
  },
  {
    name: 'snapshot-above-the-log',
    rule: 'F-7: an own snapshot is recorded behind the commit index that covers it',
    // Keep only one WAL file and one snapshot, and run long enough for a purge before the crash.
    knobs: (knobs) => {
      const { flags, sizes, ...rest } = extendPlan({ seed: 0, knobs: withThree(knobs), faults: [] }).knobs;
      const few = flag({ ...knobs, flags: flag({ ...knobs, flags }, 'max-wals', 1) }, 'max-snapshots', 1);
      return { ...rest, valueBytesMax: 3000, flags: few, sizes };
    },
    faults: ({ durationMs }) => {
      const faults: Fault[] = [];
      for (let at = 31_000; at < durationMs; at += 32_000)
        for (let target = 0; target < 3; target++)
          faults.push({ at: at + target * 300, kind: 'kill', target, ms: 100, dice: 0 });
      return faults;
    },
    install(cluster) {
      /** The commit index in each machine's log. */
      const logged = new Map<unknown, number>();
      const here = (): unknown => {
        const owner = cluster.world.current?.process;
        return owner instanceof Process ? owner.machine : undefined;
      };
      const save = replace(WAL.prototype, 'save', (before) => {
        return function (this: WAL, entries, state, mustSync, done, alone) {
          // The bug: the commit index is not written until a batch has entries.
          if (entries.length === 0 && !mustSync) return done();
          if (state !== undefined) logged.set(here(), state.commit);
          before.call(this, entries, state, mustSync, done, alone);
        };
      });
      const open = replace(WAL, 'open', (before) => (options, start) => {
        const commit = logged.get(here()) ?? Infinity;
        if (start.index > commit)
          throw new WalError('snapshot-not-found', `snapshot ${start.index} is above the commit index ${commit}`, {
            path: options.dir,
          });
        return before.call(WAL, options, start);
      });
      return () => {
        open();
        save();
      };
    },
  },
  {
    name: 'change-answered-before-commit',
    rule: 'D-5: a configuration change is in the store before anybody is told',
    knobs: (knobs) => ({ ...withThree(knobs), flags: flag(knobs, 'backend-batch-interval', '1s') }),
    // The value 65,796 makes `ExclusiveFaults.removeAllButOne` remove the leader last, and cut the remaining member's
    // power once the leader has responded.
    faults: every('downToOne', 1500, 65_796),
    onServerBuilt(_process, { member }) {
      const { backend, changes } = member;
      const answers = new Set<() => void>();
      const apply = changes.apply.bind(changes);
      changes.apply = (entry) => {
        const answer = apply(entry);
        answers.add(answer);
        return answer;
      };
      const commit = backend.commit.bind(backend);
      backend.commit = (done) => (answers.delete(done) ? done() : commit(done));
    },
  },
  {
    name: 'housekeeping-needs-room',
    rule: 'F-2: only a commit that fails for want of room ends a member',
    knobs: withRewrites,
    faults: every('sickFiles', 900, 0),
    disk: (disk, machine) => new UnforgivingDisk(disk, machine, 'ENOSPC'),
  },
  {
    name: 'bad-sector-under-the-index',
    rule: 'F-7: an index that cannot be read or written is made anew',
    knobs: withRewrites,
    faults: every('sickFiles', 900, 1),
    disk: (disk, machine) => new UnforgivingDisk(disk, machine, 'EIO'),
  },
  {
    name: 'reader-given-up',
    rule: 'G-KV-13: a compaction goes on when its reader was given up, however long it takes',
    knobs: (knobs) => {
      const flags = flag(
        { ...knobs, flags: flag(knobs, 'compaction-batch-limit', 1) },
        'compaction-sleep-interval',
        '100ms',
      );
      const { sizes, ...more } = withRewrites(knobs);
      // Use a short idle limit (`heldMsMax`), so that the compaction's scan expires during the pause between batches.
      return { ...more, flags, sizes: { ...sizes, store: { ...sizes.store, heldMsMax: 40 } } };
    },
    install: () =>
      replace(LogScan.prototype, 'next', (before) => {
        return function (this: LogScan) {
          try {
            return before.call(this);
          } catch (error) {
            throw error instanceof SnapshotExpiredError ? new Error(`nobody expects this: ${error.message}`) : error;
          }
        };
      }),
  },
  {
    name: 'log-kept-for-a-refusing-member',
    rule: 'F-2: a member that refuses every snapshot does not fill the disk of its leader',
    knobs: (knobs) => {
      const { sizes, ...more } = withSnapshots(knobs);
      return { ...more, valueBytesMax: 3000, sizes: { ...sizes, walSegmentBytes: 4096, prefersLog: false } };
    },
    faults: () => [{ at: 600, kind: 'refusesSnapshots', target: 0, ms: 500, dice: 0 }],
    // The bug: the whole log is retained during each snapshot attempt and the pause after it.
    install: () =>
      replace(CatchUpLogRetention.prototype, 'neededAfter', (before) => {
        return function (this: CatchUpLogRetention, nowMs, sinceBytes) {
          const index = before.call(this, nowMs, sinceBytes);
          return sinceBytes === undefined || index === Infinity ? index : 0;
        };
      }),
  },
  {
    name: 'unreadable-row-stays-alive',
    rule: 'F-7: a row that is compacted while it cannot be read stays dead',
    knobs: (knobs) => {
      const { sizes, ...more } = withRewrites(withThree(knobs));
      return { ...more, keys: 100, sizes: { ...sizes, hashedKeysMax: -1 } };
    },
    faults: every('readError', 50, 1),
    install: () => replace(UnmarkedDeadRows.prototype, 'add', () => () => false),
  },
  {
    name: 'proposed-twice',
    rule: 'G-KV-16: a proposal takes effect once',
    onServerBuilt(process, { raft }) {
      const propose = raft.propose.bind(raft);
      raft.propose = (data) => {
        const result = propose(data);
        if (result === 'ok' && raft.state !== StateType.Leader) process.clock.after(2000, () => propose(data));
        return result;
      };
    },
  },
];

export function findBug(name: string): Bug {
  const bug = bugs.find((b) => b.name === name);
  if (bug === undefined) throw new Error(`no bug ${name}; there are ${bugs.map((b) => b.name).join(', ')}`);
  return bug;
}
