// The real mirror between two model clusters, through seeded histories of ordinary events and accidents.
// Where the two look alike, `refusal.test.ts` has the choice: the source is never empty here, for example.
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { MirrorStatus } from '../../../../src/ops/mirror/status.ts';
import { SyncMirror, type SyncMirrorOptions } from '../../../../src/ops/mirror/sync-mirror.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { emptyState, ModelCluster, type ModelState } from './model-cluster.ts';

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
  #mirror: { stop: AbortController; refusal?: unknown } | undefined;
  #nowMs = 0;
  #serial = 0;
  readonly steps: string[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#standby = new ModelCluster(this.#pick([1n, 2n]));
    this.#keyCount = this.#pick([3, 3, 10, 25]);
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
    }
    await this.#expectConvergence();
    this.#stop();
  }

  readonly #ordinary = {
    update: () => this.#updateKeys(),
    replace: () => this.#replaceKeys(),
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
      await this.#settle();
      this.#stop();
      this.#standby.write([['tsetcd-mirror/promoted', '']]);
      this.#primary.write([['tsetcd-mirror/promoted', undefined]]);
      [this.#primary, this.#standby, this.#backups] = [this.#standby, this.#primary, []];
      this.#replaceKeys();
      this.#primary.compact();
      await this.#expectConvergence();
    },
  };

  readonly #accidents = {
    wipe: () => this.#losePrimary(emptyState),
    restore: () => this.#losePrimary(this.#pick([emptyState, ...this.#backups])),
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
    // The backup lacks these writes, so it does not continue the copied history.
    this.#pick([this.#ordinary.update, this.#ordinary.replace])();
    await this.#expectConvergence();
    const good = this.#standby.contents();
    if (this.#pick([true, false])) this.#stop();
    this.#primary.restore(backup, this.#pick([0, 1000]));
    // Applications write again: nothing, one of the former keys, or all of them with default values.
    for (const [name, value] of [...good].slice(0, this.#pick([0, 1, Infinity])))
      this.#primary.write([[name, this.#primary.contents().size === 0 ? value : `default ${this.#serial++}`]]);
    for (let i = this.#pick([0, 60]); i > 0; i--) this.#primary.write([['elsewhere', '']]);
    if (this.#mirror === undefined) this.#start();
    await this.#settle();
    expect(this.#standby.contents()).toEqual(good);
    this.#acceptRefusal();
    this.#replaceKeys();
    this.#start({ force: true });
    await this.#expectConvergence();
  }

  #updateKeys(): void {
    this.#primary.write([...this.#primary.contents().keys()].map((name) => [name, `${this.#serial++}`]));
  }

  /** As in a queue, no key remains. */
  #replaceKeys(): void {
    const old = [...this.#primary.contents().keys()];
    this.#primary.write(Array.from({ length: this.#keyCount }, () => [`app/${this.#serial++}`, 'new']));
    this.#primary.write(old.map((name) => [name, undefined]));
  }

  #start(options: Partial<SyncMirrorOptions> = {}): void {
    this.#stop();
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

  #acceptRefusal(): void {
    expect(this.#mirror?.refusal).toMatchObject({ reason: expect.stringMatching(/^mirror/) });
    this.#mirror = undefined;
  }

  async #expectConvergence(): Promise<void> {
    if (this.#mirror === undefined) this.#start();
    await this.#settle();
    expect(this.#mirror?.refusal).toBeUndefined();
    expect(Object.fromEntries(this.#standby.contents())).toEqual(Object.fromEntries(this.#primary.contents()));
  }

  /** Lets every pause of the mirror end, a few times over. */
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

it(`a mirror refuses every wipe, restore and swap, and nothing else, in ${histories} histories`, async () => {
  const failures: string[] = [];
  for (let seed = firstSeed; seed < firstSeed + histories && failures.length < 5; seed++) {
    const history = new History(seed);
    await history
      .run()
      .catch((error: Error) => failures.push(`TSETCD_SEED=${seed} ${history.steps.join()}: ${error.message}`));
  }
  expect(failures).toEqual([]);
}, 600_000);
