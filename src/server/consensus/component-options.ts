/** Options shared by the components of a member. */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { RaftMachine } from '../../raft/machine.ts';
import type { MemberId } from '../../raft/types.ts';
import type { Backend } from '../../store/backend.ts';
import type { ServerConfig } from '../config/config.ts';
import type { ClusterMembership } from '../membership/cluster.ts';
import type { LeaderTracker } from './leader-tracker.ts';
import type { PeerTransport } from './peer-transport.ts';

export interface MemberComponentOptions {
  readonly config: ServerConfig;
  readonly memberId: MemberId;
  readonly clock: Clock;
  readonly log: Log;
  readonly raft: RaftMachine;
  readonly cluster: ClusterMembership;
  readonly transport: PeerTransport;
  readonly leadership: LeaderTracker;
  /** The request timeout. */
  readonly timeoutMs: number;
  readonly backend: () => Backend;
  /** Makes the ready loop, which processes raft's output, check for new work in this event-loop turn. */
  readonly wake: () => void;
}
