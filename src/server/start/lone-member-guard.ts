/**
 * Stops a member that is alone in its cluster by mistake.
 *
 * A cluster of one may have grown, and its founder may have lost its disk since, or got an old copy
 * of it back. Started with the flags of its first day, the founder knows no other member to ask,
 * and has the same ids as before, since they are computed from its address. It would serve empty or
 * old data, and raft would mix both histories. But the other members keep calling it, and tell that
 * it has served. Until a member adds another one, no member of its cluster can call that it does
 * not know.
 */
import type { HttpRequest } from '../../wire/http.ts';
import type { ClusterMembership } from '../membership/cluster.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { MemberIdentity, RemoteClusterSource } from '../membership/remote-cluster.ts';

/** How long to wait for the answer of a caller, ms. */
const callerProbeTimeoutMs = 1000;
/** Maximum number of callers that are asked; more than a cluster has members. */
const callersMax = 64;

type PeerRequestHeaders = HttpRequest['headers'];

export interface LocalMemberInfo extends MemberIdentity {
  /** With the members in its store. */
  readonly cluster: Pick<ClusterMembership, 'members' | 'isRemoved'>;
  /** The number of members in its configuration if that describes a new cluster, else 0. */
  readonly founders: number;
  /** Ids of members that are refused for ever, in hexadecimal. */
  readonly former: ReadonlySet<string>;
  /** Called with the id and the peer URLs of each other member that reports that this one has served. */
  readonly onForgetful: (from: string, urls: string) => void;
}

export class LoneMemberGuard {
  readonly #remote: Pick<RemoteClusterSource, 'members'>;
  /** Calls that came before this member knew its ids. */
  #earlyRequests: PeerRequestHeaders[] = [];
  /** By the ids and peer URLs of the callers. Undefined: to be asked when this member has started. */
  readonly #callers = new Map<string, Promise<void> | undefined>();
  #localMember: LocalMemberInfo | undefined;
  #hasStarted = false;
  #isFinished = false;

  constructor(remote: Pick<RemoteClusterSource, 'members'>) {
    this.#remote = remote;
  }

  /** Sets the ids and members with which this member starts. */
  recovered(own: LocalMemberInfo): void {
    const [first, second] = own.cluster.members();
    this.#localMember = own;
    this.#isFinished = first === undefined ? own.founders !== 1 : first.id !== own.memberId || second !== undefined;
    for (const headers of this.#earlyRequests) this.refuses({ headers });
    this.#earlyRequests = [];
  }

  /**
   * Whether to refuse a request at the peer port: during the start, or because it comes from an
   * unknown member of the same cluster. Asks that member whether this one has served.
   */
  refuses({ headers }: Pick<HttpRequest, 'headers'>): boolean {
    const own = this.#localMember;
    if (own === undefined) {
      if (this.#earlyRequests.length < callersMax) this.#earlyRequests.push(headers);
      return true;
    }
    const from = headers.get('x-server-from') ?? '';
    if (own.former.has(from)) return true;
    if (this.#hasOtherMembers(own) || headers.get('x-etcd-cluster-id') !== formatIdAsHex(own.clusterId)) return false;
    if (!/^[0-9a-f]{1,16}$/.test(from)) return false;
    const id = BigInt(`0x${from}`);
    if (id === own.memberId || own.cluster.isRemoved(id)) return false;
    const caller = `${from} ${headers.get('x-peerurls') ?? ''}`;
    const isNew = !this.#callers.has(caller) && this.#callers.size < callersMax;
    if (isNew) this.#callers.set(caller, this.#hasStarted ? this.#probeCaller(own, caller) : undefined);
    return true;
  }

  /**
   * Must be called when this member has applied its log, which may add others. Resolves when those
   * that have called until then have answered, or their time is over.
   */
  async started(): Promise<void> {
    const own = this.#localMember;
    this.#hasStarted = true;
    if (own === undefined || this.#hasOtherMembers(own)) return;
    for (const caller of this.#callers.keys()) this.#callers.set(caller, this.#probeCaller(own, caller));
    await Promise.all(this.#callers.values());
  }

  #hasOtherMembers({ cluster }: LocalMemberInfo): boolean {
    return (this.#isFinished ||= cluster.members().length > 1);
  }

  async #probeCaller(own: LocalMemberInfo, caller: string): Promise<void> {
    const [from = '', urls = ''] = caller.split(' ');
    const list = urls.split(',').filter((url) => /^(https?|unixs?):\/\/\S+$/.test(url));
    const found = await this.#remote.members(list, callerProbeTimeoutMs, true);
    const hasServed =
      found?.clusterId === own.clusterId && found.members.some((m) => m.id === own.memberId && m.clientUrls.length > 0);
    // Ask again at the next call: the other member may have just started.
    if (!hasServed) this.#callers.delete(caller);
    else if (!this.#hasOtherMembers(own)) own.onForgetful(from, urls);
  }
}
