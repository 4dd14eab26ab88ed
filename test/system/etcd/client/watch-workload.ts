/** Makes and records random writes, and checks that watches deliver exactly those changes. */
import { expect } from 'vitest';
import { type Client, compare, op, WatchCanceledError, type Watcher } from '../../../../src/client/index.ts';
import { isClusterOutageError } from '../../../../src/client/failover/outage.ts';
import { until } from '../../../support/wait.mjs';

const keys = Array.from({ length: 100 }, (_, i) => `k/${String(i).padStart(2, '0')}`);

interface Change {
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
}

interface Step {
  readonly revision: number;
  readonly changes: readonly Change[];
}

const describeChange = (revision: number, { key, value }: Change): string => `${revision} ${key} ${value ?? 'deleted'}`;

/**
 * Makes all writes under `k/`, and records them in `steps`. Each write is an idempotent transaction, so it can be
 * retried safely.
 */
export class Writer {
  readonly steps: Step[] = [];
  readonly #client: Client;
  readonly #random: () => number;
  readonly #existing = new Set<string>();

  constructor(client: Client, random: () => number) {
    this.#client = client;
    this.#random = random;
  }

  /** Changes a random fraction (`share`) of the keys in one transaction. A `share` of 1 puts every key. */
  async write(share: number): Promise<void> {
    const number = this.steps.length;
    const deletes = share < 1 && this.#random() < 0.5;
    const changes = keys
      .filter(() => this.#random() < share)
      .map((key) => ({
        key,
        value: deletes && this.#existing.has(key) && this.#random() < 0.3 ? undefined : String(number),
      }));
    const revision = await until('a write to be answered', async () => {
      try {
        const { succeeded, header, responses } = await this.#client
          .txn()
          .if(compare.version('step', '=', number))
          .then(
            op.put('step', ''),
            ...changes.map(({ key, value }) => (value === undefined ? op.delete(key) : op.put(key, value))),
          )
          .else(op.get('step'))
          .commit({ timeoutMs: 1000 });
        return succeeded ? header.revision : responses[0]?.responseRange?.kvs[0]?.modRevision;
      } catch (error) {
        if (isClusterOutageError(error)) return undefined;
        throw error;
      }
    });
    for (const { key, value } of changes) this.#existing[value === undefined ? 'delete' : 'add'](key);
    this.steps.push({ revision, changes });
  }
}

/** A prefix watch that records the events it receives. */
export class RecordedWatch {
  readonly watcher: Watcher;
  readonly #prefix: string;
  readonly #events: string[] = [];
  readonly #violations: string[] = [];
  #from: number;
  /** The highest revision that an event or a progress notification has confirmed. */
  #reached = 0;
  #error: Error | undefined;

  /** @param from  the start revision, or 0 to watch from now on */
  constructor(client: Client, prefix: string, from: number) {
    this.#prefix = prefix;
    this.#from = from;
    this.watcher = client.watch(prefix, { prefix: true, startRevision: from });
    this.watcher.onCreated = () => (this.#from ||= this.watcher.nextRevision);
    this.watcher.onEnd = (error) => (this.#error = error);
    this.watcher.onBatch = ({ events, revision }) => {
      const first = events[0]?.kv.modRevision ?? Infinity;
      if (first <= this.#reached) this.#violations.push(`an event at ${first} after revision ${this.#reached}`);
      for (const { type, kv } of events)
        this.#events.push(
          describeChange(kv.modRevision, { key: String(kv.key), value: type === 1 ? undefined : String(kv.value) }),
        );
      this.#reached = Math.max(this.#reached, events.at(-1)?.kv.modRevision ?? revision);
    };
  }

  get count(): number {
    return this.#events.length;
  }

  isDone(revision: number): boolean {
    return this.watcher.ended || this.#reached >= revision;
  }

  /**
   * Checks the received events against the writes in `steps`. `compacted` is the highest revision for which a
   * compaction was requested.
   */
  verify(steps: readonly Step[], compacted: number): void {
    const name = `the watch of ${this.#prefix} from ${this.#from}`;
    const expected = steps
      .filter(({ revision }) => revision >= this.#from && revision <= this.#reached)
      .flatMap(({ revision, changes }) =>
        changes.filter(({ key }) => key.startsWith(this.#prefix)).map((c) => describeChange(revision, c)),
      );
    const at = expected.findIndex((event, i) => event !== this.#events[i]);
    expect([at, this.#events[at], this.count, this.#violations], name).toEqual([-1, expected[at], expected.length, []]);
    if (this.#error === undefined) return;
    if (!(this.#error instanceof WatchCanceledError)) throw this.#error;
    expect(this.#error.compactRevision, name).toBeGreaterThan(0);
    expect(this.#error.compactRevision, name).toBeLessThanOrEqual(compacted);
  }
}
