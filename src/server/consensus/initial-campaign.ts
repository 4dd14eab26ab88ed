/** The first election after startup: decides how soon a member without a leader campaigns. */
import type { Timer } from '../../base/clock.ts';
import { formatDuration } from '../../base/duration.ts';
import type { LogFields } from '../../base/log.ts';
import { noMemberId } from '../../raft/types.ts';
import type { MemberComponentOptions } from './component-options.ts';

export interface InitialCampaignOptions extends Omit<MemberComponentOptions, 'backend' | 'timeoutMs'> {
  /** Whether this member is the only voter in raft's configuration. */
  readonly soleVoter: () => boolean;
}

export class InitialCampaign {
  readonly #options: InitialCampaignOptions;
  /** Whether the member will campaign as soon as the configuration has no other voter. */
  #waits = false;
  #poll: Timer | undefined;
  #stopped = false;

  constructor(options: InitialCampaignOptions) {
    this.#options = options;
  }

  stop(): void {
    this.#stopped = true;
    this.#poll?.cancel();
  }

  /** Call this after each change of the configuration. */
  votersChanged(): void {
    // Deferred, since raft counts this configuration entry as applied only after the current event-loop turn.
    if (this.#waits && this.#options.soleVoter()) this.#options.clock.defer(() => this.#campaign());
  }

  /**
   * The only voter campaigns at once. With other voters, the first election timeout is shortened as
   * soon as one of them is connected (etcd's tick advance).
   */
  start(): void {
    const { config, clock, cluster, transport, memberId, log } = this.#options;
    const ticks = Math.floor(config.electionMs / config.heartbeatMs);
    const advance = (n: number): void => {
      for (let i = 0; i < n; i++) this.#options.raft.tick();
    };
    const report = (text: string, n: number, more: LogFields = {}): void =>
      log.info(text, {
        'local-member-id': memberId,
        'forward-ticks': n,
        'forward-duration': formatDuration(n * config.heartbeatMs),
        'election-ticks': ticks,
        'election-timeout': formatDuration(config.electionMs),
        ...more,
      });
    // In a fresh data directory, the members are in the raft log but not yet in the store. A joining member does not
    // know all members yet.
    const known = cluster.members().length;
    const members = Math.max(
      known,
      config.initialClusterState === 'new' || known === 0 ? config.initialCluster.size : 0,
    );
    if (members <= 1) {
      report('started as single-node; fast-forwarding election ticks', ticks - 1);
      advance(ticks - 1);
      this.#campaign();
      return;
    }
    if (!config.initialElectionTickAdvance) {
      log.info('skipping initial election tick advance', { 'election-ticks': ticks });
      return;
    }
    log.info('starting initial election tick advance', { 'election-ticks': ticks });
    const end = clock.mono() + 5000;
    const poll = clock.every(50, () => {
      const active = cluster
        .members()
        .filter((m) => m.id !== memberId && transport.activeSince(m.id) !== undefined).length;
      if (active > 0) {
        report('initialized peer connections; fast-forwarding election ticks', ticks - 2, {
          'active-remote-members': active,
        });
        advance(ticks - 2);
      }
      if (active > 0 || clock.mono() > end) poll.cancel();
    });
    this.#poll = poll;
  }

  /**
   * Campaigns now if this member is the only voter; otherwise, as soon as a configuration change makes it the only
   * voter. On a fresh start, the entry that adds this member is not applied yet. A member that joined a cluster but has
   * applied nothing also knows no other voters, and must wait until they send it the log.
   */
  #campaign(): void {
    this.#waits = !this.#options.soleVoter();
    if (this.#waits || this.#stopped || this.#options.leadership.lead !== noMemberId) return;
    this.#options.raft.campaign();
    this.#options.wake();
  }
}
