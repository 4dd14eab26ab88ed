// Tests clusters that mix tsetcd and etcd members, as during a rolling migration.
import { beforeAll, describe, expect, it } from 'vitest';
import { op, rpc } from '../../../../src/client/index.ts';
import { fetchRevisionTimesAndUsers } from '../../../../src/client/revision-metadata.ts';
import { type ServerKind, ProcessCluster } from '../../../support/cluster.ts';
import { type MemberProcess, referenceProgram } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const etcd = referenceProgram('etcd');
/** The two cluster compositions. In each, both implementations are tested as leader and as a lagging follower. */
const clusters: readonly (readonly ServerKind[])[] = [
  ['etcd', 'tsetcd', 'tsetcd'],
  ['tsetcd', 'etcd', 'etcd'],
];

const findMismatches = ({ log }: MemberProcess): string[] =>
  log.split('\n').filter((line) => /hash mismatch|hashes must match|from follower must be/.test(line));

describe.skipIf(etcd === undefined).each(clusters)('a mixed cluster of %s, %s, %s', (...kinds) => {
  let cluster: ProcessCluster;
  let key = 0;
  beforeAll(async () => {
    cluster = await ProcessCluster.start({
      kinds,
      args: [
        ...[
          '--snapshot-count',
          '200',
          '--snapshot-catchup-entries',
          '100',
          '--corrupt-check-time',
          '1s',
          '--compact-hash-check-time',
          '1s',
        ],
        ...['--feature-gates', 'InitialCorruptCheck=true,CompactHashCheck=true'],
      ],
    });
  }, 60_000);

  const first = (kind: ServerKind): MemberProcess =>
    cluster.members.find((m) => m.options.kind === kind) as MemberProcess;

  /** Sends puts, deletes, transactions and lease requests through every running member. */
  const writes = async (n: number): Promise<void> => {
    await Promise.all(
      cluster.running.flatMap((m) => {
        const client = cluster.client(m);
        return Array.from({ length: n }, async () => {
          const k = key++;
          await client.put(`k/${k % 50}`, `${k}`.padEnd(100, 'x'));
          if (k % 5 === 0) await client.delete(`k/${(k + 25) % 50}`);
          if (k % 7 === 0)
            await client
              .txn()
              .then(op.put(`t/${k}`, 'a'), op.delete('k/3'), op.put(`t/${k}/2`, 'b'))
              .commit();
          if (k % 11 === 0) {
            const { ID } = await client.grantLease(300);
            await client.put(`l/${k}`, 'leased', { lease: ID });
            if (k % 2 === 0) await client.revokeLease(ID);
          }
        });
      }),
    );
  };
  const noAlarms = async (): Promise<void> => {
    for (const m of cluster.running) expect(await cluster.client(m).alarms()).toEqual([]);
  };

  it('serves reads, writes and leases on every member under either kind of leader', async () => {
    for (const kind of ['etcd', 'tsetcd'] as const) {
      await cluster.moveLeader(first(kind));
      await writes(10);
      const { ID } = await cluster.client(first('etcd')).grantLease(120);
      for (const m of cluster.members) {
        const client = cluster.client(m);
        expect((await client.keepLeaseOnce(ID)).TTL).toBe(120);
        expect((await client.leaseTimeToLive(ID)).grantedTTL).toBe(120);
        expect((await client.leaseTimeToLive(99n)).TTL).toBe(-1);
      }
      await cluster.converged();
    }
    for (const m of cluster.members) expect((await cluster.client(m).status()).storageVersion).toBe('3.7.0');
    await noAlarms();
  }, 60_000);

  it('passes the hash check after a compaction under either kind of leader', async () => {
    for (const kind of ['etcd', 'tsetcd'] as const) {
      await cluster.moveLeader(first(kind));
      await writes(5);
      const leader = cluster.client(first(kind));
      const rev = (await leader.get('x')).header?.revision ?? 0;
      await leader.compact(rev - 3, { physical: true });
      await cluster.converged();
      const hashes = await Promise.all(
        cluster.members.map((m) => cluster.client(m).call(rpc.Maintenance.hashKV, { revision: rev })),
      );
      expect(new Set(hashes.map((h) => `${h.hash} ${h.compactRevision} ${h.hashRevision}`)).size).toBe(1);
      await until(
        'a check of the compaction',
        () =>
          first(kind).log.includes('finished compaction hash check') ||
          first(kind).log.includes('finished peer corruption check'),
      );
      expect(findMismatches(first(kind))).toEqual([]);
    }
    await noAlarms();
  }, 60_000);

  it('raises no alarm when all keys are deleted and compacted', async () => {
    for (const kind of ['etcd', 'tsetcd'] as const) {
      // etcd's hash of an empty key space changes during a compaction. An etcd leader that checks at that moment raises
      // an alarm against itself or another etcd member, so it takes over only when every member has finished.
      await cluster.moveLeader(first('tsetcd'));
      await writes(2);
      const leader = cluster.client(first('tsetcd'));
      const before = await leader.delete('', { prefix: true });
      await leader.compact((before.header?.revision ?? 0) - 1, { physical: true });
      await leader.put('last', 'x');
      const { revision } = (await leader.delete('last')).header!;
      await leader.compact(revision, { physical: true });
      const finished = new RegExp(`"storing new hash".*"revision":${revision},`);
      await until('the end of the compaction', () => cluster.members.every((m) => finished.test(m.log)));
      await cluster.moveLeader(first(kind));
      const markers = cluster.members.map((m) => m.log.length);
      // The leader may have changed, so search every member's log.
      for (const check of ['finished compaction hash check', 'finished peer corruption check'])
        await until(check, () => cluster.members.some((m, i) => m.log.slice(markers[i]).includes(check)));
      expect(cluster.members.flatMap(findMismatches)).toEqual([]);
      await cluster.converged();
    }
    await noAlarms();
  }, 60_000);

  it('records revision times on tsetcd members only, whichever member took the write', async () => {
    const revisions: number[] = [];
    for (const m of cluster.members)
      revisions.push((await cluster.client(m).put('timed', String(m.options.kind))).header?.revision ?? 0);
    await cluster.converged();
    for (const m of cluster.members) {
      const written = await fetchRevisionTimesAndUsers(cluster.client(m), Buffer.from('timed'), revisions, {
        timeoutMs: 5000,
      });
      expect([...written.keys()]).toEqual(m.options.kind === 'etcd' ? [] : revisions);
    }
  }, 60_000);

  it('catches up a follower by log and by snapshot under either kind of leader', async () => {
    for (const kind of ['etcd', 'tsetcd'] as const) {
      const behind = first(kind);
      await cluster.moveLeader(first(kind === 'etcd' ? 'tsetcd' : 'etcd'));
      // After a short outage, the follower catches up from the log.
      await behind.stop('SIGTERM');
      await writes(5);
      await behind.start();
      await cluster.converged();
      // After a long outage, the others have discarded the entries it needs, so it must get a snapshot.
      await behind.stop('SIGKILL');
      const marker = behind.log.length;
      for (let i = 0; i < 8; i++) await writes(40);
      const leader = await cluster.leader();
      await cluster.client(leader).compact(((await cluster.client(leader).get('x')).header?.revision ?? 0) - 20);
      await behind.start();
      await cluster.converged();
      const log = behind.log.slice(marker);
      expect(log).toContain('applied snapshot');
      expect(leader.options.kind).toBe(kind === 'etcd' ? 'tsetcd' : 'etcd');
      await cluster.client(behind).put('after/snapshot', 'x');
      await behind.stop('SIGTERM');
      await behind.start();
      await cluster.converged();
    }
    await noAlarms();
  }, 120_000);

  it('replaces a member with one of the other implementation', async () => {
    const old = cluster.member(0);
    const other = cluster.member(1);
    await until('the removal', () =>
      cluster.id(old).then((ID) =>
        cluster
          .client(other)
          .call(rpc.Cluster.memberRemove, { ID })
          .then(
            () => true,
            () => false,
          ),
      ),
    );
    await old.exit;
    old.child = undefined;
    cluster.members.splice(0, 1);
    await cluster.leader();
    const kind = old.options.kind === 'etcd' ? 'tsetcd' : 'etcd';
    const joiner = await cluster.addMember('m3', kind, async (url) => {
      await until('the members to be connected', () =>
        cluster
          .client(other)
          .call(rpc.Cluster.memberAdd, { peerURLs: [url], isLearner: true })
          .then(
            () => true,
            () => false,
          ),
      );
    });
    // A new member refuses to start if the peer that it asks does not list it yet.
    await cluster.converged();
    await joiner.start();
    const ID = await cluster.id(joiner);
    // Send the promotion to a follower, which must forward it to the leader.
    const follower = cluster.members.find((m) => m !== joiner && m !== cluster.member(0)) as MemberProcess;
    await until('the promotion', () =>
      cluster
        .client(follower)
        .call(rpc.Cluster.memberPromote, { ID })
        .then(
          () => true,
          (e: unknown) => {
            if (!(e instanceof Error) || !e.message.includes('in sync with leader')) throw e;
            return false;
          },
        ),
    );
    // A member does not campaign until it has applied its promotion, and etcd does not repeat the transfer.
    await cluster.converged();
    await cluster.moveLeader(joiner);
    await writes(5);
    await cluster.converged();
    await noAlarms();
  }, 60_000);
});
