/**
 * Simulates one backup job whose bucket and source member fail, while keys, users and roles change. It checks by
 * restoring that the job claims no more than it has stored, that it recovers by itself, and that a restore never
 * returns an older state because a file could not be read. Neither pruning nor another cluster's files may spoil that.
 */
import assert from 'node:assert/strict';
import { BackupError, describeStorageError } from '../../../src/backup/backup-error.ts';
import * as backups from '../../../src/backup/backups.ts';
import { DecryptionKeyRing, makeBackup, type Manifest } from '../../../src/backup/backups.ts';
import { checkBackupFreshness } from '../../../src/backup/check-freshness.ts';
import { BackupJobStatus } from '../../../src/backup/job-status.ts';
import { ReplayedStore } from '../../../src/backup/restore/replayed-store.ts';
import { openRestorePoint, type RestoreSelection } from '../../../src/backup/restore/restore-point.ts';
import { pruneBackups } from '../../../src/backup/retention/prune.ts';
import type { StorageContext } from '../../../src/backup/storage-context.ts';
import type { ChainBaseOptions } from '../../../src/backup/take-backup.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import { random } from '../random.ts';
import { startAndWrite } from '../restored-member.ts';
import { ModelStore } from '../store/model-store.ts';
import { ModelRecorder } from './backup-recorder.ts';
import { MemoryStorage } from './memory-storage.ts';

export const jobKinds = ['continuous', 'periodic'] as const;
export const bucketKinds = ['plain', 'write-once', 'version limit'] as const;
export const faultKinds = ['none', 'lost reply', 'throttling', 'cut-off source', 'refused lease list'] as const;
type FaultKind = (typeof faultKinds)[number];

export interface Variation {
  readonly job: (typeof jobKinds)[number];
  readonly bucket: (typeof bucketKinds)[number];
}

/** The reference allows times to be wrong by this much, and a change of users to be stored this late. */
const toleranceMs = 10_000;
const usersStoredWithinSeconds = 60;
/** A failed base backup is retried after up to ten minutes. */
const recoverySecondsMax = 900;
const everySeconds = 20;
const startMs = Date.UTC(2026, 0, 1);
const keys = await DecryptionKeyRing.of({
  key: undefined,
  identities: [],
  passphrase: undefined,
  allowUnencrypted: false,
});

interface RestoredState {
  readonly base: Manifest;
  readonly revision: number;
  readonly store: ModelStore;
  readonly content: ReplayedStore;
  readonly messages: string;
  close(): void;
}

export class FaultSimulation {
  readonly log: string[] = [];
  readonly counts = { restores: 0, refusedRestores: 0, leaderlessBackups: 0, lostReplies: 0 };
  readonly #random: () => number;
  readonly #variation: Variation;
  readonly #cluster = { id: 'c1', store: new ModelStore() };
  readonly #storage = new MemoryStorage('bucket', () => this.#nowMs);
  readonly #status: BackupJobStatus;
  readonly #recorder: ModelRecorder | undefined;
  /** A simulated backup file holds an index into this list. */
  readonly #snapshots: ModelStore[] = [];
  readonly #acknowledged: { readonly revision: number; readonly atMs: number }[] = [];
  /** The data of the job's member, while that is cut off from the cluster. */
  #cutOff: ModelStore | undefined;
  #periodicMs = startMs;

  constructor(seed: number, variation: Variation) {
    this.#random = random(seed);
    this.#variation = variation;
    const isContinuous = variation.job === 'continuous';
    const everyMs = isContinuous ? 24 * 3_600_000 : everySeconds * 1000;
    this.#status = new BackupJobStatus({ wall: () => this.#nowMs }, { everyMs, isContinuous });
    this.#storage.isWriteOnce = variation.bucket === 'write-once';
    if (variation.bucket === 'version limit') this.#storage.versionsMax = 2 + this.#below(4);
    this.#write();
    if (!isContinuous) return;
    this.#recorder = new ModelRecorder({
      storage: this.#storage,
      cluster: this.#cluster,
      wallMs: startMs,
      areKeysTemporary: false,
      readsOnce: undefined,
      makeBase: (chain) => this.#backUp(chain),
      resuming: () => undefined,
      delivered: () => undefined,
      written: () => undefined,
      observe: (event) => this.#status.observe(event),
      log: (line) => this.log.push(line),
    });
  }

  get #nowMs(): number {
    return this.#recorder?.wallMs ?? this.#periodicMs;
  }

  #below(n: number): number {
    return Math.floor(this.#random() * n);
  }

  #one<T>(of: readonly T[]): T {
    return of[this.#below(of.length)] as T;
  }

  /** Runs a round for each fault, in random order. @throws AssertionError */
  async run(faults: readonly FaultKind[]): Promise<void> {
    await this.#work(everySeconds);
    const left = [...faults];
    while (left.length > 0) await this.#round(left.splice(this.#below(left.length), 1)[0] as FaultKind);
    await this.#checkUnreadableFiles();
    await this.#checkCorruptManifest();
    await this.#checkOtherCluster();
    if (this.#recorder === undefined) return this.#checkPruning();
    assert.ok(await this.#recorder.stop(), 'the job stops with all changes stored');
    const isRefused = this.#variation.bucket !== 'plain';
    assert.equal(this.#countLines('status of the continuous backup'), Number(isRefused), 'a refusal is logged once');
  }

  /** Makes the storage fail for good, and then cuts the member off for a while. Returns what the job logs from then on. */
  async runCutOffWithoutStorage(
    seconds: number,
  ): Promise<{ readonly storedRevision: number; readonly lines: string[] }> {
    const recorder = this.#recorder as ModelRecorder;
    await this.#work(everySeconds);
    const storedRevision = this.#cluster.store.revision;
    this.#storage.throttled = /./;
    await this.#work(everySeconds);
    const firstLine = this.log.length;
    recorder.isCutOff = true;
    recorder.disconnect();
    await recorder.advance(everySeconds);
    recorder.isCutOff = false;
    await recorder.advance(seconds);
    return { storedRevision, lines: this.log.slice(firstLine) };
  }

  async #round(fault: FaultKind): Promise<void> {
    const [storage, recorder] = [this.#storage, this.#recorder];
    const firstLine = this.log.push(`fault: ${fault}`);
    if (fault === 'lost reply')
      storage.lostReply = {
        to: this.#one(recorder === undefined ? [/run$/, /db$/, /json$/] : [/changes$/, /changes$/, /db$/, /json$/]),
        isRetried: this.#below(2) === 0,
      };
    if (fault === 'throttling') storage.throttled = this.#one([/./, /changes$|line$/, /line$/, /json$/]);
    // The member may have been cut off before the job's last backup, which another member then provided.
    if (fault === 'cut-off source') this.#cutOff = this.#one([this.#cluster.store.copy(), this.#snapshots[0]]);
    if (recorder !== undefined) {
      recorder.isCutOff = fault === 'cut-off source';
      recorder.refusesLeaseList = fault === 'refused lease list';
    }
    const access = `${this.#one(['user', 'role'])} ${this.#below(3)}`;
    this.#cluster.store.toggleAccess(access);
    await this.#work(usersStoredWithinSeconds);
    const isHarmless = fault === 'none' || fault === 'refused lease list' || storage.throttled?.source === 'line$';
    const wasThrottled = storage.throttled?.source === 'changes$|line$';
    if (fault === 'lost reply' && storage.lostReply === undefined) this.counts.lostReplies++;
    [storage.throttled, storage.lostReply] = [undefined, undefined];
    if (isHarmless) assert.ok(await this.#hasStored(0), `the change of ${access} is stored within a minute`);
    if (recorder !== undefined && wasThrottled)
      assert.equal(this.#countLines('SlowDown', firstLine), 1, 'an outage is logged once');
    if (recorder?.refusesLeaseList === true)
      assert.equal(this.#countLines('leases cannot be checked', firstLine), 1, 'a failing check is logged once');
    await this.#checkClaims();

    this.#cutOff = undefined;
    if (recorder !== undefined) [recorder.isCutOff, recorder.refusesLeaseList] = [false, false];
    const { revision } = this.#cluster.store;
    for (let seconds = 0; ; seconds += 2 * everySeconds) {
      await this.#work(2 * everySeconds);
      if ((await this.#hasStored(revision)) && this.#status.problem === undefined) break;
      assert.ok(seconds < recoverySecondsMax, `the job recovers: ${this.#status.problem}`);
    }
    assert.ok((await this.#verify()).isOk, 'the backup is fresh again');
    await this.#checkClaims();
  }

  #countLines(text: string, from = 0): number {
    return this.log.slice(from).filter((line) => line.includes(text)).length;
  }

  #write(): void {
    const { store } = this.#cluster;
    store.put(`key/${this.#below(10)}`, String(this.#below(1e9)));
    if (this.#below(5) === 0) store.delete(`key/${this.#below(10)}`);
    this.#acknowledged.push({ revision: store.revision, atMs: this.#nowMs });
  }

  /** Lets the job run, with a write every ten seconds. */
  async #work(seconds: number): Promise<void> {
    for (let done = 0; done < seconds; done += 10) {
      this.#write();
      this.#recorder?.deliver();
      if (this.#recorder !== undefined) await this.#recorder.advance(10);
      else if (((this.#periodicMs += 10_000) - startMs) % (everySeconds * 1000) === 0) await this.#backUp();
    }
  }

  async #backUp(chain?: ChainBaseOptions): Promise<Manifest | undefined> {
    const leaderless = this.#cutOff !== undefined;
    const snapshot = (this.#cutOff ?? this.#cluster.store).copy();
    try {
      const { entry, markersServed = [] } = await makeBackup({
        storage: this.#storage,
        key: undefined,
        timeMs: this.#nowMs,
        silenceMs: 600_000,
        chain,
        take: async (write, _restart, marker) => {
          write(Buffer.from(String(this.#snapshots.push(snapshot) - 1)));
          if (!leaderless) this.#cluster.store.grant(marker);
          return { clusterId: 'c1', memberId: 'm', version: '3.7.1', unmarked: leaderless, leaderless };
        },
        check: async (_file, tracer) => {
          snapshot.show(tracer);
          return { revision: snapshot.revision };
        },
      });
      for (const lease of markersServed) this.#cluster.store.revoke(lease);
      this.counts.leaderlessBackups += Number(leaderless);
      this.#status.backupMade(entry);
      return entry;
    } catch (error) {
      describeStorageError(error);
      this.log.push('a backup failed');
      this.#status.failed();
      return undefined;
    }
  }

  async #restore(selection: Partial<RestoreSelection> = {}): Promise<RestoredState> {
    const messages: string[] = [];
    const context = {
      storage: this.#storage,
      tool: { disk: new RealDisk(), clock: { wall: () => this.#nowMs } },
      reporter: { log: (line: string) => messages.push(line) },
      quiet: () => undefined,
    };
    const { entry, changes, close } = await openRestorePoint(
      { target: { clusterId: '' }, backupName: '', keys, ...selection },
      context as unknown as StorageContext,
    );
    const index = Number(Buffer.from(this.#storage.files.get(entry.name)?.bytes ?? []).toString());
    const store = this.#snapshots[index] as ModelStore;
    const content = new ReplayedStore(store.content(), changes);
    return { base: entry, revision: changes.revision, store, content, messages: messages.join('\n'), close };
  }

  /** What a restore would select. */
  async #select(selection?: Partial<RestoreSelection>): Promise<RestoredState> {
    const state = await this.#restore(selection);
    state.close();
    return state;
  }

  /** Whether a restore reaches `revision`, and has the current users and roles. */
  async #hasStored(revision: number): Promise<boolean> {
    const state = await this.#select();
    return state.revision >= revision && state.store.access.join() === this.#cluster.store.access.join();
  }

  #verify(): ReturnType<typeof checkBackupFreshness> {
    return checkBackupFreshness(
      this.#storage,
      { clusterId: '', nowMs: this.#nowMs, ageMsMax: 30_000 },
      () => undefined,
    );
  }

  /** Starts a member on the newest state. It must have every write from before the times that are reported. */
  async #checkClaims(): Promise<void> {
    const state = await this.#restore();
    const found = await startAndWrite(state.content).finally(() => state.close());
    this.counts.restores++;
    assert.deepEqual(found, {
      revision: state.revision,
      keys: this.#cluster.store.keysAt(state.revision),
      access: state.store.access,
    });
    const metric = /^tsetcd_backup_stored_until_timestamp_seconds (.*)/m.exec(this.#status.metrics.text())?.[1];
    const claims = {
      verify: Date.parse(/stored up to (\S+)/.exec((await this.#verify()).text)?.[1] ?? ''),
      metric: Number(metric) * 1000,
      readyz: this.#status.problem === undefined ? this.#nowMs - (this.#recorder ? 120_000 : everySeconds * 1000) : 0,
    };
    const missingMs = this.#acknowledged.find(({ revision }) => revision > found.revision)?.atMs ?? Infinity;
    for (const [name, untilMs] of Object.entries(claims))
      assert.ok(untilMs - toleranceMs <= missingMs, `${name} claims ${untilMs - missingMs} ms more than is stored`);
  }

  #listManifests(): string[] {
    return [...this.#storage.files.keys()].filter((name) => name.endsWith('.json')).sort();
  }

  /** While one file is throttled, a restore fails or is unchanged. An old manifest changes nothing. */
  async #checkUnreadableFiles(): Promise<void> {
    const describe = ({ base, revision }: RestoredState): string => `${base.name} ${revision}`;
    const expected = describe(await this.#select());
    const [oldest = '', newest = ''] = [this.#listManifests()[0], this.#listManifests().at(-1)];
    const names = [...this.#storage.files.keys()].sort();
    for (const name of [oldest, newest, this.#one(names), this.#one(names)]) {
      this.#storage.throttled = new RegExp(name);
      try {
        assert.equal(describe(await this.#select()), expected, `a restore while ${name} is throttled`);
      } catch (error) {
        if (!(error instanceof BackupError) || !error.message.includes('SlowDown') || name === oldest) throw error;
        this.counts.refusedRestores++;
      }
    }
    this.#storage.throttled = undefined;
  }

  async #checkCorruptManifest(): Promise<void> {
    const newest = this.#listManifests().at(-1) ?? '';
    const intact = this.#storage.files.get(newest);
    this.#storage.files.set(newest, { bytes: Buffer.from('{'), changedMs: this.#nowMs });
    await assert.rejects(this.#select(), { reason: 'newerBackupCorrupt', message: /--backup=\S+ --revision=\d+/ });
    if (intact !== undefined) this.#storage.files.set(newest, intact);
  }

  /** Another cluster's newer backup is truncated or missing. Only a restore that names its cluster may ignore that. */
  async #checkOtherCluster(): Promise<void> {
    const own = { target: { clusterId: 'c1' } };
    const { base, revision } = await this.#select(own);
    const store = new ModelStore();
    const { entry } = await makeBackup({
      storage: this.#storage,
      key: undefined,
      timeMs: this.#nowMs + 1000,
      silenceMs: 600_000,
      take: async (write) => {
        write(Buffer.from('another cluster'));
        return { clusterId: 'c2', memberId: 'm', version: '3.7.1' };
      },
      check: async (_file, tracer) => {
        store.show(tracer);
        return { revision: store.revision };
      },
    });
    const { files } = this.#storage;
    if (this.#below(2) === 0) files.delete(entry.name);
    else files.set(entry.name, { bytes: Buffer.from('an'), changedMs: this.#nowMs });
    const state = await this.#select(own);
    assert.deepEqual({ base: state.base, revision: state.revision }, { base, revision });
    await assert.rejects(this.#select(), { reason: 'newerBackupCorrupt' });
    for (const name of [...files.keys()]) if (name.startsWith(entry.name.slice(0, -'db'.length))) files.delete(name);
  }

  /** Pruning after leaderless backups leaves the age that `verify` reports. After a good one, it removes them. */
  async #checkPruning(): Promise<void> {
    if (this.#variation.bucket !== 'plain') return;
    const backUpAndPrune = async (): Promise<void> => {
      await this.#work(everySeconds);
      const { text } = await this.#verify();
      const options = { clusterId: 'c1', report: (line: string) => this.log.push(line) };
      await pruneBackups(backups, this.#storage, [{ unit: 'd', count: 7 }], options);
      assert.equal((await this.#verify()).text, text, 'pruning does not change the freshness');
    };
    for (let left = 1 + this.#below(3); left > 0; left--) {
      // The member loses its leader only after the last write before the backup.
      this.#cutOff = this.#cluster.store;
      await backUpAndPrune();
    }
    this.#cutOff = undefined;
    const [last] = this.#listManifests().slice(-1);
    await backUpAndPrune();
    assert.ok(!this.#listManifests().includes(last ?? ''), 'a leaderless backup is pruned after a good one');
  }
}
