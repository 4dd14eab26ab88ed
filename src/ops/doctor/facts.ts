/** Everything that `doctor` has found out about a cluster; its rules use only this. */
import type { AlarmMember, Member } from '../../api/gen/etcdserverpb.ts';
import type { PeerPortProbe } from '../../client/health/peer-port-probe.ts';
import type { CertValidityPeriod, EndpointProbe } from '../../client/health/endpoint-probe.ts';
import type { MemberLatencySample } from './latency.ts';
import type { DoctorConnectionArgs } from './remedy-command.ts';
import type { UsageResponse } from '../../api/gen/tsetcdpb.ts';

export interface MemberDataHash {
  readonly member: bigint;
  /** The member's version and the hashed revisions. Only hashes with the same value here are comparable. */
  readonly comparable: string;
  readonly hash: number;
}

export interface DoctorFacts {
  readonly nowMs: number;
  readonly probes: readonly EndpointProbe[];
  /** Results of connecting to the peer URLs. */
  readonly peerProbes?: readonly PeerPortProbe[] | undefined;
  /** Peer URLs with `http` whose port requires TLS, and those with `https` whose port does not use it. */
  readonly wrongSchemeUrls?: readonly string[] | undefined;
  /**
   * The flags with which `doctor` reached the cluster; the commands for remedies need them, too.
   */
  readonly called?: DoctorConnectionArgs | undefined;
  /** The cluster's members; undefined if no member could list them. */
  readonly members: readonly Member[] | undefined;
  readonly alarms: readonly AlarmMember[];
  /** Whether the members have a leader, but two requests that need a quorum got no response. */
  readonly isStalled?: boolean | undefined;
  /** Whether authentication is enabled; undefined if unknown. */
  readonly authEnabled: boolean | undefined;
  /** Number of users; determined only while authentication is off. */
  readonly users: number;
  /** Whether the user `root` exists. */
  readonly hasRoot?: boolean | undefined;
  /** Why the login was refused. */
  readonly loginRefused?: string | undefined;
  /** Whether a user name and a password were given. */
  readonly sendsPassword: boolean;
  /** Whether a simple token from an earlier login was sent. A member that has restarted since does not know it. */
  readonly sendsSavedToken?: boolean | undefined;
  readonly ownCertificate?: CertValidityPeriod | undefined;
  /** Current disk and network latency, by member. */
  readonly latencies?: readonly MemberLatencySample[] | undefined;
  /** The busiest clients and prefix quotas, by id of the members that report them. */
  readonly usage?: ReadonlyMap<bigint, UsageResponse> | undefined;
  readonly hashes: readonly MemberDataHash[];
  /** Whether `--deep` compared no two members, although several of one version responded. */
  readonly isUncompared?: boolean | undefined;
  /** Whether a single-member cluster has a corrupt row on disk, so that it cannot read all its data. */
  readonly isCorrupt?: boolean | undefined;
  /** The members that could not hash their data because of a corrupt record. */
  readonly corruptMembers?: readonly bigint[] | undefined;
  /** Peer URLs whose host names do not resolve. */
  readonly unknownPeers: readonly { readonly member: bigint; readonly url: string }[];
  /** What could not be checked, and the reason. */
  readonly unseen: readonly string[];
}
