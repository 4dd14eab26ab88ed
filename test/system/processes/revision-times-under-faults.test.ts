// @module-tag long
/**
 * Tests that `get --at` maps each time to the right revision while members are paused, killed, partitioned and delayed
 * under writes. For the long run:
 * TSETCD_FULL=1 TSETCD_SEED=7 npx vitest run test/system/processes/revision-times-under-faults.test.ts
 */
// @module-tag slow
import { expect, it } from 'vitest';
import { type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { httpGet, type MemberProcess, referenceProgram } from '../../support/member.ts';
import { random } from '../../support/random.ts';
import { sleep } from '../../support/wait.mjs';

const seconds = process.env['TSETCD_FULL'] === '1' ? 1800 : 20;
const firstSeed = Number(process.env['TSETCD_SEED'] ?? 1);
/**
 * The tolerated error in a revision's timestamp. Clocks may differ by five seconds, and timestamps are rounded to
 * seconds.
 */
const errorMs = 6500;
const roundMs = 60_000;

interface Write {
  readonly revision: number;
  readonly sentMs: number;
  readonly ackedMs: number;
}

class Trial {
  readonly #cluster: ProcessCluster;
  readonly #random: () => number;
  /** Writes use a separate random generator, because their number depends on the machine's speed. */
  readonly #writeRandom: () => number;
  readonly #writes: Write[] = [];
  readonly events: string[] = [];
  wrong: string[] = [];
  #isOver = false;
  asked = 0;
  known = 0;

  constructor(cluster: ProcessCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = random(seed);
    this.#writeRandom = random(seed + 1);
  }

  /** Limits network delays in mixed clusters, because etcd's entries carry no timestamp and are dated on arrival. */
  get #delayMsMax(): number {
    return this.#cluster.members.some(({ options }) => options.kind === 'etcd') ? 4000 : Infinity;
  }

  #pick(below: number, from = this.#random): number {
    return Math.floor(from() * below);
  }

  #note(text: string): void {
    this.events.push(`${(Date.now() / 1000).toFixed(1)} ${text}`);
  }

  async #write(): Promise<void> {
    const pick = (below: number): number => this.#pick(below, this.#writeRandom);
    while (!this.#isOver) {
      const members = this.#cluster.running;
      const member = members[pick(members.length)] as MemberProcess;
      const sentMs = Date.now();
      try {
        const { header } = await this.#cluster.client(member).put(`k${pick(50)}`, 'value');
        this.#writes.push({ revision: Number(header?.revision), sentMs, ackedMs: Date.now() });
      } catch {
        // Do not record a failed put, since it may or may not have been applied.
      }
      await sleep(pick(4) === 0 ? pick(1500) : pick(20));
    }
  }

  async #strike(): Promise<void> {
    const { members, net } = this.#cluster;
    const i = this.#pick(members.length);
    const member = members[i] as MemberProcess;
    const name = `m${i}`;
    const others = members.map((_, k) => `m${k}`).filter((other) => other !== name);
    const ms = this.#pick(3) === 0 ? 8000 + this.#pick(12_000) : 200 + this.#pick(6000);
    const kind = this.#pick(7);
    this.#note(`${['paused', 'killed', 'cut off', 'deaf', 'mute', 'late', 'leader'][kind]} ${name} ${ms} ms`);
    switch (kind) {
      case 0:
        process.kill(member.pid, 'SIGSTOP');
        await sleep(ms);
        process.kill(member.pid, 'SIGCONT');
        break;
      case 1:
        await member.stop(this.#pick(2) === 0 ? 'SIGKILL' : 'SIGTERM');
        await sleep(ms);
        member.spawn();
        break;
      case 2:
        for (const other of others) net?.sever(name, other);
        await sleep(ms);
        break;
      case 3:
        for (const other of others) net?.cut(other, name);
        await sleep(ms);
        break;
      case 4:
        for (const other of others) net?.cut(name, other);
        await sleep(ms);
        break;
      case 5:
        // Increase the delay gradually, so that the member cannot notice that its messages are late.
        for (let delayMs = 0; delayMs < Math.min(ms, this.#delayMsMax); delayMs += 30) {
          for (const other of others) net?.delay(other, name, delayMs);
          await sleep(100);
        }
        break;
      case 6:
        await this.#cluster.moveLeader(member).catch(() => undefined);
    }
    net?.heal();
    if (this.#pick(3) > 0) await sleep(this.#pick(5000));
  }

  async #ask(member: MemberProcess, atMs: number): Promise<number> {
    const { body } = await httpGet(`${member.url}/revision?at=${(atMs / 1000).toFixed(3)}`, 10_000);
    return (JSON.parse(body) as { revision: number }).revision;
  }

  async #judge(): Promise<void> {
    const { members } = this.#cluster;
    for (const m of members) await m.ready();
    await this.#cluster.converged();
    // Retry, because members need time to fetch missing timestamps from each other.
    for (let i = 0; i < 4 && (i === 0 || this.wrong.length > 0); i++) {
      await sleep(7000);
      this.wrong = [];
      await this.#askAll();
    }
  }

  async #askAll(): Promise<void> {
    const { members } = this.#cluster;
    const firstMs = (this.#writes[0]?.sentMs ?? 0) + errorMs;
    const lastMs = Date.now();
    const found = new Map<string, number>();
    for (let i = 0; i < 200; i++) {
      const atMs = firstMs + this.#pick(lastMs - firstMs);
      const earliest = Math.max(0, ...this.#writes.filter((w) => w.ackedMs <= atMs - errorMs).map((w) => w.revision));
      const latest =
        Math.min(Infinity, ...this.#writes.filter((w) => w.sentMs > atMs + errorMs).map((w) => w.revision)) - 1;
      for (const [k, member] of members.entries()) {
        if (member.options.kind === 'etcd') continue;
        const revision = await this.#ask(member, atMs);
        this.asked++;
        if (revision > 0) this.known++;
        if (revision > 0 && (revision < earliest || revision > latest)) {
          const key = `m${k}`;
          found.set(key, (found.get(key) ?? 0) + 1);
          if ((found.get(key) ?? 0) <= 5)
            this.wrong.push(`${key} finds ${revision}, not ${earliest} to ${latest}, for ${(atMs / 1000).toFixed(1)}`);
        }
      }
    }
  }

  async run(ms: number): Promise<void> {
    const writers = [this.#write(), this.#write(), this.#write()];
    const end = Date.now() + ms;
    while (Date.now() < end) await this.#strike();
    this.#isOver = true;
    await Promise.all(writers);
    await this.#judge();
  }
}

it(
  'members map times to the correct revisions under pauses, kills and partitions',
  async () => {
    const kinds: readonly (readonly ServerKind[])[] = [
      ['tsetcd', 'tsetcd', 'tsetcd'],
      ['tsetcd', 'tsetcd', referenceProgram('etcd') === undefined ? 'tsetcd' : 'etcd'],
    ];
    for (let [seed, leftMs] = [firstSeed, seconds * 1000]; leftMs > 0; seed++, leftMs -= roundMs) {
      const cluster = await ProcessCluster.start({ kinds: kinds[seed % 2] as readonly ServerKind[], network: true });
      try {
        const trial = new Trial(cluster, seed);
        await trial.run(Math.min(leftMs, roundMs));
        expect(trial.wrong, `seed ${seed}\n${trial.events.join('\n')}`).toEqual([]);
        expect(trial.known / trial.asked).toBeGreaterThan(0.2);
      } finally {
        await cluster.remove();
      }
    }
  },
  seconds * 4000 + 120_000,
);
