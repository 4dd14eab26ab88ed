/**
 * Runs a control plane from kubeadm's certificates and manifests. Each node uses a directory as its root file system.
 */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { etcdServerVersion } from '../../../src/base/version.ts';
import { repoRoot } from '../../support/member.ts';
import { scratch } from '../../support/scratch.ts';
import { type ContainerOptions, execIn, startContainer, toolPath } from '../containers/container.ts';
import { eventually, type Host, type Network, type Process } from '../containers/network.ts';
import { passesProbe, type Pod, resolveContainer } from './pod.ts';

const pki = '/etc/kubernetes/pki';

/**
 * Selects the etcd to run. kubeadm derives the flags from the image `tag`. `program` optionally replaces the image's
 * executable.
 */
export interface EtcdRelease {
  readonly tag: string;
  readonly program?: string;
}

export const tsetcdRelease: EtcdRelease = { tag: `${etcdServerVersion}-0` };

export class ControlPlaneNode {
  readonly root = scratch().dir;
  readonly name: string;
  readonly host: Host;
  etcd: Process | undefined;
  #etcdOptions: ContainerOptions | undefined;

  constructor(name: string, host: Host) {
    this.name = name;
    this.host = host;
  }

  async kubeadm(phase: string, etcd: object = {}): Promise<void> {
    const apiVersion = 'kubeadm.k8s.io/v1beta4';
    const node = {
      localAPIEndpoint: { advertiseAddress: this.host.address },
      nodeRegistration: { name: this.name, criSocket: 'unix:///none.sock' },
    };
    const cluster = { kubernetesVersion: 'v1.34.3', encryptionAlgorithm: 'ECDSA-P256', etcd: { local: etcd } };
    const documents = [
      { apiVersion, kind: 'InitConfiguration', ...node },
      { apiVersion, kind: 'ClusterConfiguration', ...cluster },
    ];
    writeFileSync(
      join(this.root, 'kubeadm.yaml'),
      documents.map((document) => JSON.stringify(document)).join('\n---\n'),
    );
    await this.host.run([
      toolPath('kubeadm'),
      `--rootfs=${this.root}`,
      'init',
      'phase',
      ...phase.split(' '),
      '--config=/kubeadm.yaml',
    ]);
  }

  readManifest(name: string): Pod {
    return parse(readFileSync(join(this.root, `etc/kubernetes/manifests/${name}.yaml`), 'utf8')) as Pod;
  }

  /**
   * Generates etcd's static pod manifest with kubeadm, and runs the pod. For a single node, only the image differs from
   * kubeadm's defaults.
   */
  async startEtcd({ tag, program }: EtcdRelease, nodes: readonly ControlPlaneNode[]): Promise<void> {
    const value = nodes.map(({ name, host }) => `${name}=https://${host.address}:2380`).join(',');
    const extraArgs = nodes.length === 1 ? [] : [{ name: 'initial-cluster', value }];
    await this.kubeadm('etcd local', { imageRepository: 'localhost', imageTag: tag, extraArgs });
    const pod = this.readManifest('etcd');
    const volumes = new Map(pod.spec.volumes.map(({ name, hostPath }) => [name, join(this.root, hostPath!.path)]));
    const options = await resolveContainer(pod, pod.spec.containers[0]!, { volumes });
    this.#etcdOptions = options;
    const replaced = program && {
      entrypoint: ['/opt/etcd', ...options.entrypoint!.slice(1)],
      mounts: { ...options.mounts, '/opt/etcd': program },
    };
    this.etcd = startContainer(this.host, { ...options, ...replaced });
  }

  /** Restarts the etcd pod, as the kubelet does when its manifest changes. */
  async restartEtcd(release: EtcdRelease, nodes: readonly ControlPlaneNode[]): Promise<void> {
    await this.etcd?.stop();
    await this.startEtcd(release, nodes);
    await this.waitForEtcd();
  }

  async waitForEtcd(): Promise<void> {
    const container = this.readManifest('etcd').spec.containers[0]!;
    for (const probe of [container.startupProbe!, container.livenessProbe!, container.readinessProbe!]) {
      await eventually(
        `${probe.httpGet.path} of ${this.name}`,
        () => !this.etcd!.isRunning || passesProbe(this.host, container, probe),
      );
      if (!this.etcd!.isRunning) throw new Error(`etcd on ${this.name} has exited:\n${this.etcd!.output.slice(-4000)}`);
    }
  }

  /** Runs a command in the etcd image, with the volumes of etcd's static pod. */
  exec(...words: string[]): Promise<string> {
    return execIn(this.host, this.#etcdOptions!, ...words);
  }

  etcdctl(...words: string[]): Promise<string> {
    const tls = [`--cacert=${pki}/etcd/ca.crt`, `--cert=${pki}/etcd/peer.crt`, `--key=${pki}/etcd/peer.key`];
    return this.exec('etcdctl', '--endpoints=https://127.0.0.1:2379', '--command-timeout=30s', ...tls, ...words);
  }
}

export class ControlPlane {
  readonly nodes: readonly ControlPlaneNode[];
  /** The node that runs the API server, the controller manager and the scheduler. */
  readonly first: ControlPlaneNode;
  #components: Process[] = [];

  private constructor(nodes: readonly ControlPlaneNode[]) {
    this.nodes = nodes;
    this.first = nodes[0]!;
  }

  static async start(network: Network, nodeCount = 1, release = tsetcdRelease): Promise<ControlPlane> {
    const nodes: ControlPlaneNode[] = [];
    while (nodes.length < nodeCount) nodes.push(new ControlPlaneNode(`node${nodes.length}`, await network.addHost()));
    const plane = new ControlPlane(nodes);
    for (const phase of ['certs all', 'kubeconfig all', 'control-plane all']) await plane.first.kubeadm(phase);
    for (const node of nodes.slice(1)) {
      mkdirSync(join(node.root, pki, 'etcd'), { recursive: true });
      for (const file of ['ca.crt', 'ca.key'])
        cpSync(join(plane.first.root, pki, 'etcd', file), join(node.root, pki, 'etcd', file));
      for (const phase of ['certs etcd-server', 'certs etcd-peer']) await node.kubeadm(phase);
    }
    const { users } = parse(readFileSync(plane.#kubeconfig, 'utf8')) as { users: { user: Record<string, string> }[] };
    const pems = ['client-certificate-data', 'client-key-data'].map((field) => atob(users[0]!.user[field]!));
    writeFileSync(join(plane.first.root, 'admin.pem'), pems.join(''));

    for (const node of nodes) await node.startEtcd(release, nodes);
    for (const node of nodes) await node.waitForEtcd();
    await plane.startComponents();
    return plane;
  }

  get #kubeconfig(): string {
    return join(this.first.root, 'etc/kubernetes/super-admin.conf');
  }

  async startComponents(): Promise<void> {
    const { root, host } = this.first;
    const start = (name: string, ...flags: string[]): void => {
      const [, ...generated] = this.first.readManifest(name).spec.containers[0]!.command!;
      const moved = generated.map((flag) => flag.replace('=/etc/kubernetes', `=${root}/etc/kubernetes`));
      const kept = moved.filter((flag) => !flags.some((own) => own.split('=')[0] === flag.split('=')[0]));
      this.#components.push(host.start([toolPath(name), ...kept, ...flags]));
    };
    const servers = this.nodes.map((node) => `https://${node.host.address}:2379`);
    start('kube-apiserver', ...(servers.length === 1 ? [] : [`--etcd-servers=${servers.join(',')}`]));
    await eventually('the API server', () => this.request('GET', '/readyz'));
    const controllers = 'deployment,replicaset,statefulset,job,serviceaccount,garbagecollector,pvc-protection';
    start(
      'kube-controller-manager',
      '--leader-elect=false',
      `--controllers=${controllers}`,
      `--flex-volume-plugin-dir=${root}/plugins`,
    );
    start('kube-scheduler', '--leader-elect=false');
    await eventually('the controllers', () =>
      this.request('GET', '/api/v1/namespaces/default/serviceaccounts/default'),
    );
  }

  async stopComponents(): Promise<void> {
    await Promise.all(this.#components.splice(0).map((component) => component.stop('SIGKILL')));
  }

  #curlArgs(path: string): [url: string, flags: string[]] {
    const { root, host } = this.first;
    return [
      `https://${host.address}:6443${path}`,
      ['--cacert', join(root, pki, 'ca.crt'), '--cert', join(root, 'admin.pem')],
    ];
  }

  /** Sends a request to the API server. Returns the response body, or throws if the request fails. */
  request(method: 'GET' | 'POST' | 'PATCH' | 'DELETE', path: string, body?: object): Promise<string> {
    const [url, flags] = this.#curlArgs(path);
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const upload = body === undefined ? [] : ['--header', `content-type: ${type}`, '--data-binary', '@-'];
    return this.first.host.curl(url, [...flags, '--request', method, ...upload], JSON.stringify(body));
  }

  async get<T>(path: string): Promise<T> {
    return JSON.parse(await this.request('GET', path)) as T;
  }

  async list<T>(path: string): Promise<T[]> {
    return (await this.get<{ items: T[] }>(path)).items;
  }

  /** Starts a curl process that watches an API path, and prints one line of JSON per event. */
  watch(path: string): Process {
    const [url, flags] = this.#curlArgs(path);
    return this.first.host.start(['curl', '--silent', '--no-buffer', ...flags, url]);
  }

  helm(...words: string[]): Promise<string> {
    return this.first.host.run([toolPath('helm'), ...words], { KUBECONFIG: this.#kubeconfig, HOME: this.first.root });
  }

  /** Installs or upgrades a release of the chart. */
  deployChart(release: string, values: object, ...flags: string[]): Promise<string> {
    const file = join(this.first.root, 'values.json');
    writeFileSync(file, JSON.stringify({ image: { repository: 'localhost/tsetcd' }, ...values }));
    return this.helm(
      'upgrade',
      '--install',
      release,
      join(repoRoot, 'deploy/helm/tsetcd'),
      `--values=${file}`,
      ...flags,
    );
  }
}
