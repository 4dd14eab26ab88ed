/**
 * Handles peer requests from unknown members while this member is alone in its cluster.
 *
 * This happens if the first member of a cluster that has since grown loses its disk, or gets an old copy of it: it
 * knows no peer to ask, but the other members keep connecting to it. It also happens after a restore or
 * `--force-new-cluster`, when the members of the former cluster keep connecting. Those members are refused permanently.
 * Otherwise, once this cluster has grown again, this member's vote could elect one of them.
 */
import type { Log } from '../../base/log.ts';
import type { RaftConfig } from '../../raft/machine.ts';
import type { MemberId } from '../../raft/types.ts';
import type { ClusterMembership } from '../membership/cluster.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { MemberIdentity, RemoteClusterSource } from '../membership/remote-cluster.ts';
import { decide, hasServedIn } from './decide.ts';
import type { Markers } from './markers.ts';
import { isForcedStartEntry, wasRestored } from './raft-log.ts';

/** Timeout for fetching the member list of an unknown peer that has contacted this member, ms. */
const callerProbeTimeoutMs = 1000;
/** Maximum number of unknown peers that are probed; more than any cluster has members. */
const callersMax = 64;

type Headers = Pick<ReadonlyMap<string, string>, 'get'>;

export interface LocalMemberInfo extends MemberIdentity {
  readonly cluster: Pick<ClusterMembership, 'members' | 'isRemoved'>;
  /** The number of members in the initial cluster if the configuration bootstraps a new cluster; otherwise 0. */
  readonly bootstrapSize: number;
  /** Whether the operator has asked for this start: `--force-new-cluster` with data, or `--unsafe-skip-fencing`. */
  readonly isForced: boolean;
  readonly raft: Pick<RaftConfig['initial'], 'entries' | 'snapshotTerm'>;
  readonly onStop: () => void;
}

export class LoneMemberGuard {
  readonly #remote: Pick<RemoteClusterSource, 'members'> | undefined;
  readonly #markers: Markers;
  readonly #log: Pick<Log, 'warn'>;
  readonly #former: Set<MemberId>;
  /** Requests that arrived before this member knew its IDs. */
  readonly #earlyRequests: Headers[] = [];
  /**
   * Requests for the member lists of unknown peers, keyed by peer ID and URLs. The value is undefined while the request
   * is postponed until this member has started.
   */
  readonly #callers = new Map<string, Promise<void> | undefined>();
  #own: LocalMemberInfo | undefined;
  #isAloneByChoice: boolean;
  #hasStarted = false;
  #hasHadOthers = false;

  constructor(remote: Pick<RemoteClusterSource, 'members'> | undefined, markers: Markers, log: Pick<Log, 'warn'>) {
    this.#remote = remote;
    this.#markers = markers;
    this.#log = log;
    this.#former = new Set(markers.read('sole-by-choice').keys());
    this.#isAloneByChoice = markers.has('sole-by-choice');
  }

  /** Sets the ids and members with which this member starts. */
  recovered(own: LocalMemberInfo): void {
    const [first, second] = own.cluster.members();
    this.#own = own;
    this.#hasHadOthers =
      first === undefined ? own.bootstrapSize !== 1 : first.id !== own.memberId || second !== undefined;
    // Being the only member is intentional if the start was forced, or if the member was restored from a backup and has
    // served clients since. A restored member that has not served yet has no writes to lose, so it exits if members of
    // its former cluster are running.
    this.#isAloneByChoice ||= own.isForced || (wasRestored(own.raft) && !own.raft.entries.every(isForcedStartEntry));
    for (const headers of this.#earlyRequests.splice(0)) this.refuses({ headers });
  }

  /**
   * Returns true if a request on the peer port must be refused. If the sender is unknown, this also starts fetching its
   * member list, to find out whether this member has served clients in the sender's cluster.
   */
  refuses({ headers }: { readonly headers: Headers }): boolean {
    const own = this.#own;
    if (own === undefined) {
      if (this.#earlyRequests.length < callersMax) this.#earlyRequests.push(headers);
      return true;
    }
    const from = headers.get('x-server-from') ?? '';
    if (!/^[0-9a-f]{1,16}$/.test(from)) return false;
    const id = BigInt(`0x${from}`);
    if (this.#former.has(id)) return true;
    if (!this.#isAlone(own) || headers.get('x-etcd-cluster-id') !== formatIdAsHex(own.clusterId)) return false;
    if (id === own.memberId || own.cluster.isRemoved(id)) return false;
    const caller = `${from} ${headers.get('x-peerurls') ?? ''}`;
    const isNew = !this.#callers.has(caller) && this.#callers.size < callersMax;
    if (isNew) this.#callers.set(caller, this.#hasStarted ? this.#probeCaller(own, caller) : undefined);
    return true;
  }

  /**
   * Probes the unknown peers seen so far. Await this after the member has applied its log, which may add members, and
   * before it serves clients.
   */
  async started(): Promise<void> {
    const own = this.#own;
    this.#hasStarted = true;
    if (own === undefined || !this.#isAlone(own)) return;
    for (const caller of this.#callers.keys()) this.#callers.set(caller, this.#probeCaller(own, caller));
    await Promise.all(this.#callers.values());
  }

  /** Must be called when the member begins to serve clients: from then on, it may have writes that no other member has. */
  serves(): void {
    if (this.#own?.cluster.members().length !== 1) return;
    this.#isAloneByChoice ||= wasRestored(this.#own.raft);
    if (this.#isAloneByChoice && !this.#markers.has('sole-by-choice'))
      this.#markers.tryWrite('sole-by-choice', this.#former);
  }

  #isAlone({ cluster }: LocalMemberInfo): boolean {
    return !(this.#hasHadOthers ||= cluster.members().length > 1);
  }

  async #probeCaller(own: LocalMemberInfo, caller: string): Promise<void> {
    const [from = '', urls = ''] = caller.split(' ');
    const list = urls.split(',').filter((url) => /^(https?|unixs?):\/\/\S+$/.test(url));
    const found = await this.#remote?.members(list, callerProbeTimeoutMs, true);
    // If the peer does not list this member as having served clients in this cluster, ask again at the peer's next
    // request: it may have only just started.
    if (found?.clusterId !== own.clusterId || !hasServedIn(found.members, own.memberId))
      return void this.#callers.delete(caller);
    if (!this.#isAlone(own)) return;
    const { action } = decide('caller', { isAloneByChoice: this.#isAloneByChoice });
    if (action === 'stop') own.onStop();
    if (action !== 'ignore') return;
    this.#log.warn(
      'refusing a member of the former cluster, which is running with its old data: this member was restored or forced into a new cluster. ' +
        'Stop that member, and join it with an empty data directory',
      { event: 'formerMemberRefused', 'remote-peer-id': from, 'peer-urls': urls },
    );
    this.#markers.tryWrite('sole-by-choice', this.#former.add(BigInt(`0x${from}`)));
  }
}
