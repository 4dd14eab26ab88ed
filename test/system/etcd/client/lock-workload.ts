/**
 * A workload in which sessions compete for a lock and an election, while their keys are repeatedly deleted and
 * restored.
 */
import { type Client, compare, Election, LeaseExpiredError, Mutex, op, Session } from '../../../../src/client/index.ts';
import { isClusterOutageError } from '../../../../src/client/failover/outage.ts';
import { sleep } from '../../../support/wait.mjs';

const timeoutMs = 1000;

export class LockWorkload {
  readonly violations: string[] = [];
  /** The number of times that an owner's claim was verified against the keys in the store. */
  checks = 0;
  readonly #random: () => number;
  readonly #stop = new AbortController();
  readonly #running: Promise<void>[];
  /** Maps "<lock or election name> <fencing token>" to the key of the owner that received this token. */
  readonly #owners = new Map<string, string>();

  constructor(clients: readonly Client[], random: () => number) {
    this.#random = random;
    const [first] = clients;
    this.#running = clients.flatMap((client) => [this.#compete(client, 'lock'), this.#compete(client, 'election')]);
    if (first !== undefined) this.#running.push(this.#repeat(() => this.#deleteAndRestore(first)));
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#running);
  }

  async #repeat(action: () => Promise<void>): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await action().catch((error: unknown) => {
        const isExpected =
          this.#stop.signal.aborted || isClusterOutageError(error) || error instanceof LeaseExpiredError;
        if (!isExpected && !String(error).includes('election: not leader')) this.violations.push(String(error));
      });
      await sleep(this.#random() * 100);
    }
  }

  #compete(client: Client, name: 'lock' | 'election'): Promise<void> {
    const { signal } = this.#stop;
    let session: Session | undefined;
    return this.#repeat(async () => {
      if (session === undefined || session.lost.aborted) session = await Session.create(client, { timeoutMs });
      const owner = name === 'lock' ? new Mutex(session, name) : new Election(session, name);
      // Limit the wait. If a member is killed after accepting a write, the call would otherwise block until etcd's
      // request timeout.
      const wait = { signal: AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]) };
      try {
        await (owner instanceof Mutex ? owner.lock(wait) : owner.campaign('', wait));
      } catch (error) {
        if (wait.signal.aborted) return;
        throw error;
      }
      try {
        await this.#check(client, name, owner.key ?? Buffer.alloc(1), owner.revision);
      } finally {
        await (owner instanceof Mutex ? owner.unlock({ timeoutMs }) : owner.resign({ timeoutMs }));
      }
    });
  }

  /**
   * Checks that no two owners share a fencing token, and that the owner's key, if it still exists, is older than every
   * waiter's key.
   */
  async #check(client: Client, name: string, key: Uint8Array, revision: number): Promise<void> {
    const own = Buffer.from(key).toString();
    const before = this.#owners.get(`${name} ${revision}`) ?? own;
    if (before !== own) this.violations.push(`${before} and ${own} had the fencing token ${revision}`);
    this.#owners.set(`${name} ${revision}`, own);
    const { responses } = await client
      .txn()
      .if(compare.createRevision(key, '=', revision))
      .then(op.get(`${name}/`, { prefix: true }))
      .commit({ timeoutMs });
    for (const kv of responses[0]?.responseRange?.kvs ?? [])
      if (String(kv.key) !== own && kv.createRevision <= revision)
        this.violations.push(`${own} is the owner beside ${String(kv.key)}`);
    this.checks += responses.length;
  }

  /** Deletes the lock or election keys and restores them in one transaction, as a tool unaware of locks would. */
  async #deleteAndRestore(client: Client): Promise<void> {
    const prefix = this.#random() < 0.5 ? 'lock/' : 'election/';
    const { prevKvs } = await client.delete(prefix, { prefix: true, prevKv: true, timeoutMs });
    await sleep(this.#random() * 50);
    await client
      .txn()
      .then(...prevKvs.map(({ key, value, lease }) => op.put(key, value, { lease })))
      .commit({ timeoutMs });
  }
}
