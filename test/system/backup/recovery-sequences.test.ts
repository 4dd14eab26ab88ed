// Runs seeded sequences of five recoveries on a primary and its standby. Each recovered cluster is backed up, and a mirror
// runs throughout. Fencing tokens must increase across each recovery and fail-over, and the mirror must never remove the
// last copy of an acknowledged write. TSETCD_SEED selects the first sequence.
// @module-tag long
import { expect, it, onTestFinished } from 'vitest';
import { withLock } from '../../../src/client/index.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { MirrorStatus } from '../../../src/ops/mirror/status.ts';
import { SyncMirror } from '../../../src/ops/mirror/sync-mirror.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { until } from '../../support/wait.mjs';
import { Site, tsetcd } from './recovery-site.ts';

const firstSeed = Number(process.env['TSETCD_SEED'] ?? 1);
const seeds = Array.from({ length: process.env['TSETCD_FULL'] === '1' ? 40 : 3 }, (_, i) => firstSeed + i);
const prefix = Buffer.from('app/');
const waitMs = 60_000;

const readAll = async ({ client }: Site): Promise<string> =>
  (await client.list('app/')).map(({ key, value }) => `${key}=${value}`).join();

class Sequence {
  readonly #random: SeededRandom;
  readonly #backups = new Map<Site, string[]>();
  #primary: Site;
  #standby: Site;
  #mirror: { stop: AbortController; ended: Promise<unknown>; refusal?: string };
  #serial = 0;
  #token = 0;

  constructor(seed: number, primary: Site, standby: Site) {
    [this.#random, this.#primary, this.#standby] = [new SeededRandom(seed), primary, standby];
    onTestFinished(() => this.#stopMirror());
  }

  async run(): Promise<void> {
    await this.#startMirror();
    await this.#useCluster();
    for (let i = 0; i < 5; i++) {
      const [name, recover] = this.#pick(Object.entries(this.#recoveries));
      console.log(name);
      await recover();
      await this.#useCluster();
    }
  }

  readonly #recoveries = {
    rescue: async () => {
      await this.#primary.rescue(await this.#primary.copyData());
      await this.#write();
    },
    'rescue with lost writes': async () => {
      const survivor = await this.#primary.copyData();
      await this.#loseWrites(() => this.#primary.rescue(survivor));
    },
    restore: () => {
      const backup = this.#pick(this.#backups.get(this.#primary) ?? []);
      return this.#loseWrites(() => this.#primary.restore(`--backup=${backup}`));
    },
    'fail-over or fail-back': async () => {
      const { stderr } = await tsetcd('make-mirror', '--promote', this.#standby.member.url);
      expect(stderr).toMatch(/up to source revision [1-9]/);
      await tsetcd('make-mirror', '--demote', this.#primary.member.url);
      [this.#primary, this.#standby] = [this.#standby, this.#primary];
      // A backup from before the fail-over has the former mirror's records.
      this.#backups.delete(this.#primary);
      await this.#startMirror();
    },
  };

  /** Mirrors writes that the recovery then loses. The standby must keep them until the operator decides. */
  async #loseWrites(recover: () => Promise<void>): Promise<void> {
    await this.#write();
    await this.#takeToken();
    await this.#expectInSync();
    const kept = await readAll(this.#standby);
    await recover();
    await until('the refusal', async () => this.#mirror.refusal ?? (await readAll(this.#standby)) !== kept, waitMs);
    // The mirror must refuse again, even if clients have made up for the lost revisions.
    for (let i = 0; i < 10; i++) await this.#primary.client.put('elsewhere', '');
    await this.#startMirror();
    await until('the refusal', async () => this.#mirror.refusal ?? (await readAll(this.#standby)) !== kept, waitMs);
    expect(await readAll(this.#standby)).toBe(kept);
    expect(this.#mirror.refusal).toMatch(/^mirror/);
    await this.#startMirror(true);
  }

  async #useCluster(): Promise<void> {
    await this.#takeToken();
    await this.#write();
    this.#backups.getOrInsert(this.#primary, []).push((await this.#primary.backUp()).name);
    await this.#write();
    await this.#expectInSync();
  }

  async #takeToken(): Promise<void> {
    await withLock(this.#primary.client, `lock${this.#serial++}`, async () => {
      const [{ createRevision }] = await this.#primary.client.list(`lock${this.#serial - 1}/`);
      expect(createRevision).toBeGreaterThan(this.#token);
      this.#token = createRevision;
    });
  }

  async #write(): Promise<void> {
    for (const key of ['app/latest', `app/${this.#serial}`]) await this.#primary.client.put(key, `${this.#serial++}`);
  }

  async #expectInSync(): Promise<void> {
    const wanted = await readAll(this.#primary);
    await until('the copy', async () => this.#mirror.refusal ?? (await readAll(this.#standby)) === wanted, waitMs);
    expect(this.#mirror.refusal).toBeUndefined();
  }

  async #startMirror(force = false): Promise<void> {
    await this.#stopMirror();
    // With a clock that stands still, the marker lease is not replaced, as within a second before an accident.
    const real = new RealClock();
    const clock = { after: real.after.bind(real), wall: Date.now, mono: () => 0 };
    const [source, destination] = [this.#primary, this.#standby].map(({ client }) => ({ client, prefix }));
    const options = { source, destination, force, clock, txnOpsMax: 128, deletesMax: Infinity };
    const [stop, decided] = [new AbortController(), Promise.withResolvers<void>()];
    const log = (line: string) => line.startsWith('in sync') && decided.resolve();
    const ended = new SyncMirror({ ...options, status: new MirrorStatus(clock), log })
      .run(stop.signal)
      .catch((error) => (mirror.refusal = error.reason ?? String(error)));
    const mirror = (this.#mirror = { stop, ended });
    await Promise.race([decided.promise, ended]);
  }

  async #stopMirror(): Promise<void> {
    this.#mirror?.stop.abort();
    await this.#mirror?.ended;
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.u32() % items.length];
  }
}

it.runIf(process.platform === 'linux').for(seeds)(
  'five recoveries repeat no token, and cost the standby no write (seed %i)',
  { timeout: 300_000 },
  async (seed) => new Sequence(seed, await Site.start([], 'a'), await Site.start([], 'b')).run(),
);
