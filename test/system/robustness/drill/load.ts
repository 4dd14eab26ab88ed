/** A light write load during operator commands. Every acknowledged write must exist at the end. */
import type { Client } from '../../../../src/client/client.ts';
import { sleep } from '../../../support/wait.mjs';
import type { Machine, DrillCluster } from './drill-cluster.ts';

const pauseMs = 100;
const waitMs = 10;
const furtherMs = 20_000;

export class Load {
  readonly acknowledged = new Set<string>();
  readonly #stage: DrillCluster;
  readonly #clients = new Map<Machine, Client>();
  readonly #done: Promise<void>;
  #over = false;

  constructor(cluster: DrillCluster) {
    this.#stage = cluster;
    this.#done = this.#write();
  }

  async #write(): Promise<void> {
    for (let i = 0; !this.#over; i++) {
      const key = `w/${i}`;
      const { leader } = this.#stage;
      if (leader !== undefined) await this.#put(key, leader);
      await sleep(pauseMs);
    }
  }

  /**
   * Puts a key, but stops waiting if the leader changes. A stopped or partitioned leader would block until the timeout.
   */
  async #put(key: string, leader: Machine): Promise<void> {
    let isDone = false;
    const done = (): void => void (isDone = true);
    void this.#clientOf(leader)
      .put(key, 'x')
      .then(() => this.acknowledged.add(key))
      // A failed put may or may not have been applied, so it is not recorded.
      .then(done, done);
    while (!isDone && !this.#over && this.#stage.leader === leader) await sleep(waitMs);
  }

  /** Waits for `n` more acknowledged writes. Gives up if the cluster has no quorum, or after `furtherMs`. */
  async waitForWrites(n: number): Promise<void> {
    const wanted = this.acknowledged.size + n;
    const end = performance.now() + furtherMs;
    while (this.acknowledged.size < wanted && this.#stage.health.spare >= 0 && performance.now() < end)
      await sleep(pauseMs);
  }

  #clientOf(machine: Machine): Client {
    const client = this.#clients.get(machine) ?? this.#stage.client([machine]);
    this.#clients.set(machine, client);
    return client;
  }

  async stop(): Promise<void> {
    this.#over = true;
    await Promise.all([...this.#clients.values()].map((c) => c.close()));
    await this.#done;
  }
}
