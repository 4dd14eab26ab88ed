/** Everything that `doctor` has found out about a cluster; its rules use only this. */
import type { AlarmMember, Member } from '../../api/gen/etcdserverpb.ts';
import type { PeerPortProbe } from '../../client/health/peer-port-probe.ts';
import type { CertValidityPeriod, EndpointProbe } from '../../client/health/endpoint-probe.ts';
import type { MemberLatencySample } from './latency.ts';
import type { DoctorConnectionArgs } from './remedy-command.ts';

export interface MemberDataHash {
  readonly member: bigint;
  /** Hashes can only be compared between members for which this is equal. */
  readonly comparable: string;
  readonly hash: number;
}

export interface DoctorFacts {
  readonly nowMs: number;
  readonly visits: readonly EndpointProbe[];
  /** Results of connecting to the peer URLs. */
  readonly knocks?: readonly PeerPortProbe[] | undefined;
  /**
   * The flags with which `doctor` reached the cluster; the commands for remedies need them, too.
   */
  readonly called?: DoctorConnectionArgs | undefined;
  /** Undefined when no member could list them. */
  readonly members: readonly Member[] | undefined;
  readonly alarms: readonly AlarmMember[];
  /** Whether the members know a leader, but two requests that need a majority got no answer. */
  readonly isStalled?: boolean | undefined;
  /** Undefined when it is not known. */
  readonly authEnabled: boolean | undefined;
  /** Number of users; determined only while authentication is off. */
  readonly users: number;
  /** Whether `root` is one of them. */
  readonly hasRoot?: boolean | undefined;
  /** Why the login was refused. */
  readonly loginRefused?: string | undefined;
  /** Whether a user name and a password were given. */
  readonly sendsPassword: boolean;
  readonly ownCertificate?: CertValidityPeriod | undefined;
  /** How fast disks and network are now, by member. */
  readonly paces?: readonly MemberLatencySample[] | undefined;
  readonly hashes: readonly MemberDataHash[];
  /** The single member's data cannot all be read: a row is damaged on its disk. */
  readonly isDamaged?: boolean | undefined;
  /** Hosts in peer URLs whose names have no address. */
  readonly unknownPeers: readonly { readonly member: bigint; readonly url: string }[];
  /** What could not be checked, and the reason. */
  readonly unseen: readonly string[];
}
