/**
 * A queue that gives each owner an equal share of the work, by cost (self-clocked fair queuing). One owner's items keep
 * their order. A cheap item of an idle owner goes ahead of the expensive items of all others, yet none of those starves.
 */
import { Queue } from './queue.ts';

interface Waiting<T> {
  readonly item: T;
  readonly cost: number;
}

interface Flow<T> {
  readonly owner: unknown;
  readonly waiting: Queue<Waiting<T>>;
  cost: number;
  /** The virtual time at which the oldest item is due. */
  due: number;
}

export class FairQueue<T> {
  readonly #byOwner = new Map<unknown, Flow<T>>();
  /** The owners that have items, the next one last. */
  readonly #order: Flow<T>[] = [];
  #virtualTime = 0;
  readonly #favoursCheap: boolean;
  length = 0;

  /**
   * @param favoursCheap  Normally, once one of many items that are due together is taken, a new item waits for all of
   * them. With this option, virtual time advances by a third of an owner's share, so a cheap item still passes them.
   */
  constructor({ favoursCheap = false } = {}) {
    this.#favoursCheap = favoursCheap;
  }

  push(owner: unknown, item: T, cost: number): void {
    const flow = this.#byOwner.get(owner) ?? { owner, waiting: new Queue(), cost: 0, due: 0 };
    flow.waiting.push({ item, cost });
    flow.cost += cost;
    this.length++;
    if (flow.waiting.length > 1) return;
    this.#byOwner.set(owner, flow);
    this.#schedule(flow, cost);
  }

  /** Removes the next item. Skips the owners whose oldest item is not ready. */
  take(isReady: (item: T) => boolean = () => true): T | undefined {
    const at = this.#order.findLastIndex(({ waiting: { head } }) => head !== undefined && isReady(head.item));
    const flow = this.#order[at];
    if (!this.#favoursCheap) this.#virtualTime = Math.max(this.#virtualTime, flow?.due ?? 0);
    else if (flow !== undefined) this.#virtualTime += (flow.waiting.head?.cost ?? 0) / (3 * this.#order.length);
    return this.#takeAt(at);
  }

  /** Removes the oldest item of the owner whose items cost most, to make space. */
  takeFromHeaviest(): T | undefined {
    const costMax = this.#order.reduce((max, flow) => Math.max(max, flow.cost), 0);
    return this.#takeAt(this.#order.findIndex((flow) => flow.cost === costMax));
  }

  #takeAt(at: number): T | undefined {
    const flow = this.#order[at];
    const oldest = flow?.waiting.shift();
    if (flow === undefined || oldest === undefined) return undefined;
    this.#order.splice(at, 1);
    flow.cost -= oldest.cost;
    this.length--;
    const next = flow.waiting.head;
    if (next === undefined) this.#byOwner.delete(flow.owner);
    else this.#schedule(flow, next.cost);
    return oldest.item;
  }

  #schedule(flow: Flow<T>, cost: number): void {
    flow.due = this.#virtualTime + cost;
    let [low, high] = [0, this.#order.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#order[middle] as Flow<T>).due > flow.due) low = middle + 1;
      else high = middle;
    }
    this.#order.splice(low, 0, flow);
  }
}
