/**
 * A simulated client that puts, reads, watches and renews leases, and records the longest outage of each operation. Its
 * calls require a leader, and it switches to another member after a failed call.
 */
import { KV, Lease, Watch } from '../../../src/api/gen/methods.ts';
import { type Answer, bytes, Caller } from '../clients.ts';
import type { Machine } from '../machine.ts';

export type Service = 'put' | 'read' | 'watch' | `lease ${bigint}`;

export const leaseTtlMs = 10_000;
const callEveryMs = 200;
const reconnectMs = 100;
const key = bytes('k00');

export interface FailoverClientOptions {
  readonly number: number;
  readonly members: readonly Machine[];
  readonly timeoutMs: number;
  readonly leases: number;
}

export class FailoverClient {
  readonly #options: FailoverClientOptions;
  readonly #caller: Caller;
  readonly #avoided = new Set<Machine>();
  readonly #served = new Map<Service, { atMs: number; gapMs: number }>();
  /** The open streams. Each key is a function that reopens a stream elsewhere, and its value is the current member. */
  readonly #streams = new Map<() => void, Machine>();
  readonly #leases: bigint[] = [];
  #turn: number;
  #nextRevision = 0;

  constructor(options: FailoverClientOptions) {
    this.#options = options;
    this.#caller = new Caller((options.members[0] as Machine).cluster, options.number);
    this.#caller.metadata = { hasleader: 'true' };
    this.#turn = options.number;
  }

  /** Returns the longest time without a successful call for each kind of operation, including an ongoing outage. */
  gapsMs(): [Service, number][] {
    const { now } = this.#caller.world;
    return [...this.#served].map(([service, { atMs, gapMs }]) => [service, Math.max(gapMs, now - atMs)]);
  }

  keepLeases(): void {
    for (let i = 1; i <= this.#options.leases; i++) {
      const ID = BigInt(this.#options.number * 1000 + i);
      this.#record(`lease ${ID}`);
      this.#caller.call(this.#pick(), Lease.leaseGrant, { ID, TTL: leaseTtlMs / 1000 }, () => this.#leases.push(ID));
    }
    this.#keepOpen((member, reopen) => {
      const stream = this.#caller.stream(
        member,
        Lease.leaseKeepAlive,
        ({ ID, TTL }) => TTL > 0 && this.#record(`lease ${ID}`),
        reopen,
      );
      const renew = (): void => {
        if (!this.#streams.has(reopen)) return;
        for (const ID of this.#leases) stream.send({ ID });
        this.#caller.world.after(leaseTtlMs / 3, renew);
      };
      renew();
      return stream;
    });
  }

  useKeys(): void {
    for (const service of ['put', 'read', 'watch'] as const) this.#record(service);
    this.#putAndRead();
    this.#keepOpen((member, reopen) => {
      const stream = this.#caller.stream(
        member,
        Watch.watch,
        ({ events }) => {
          const revision = events.at(-1)?.kv?.modRevision;
          if (revision === undefined) return;
          this.#nextRevision = revision + 1;
          this.#record('watch');
        },
        reopen,
      );
      stream.send({ createRequest: { key, startRevision: this.#nextRevision } });
      return stream;
    });
  }

  #putAndRead(): void {
    const { world, random } = this.#caller;
    const { timeoutMs } = this.#options;
    const member = this.#pick();
    const done = (service: Service) => (answer: Answer<unknown>) =>
      'ok' in answer ? this.#record(service) : this.#avoid(member);
    const value = bytes(`${this.#options.number}.${this.#turn}`.padEnd(random.u32() % 8000));
    this.#caller.call(member, KV.put, { key, value }, done('put'), timeoutMs);
    this.#caller.call(member, KV.range, { key }, done('read'), timeoutMs);
    world.after(callEveryMs, () => this.#putAndRead());
  }

  #keepOpen(open: (member: Machine, reopen: () => void) => { cancel(): void }): void {
    const member = this.#pick();
    const reopen = (): void => {
      if (!this.#streams.delete(reopen)) return;
      stream.cancel();
      this.#caller.world.after(reconnectMs, () => this.#keepOpen(open));
    };
    this.#streams.set(reopen, member);
    const stream = open(member, reopen);
  }

  #pick(): Machine {
    const usable = this.#options.members.filter((m) => !this.#avoided.has(m));
    const members = usable.length > 0 ? usable : this.#options.members;
    return members[this.#turn++ % members.length] as Machine;
  }

  #avoid(member: Machine): void {
    if (this.#avoided.has(member)) return;
    this.#avoided.add(member);
    this.#moveStreams();
    this.#probe(member);
  }

  /** Polls a failed member with linearizable reads, and uses it again as soon as one succeeds. */
  #probe(member: Machine): void {
    const done = (answer: Answer<unknown>): void => {
      if (!('ok' in answer)) return void this.#caller.world.after(callEveryMs, () => this.#probe(member));
      this.#avoided.delete(member);
      this.#moveStreams();
    };
    this.#caller.call(member, KV.range, { key }, done, this.#options.timeoutMs);
  }

  #moveStreams(): void {
    for (const [reopen, member] of this.#streams) if (this.#avoided.has(member)) reopen();
  }

  #record(service: Service): void {
    const { now } = this.#caller.world;
    const last = this.#served.get(service) ?? { atMs: now, gapMs: 0 };
    this.#served.set(service, { atMs: now, gapMs: Math.max(last.gapMs, now - last.atMs) });
  }
}
