// Runs the real mirror between two fake clusters, through seeded sequences of normal events and data loss. The mirror
// must not discard an acknowledged value without --force, and must not refuse to sync after a normal event.
//
// Ambiguous cases, such as an empty source, are in `refusal.test.ts`. Except before a rescue, the mirror always
// gets one second to replace its marker lease, by which it recognizes the source's history.
// @module-tag long
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { demote, promote } from '../../../../src/ops/mirror/promotion.ts';
import { MirrorStatus } from '../../../../src/ops/mirror/status.ts';
import { SyncMirror, type SyncMirrorOptions } from '../../../../src/ops/mirror/sync-mirror.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { emptyState, ModelCluster, type ModelState, type Write } from './model-cluster.ts';

const firstSeed = Number(process.env['TSETCD_SEED'] ?? 1);
const histories = process.env['TSETCD_FULL'] === '1' ? 2000 : 100;
const stepsPerHistory = 12;

class History {
  readonly #random: SeededRandom;
  readonly #timers = new Set<() => void>();
  readonly #keyCount: number;
  #primary = new ModelCluster(1n);
  #standby: ModelCluster;
  #backups: ModelState[] = [];
  #standbyBackups: ModelState[] = [];
  /** The values that a primary has acknowledged, and that no client has replaced. All values are different. */
  readonly #acknowledged = new Set<string>();
  readonly #discarded: string[] = [];
  #mirror: { stop: AbortController; refusal?: unknown } | undefined;
  #isForced = false;
  #nowMs = 0;
  #serial = 0;
  readonly steps: string[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#standby = new ModelCluster(this.#pick([1n, 2n]));
    this.#keyCount = this.#pick([3, 3, 10, 25]);
    this.#primary.onDiscard = this.#standby.onDiscard = (value) => {
      if (this.#acknowledged.delete(value) && !this.#isForced) this.#discarded.push(value);
    };
  }

  async run(): Promise<void> {
    this.#replaceKeys();
    const seeding = this.#pick(['none', 'smoke test', 'backup']);
    if (seeding === 'smoke test') this.#standby.write([['app/hello', 'world']]);
    if (seeding === 'backup') this.#standby.restore(this.#primary.backUp(), this.#pick([0, 1000]));
    this.#updateKeys();
    if (this.#pick([true, false])) this.#primary.compact();
    const hasAccidents = this.#pick([true, false]);
    if (hasAccidents) await this.#accidents.swap();
    await this.#expectConvergence();
    const events = Object.entries<() => unknown>({ ...this.#ordinary, ...(hasAccidents ? this.#accidents : {}) });
    for (let step = 0; step < stepsPerHistory; step++) {
      const [name, happen] = this.#pick(events);
      this.steps.push(name);
      await happen();
      if (this.#pick([true, false])) await this.#settle();
      expect(this.#discarded).toEqual([]);
    }
    await this.#expectConvergence();
    this.#stop();
    expect(this.#discarded).toEqual([]);
  }

  readonly #ordinary = {
    update: () => this.#updateKeys(),
    replace: () => this.#replaceKeys(),
    changeOne: () => this.#changeOneKey(),
    strayDeletion: async () => {
      await this.#expectConvergence();
      this.#standby.write([[this.#pick([...this.#standby.contents().keys()]), undefined]]);
    },
    writeBesideCopy: () => this.#standby.write([['elsewhere', '']]),
    backUpStandby: () => this.#standbyBackups.push(this.#standby.backUp()),
    restoreStandby: () =>
      this.#standby.restore(this.#pick([this.#standby.backUp(), ...this.#standbyBackups]), this.#pick([0, 1000])),
    takeOver: async () => {
      const first = this.#mirror;
      this.#mirror = undefined;
      this.#start();
      await this.#settle();
      const [stopped, spare] =
        first === undefined || this.#pick([true, false]) ? [first, this.#mirror] : [this.#mirror, first];
      this.#mirror = stopped;
      this.#stop();
      this.#mirror = spare;
    },
    promoteAndDemote: async () => {
      await this.#expectConvergence();
      this.#stop();
      for (const change of [promote, demote]) await change(this.#standby.client, {});
    },
    rescueWithoutLoss: async () => {
      await this.#expectConvergence();
      if (this.#pick([true, false])) this.#stop();
      this.#primary.restore(this.#primary.backUp(), 1e9);
      this.#replaceKeys();
      await this.#expectConvergence();
    },
    compact: () => this.#pickCluster().compact(),
    backUp: () => this.#backups.push(this.#primary.backUp()),
    restartCluster: (cluster = this.#pickCluster()) => cluster.restore(cluster.backUp()),
    outage: () => (this.#stop(), this.#replaceKeys(), this.#primary.compact()),
    restartMirror: () => (this.#stop(), this.#expectConvergence()),
    killMirrorMidway: async () => {
      this.#start();
      let calls = this.#random.u32() % 25;
      this.#primary.onCall = this.#standby.onCall = () => void (calls-- === 0 && this.#stop());
      await this.#settle();
      calls = -1;
      this.#stop();
    },
    failOver: async () => {
      await this.#expectConvergence();
      await this.#swapRoles();
      this.#replaceKeys();
      this.#primary.compact();
      await this.#expectConvergence();
    },
  };

  readonly #accidents = {
    wipe: () => this.#losePrimary(emptyState),
    restore: () => this.#losePrimary(this.#pick([emptyState, ...this.#backups])),
    wipeAndRedeploy: () => this.#losePart(emptyState),
    restoreRecent: async () => (await this.#expectConvergence(), this.#losePart(this.#primary.backUp())),
    /**
     * Fails over before the primary's last write is mirrored. The new primary may get no writes, as in a false alarm.
     */
    failOverLagging: async () => {
      await this.#expectConvergence();
      this.#stop();
      this.#changeOneKey();
      await this.#swapRoles();
      if (this.#pick([true, false])) this.#write([[`app/${this.#serial}`, `${this.#serial++}`]]);
      for (const cluster of [this.#primary, this.#standby]) if (this.#pick([true, false])) cluster.compact();
      this.#start();
      await this.#forceAfterRefusal('mirrorUnmirroredWrites');
    },
    /** Promotes the standby, writes to it and demotes it. Sometimes the mirror is stopped, and misses the promotion. */
    demoteAfterWrites: async () => {
      await this.#expectConvergence();
      if (this.#pick([true, false])) this.#stop();
      await promote(this.#standby.client, {});
      this.#changeOneKey(this.#standby);
      await demote(this.#standby.client, {});
      if (this.#mirror === undefined) this.#start();
      await this.#forceAfterRefusal('mirrorUnmirroredWrites');
    },
    /** Loses a mirrored write that is younger than the marker lease. Clients write again before the mirror checks. */
    rescueLosingLastWrite: async () => {
      await this.#expectConvergence();
      const survivor = this.#primary.backUp();
      this.#write([[`app/${this.#serial}`, `${this.#serial++}`]]);
      await this.#expectConvergence();
      const good = this.#standby.contents();
      if (this.#pick([true, false])) this.#stop();
      this.#primary.restore({ ...survivor, leases: this.#primary.backUp().leases }, this.#pick([1e9, 2e9]));
      await this.#expectKept(good);
    },
    /** A client writes to the standby. The mirror may copy further writes, and be killed before it notices. */
    strayWrite: async () => {
      await this.#expectConvergence();
      if (this.#pick([true, false])) this.#stop();
      const name = this.#pick(['app/stray', ...this.#standby.contents().keys()]);
      this.#write([[name, `stray ${this.#serial++}`]], this.#standby);
      this.#standby.isWatchPaused = this.#pick([true, false]);
      for (let i = this.#pick([0, 1, 3]); i > 0; i--) {
        this.#write([[`app/${this.#serial}`, `${this.#serial++}`]]);
        await setImmediate();
      }
      if (this.#standby.isWatchPaused) this.#stop();
      this.#standby.isWatchPaused = false;
      for (let refusals = 0; refusals < 2; refusals++) {
        if (this.#mirror === undefined) this.#start();
        await this.#settle();
        this.#acceptRefusal('mirrorForeignWrites');
        if (this.#pick([true, false])) this.#standby.compact();
      }
      this.#start();
      await this.#forceAfterRefusal('mirrorForeignWrites');
    },
    wipeStandby: () => (this.#standby.restore(emptyState), this.#expectConvergence()),
    swap: async () => {
      const good = this.#primary.contents();
      this.#start({ source: this.#standby, destination: this.#primary });
      await this.#settle();
      expect(this.#primary.contents()).toEqual(good);
      this.#acceptRefusal();
    },
  };

  async #losePrimary(backup: ModelState): Promise<void> {
    // Mirror some writes that `backup` lacks, so that the restored primary diverges from the standby.
    this.#pick([this.#ordinary.update, this.#ordinary.replace])();
    await this.#expectConvergence();
    const good = this.#standby.contents();
    if (this.#pick([true, false])) this.#stop();
    this.#primary.restore(backup, this.#pick([0, 1000]));
    // Simulate applications that rewrite none, one or all of the former keys after the restore.
    for (const [name, value] of [...good].slice(0, this.#pick([0, 1, Infinity])))
      this.#primary.write([[name, this.#primary.contents().size === 0 ? value : `default ${this.#serial++}`]]);
    await this.#expectKept(good);
  }

  /** Restores the primary from `backup`, then rewrites all its former keys except one. */
  async #losePart(backup: ModelState): Promise<void> {
    const lost = `app/${this.#serial}`;
    this.#write([[lost, `${this.#serial++}`]]);
    await this.#expectConvergence();
    const good = this.#standby.contents();
    if (this.#pick([true, false])) this.#stop();
    this.#primary.restore(backup, this.#pick([0, 1000]));
    this.#primary.write([...good].filter(([name]) => name !== lost));
    await this.#expectKept(good);
  }

  async #expectKept(good: Map<string, string>): Promise<void> {
    for (let i = this.#pick([0, 60]); i > 0; i--) this.#primary.write([['elsewhere', '']]);
    if (this.#mirror === undefined) this.#start();
    await this.#settle();
    // Restart the mirror: it must refuse again, and leave the standby unchanged.
    this.#acceptRefusal();
    this.#start();
    await this.#settle();
    expect(this.#standby.contents()).toEqual(good);
    this.#replaceKeys();
    await this.#forceAfterRefusal(expect.stringMatching(/^mirror(SourceReset|EmptySource)$/));
  }

  async #forceAfterRefusal(reason: string): Promise<void> {
    await this.#settle();
    this.#acceptRefusal(reason);
    this.#start({ force: true });
    await this.#expectConvergence();
    this.#isForced = false;
    // Forget the standby's earlier backups, since they hold values that --force has deliberately discarded.
    this.#standbyBackups = [];
  }

  async #swapRoles(): Promise<void> {
    this.#stop();
    await promote(this.#standby.client, {});
    await demote(this.#primary.client, {});
    [this.#primary, this.#standby, this.#backups, this.#standbyBackups] = [this.#standby, this.#primary, [], []];
  }

  /** Writes to a primary as a client would, and tracks the acknowledged values. */
  #write(writes: readonly Write[], cluster = this.#primary): void {
    const before = cluster.contents();
    for (const [name, value] of writes) {
      this.#acknowledged.delete(before.get(name) ?? '');
      if (value !== undefined) this.#acknowledged.add(value);
    }
    cluster.write(writes);
  }

  #changeOneKey(cluster = this.#primary): void {
    const names = [...cluster.contents().keys()];
    const value = `${this.#serial++}`;
    const deletion: Write = [this.#pick(names), names.length > 1 ? undefined : value];
    this.#write([this.#pick<Write>([[`app/${value}`, value], [this.#pick(names), value], deletion])], cluster);
  }

  #updateKeys(): void {
    this.#write([...this.#primary.contents().keys()].map((name) => [name, `${this.#serial++}`]));
  }

  /** Replaces all keys with new ones, as a queue workload does. */
  #replaceKeys(): void {
    const old = [...this.#primary.contents().keys()];
    this.#write(Array.from({ length: this.#keyCount }, () => [`app/${this.#serial}`, `${this.#serial++}`]));
    this.#write(old.map((name) => [name, undefined]));
  }

  #start(options: Partial<SyncMirrorOptions> = {}): void {
    this.#stop();
    this.#isForced = options.force ?? false;
    const after = (_: number, fire: () => void) => (
      this.#timers.add(fire),
      { cancel: () => this.#timers.delete(fire) }
    );
    const clock = { after, mono: () => this.#nowMs, wall: () => this.#nowMs };
    const defaults = { source: this.#primary, destination: this.#standby, txnOpsMax: 128, deletesMax: Infinity };
    const mirror = (this.#mirror = { stop: new AbortController(), refusal: undefined as unknown });
    new SyncMirror({ ...defaults, force: false, clock, status: new MirrorStatus(clock), log() {}, ...options })
      .run(mirror.stop.signal)
      .catch((error: unknown) => (mirror.refusal = error));
  }

  #stop(): void {
    expect(this.#mirror?.refusal).toBeUndefined();
    this.#mirror?.stop.abort();
    this.#mirror = undefined;
  }

  #acceptRefusal(reason = expect.stringMatching(/^mirror/)): void {
    expect(this.#mirror?.refusal).toMatchObject({ reason });
    this.#mirror = undefined;
  }

  async #expectConvergence(): Promise<void> {
    if (this.#mirror === undefined) this.#start();
    await this.#settle();
    expect(this.#mirror?.refusal).toBeUndefined();
    expect(Object.fromEntries(this.#standby.contents())).toEqual(Object.fromEntries(this.#primary.contents()));
  }

  /** Advances the clock and fires all the mirror's timers, several times. */
  async #settle(): Promise<void> {
    for (let turn = 0; turn < 4; turn++) {
      this.#nowMs += 5000;
      for (const fire of Array.from(this.#timers)) fire();
      await setImmediate();
    }
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.u32() % items.length]!;
  }

  #pickCluster(): ModelCluster {
    return this.#pick([this.#primary, this.#standby]);
  }
}

it(`a mirror refuses every wipe, restore, swap and stray write, and nothing else, in ${histories} histories`, async () => {
  const failures: string[] = [];
  for (let seed = firstSeed; seed < firstSeed + histories && failures.length < 5; seed++) {
    const history = new History(seed);
    await history
      .run()
      .catch((error: Error) => failures.push(`TSETCD_SEED=${seed} ${history.steps.join()}: ${error.message}`));
  }
  expect(failures).toEqual([]);
}, 600_000);
