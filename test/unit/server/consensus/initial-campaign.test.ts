// Tests when a member campaigns after start-up: immediately as the sole voter, and otherwise once a peer is connected.
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { InitialCampaign, type InitialCampaignOptions } from '../../../../src/server/consensus/initial-campaign.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

interface Start {
  readonly members?: number;
  readonly initialCluster?: number;
  readonly state?: 'new' | 'existing';
  readonly advance?: boolean;
  readonly soleVoter?: boolean;
  readonly lead?: bigint;
}

class Bench {
  readonly clock = new FakeClock();
  ticks = 0;
  campaigns = 0;
  wakes = 0;
  soleVoter: boolean;
  active = new Set<bigint>();
  readonly election: InitialCampaign;

  constructor({ members = 0, initialCluster = 1, state = 'new', advance = true, soleVoter = false, lead = 0n }: Start) {
    this.soleVoter = soleVoter;
    this.election = new InitialCampaign({
      config: {
        electionMs: 1000,
        heartbeatMs: 100,
        initialClusterState: state,
        initialElectionTickAdvance: advance,
        initialCluster: { size: initialCluster },
      },
      memberId: 1n,
      clock: this.clock,
      log: silentLog,
      raft: { tick: () => this.ticks++, campaign: () => this.campaigns++ },
      cluster: { members: () => Array.from({ length: members }, (_, i) => ({ id: BigInt(i + 1) })) },
      transport: { activeSince: (id: bigint) => (this.active.has(id) ? 0 : undefined) },
      leadership: { lead },
      soleVoter: () => this.soleVoter,
      wake: () => this.wakes++,
    } as unknown as InitialCampaignOptions);
  }

  start(): this {
    this.election.start();
    return this;
  }

  runFor(ms: number): this {
    const end = this.clock.now + ms;
    while (this.clock.step(end - this.clock.now));
    this.clock.now = end;
    return this;
  }
}

describe('InitialCampaign for a sole voter', () => {
  it('campaigns immediately at startup', () => {
    const { ticks, campaigns, wakes, clock } = new Bench({ members: 1, soleVoter: true }).start();
    expect([ticks, campaigns, wakes]).toEqual([9, 1, 1]);
    // No timer is left polling for peers.
    expect(clock.step()).toBe(false);
  });

  it('waits for the configuration to be applied, and does not campaign if there is a leader', () => {
    const bench = new Bench({}).start();
    expect(bench.campaigns).toBe(0);
    bench.election.votersChanged();
    expect(bench.runFor(0).campaigns).toBe(0);
    bench.soleVoter = true;
    bench.election.votersChanged();
    expect(bench.campaigns).toBe(0);
    expect(bench.runFor(0).campaigns).toBe(1);
    // A later configuration change starts no second campaign.
    bench.election.votersChanged();
    expect(bench.runFor(0).campaigns).toBe(1);
    expect(new Bench({ members: 1, soleVoter: true, lead: 2n }).start().campaigns).toBe(0);
  });

  it('does not campaign before it is started', () => {
    const bench = new Bench({ members: 1, soleVoter: true });
    bench.election.votersChanged();
    expect(bench.runFor(0).campaigns).toBe(0);
  });

  it('does not campaign after it is stopped', () => {
    const bench = new Bench({}).start();
    bench.soleVoter = true;
    bench.election.votersChanged();
    bench.election.stop();
    expect(bench.runFor(0).campaigns).toBe(0);
  });
});

describe('InitialCampaign with peers', () => {
  it('shortens the first election timeout once a peer is connected', () => {
    const bench = new Bench({ members: 3 }).start().runFor(1000);
    expect(bench.ticks).toBe(0);
    bench.active.add(1n);
    expect(bench.runFor(100).ticks).toBe(0);
    bench.active.add(2n);
    expect(bench.runFor(50).ticks).toBe(8);
    expect([bench.runFor(10_000).ticks, bench.campaigns]).toEqual([8, 0]);
  });

  it.each<[string, Start]>([
    ['in a new three-member cluster with an empty store', { initialCluster: 3 }],
    ['in a two-member cluster', { members: 2 }],
    ['in a cluster that it joins', { initialCluster: 3, state: 'existing' }],
  ])('does not campaign early %s', (_, start) => {
    const bench = new Bench({ ...start, soleVoter: true }).start().runFor(1000);
    expect([bench.ticks, bench.campaigns]).toEqual([0, 0]);
  });

  it('keeps the first election timeout if tick advance is disabled', () => {
    const bench = new Bench({ members: 3, advance: false }).start();
    bench.active.add(2n);
    expect(bench.runFor(1000).ticks).toBe(0);
  });

  it('checks for a connected peer every 50 ms for 5 seconds', () => {
    const early = new Bench({ members: 3 }).start();
    early.active.add(3n);
    expect([early.runFor(49).ticks, early.runFor(1).ticks]).toEqual([0, 8]);
    const last = new Bench({ members: 3 }).start().runFor(5000);
    last.active.add(3n);
    expect(last.runFor(50).ticks).toBe(8);
  });

  it('stops checking for peers after 5 seconds or when stopped', () => {
    const late = new Bench({ members: 3 }).start().runFor(5100);
    late.active.add(2n);
    expect(late.runFor(1000).ticks).toBe(0);
    const stopped = new Bench({ members: 3 }).start();
    stopped.election.stop();
    stopped.active.add(2n);
    expect(stopped.runFor(1000).ticks).toBe(0);
  });

  it('campaigns immediately if all peers were removed and the cluster state is "existing"', () => {
    expect(new Bench({ members: 1, initialCluster: 3, state: 'existing', soleVoter: true }).start().campaigns).toBe(1);
    expect(new Bench({ members: 1, initialCluster: 3, state: 'new', soleVoter: true }).start().campaigns).toBe(0);
  });
});
