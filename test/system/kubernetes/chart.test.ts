// Tests the chart's life cycle with real Helm and real controllers. A fake kubelet runs the pods from the image
// `tsetcd`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { createVolume, execIn, isLongForm } from '../containers/container.ts';
import { eventually, Network } from '../containers/network.ts';
import { ControlPlane } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';
import { namespace } from './workload.ts';

interface Member {
  readonly ID: string;
  readonly name?: string;
  readonly isLearner?: boolean;
}

const network = new Network();
let plane: ControlPlane;

class Release {
  readonly #name: string;
  readonly #kubelet: Kubelet;
  readonly #values: object;

  constructor(name: string, kubelet: Kubelet, values: object) {
    this.#name = name;
    this.#kubelet = kubelet;
    this.#values = values;
  }

  podName = (ordinal: number): string => `${this.#name}-${ordinal}`;
  ctl = (...words: string[]): Promise<string> => this.#kubelet.exec(this.podName(0), 'tsetcd', ...words);

  async deploy(replicas: number, values: object = {}): Promise<Member[]> {
    await plane.deployChart(this.#name, { minReadySeconds: 1, ...this.#values, replicas, ...values });
    return this.waitFor(replicas);
  }

  /**
   * Waits until there are exactly `replicas` pods, all ready and up to date, and the cluster has exactly these pods as
   * voting members.
   */
  waitFor(replicas: number): Promise<Member[]> {
    const names = Array.from({ length: replicas }, (_, i) => this.podName(i));
    return eventually(
      `${replicas} members of ${this.#name}`,
      async () => {
        const pods = [...this.#kubelet.pods].filter(([, { pod }]) => pod.spec.subdomain === `${this.#name}-headless`);
        if (pods.length !== replicas || pods.some(([, { isReady }]) => !isReady)) return false;
        const { status } = await plane.get<{ status: Record<string, unknown> }>(
          `/apis/apps/v1/namespaces/default/statefulsets/${this.#name}`,
        );
        expect(status).toMatchObject({ readyReplicas: replicas, updatedReplicas: replicas });
        const { members } = JSON.parse(await this.ctl('member', 'list', '-w', 'json', '--hex')) as {
          members: Member[];
        };
        members.sort((a, b) => String(a.name).localeCompare(String(b.name)));
        expect(members.map(({ name, isLearner }) => (isLearner === true ? 'a learner' : name))).toEqual(names);
        return members;
      },
      400_000,
    );
  }

  async deletePods(ordinals: readonly number[], { withVolumes = false } = {}): Promise<void> {
    const pods = ordinals.map((ordinal) => this.#kubelet.pods.get(this.podName(ordinal))!);
    for (const name of ordinals.map(this.podName)) {
      if (withVolumes) await plane.request('DELETE', `${namespace}/persistentvolumeclaims/data-${name}`);
      await plane.request('DELETE', `${namespace}/pods/${name}`);
    }
    await eventually('the pods to stop', () => pods.every((pod) => ![...this.#kubelet.pods.values()].includes(pod)));
  }

  async uninstall(): Promise<void> {
    await plane.helm('uninstall', this.#name);
    await eventually('the pods to stop', () => this.#kubelet.pods.size === 0);
  }
}

/** Creates the releases' Secrets, as described in docs/guides/kubernetes.md. */
async function createSecrets(...releases: string[]): Promise<void> {
  const dir = createVolume();
  const hosts = releases.flatMap((name) => [
    `${name}.default.svc.cluster.local`,
    `*.${name}-headless.default.svc.cluster.local`,
  ]);
  const cert = (...words: string[]) =>
    execIn(plane.first.host, { image: 'tsetcd', mounts: { '/pki': dir } }, 'tsetcd', 'cert', ...words, '--dir=/pki');
  await cert('init');
  await cert('issue', 'tls', `--host=${hosts.join(',')}`);
  const files = Object.fromEntries(
    ['ca.crt', 'tls.crt', 'tls.key'].map((name) => [name, readFileSync(join(dir, name), 'utf8')]),
  );
  await plane.request('POST', `${namespace}/secrets`, { metadata: { name: 'tls' }, stringData: files });
  await plane.request('POST', `${namespace}/secrets`, {
    metadata: { name: 'auth' },
    stringData: { password: 'two words\n' },
  });
}

describe.skipIf(!isLongForm)('the chart', { timeout: 1_800_000 }, () => {
  beforeAll(async () => {
    plane = await ControlPlane.start(network);
  }, 300_000);

  it('with TLS and users starts, restarts, replaces a lost volume, scales and restores its backup', async () => {
    await createSecrets('etcd', 'etcd-restored');
    const kubelet = new Kubelet(plane, network);
    const secure = { tls: { existingSecret: 'tls' }, auth: { existingSecret: 'auth' }, config: { 'bcrypt-cost': 4 } };
    const release = new Release('etcd', kubelet, { ...secure, backup: { enabled: true } });
    const first = await release.deploy(3);
    expect(await release.ctl('auth', 'status')).toContain('Status: true');
    await release.ctl('put', 'greeting', 'hello');

    await release.deletePods([0, 1, 2]);
    expect(await release.waitFor(3)).toEqual(first);

    await release.deletePods([0], { withVolumes: true });
    const replaced = await release.waitFor(3);
    expect(replaced[0]?.ID).not.toBe(first[0]?.ID);
    expect(replaced.slice(1)).toEqual(first.slice(1));

    expect((await release.deploy(5)).slice(0, 3)).toEqual(replaced);
    // Changing a pod annotation adds a rolling restart to the scale-down.
    expect(await release.deploy(3, { podAnnotations: { changed: 'yes' } })).toEqual(replaced);
    await release.ctl('put', 'last', 'write');

    const [name, backup] = await eventually('the backup job', () =>
      [...kubelet.pods].find(([name, { isReady }]) => name.includes('backup') && isReady),
    );
    expect(await backup.host.curl(`http://${backup.host.address}:2382/metrics`)).toMatch(/^tsetcd_backup_ready 1$/m);
    await eventually('the last write to be stored', async () =>
      (await kubelet.exec(name, 'tsetcd', 'backup', 'show', 'last', '--from=/backups/tsetcd')).includes('write'),
    );
    await release.uninstall();

    const restored = new Release('etcd-restored', kubelet, secure);
    const args = ['--from=/backups/tsetcd', '--bump-revision=2000000000'];
    await restored.deploy(1, { restore: { args, existingClaim: 'etcd-backup' } });
    await restored.deploy(3);
    expect(await restored.ctl('get', '', '--prefix')).toBe('greeting\nhello\nlast\nwrite\n');
    await restored.uninstall();
  });

  it('scales between one and three members on old volumes, and never bootstraps a second cluster', async () => {
    const kubelet = new Kubelet(plane, network);
    const release = new Release('plain-etcd', kubelet, {});
    const [first] = await release.deploy(1);
    await release.ctl('put', 'greeting', 'hello');
    await release.deploy(3);
    expect(await release.deploy(1)).toEqual([first]);
    await release.deploy(3);
    expect(await kubelet.exec(release.podName(2), 'ls', '/var/lib/tsetcd')).toBe('data\ndata.origin\ndata.removed\n');
    expect(await release.ctl('get', 'greeting')).toBe('greeting\nhello\n');

    await release.uninstall();
    for (const ordinal of [1, 2])
      await plane.request('DELETE', `${namespace}/persistentvolumeclaims/data-${release.podName(ordinal)}`);
    await plane.deployChart('plain-etcd', {});
    for (const ordinal of [1, 2])
      await eventually('an empty pod to wait', () =>
        kubelet.pods.get(release.podName(ordinal))?.process?.output.includes('waiting for it'),
      );
    await release.uninstall();
  });
});
