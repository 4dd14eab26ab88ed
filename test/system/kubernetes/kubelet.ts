/**
 * A stand-in for the kubelet, DNS and kube-proxy. It runs the pods that the real controllers create in the namespace
 * `default`, each on a new host, restarts their containers, and reports readiness. A Service's name resolves to one of its
 * ready pods. It enforces no limits and no liveness probes.
 */
import { chownSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { atTestEnd } from '../../support/teardown.ts';
import { scratch } from '../../support/scratch.ts';
import { sleep } from '../../support/wait.mjs';
import { type ContainerOptions, createVolume, execIn, startContainer } from '../containers/container.ts';
import type { Host, Network, Process } from '../containers/network.ts';
import type { ControlPlane } from './control-plane.ts';
import { type ContainerSpec, type Metadata, passesProbe, type Pod, resolveContainer, type Volume } from './pod.ts';
import { namespace } from './workload.ts';

const domain = 'default.svc.cluster.local';
const syncMs = 700;
const restartMs = 2000;

interface Service {
  readonly metadata: Metadata;
  readonly spec: { readonly clusterIP: string; readonly selector?: Readonly<Record<string, string>> };
}

export interface RunningPod {
  readonly pod: Pod;
  readonly host: Host;
  phase: 'Pending' | 'Running' | 'Succeeded' | 'Failed';
  isReady: boolean;
  isDeleted: boolean;
  /** The output of the containers that have exited. */
  log: string;
  process?: Process;
  options?: ContainerOptions;
  reported?: string;
  finished?: Promise<void>;
}

export class Kubelet {
  readonly #plane: ControlPlane;
  readonly #network: Network;
  /** The running pods, by name. */
  readonly pods = new Map<string, RunningPod>();
  /** The directory of each persistent volume, by the UID of its claim. */
  readonly #claims = new Map<string, string>();
  readonly #namesFile = join(scratch().dir, 'names.json');
  #isStopped = false;

  constructor(plane: ControlPlane, network: Network) {
    this.#plane = plane;
    this.#network = network;
    const loop = this.#loop();
    atTestEnd(async () => {
      this.#isStopped = true;
      await loop;
    });
  }

  /** Runs a command in the named pod, like `kubectl exec`. */
  exec(name: string, ...words: string[]): Promise<string> {
    const { host, options } = this.pods.get(name)!;
    return execIn(host, options!, ...words);
  }

  async #loop(): Promise<void> {
    const dns = await this.#network.addHost();
    dns.start([process.execPath, join(import.meta.dirname, 'cluster-dns.mjs'), this.#namesFile]);
    writeFileSync(this.#network.resolverFile, `nameserver ${dns.address}\n`);
    for (; !this.#isStopped; await sleep(syncMs)) await this.#sync();
  }

  async #sync(): Promise<void> {
    const wanted = await this.#plane.list<Pod>(`${namespace}/pods`);
    for (const [name, running] of this.pods) {
      if (running.isDeleted || wanted.some((pod) => pod.metadata.uid === running.pod.metadata.uid)) continue;
      running.isDeleted = true;
      running.isReady = false;
      void running.process?.stop();
      // Keep the entry until the pod has exited, so that its replacement cannot start while the volume is still in use.
      void running.finished?.then(() => this.pods.delete(name));
    }
    const added: RunningPod[] = [];
    for (const pod of wanted.filter(
      ({ metadata }) => !this.pods.has(metadata.name) && metadata.deletionTimestamp === undefined,
    )) {
      added.push({
        pod,
        host: await this.#network.addHost(),
        phase: 'Pending',
        isReady: false,
        isDeleted: false,
        log: '',
      });
      this.pods.set(pod.metadata.name, added.at(-1)!);
    }
    await Promise.all(
      [...this.pods.values()].filter(({ isDeleted }) => !isDeleted).map((running) => this.#report(running)),
    );
    await this.#publishNames();
    for (const running of added) running.finished = this.#run(running);
  }

  async #report(running: RunningPod): Promise<void> {
    const { pod, host, phase } = running;
    const container = pod.spec.containers[0]!;
    const probes = [
      running.isReady ? undefined : container.startupProbe,
      running.isReady ? undefined : container.livenessProbe,
      container.readinessProbe,
    ];
    let isReady = phase === 'Running';
    for (const probe of probes) if (isReady && probe !== undefined) isReady = await passesProbe(host, container, probe);
    running.isReady = isReady;
    const ready = { type: 'Ready', status: isReady ? 'True' : 'False' };
    const status = { phase, ready };
    if (running.reported === JSON.stringify(status)) return;
    await this.#plane
      .request('PATCH', `${namespace}/pods/${pod.metadata.name}/status`, {
        metadata: { uid: pod.metadata.uid },
        // Kubernetes counts `minReadySeconds` from `lastTransitionTime`.
        status: { phase, conditions: [{ ...ready, lastTransitionTime: new Date().toISOString() }] },
      })
      .then(
        () => (running.reported = JSON.stringify(status)),
        // Ignore a failure, which means that the pod has just been deleted.
        () => undefined,
      );
  }

  async #publishNames(): Promise<void> {
    const services = await this.#plane.list<Service>(`${namespace}/services`);
    const names = services.flatMap(({ metadata: { name }, spec: { clusterIP, selector } }) =>
      [...this.pods.values()].flatMap(({ pod, host, isReady }): [string, string][] => {
        if (
          selector === undefined ||
          Object.entries(selector).some(([key, value]) => pod.metadata.labels?.[key] !== value)
        )
          return [];
        if (clusterIP !== 'None') return isReady ? [[`${name}.${domain}`, host.address]] : [];
        return pod.spec.subdomain === name ? [[`${pod.spec.hostname}.${name}.${domain}`, host.address]] : [];
      }),
    );
    writeFileSync(`${this.#namesFile}.new`, JSON.stringify(Object.fromEntries(names)));
    renameSync(`${this.#namesFile}.new`, this.#namesFile);
  }

  async #run(running: RunningPod): Promise<void> {
    const { spec } = running.pod;
    const volumes = new Map<string, string>();
    for (const volume of spec.volumes) volumes.set(volume.name, await this.#mount(volume));
    const readConfigMap = async (name: string, key: string) =>
      (await this.#plane.get<{ data: Record<string, string> }>(`${namespace}/configmaps/${name}`)).data[key];
    const isWanted = (): boolean => !running.isDeleted && !this.#isStopped;
    const succeeds = async (container: ContainerSpec): Promise<boolean> => {
      // `resolveContainer` can fail while the Helm release is being uninstalled, so only log the error.
      const options = await resolveContainer(running.pod, container, { volumes, readConfigMap }).catch(
        (error) => void (running.log += error),
      );
      if (options === undefined || !isWanted()) return false;
      running.options = options;
      running.process = startContainer(running.host, options);
      const { code, stdout, stderr } = await running.process.exited;
      running.log += stdout + stderr;
      if (code !== 0 && isWanted())
        console.log(`--- ${running.pod.metadata.name} exited:\n${(stdout + stderr).slice(-900)}`);
      return code === 0;
    };
    for (const container of spec.initContainers ?? [])
      while (isWanted() && !(await succeeds(container))) await sleep(restartMs);
    running.phase = 'Running';
    if (spec.restartPolicy === 'Never') running.phase = (await succeeds(spec.containers[0]!)) ? 'Succeeded' : 'Failed';
    else for (; isWanted(); await sleep(isWanted() ? restartMs : 0)) await succeeds(spec.containers[0]!);
  }

  async #mount({ secret, persistentVolumeClaim: claim }: Volume): Promise<string> {
    if (claim !== undefined) {
      const { uid } = (
        await this.#plane.get<{ metadata: Metadata }>(`${namespace}/persistentvolumeclaims/${claim.claimName}`)
      ).metadata;
      if (!this.#claims.has(uid)) this.#claims.set(uid, createVolume());
      return this.#claims.get(uid)!;
    }
    const dir = createVolume();
    if (secret === undefined) return dir;
    const { data } = await this.#plane.get<{ data: Record<string, string> }>(
      `${namespace}/secrets/${secret.secretName}`,
    );
    for (const [name, content] of Object.entries(data)) {
      // Use the mode and group that the chart's `defaultMode` and `fsGroup` would set.
      writeFileSync(join(dir, name), content, { encoding: 'base64', mode: 0o440 });
      chownSync(join(dir, name), 0, 1000);
    }
    return dir;
  }
}
