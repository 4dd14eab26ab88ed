/** Reaches the pods of a release by their names in the headless Service, which also lists pods that are not ready. */
import { lookup } from 'node:dns/promises';
import { connect } from 'node:tls';
import { hostLookupOptions } from '../../wire/dial/host-lookup.ts';
import { Cluster, Lease, type MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { Client } from '../../client/client.ts';
import { ScrapedMetrics } from '../../client/health/metrics-text.ts';
import type { ClientOptions } from '../../client/options.ts';
import { waitAtMost } from '../../client/timers.ts';
import { preventChainLoop } from '../../host/platform/peer-certificate.ts';
import type { RemoteClusterSource, RemoteClusterView } from '../../server/membership/remote-cluster.ts';
import { formatIdAsHex } from '../../server/membership/ids.ts';
import { memberIdUrlPath } from '../../server/peer/peer-requests.ts';
import { listConfirmed, type Membership, type PodReport } from './facts.ts';
import { fetchPage } from './fetch-page.ts';
import { fetchIdleState } from './idle-server.ts';
import { type PodNames, podPorts } from './pod-names.ts';

const probeMs = 3000;
const callMs = 7000;
/** How many ordinals beyond `replicas` are looked up: enough to find every pod when seven are scaled down to one. */
const extraOrdinals = 6;
/** A pod's hold is the lease with this ID ("scale" in ASCII) plus the pod's ordinal. */
const holdLeaseBase = 0x7363_616c_6500_0000n;
/** Time for Helm or Argo CD to delete the pods after the job. If that does not happen, they join again. */
const holdSeconds = 300;

export interface PodClusterOptions {
  readonly names: PodNames;
  /** These two read the Secrets at each call. A job may run before the Secrets exist, and they may be rotated. */
  clientOptions(): Omit<ClientOptions, 'endpoints'>;
  peers(): Pick<RemoteClusterSource, 'members' | 'findRunningUrl'>;
}

export class PodCluster {
  readonly names: PodNames;
  readonly #options: PodClusterOptions;

  constructor(options: PodClusterOptions) {
    this.names = options.names;
    this.#options = options;
  }

  /** Reports on all pods except `own`, including those that only a member list mentions. */
  async survey(replicas: number, own?: number): Promise<PodReport[]> {
    const probe = async (ordinals: readonly number[]): Promise<PodReport[]> =>
      (await Promise.all(ordinals.filter((i) => i !== own).map((i) => this.#probe(i)))).flatMap((pod) => pod ?? []);
    const count = replicas + extraOrdinals;
    const pods = await probe(Array.from({ length: count }, (_, i) => i));
    const listed = pods.flatMap((pod) => pod.membership?.members ?? []).flatMap((m) => m.ordinal ?? []);
    return [...pods, ...(await probe([...new Set(listed)].filter((i) => i >= count)))];
  }

  /** The client URLs of the pods that serve. */
  endpoints(pods: readonly PodReport[]): string[] {
    return pods.filter(({ state }) => state === 'serving').map(({ ordinal }) => this.names.url(ordinal, 'client'));
  }

  async removeMember(endpoints: readonly string[], ID: bigint): Promise<void> {
    await this.#call(endpoints, Cluster.memberRemove, { ID });
  }

  /**
   * Keeps a pod from joining, since it cannot tell on its own that it is about to be deleted. A hold is a lease without
   * keys, which expires by itself and changes no revision.
   */
  async hold(endpoints: readonly string[], ordinal: number): Promise<void> {
    await this.release(endpoints, ordinal);
    await this.#call(endpoints, Lease.leaseGrant, { ID: holdLeaseBase + BigInt(ordinal), TTL: holdSeconds });
  }

  async release(endpoints: readonly string[], ordinal: number): Promise<void> {
    if (await this.#isHeld(endpoints, ordinal))
      await this.#call(endpoints, Lease.leaseRevoke, { ID: holdLeaseBase + BigInt(ordinal) });
  }

  /** Why the pod must not join now; undefined if it may. */
  async findHold(endpoints: readonly string[], ordinal: number): Promise<string | undefined> {
    try {
      if (!(await this.#isHeld(endpoints, ordinal))) return undefined;
      return `a scale-down is about to delete this pod. It joins after a rollback, or if it still exists after ${holdSeconds} s`;
    } catch (error) {
      return `cannot check whether a scale-down is in progress: ${(error as Error).message}`;
    }
  }

  /**
   * What shows that the member which a quorum lists for this pod still runs. A pod's name may already lead to its
   * successor, so the other members are asked too. They notice a dead connection within seconds.
   */
  async findSignOfLife(pods: readonly PodReport[], ordinal: number): Promise<string | undefined> {
    const [cluster] = listConfirmed(pods);
    const memberId = cluster?.members.find((m) => m.ordinal === ordinal)?.id;
    if (cluster === undefined || memberId === undefined) return undefined;
    const urls = [this.names.url(ordinal, 'peer')];
    const url = await this.#options.peers().findRunningUrl?.({ memberId, clusterId: cluster.clusterId }, urls, probeMs);
    if (url !== undefined) return `it answers at ${url}`;
    for (const pod of pods.filter(({ state }) => state === 'serving')) {
      const page = await fetchPage(`${this.names.url(pod.ordinal, 'metrics', 'http')}/metrics`, probeMs);
      const metrics = new ScrapedMetrics(page?.text ?? '');
      if (metrics.sum('etcd_network_active_peers', `Remote="${formatIdAsHex(memberId)}"`) === 1)
        return `pod ${pod.ordinal} is connected to it`;
    }
    return undefined;
  }

  /** Whether the pod's peer port is etcd's: it reports a version, but lacks a path that every tsetcd pod has. */
  async runsEtcd({ ordinal, membership }: PodReport): Promise<boolean> {
    // The pods of another chart may have another CA. No secret is sent, and the answer can only stop an upgrade.
    const tls = { rejectUnauthorized: false, ...this.#readCertificate() };
    const schemes = membership === undefined ? ['http', 'https'] : [this.names.scheme];
    const answers = schemes.map(async (scheme) => {
      const url = this.names.url(ordinal, 'peer', scheme);
      if ((await fetchPage(url + memberIdUrlPath, probeMs, tls))?.status !== 404) return false;
      return (await fetchPage(`${url}/version`, probeMs, tls))?.text.includes('etcdserver');
    });
    return (await Promise.all(answers)).includes(true);
  }

  /** Whether the pod's name has an address. The kubelet puts a pod's own name into its hosts file. */
  async resolves(ordinal: number): Promise<boolean> {
    return (
      (await waitAtMost(
        probeMs,
        lookup(this.names.host(ordinal)).catch(() => undefined),
      )) !== undefined
    );
  }

  /** Whether the pod's peer port uses TLS although the release does not, or the reverse. */
  async usesOtherScheme(ordinal: number): Promise<boolean> {
    const { names } = this;
    if (names.scheme === 'https')
      return (await this.#options.peers().members([names.url(ordinal, 'peer', 'http')], probeMs)) !== undefined;
    // Nothing is sent or trusted: only the handshake matters.
    const socket = connect({
      host: names.host(ordinal),
      port: podPorts.peer,
      ...hostLookupOptions,
      rejectUnauthorized: false,
    });
    preventChainLoop(socket);
    const handshake = new Promise<boolean>((resolve) => {
      socket.on('secureConnect', () => resolve(true)).on('error', () => resolve(false));
    });
    const usesTls = await waitAtMost(probeMs, handshake);
    socket.destroy();
    return usesTls === true;
  }

  #readCertificate(): { readonly cert: Buffer; readonly key: Buffer } | undefined {
    try {
      const { cert, key } = this.#options.clientOptions().tls ?? {};
      return cert && key ? { cert: Buffer.from(cert), key: Buffer.from(key) } : undefined;
    } catch {
      // The Secrets may not exist yet.
      return undefined;
    }
  }

  async #isHeld(endpoints: readonly string[], ordinal: number): Promise<boolean> {
    return (await this.#call(endpoints, Lease.leaseTimeToLive, { ID: holdLeaseBase + BigInt(ordinal) })).TTL >= 0;
  }

  /** Undefined if DNS says that the pod does not exist. */
  async #probe(ordinal: number): Promise<PodReport | undefined> {
    const { names } = this;
    // The final dot skips the node's search domains, where a wildcard or a timeout would make absent pods look silent.
    const resolving = lookup(names.host(ordinal).replace(/\.?$/, '.')).then(
      () => 'found',
      (error: NodeJS.ErrnoException) => error.code,
    );
    const resolved = (await waitAtMost(probeMs, resolving)) ?? 'timeout';
    if (resolved === 'ENOTFOUND') return undefined;
    if (resolved !== 'found') return { ordinal, state: 'silent', problem: `DNS failed: ${resolved}` };
    const idle = fetchIdleState(names.host(ordinal), probeMs);
    const local = this.#options.peers().members([names.url(ordinal, 'peer')], probeMs);
    let problem = 'it belongs to another release';
    try {
      const membership = this.#toMembership(await this.#listMembers(ordinal));
      if (membership !== undefined) return { ordinal, state: 'serving', membership };
    } catch (error) {
      problem = (error as Error).message;
    }
    const membership = this.#toMembership(await local);
    if (membership !== undefined) return { ordinal, state: 'running', membership, problem };
    const state = await idle;
    return state === undefined ? { ordinal, state: 'silent', problem } : { ordinal, state };
  }

  async #listMembers(ordinal: number): Promise<RemoteClusterView> {
    const endpoints = [this.names.url(ordinal, 'client')];
    const { header, members } = await this.#call(endpoints, Cluster.memberList, { linearizable: true }, probeMs);
    return {
      clusterId: header?.clusterId ?? 0n,
      members: members.map((m) => ({ ...m, id: m.ID, peerUrls: m.peerURLs, clientUrls: m.clientURLs })),
    };
  }

  #toMembership(view: RemoteClusterView | undefined): Membership | undefined {
    if (view === undefined) return undefined;
    const members: Membership['members'] = view.members.map(({ id, isLearner, name, peerUrls, clientUrls }) => ({
      id,
      isLearner,
      ordinal: this.names.findOrdinal(peerUrls),
      stage: clientUrls.length > 0 ? 'served' : name === '' ? 'added' : 'initial',
    }));
    // A cached address may have passed to a pod of another release.
    return members.some(({ ordinal }) => ordinal !== undefined) ? { clusterId: view.clusterId, members } : undefined;
  }

  async #call<Req, Res>(
    endpoints: readonly string[],
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    timeoutMs: number = callMs,
  ): Promise<Res> {
    const client = new Client({
      ...this.#options.clientOptions(),
      endpoints,
      connectTimeoutMs: probeMs,
      failFast: true,
    });
    try {
      return await client.call(method, request, { timeoutMs });
    } finally {
      client.close();
    }
  }
}
