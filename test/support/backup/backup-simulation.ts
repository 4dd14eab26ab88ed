/**
 * Simulates clusters, machines and backup locations with seeded random events. It checks one rule: once a cluster state
 * is backed up, the location always keeps that backup or a backup of a later state of the same history.
 *
 * The real continuous backup code (the recorder) writes the changes and reloads its credentials. Each restore is
 * verified by starting a real member on it and writing a key.
 */
import {
  manifestFileName,
  parseBackupFileName,
  type Manifest,
  readManifestByName,
} from '../../../src/backup/catalog.ts';
import * as backups from '../../../src/backup/backups.ts';
import type { DecryptedBackup } from '../../../src/backup/backup-file.ts';
import { DifferentialBackup, encodeDifferentialHeader } from '../../../src/backup/differential/differential-backup.ts';
import { RetainedRowSet } from '../../../src/backup/differential/retained-rows.ts';
import { groupSegmentsByChain, contiguousSegmentsAfter } from '../../../src/backup/continuous/chain.ts';
import { compactStoreContent } from '../../../src/backup/restore/compacted-store.ts';
import { ReplayedStore } from '../../../src/backup/restore/replayed-store.ts';
import { parseSegmentName } from '../../../src/backup/continuous/segment.ts';
import { openRestorePoint, type RestorePoint } from '../../../src/backup/restore/restore-point.ts';
import type { StorageContext } from '../../../src/backup/storage-context.ts';
import type { ChainBaseOptions } from '../../../src/backup/take-backup.ts';
import { RestoreGraph, type RestoreTarget } from '../../../src/backup/restore/restore-planner.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import type { Fingerprinter } from '../../../src/backup/lineage/fingerprint.ts';
import type { DiskFile } from '../../../src/base/disk.ts';
import { KilledError, MemoryStorage } from './memory-storage.ts';
import { ModelRecorder } from './backup-recorder.ts';
import { readOnlyFile } from '../store/bytes-file.ts';
import { ModelStore } from '../store/model-store.ts';
import { random } from '../random.ts';
import { startAndWrite } from '../restored-member.ts';
import { OperationError } from '../../../src/base/operation-error.ts';
import { pruneBackups } from '../../../src/backup/retention/prune.ts';
import { describeStorageError, BackupError } from '../../../src/backup/backup-error.ts';

const hourMs = 3_600_000;
const silenceMs = 600_000;
/** The recovery time limit when no faults are injected. It is short, since the recorder needs only a few retries. */
const unattendedRecoverySecondsMax = 300;
const heartbeatSeconds = 30;
const stateShape = /state (\d+) after (\d+)\n$/;
const wholeBytes = 2000;
const noKeys = await backups.DecryptionKeyRing.of({
  key: undefined,
  identities: [],
  passphrase: undefined,
  allowUnencrypted: false,
});
const ruleSets = [['1h'], ['1d'], ['7d'], ['24h', '7d', '4w'], ['2h', '1w'], ['1y']];

/** One line of a cluster's history. `from` is the state at which it forked, or undefined for a new cluster. */
interface Branch {
  readonly from: State | undefined;
}

interface State {
  readonly branch: Branch;
  readonly store: ModelStore;
}

/**
 * Whether the state `later` includes all writes of the state `of`. A restored store without new writes counts as the
 * store that it was restored from.
 */
function contains(later: State, of: State): boolean {
  let earlier = of;
  while (earlier.branch.from !== undefined && earlier.branch.from.store.revision === earlier.store.revision)
    earlier = earlier.branch.from;
  for (let s: State | undefined = later; s !== undefined; s = s.branch.from)
    if (s.branch === earlier.branch) return s.store.revision >= earlier.store.revision;
  return false;
}

const hasLasting = ({ store }: State): boolean => {
  const newest = new Map(store.rows.map((row) => [row.key, row]));
  return [...newest.values()].some((row) => !row.tombstone && !row.leased);
};

/** Options that reintroduce former bugs, to check that the simulation detects them. */
export interface InjectedBugs {
  /** Buggy replacements for the real functions. */
  readonly functions?: Partial<
    Pick<typeof backups, 'planChainRetention' | 'expiredBackups' | 'readBackupCatalog' | 'filterRemovableBackups'>
  >;
  /** Whether a backup job may prune the backup that it has just taken. */
  readonly mayPruneNewBackup?: boolean;
  /** Skips the restores, for a bug that is detected without them. */
  readonly skipsRestores?: boolean;
  /** The secret that the recorder never reloads. */
  readonly readsOnce?: 'password' | 'key';
  /** A buggy clean-up of the storage, which is called before each backup. */
  readonly clear?: (storage: MemoryStorage, nowMs: number) => void;
}

class Cluster {
  readonly id: string;
  branch: Branch = { from: undefined };
  store = new ModelStore();
  /** The state of a member that lags behind. */
  behind: State = this.state();
  /**
   * The compaction revisions that the cluster lost when a lagging member took over. A backup chain may already have
   * recorded them, so they may appear in a restore.
   */
  readonly lostCompactions = new Set<number>();

  constructor(id: string) {
    this.id = id;
  }

  makeAnew(): void {
    this.branch = { from: undefined };
    this.store = new ModelStore();
  }

  state(): State {
    return { branch: this.branch, store: this.store.copy() };
  }
}

export class BackupSimulation {
  readonly #random: () => number;
  readonly #faults: InjectedBugs;
  readonly #backups: typeof backups;
  #nowMs = Date.UTC(2026, 0, 1);
  readonly #clocksMs = [0, 0, 2 * hourMs];
  readonly #clusters = [new Cluster('c1'), new Cluster('c2')];
  readonly #places = ['a', 'b'].map((name) => new MemoryStorage(name, () => this.#nowMs));
  readonly #states: State[] = [];
  readonly #pace: number;
  /** `#lineOf` maps a base backup to its chain's id. `#endOf` maps a change segment to the state at its end. */
  readonly #lineOf = new Map<string, string>();
  readonly #endOf = new Map<string, State>();
  /** For each chain, the backup locations to which a recorder has written its changes. */
  readonly #recordedIn = new Map<string, ReadonlySet<MemoryStorage>>();
  /** The states that must be restorable from each backup location. */
  readonly #due = new Map(this.#places.map((storage) => [storage, [] as State[]]));
  readonly log: string[] = [];
  readonly counts = {
    runs: 0,
    removed: 0,
    continued: 0,
    segments: 0,
    passwordReloads: 0,
    keyReloads: 0,
    restores: 0,
    replays: 0,
    ambiguousTimes: 0,
  };

  /** @param pace  multiplies the simulated duration of each step */
  constructor(seed: number, faults: InjectedBugs = {}, pace = 1) {
    this.#pace = pace;
    this.#random = random(seed);
    this.#faults = faults;
    this.#backups = { ...backups, ...faults.functions };
  }

  get days(): number {
    return (this.#nowMs - Date.UTC(2026, 0, 1)) / (24 * hourMs);
  }

  #below(n: number): number {
    return Math.floor(this.#random() * n);
  }

  #one<T>(of: readonly T[]): T {
    return of[this.#below(of.length)] as T;
  }

  async step(): Promise<void> {
    this.#nowMs += this.#one([60_000, hourMs, hourMs, 6 * hourMs, 24 * hourMs]) * this.#random() * this.#pace;
    const what = this.#below(100);
    if (what < 40) this.#use(this.#one(this.#clusters));
    else if (what < 42) await this.#restore(this.#one(this.#places), this.#one(this.#clusters));
    else if (what < 50) await this.#follow(this.#one(this.#places), this.#one(this.#clusters));
    else if (what < 75) await this.#run(this.#one(this.#places), this.#one(this.#clusters));
    else if (what < 80) await this.#prune(this.#one(this.#places));
    else if (what < 84)
      this.#clocksMs[this.#below(3)] = this.#one([0, 0, -30 * 24 * hourMs, 365 * 24 * hourMs, -2 * hourMs, 5 * 60_000]);
    else if (what < 89) this.#accident(this.#one(this.#clusters));
    else if (what < 90) await this.#setUpTwice(this.#one(this.#clusters), this.#one(this.#places));
    else if (what < 94) this.#copy();
    else if (what < 96) this.#spoil(this.#one(this.#places));
    else if (what < 97) await this.#find(this.#one(this.#places));
    else if (what < 98) await this.#relist(this.#one(this.#places));
    else {
      const storage = this.#one(this.#places);
      storage.full = this.#below(3) === 0;
      storage.locked = this.#below(3) === 0;
    }
    this.#check();
  }

  /** Simulates an application's writes: long-lived keys, frequently updated keys, and lock keys. */
  #use(cluster: Cluster, written = (): void => undefined): void {
    const { store } = cluster;
    if (this.#below(4) === 0) cluster.behind = cluster.state();
    for (let n = this.#below(40); n >= 0; n--) {
      const what = this.#below(20);
      if (what < 8) store.put(`counter/${this.#below(3)}`, String(this.#below(1e9)));
      else if (what < 12) store.put(`config/${this.#below(30)}`, String(this.#below(1e9)));
      else if (what < 14) store.put(`lock/${this.#below(5)}`, '', true);
      else if (what < 16) store.delete(`lock/${this.#below(5)}`);
      else if (what === 16) store.delete(`config/${this.#below(30)}`);
      else if (what === 17 && this.#below(3) === 0) store.compact();
      else if (what === 18 && this.#below(5) === 0) store.elect();
      else store.idle();
      written();
    }
  }

  #accident(cluster: Cluster): void {
    const kind = this.#below(3);
    if (kind === 0) {
      cluster.makeAnew();
      this.log.push(`${cluster.id} is made anew`);
    } else if (kind === 1 && this.#states.length > 0) {
      const from = this.#one(this.#states);
      cluster.branch = { from };
      cluster.store = from.store.restored();
      this.log.push(`${cluster.id} is restored from revision ${from.store.revision}`);
    } else {
      cluster.lostCompactions.add(cluster.store.compacted);
      cluster.branch = { from: cluster.behind };
      cluster.store = cluster.behind.store.copy();
      cluster.store.force();
      this.log.push(`${cluster.id} is forced to go on at revision ${cluster.store.revision}`);
    }
    cluster.behind = cluster.state();
  }

  /**
   * Runs a setup script for two clusters in succession. Their contents are equal except for a
   * password. In the second cluster the password was changed afterwards, and the first password was
   * compacted away.
   */
  async #setUpTwice(cluster: Cluster, storage: MemoryStorage): Promise<void> {
    for (const isSecond of [false, true]) {
      cluster.makeAnew();
      for (const key of ['password', 'config/1', 'config/2', 'config/3'])
        cluster.store.put(key, key === 'password' ? String(this.#random()) : 'as always');
      if (isSecond) {
        cluster.store.put('password', String(this.#random()));
        cluster.store.compact();
      }
      cluster.behind = cluster.state();
      this.log.push(`${cluster.id} is made anew by a script`);
      await this.#run(storage, cluster);
    }
  }

  /**
   * Reads a simulated backup file. Instead of data, the file holds an index into `#states`, and the revision after
   * which its changes begin (`after`).
   */
  #read(file: DiskFile): { readonly state: State; readonly after: number } {
    const text = Buffer.alloc(file.size());
    file.read(text, 0);
    const [, number, after] = stateShape.exec(text.toString('latin1')) ?? [];
    const state = this.#states[Number(number)];
    if (state === undefined) throw new BackupError('damaged');
    return { state, after: Number(after) };
  }

  readonly #look = async (file: DecryptedBackup, tracer: Fingerprinter): Promise<{ readonly revision: number }> => {
    const { state, after } = this.#read(file.differential?.snapshot ?? file);
    state.store.show(tracer, file.differential === undefined ? after : 0);
    return { revision: state.store.rows.at(-1)?.main ?? 0 };
  };

  /** Prunes old backups. @throws BackupLostError if pruning fails, for example because of an unrelated backup */
  async #clear(storage: MemoryStorage, rules: readonly string[], clusterId: string, made?: Manifest): Promise<void> {
    const tell = (line: string): void => {
      if (!line.startsWith('removed')) return;
      this.counts.removed++;
      this.log.push(`  prune ${storage.name}: ${line}`);
    };
    try {
      await pruneBackups(this.#backups, storage, backups.parseRetentionRules(rules), {
        clusterId,
        report: tell,
        ...(made === undefined ? {} : { made }),
      });
    } catch (error) {
      throw error instanceof KilledError
        ? error
        : new BackupLostError(`${storage.name} cannot be cleared: ${describeStorageError(error)}`);
    }
  }

  #startRecorder(storage: MemoryStorage, cluster: Cluster): ModelRecorder {
    const delivered = new Map<number, State>();
    return new ModelRecorder({
      storage,
      cluster,
      wallMs: Math.floor(this.#nowMs + this.#one(this.#clocksMs)),
      areKeysTemporary: this.#below(2) === 0,
      readsOnce: this.#faults.readsOnce,
      makeBase: (chain) => this.#run(storage, cluster, chain),
      delivered: (revision) => {
        // After reconnecting, the recorder receives recorded revisions again, only to compare them. Keep the first
        // state.
        if (delivered.has(revision)) return;
        delivered.set(revision, { branch: cluster.branch, store: Object.assign(cluster.store.copy(), { revision }) });
      },
      written: (name) => {
        const state = delivered.get(parseSegmentName(name)?.to ?? 0);
        if (state === undefined) return;
        this.log.push(`${storage.name}: ${name}`);
        this.counts.segments++;
        this.#endOf.set(name, state);
        const chain = parseSegmentName(name)?.chainId ?? '';
        this.#recordedIn.set(chain, new Set([...(this.#recordedIn.get(chain) ?? []), storage]));
        if (this.#endsIn(storage).includes(state)) this.#mustHave(storage, state);
      },
      resuming: () => delivered.clear(),
      log: (line) => this.log.push(`  recorder: ${line}`),
    });
  }

  /** Runs a continuous backup during random writes, faults and credential rotations, then stops or kills it. */
  async #follow(storage: MemoryStorage, cluster: Cluster): Promise<void> {
    const recorder = this.#startRecorder(storage, cluster);
    await recorder.advance(1);
    for (let n = this.#below(6); n >= 0; n--) {
      const what = this.#below(10);
      if (what < 6) this.#use(cluster, () => recorder.deliver());
      else if (what < 7) recorder.disconnect();
      else if (what < 9) this.#rotate(recorder, Math.floor(this.#random() * 24 * hourMs * this.#pace));
      else if (this.#below(3) === 0) {
        recorder.disconnect();
        this.#accident(cluster);
      }
      await recorder.advance(1 + this.#below(5));
    }
    if (storage.full || this.#below(3) === 0) return recorder.kill();
    const isRestored = this.#below(4) === 0;
    // Wait for a heartbeat: after a failed write, the recorder may not store a compaction any earlier.
    if (isRestored && (await recorder.recover())) await recorder.advance(heartbeatSeconds);
    await this.#finish(recorder, storage, cluster);
    if (isRestored) await this.#restoreNewest(recorder, storage, cluster);
  }

  /** Runs a continuous backup for `weeks` without a restart, rotating credentials weekly, then restores from it. */
  async recordUnattended(weeks: number): Promise<void> {
    const [storage, cluster] = [this.#one(this.#places), this.#one(this.#clusters)];
    const recorder = this.#startRecorder(storage, cluster);
    for (let week = 0; week < weeks; week++) {
      if (!(await recorder.recover(unattendedRecoverySecondsMax)))
        throw new BackupLostError(`the recorder did not recover in week ${week}`);
      this.#rotate(recorder, 7 * 24 * hourMs);
      this.#use(cluster, () => recorder.deliver());
      this.#check();
    }
    await this.#finish(recorder, storage, cluster);
    await this.#restoreNewest(recorder, storage, cluster);
  }

  /** Before the recorder has seen any change, replaces its cluster by one with the same id and a higher revision. */
  async replaceIdleCluster(): Promise<void> {
    const [storage, cluster] = [this.#one(this.#places), this.#one(this.#clusters)];
    cluster.store.put('old', '');
    const recorder = this.#startRecorder(storage, cluster);
    await recorder.recover();
    recorder.disconnect();
    cluster.makeAnew();
    for (const key of ['a', 'b', 'c']) cluster.store.put(key, '');
    await this.#finish(recorder, storage, cluster);
    await this.#restoreNewest(recorder, storage, cluster);
  }

  #rotate(recorder: ModelRecorder, afterMs: number): void {
    this.#nowMs += afterMs;
    this.log.push('  new credentials');
    recorder.rotateCredentials(afterMs, this.#below(8), this.#below(8));
  }

  /** Checks that the recorder recovers by itself from any fault, and that a stop or kill then loses no changes. */
  async #finish(recorder: ModelRecorder, storage: MemoryStorage, cluster: Cluster): Promise<void> {
    if (!(await recorder.recover())) throw new BackupLostError(`the recorder of ${cluster.id} did not recover`);
    if (this.#below(2) === 0) recorder.kill();
    else {
      this.#use(cluster, () => recorder.deliver());
      if (!(await recorder.stop()))
        throw new BackupLostError(`the recorder of ${cluster.id} stopped with changes missing`);
    }
    this.counts.passwordReloads += recorder.password.reloads;
    this.counts.keyReloads += recorder.key.reloads;
    this.#mustHave(storage, cluster.state());
  }

  /**
   * Restores the end of a recorder's chain. The result must equal the cluster's current state, including its last
   * compaction.
   */
  async #restoreNewest(
    { chain }: ModelRecorder,
    storage: MemoryStorage,
    { id: clusterId, store, lostCompactions }: Cluster,
  ): Promise<void> {
    if (this.#faults.skipsRestores === true) return;
    const bases = (await backups.readBackupCatalog(storage)).entries.filter((e) => e.line === chain);
    const [base] = bases.sort((a, b) => b.revision - a.revision);
    if (base === undefined) throw new BackupLostError(`the chain ${chain} has no base`);
    const point = await this.#open(storage, { clusterId, revision: store.revision }, base.name);
    const compacted = Math.max(1, point.compacted, base.trace?.compacted ?? 0);
    await this.#startAndCompare(storage, point, store);
    if (compacted !== Math.max(1, store.compacted) && !(compacted > store.compacted && lostCompactions.has(compacted)))
      throw new BackupLostError(`the compaction to ${store.compacted} was restored as one to ${compacted}`);
  }

  /**
   * Restores the newest state, or an earlier time or revision. If refused, retries with the flags that the error
   * suggests.
   */
  async #restore(storage: MemoryStorage, { id: clusterId }: Cluster): Promise<void> {
    if (this.#faults.skipsRestores === true) return;
    const files = await storage.list();
    const graph = new RestoreGraph((await backups.readBackupCatalog(storage, files)).entries, files);
    const own = graph.entries.filter((e) => e.clusterId === clusterId);
    if (own.length === 0) return;
    const path = graph.pathFrom(this.#one(own));
    const revision = Math.max(1, path.base.revision, path.revision - this.#below(20));
    const moment = this.#one([{}, { atMs: path.timeMs }, { revision }, { revision }]);
    const point = await this.#openAsAdvised(storage, { ...moment, clusterId });
    const { entry, changes } = point;
    const { store } = this.#stateIn(storage, entry);
    const last = contiguousSegmentsAfter(groupSegmentsByChain(files).get(entry.line ?? '') ?? [], store.revision).find(
      ({ to }) => to >= changes.revision,
    );
    await this.#startAndCompare(
      storage,
      point,
      changes.revision > store.revision ? (this.#endOf.get(last?.name ?? '') as State).store : store,
    );
  }

  #openAsAdvised(storage: MemoryStorage, target: RestoreTarget): Promise<RestorePoint> {
    const { clusterId } = target;
    return this.#open(storage, target).catch((error: unknown) => {
      if (!(error instanceof BackupError)) throw error;
      const candidates = /choose one from --revision=(\d+) to --revision=(\d+)/.exec(String(error));
      if (candidates !== null && target.atMs !== undefined) {
        this.counts.ambiguousTimes++;
        return this.#openAsAdvised(storage, { clusterId, revision: Number(this.#one(candidates.slice(1))) });
      }
      const advice = /--backup=(\S+) --revision=(\d+)|select one with --backup; .* are (\S+) by/.exec(String(error));
      if (advice === null) throw error;
      const [, name, reached, twin] = advice;
      const revision = reached === undefined ? undefined : Number(reached);
      return this.#open(storage, { clusterId, revision }, name ?? twin);
    });
  }

  /** Selects and opens a restore point as `backup restore` does. */
  #open(storage: MemoryStorage, target: RestoreTarget, backupName = ''): Promise<RestorePoint> {
    const context = {
      storage,
      tool: { disk: new RealDisk(), clock: { wall: () => this.#nowMs } },
      reporter: { log: (line: string) => this.log.push(`  restore: ${line}`) },
      quiet: () => undefined,
    };
    return openRestorePoint({ target, backupName, keys: noKeys }, context as unknown as StorageContext);
  }

  #stateIn(storage: MemoryStorage, { name }: Manifest): State {
    return this.#states[numberIn(storage.files.get(name)?.bytes ?? new Uint8Array())] as State;
  }

  /** Starts a member on the restore point and writes to it. Its keys must be those that the model had at that revision. */
  async #startAndCompare(storage: MemoryStorage, point: RestorePoint, model: ModelStore): Promise<void> {
    const { entry, changes } = point;
    const { store } = this.#stateIn(storage, entry);
    const content = compactStoreContent(new ReplayedStore(store.content(), changes), point.compacted);
    const found = await startAndWrite(content).finally(() => point.close());
    const expected = model.keysAt(changes.revision);
    if (found.revision !== changes.revision || found.keys.join() !== expected.join())
      throw new BackupLostError(
        `revision ${changes.revision} was restored as ${found.revision} with ${found.keys.join()}, not ${expected.join()}`,
      );
    this.counts.restores++;
    if (changes.revision > store.revision) this.counts.replays++;
  }

  /** Returns the newest state that each base backup and its change segments can restore. */
  #endsIn(storage: MemoryStorage): State[] {
    const lines = groupSegmentsByChain([...storage.files].map(([name]) => ({ name, bytes: 0, changedMs: 0 })));
    return [...storage.files].flatMap(([name, { bytes }]) => {
      const pieces = lines.get(this.#lineOf.get(name) ?? '');
      if (pieces === undefined || !isRestorable(storage, bytes)) return [];
      const last = contiguousSegmentsAfter(pieces, this.#states[numberIn(bytes)]?.store.revision ?? 0).at(-1);
      return last === undefined ? [] : [this.#endOf.get(last.name) as State];
    });
  }

  /**
   * Takes one backup, with random faults and retention rules.
   * @param chain  the backup chain, if the backup is the base of a continuous backup
   * @param everyMs  the maximum age of the full backup on which a differential backup may be based
   */
  async #run(
    storage: MemoryStorage,
    cluster: Cluster,
    chain?: ChainBaseOptions,
    everyMs = this.#one([0, 12 * hourMs, 7 * 24 * hourMs]),
  ): Promise<Manifest | undefined> {
    // Sometimes back up a lagging member. Never do so for the base of a backup chain, since the chain would
    // get a revision gap.
    const state = chain === undefined && this.#below(10) === 0 ? cluster.behind : cluster.state();
    const number = this.#states.push(state) - 1;
    if (this.#below(6) === 0) storage.changesLeft = this.#below(8);
    const rules = this.#below(4) === 0 ? [] : this.#one(ruleSets);
    const timeMs = this.#nowMs + this.#one(this.#clocksMs);
    this.#faults.clear?.(storage, this.#nowMs);
    let made: Manifest | undefined;
    let how = 'made';
    // Sometimes simulate a second process that prunes older backups as soon as the new backup's manifest is written.
    if (this.#below(12) === 0) storage.onListed = () => this.#clear(storage, this.#one(ruleSets), '');
    try {
      const { entry, markersServed: marksServed = [] } = await backups
        .makeBackup({
          storage,
          key: undefined,
          timeMs,
          silenceMs,
          chain,
          fullEveryMs: everyMs,
          take: async (write, _restart, mark, wholeOf) => {
            const since = await wholeOf(cluster.id);
            if (since !== undefined) write(encodeDifferentialHeader(since, 0, new RetainedRowSet()));
            // Pad full backups, so that they are larger than differential ones.
            write(
              Buffer.from(
                `state ${number} after ${since?.revision ?? 0}\n`.padStart(since === undefined ? wholeBytes : 0),
                'latin1',
              ),
            );
            const unmarked = this.#below(10) === 0;
            if (!unmarked) cluster.store.grant(mark);
            return { clusterId: cluster.id, memberId: 'm', version: '3.7.1', unmarked, since };
          },
          check: this.#look,
        })
        .finally(() => {
          storage.onListed = undefined;
          storage.silent = false;
          this.#noteBases(storage);
        });
      made = entry;
      if (entry.since !== undefined) this.#checkContinued(storage, state, entry);
      for (const lease of marksServed) cluster.store.revoke(lease);
      if (rules.length > 0)
        await this.#clear(storage, rules, cluster.id, this.#faults.mayPruneNewBackup === true ? undefined : entry);
      this.counts.runs++;
      if (
        !storage.files.has(entry.name) ||
        !storage.files.has(manifestFileName(parseBackupFileName(entry.name)?.backupId ?? ''))
      )
        throw new BackupLostError(`${entry.name} was made, and is gone`);
    } catch (error) {
      if (error instanceof BackupLostError) throw error;
      if (error instanceof backups.BaseMismatch) return this.#run(storage, cluster, chain, 0);
      how =
        error instanceof KilledError || error instanceof OperationError ? error.message : describeStorageError(error);
    }
    storage.changesLeft = Infinity;
    this.log.push(
      `${storage.name}: ${cluster.id} revision ${state.store.revision}, ${new Date(timeMs).toISOString()}, keep ${rules.join()}: ${how} ${made?.name} ${made?.history}`,
    );
    // A completed backup must stay restorable, even if the job was then killed while pruning.
    if (made !== undefined) this.#mustHave(storage, state);
    return made;
  }

  /** Records the chain of each base backup. It reads the stored manifests, since a killed job returns no result. */
  #noteBases(storage: MemoryStorage): void {
    for (const [name, { bytes }] of storage.files) {
      const chain = name.endsWith('.json') ? chainInManifest(bytes) : undefined;
      if (chain !== undefined) this.#lineOf.set(name.replace(/json$/, 'db'), chain);
    }
  }

  /** Checks that a differential backup's full backup exists, and that `state` descends from it. */
  #checkContinued(storage: MemoryStorage, state: State, { name, since = '' }: Manifest): void {
    const whole = storage.files.get(since);
    if (whole === undefined) throw new BackupLostError(`${name} needs ${since}, which is gone`);
    const before = this.#states[numberIn(whole.bytes)] as State;
    if (before.store.rows.length > 0 && !contains(state, before))
      throw new BackupLostError(`${name} continues ${since} of another store`);
    this.counts.continued++;
  }

  async #prune(storage: MemoryStorage): Promise<void> {
    const rules = this.#one(ruleSets);
    this.log.push(`${storage.name}: prune ${rules.join()}`);
    if (this.#below(5) === 0) storage.changesLeft = this.#below(4);
    await this.#clear(storage, rules, '').catch((error: unknown) => {
      if (!(error instanceof KilledError)) throw error;
    });
    storage.changesLeft = Infinity;
  }

  /**
   * Copies all files, or only the `.db` files, to the other backup location in name order. The copy may be interrupted.
   */
  #copy(): void {
    const [from, to] = this.#below(2) === 0 ? this.#places : [...this.#places].reverse();
    if (from === undefined || to === undefined || to.full) return;
    const large = this.#below(2) === 0;
    // Skip backup chains that were continued in both locations, since the manual forbids merging those.
    const isForked = (name: string): boolean =>
      (this.#recordedIn.get(parseSegmentName(name)?.chainId ?? '')?.size ?? 0) > 1;
    const names = [...from.files.keys()].sort().filter((name) => (large ? name.endsWith('.db') : !isForked(name)));
    const copied = names.slice(0, this.#below(2) === 0 ? names.length : this.#below(names.length + 1));
    this.log.push(
      `${from.name} to ${to.name}: ${copied.length} of ${names.length} files${large ? ', without entries' : ''}`,
    );
    for (const name of copied) {
      const { bytes } = from.files.get(name) ?? { bytes: new Uint8Array() };
      to.put(name, bytes);
      // A `.run` file marks an unfinished backup of a killed job. Such a backup need not be restorable.
      const sign = name.replace(/db$/, 'run');
      if (name.endsWith('.db') && isRestorable(to, bytes) && !from.files.has(sign) && !to.files.has(sign))
        this.#mustHave(to, this.#states[numberIn(bytes)] as State);
    }
  }

  /** Corrupts a manifest: removes it, truncates it, or replaces its content with an unknown format. */
  #spoil(storage: MemoryStorage): void {
    // Skip backups that a killed job's `.run` file marks as unfinished. Without a manifest, they would count as
    // leftovers.
    const isSigned = (name: string): boolean => {
      const sign = storage.files.get(name.replace(/json$/, 'run'));
      return sign !== undefined && Buffer.from(sign.bytes).toString() !== 'whole\n';
    };
    const entries = [...storage.files.keys()].filter((name) => name.endsWith('.json') && !isSigned(name));
    if (entries.length === 0) return;
    const name = this.#one(entries);
    if (this.#below(3) === 0) {
      storage.unreadable.add(name);
      this.log.push(`${storage.name}: ${name} cannot be read`);
      return;
    }
    const text = this.#one([undefined, '', '{"format":9}', '{"format":1}']);
    this.log.push(`${storage.name}: ${name} is ${text === undefined ? 'removed' : `"${text}"`}`);
    if (text === undefined) storage.files.delete(name);
    else storage.files.set(name, { bytes: Buffer.from(text), changedMs: this.#nowMs });
  }

  /** Checks that each intact backup is listed, whatever other files there are. */
  async #find(storage: MemoryStorage): Promise<void> {
    const entries = await this.#backups.readBackupCatalog(storage).then(
      (catalogue) => catalogue.entries,
      (error: unknown) => {
        throw new BackupLostError(`${storage.name} cannot be listed: ${describeStorageError(error)}`);
      },
    );
    for (const { name } of entries) await readManifestByName(storage, name);
    const intact = [...storage.files].filter(
      ([name, { bytes }]) =>
        name.endsWith('.json') &&
        bytes.length > 100 &&
        !storage.unreadable.has(name) &&
        isRestorable(storage, storage.files.get(name.replace(/json$/, 'db'))?.bytes),
    );
    if (entries.length !== intact.length)
      throw new BackupLostError(`${storage.name} lists ${entries.length} of ${intact.length} backups`);
  }

  async #relist(storage: MemoryStorage): Promise<void> {
    for (const name of (await backups.findBackupsWithoutManifest(storage, await storage.list())).sort())
      await backups
        .rebuildManifest(storage, name, { keys: noKeys, clusterId: '', check: this.#look })
        .catch((error: unknown) => describeStorageError(error));
    this.log.push(`${storage.name}: listed again`);
  }

  #mustHave(storage: MemoryStorage, state: State): void {
    const due = this.#due.get(storage) ?? [];
    // A state with only locks and leases need not be restorable.
    if (!hasLasting(state) || due.some((one) => contains(one, state))) return;
    this.#due.set(storage, [...due.filter((one) => !contains(state, one)), state]);
  }

  #check(): void {
    for (const [storage, due] of this.#due) {
      const there = [...storage.files].flatMap(([name, { bytes }]) =>
        name.endsWith('.db') && isRestorable(storage, bytes) ? [this.#states[numberIn(bytes)] as State] : [],
      );
      there.push(...this.#endsIn(storage));
      for (const state of due)
        if (!there.some((one) => contains(one, state)))
          throw new BackupLostError(
            `${storage.name} has lost revision ${state.store.revision} of a history; it has ${[...storage.files.keys()].sort().join(' ')}`,
          );
    }
  }
}

/** Caches the results of `parse`, since the simulation checks all files again after every step. */
function memoize<T>(parse: (bytes: Uint8Array) => T): (bytes: Uint8Array) => T {
  const parsed = new WeakMap<Uint8Array, T>();
  return (bytes) => (parsed.has(bytes) ? parsed : parsed.set(bytes, parse(bytes))).get(bytes) as T;
}

const numberIn = memoize((bytes) => Number(stateShape.exec(Buffer.from(bytes).toString('latin1'))?.[1]));
const chainInManifest = memoize((bytes) => /"line": ?"(\w+)"/.exec(Buffer.from(bytes).toString())?.[1]);
const fullBackupOf = memoize((bytes) => DifferentialBackup.in(readOnlyFile(bytes, ''))?.since);

/** Whether a backup exists and, if it is differential, its full backup exists too. */
function isRestorable({ files }: MemoryStorage, bytes: Uint8Array | undefined): boolean {
  if (bytes === undefined) return false;
  const since = fullBackupOf(bytes);
  return since === undefined || files.has(since.name);
}

/** Thrown when a cluster state that was backed up can no longer be restored. */
export class BackupLostError extends Error {}
