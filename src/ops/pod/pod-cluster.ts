/** Reaches the pods of a release by their names in the headless Service, which also lists pods that are not ready. */
import { lookup } from 'node:dns/promises';
import { connect } from 'node:tls';
import { Cluster, Lease, type MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { Client } from '../../client/client.ts';
import type { ClientOptions } from '../../client/options.ts';
import { waitAtMost } from '../../client/timers.ts';
import type { RemoteClusterSource, RemoteClusterView } from '../../server/membership/remote-cluster.ts';
import type { Membership, PodReport } from './facts.ts';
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
  peers(): Pick<RemoteClusterSource, 'members'>;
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

  /** Whether the pod's peer port uses TLS although the release does not, or the reverse. */
  async usesOtherScheme(ordinal: number): Promise<boolean> {
    const { names } = this;
    if (names.scheme === 'https')
      return (await this.#options.peers().members([names.url(ordinal, 'peer', 'http')], probeMs)) !== undefined;
    // Nothing is sent or trusted: only the handshake matters.
    const socket = connect({ host: names.host(ordinal), port: podPorts.peer, rejectUnauthorized: false });
    const handshake = new Promise<boolean>((resolve) => {
      socket.on('secureConnect', () => resolve(true)).on('error', () => resolve(false));
    });
    const usesTls = await waitAtMost(probeMs, handshake);
    socket.destroy();
    return usesTls === true;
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
