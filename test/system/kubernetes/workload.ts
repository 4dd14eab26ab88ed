/** Generates writes for a control plane, and checks that none is lost. */
import { expect } from 'vitest';
import { atTestEnd } from '../../support/teardown.ts';
import { sleep } from '../../support/wait.mjs';
import { eventually } from '../containers/network.ts';
import type { ControlPlane } from './control-plane.ts';
import type { Metadata, Pod } from './pod.ts';

export const namespace = '/api/v1/namespaces/default';
const deployments = '/apis/apps/v1/namespaces/default/deployments';

/** Creates a Node object (with no kubelet behind it) and a Deployment with zero replicas. */
export async function createDeployment(plane: ControlPlane): Promise<void> {
  await plane.request('POST', '/api/v1/nodes', {
    metadata: { name: 'worker' },
    status: { allocatable: { cpu: 8, memory: '8Gi', pods: 100 } },
  });
  const labels = { app: 'web' };
  const spec = { containers: [{ name: 'web', image: 'none' }], tolerations: [{ operator: 'Exists' }] };
  const template = { metadata: { labels }, spec };
  await plane.request('POST', deployments, {
    metadata: { name: 'web' },
    spec: { replicas: 0, selector: { matchLabels: labels }, template },
  });
}

/**
 * Scales the deployment and waits for its pods. This exercises the watches of the API server, two controllers and the
 * scheduler.
 */
export async function scaleDeployment(plane: ControlPlane, replicas: number): Promise<void> {
  await eventually('the deployment to be scaled', () =>
    plane.request('PATCH', `${deployments}/web`, { spec: { replicas } }),
  );
  await eventually(`${replicas} scheduled pods`, async () => {
    const pods = await plane.list<Pod>(`${namespace}/pods?labelSelector=app=web`);
    return (
      pods.filter(({ spec, metadata }) => spec.nodeName !== undefined && metadata.deletionTimestamp === undefined)
        .length === replicas
    );
  });
}

const counted = `${namespace}/configmaps?labelSelector=counted`;

/** Creates config maps one after another, and watches them. */
export class Writer {
  readonly acknowledged: string[] = [];
  failures = 0;
  readonly #plane: ControlPlane;
  readonly #seen: Metadata[] = [];
  readonly #done: Promise<unknown>;
  #state: 'writing' | 'watching' | 'stopped' = 'writing';
  #watch: ReturnType<ControlPlane['watch']> | undefined;

  /** @param from  a resource version from before the first write */
  constructor(plane: ControlPlane, from: string) {
    this.#plane = plane;
    this.#done = this.#write();
    void this.#follow(from);
    atTestEnd(() => (this.#state = 'stopped'));
  }

  static async start(plane: ControlPlane): Promise<Writer> {
    return new Writer(plane, (await plane.get<{ metadata: Metadata }>(counted)).metadata.resourceVersion);
  }

  async #write(): Promise<void> {
    for (let i = 0; this.#state === 'writing'; i++) {
      const metadata = { name: `counted-${i}`, labels: { counted: 'yes' } };
      await this.#plane.request('POST', `${namespace}/configmaps`, { metadata }).then(
        () => this.acknowledged.push(metadata.name),
        () => this.failures++,
      );
      await sleep(200);
    }
  }

  /**
   * Watches the ConfigMaps, and resumes whenever the watch ends. The API server may end a watch when etcd loses its
   * leader.
   */
  async #follow(from: string): Promise<void> {
    while (this.#state !== 'stopped') {
      this.#watch = this.#plane.watch(
        `${counted}&watch=1&resourceVersion=${this.#seen.at(-1)?.resourceVersion ?? from}`,
      );
      await this.#watch.exited;
      this.#seen.push(...this.#readEvents());
      this.#watch = undefined;
      await sleep(400);
    }
  }

  #readEvents(): Metadata[] {
    const lines = this.#watch?.output.split('\n').slice(0, -1) ?? [];
    return lines
      .filter((line) => line.startsWith('{"type":"ADDED"'))
      .map((line) => (JSON.parse(line) as { object: Pod }).object.metadata);
  }

  async waitForWrites(): Promise<void> {
    const wanted = this.acknowledged.length + 3;
    await eventually('more writes', () => this.acknowledged.length >= wanted);
  }

  /**
   * Stops writing. Checks that every acknowledged write is stored, and that the watch saw each write once and in order.
   */
  async verify(): Promise<void> {
    this.#state = 'watching';
    await this.#done;
    const stored = (await this.#plane.list<{ metadata: Metadata }>(counted))
      .map(({ metadata }) => metadata)
      .sort((a, b) => Number(a.resourceVersion) - Number(b.resourceVersion))
      .map(({ name }) => name);
    expect(stored).toEqual(expect.arrayContaining(this.acknowledged));
    await expect.poll(() => [...this.#seen, ...this.#readEvents()].map(({ name }) => name)).toEqual(stored);
    this.#state = 'stopped';
    await this.#watch?.stop();
  }
}
