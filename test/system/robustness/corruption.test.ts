// Tests that the start-up, periodic and post-compaction checks detect a member with diverged data (F-10). The CORRUPT
// alarm must name that member, and block writes until an operator intervenes.
import { afterEach, describe, expect, it } from 'vitest';
import { rpc } from '../../../src/client/index.ts';
import { corruptStore } from '../../support/store/corrupt-store.ts';
import { lastingLeader, ProcessCluster } from '../../support/cluster.ts';
import { type MemberProcess } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

let cluster: ProcessCluster;
let victim: MemberProcess;
let victimId: bigint;

/** Starts and fills a three-member cluster, then stops a follower and changes the value of `k` in its store. */
async function begin(args: readonly string[]): Promise<void> {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args: [lastingLeader, ...args] });
  const client = cluster.client(cluster.member(0));
  for (let i = 0; i < 30; i++) await client.put(`other/${i}`, `${i}`);
  await client.put('k', 'right');
  await cluster.converged();
  const leader = await cluster.leader();
  victim = cluster.members.find((m) => m !== leader) as MemberProcess;
  victimId = await cluster.id(victim);
  await victim.stop('SIGTERM');
  expect(await corruptStore(victim.options.dataDir, 'k', 'wrong')).toBe(1);
}

async function alarmed(): Promise<void> {
  await until('the alarm', async () => {
    const alarms = await cluster.client(victim).alarms();
    return alarms.some((a) => a.alarm === 'CORRUPT' && a.memberId === victimId);
  });
  for (const m of cluster.members) {
    const client = cluster.client(m);
    await until('the refusal at each member', () =>
      client.put('k', 'x').then(
        () => false,
        (e: unknown) => e instanceof Error && e.message.includes('etcdserver: corrupt cluster'),
      ),
    );
    // As in etcd, reads still work during the alarm.
    await client.get('k', { serializable: true });
  }
  const health = await fetch(`${victim.url}/health`);
  expect([health.status, ((await health.json()) as { health: string }).health]).toEqual([503, 'false']);
}

/** Repairs the cluster as the manual describes: removes the member, and adds it again with empty data. */
async function mend(): Promise<void> {
  const other = cluster.client(cluster.members.find((m) => m !== victim) as MemberProcess);
  await until('the removal', () =>
    other.call(rpc.Cluster.memberRemove, { ID: victimId }).then(
      () => true,
      () => false,
    ),
  );
  await victim.exit;
  victim.child = undefined;
  cluster.members.splice(cluster.members.indexOf(victim), 1);
  // Disarm the alarm only after the removal, or the next check would raise it again.
  await other.call(rpc.Maintenance.alarm, { action: 2, memberID: victimId, alarm: 2 });
  const joiner = await cluster.addMember('again', 'tsetcd', async (url) => {
    await until('the members to be connected', () =>
      other.call(rpc.Cluster.memberAdd, { peerURLs: [url] }).then(
        () => true,
        () => false,
      ),
    );
  });
  await joiner.start();
  await cluster.converged();
  expect(await cluster.client(joiner).getText('k')).toBe('right');
}

describe('a member with diverged data', () => {
  afterEach(() => cluster.remove());

  it('fails the initial corruption check and does not serve', async () => {
    await begin(['--feature-gates', 'InitialCorruptCheck=true']);
    victim.spawn();
    const exit = await victim.exit;
    victim.child = undefined;
    expect(exit?.code).not.toBe(0);
    expect(victim.log).toContain('found different hash values from remote peer');
    expect(victim.log).toContain('found data inconsistency with peers');
    await cluster.client(await cluster.leader()).put('k', 'the others serve on');
    // Once the correct value is restored, the member starts.
    expect(await corruptStore(victim.options.dataDir, 'k', 'right')).toBe(1);
    await victim.start();
    await cluster.converged();
  }, 180_000);

  it('gets a CORRUPT alarm from the periodic corruption check', async () => {
    await begin(['--corrupt-check-time', '1s']);
    await victim.start();
    await alarmed();
    expect((await cluster.leader()).log).toContain('same compact revision then hashes must match');
    await mend();
  }, 180_000);

  it('gets a CORRUPT alarm from the compaction hash check', async () => {
    await begin(['--feature-gates', 'CompactHashCheck=true', '--compact-hash-check-time', '1s']);
    await victim.start();
    const leader = cluster.client(await cluster.leader());
    const { header } = await leader.put('after', 'x');
    await leader.compact(header?.revision ?? 0, { physical: true });
    await alarmed();
    expect((await cluster.leader()).log).toContain('Detected compaction hash mismatch');
  }, 180_000);
});
