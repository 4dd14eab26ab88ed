// Tests a member in uncertain cluster states: before it hears from its peers, while raft is stalled, and as the last
// member.
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Metadata } from '../../../../src/api/gen/etcdserverpb.ts';
import { Lease } from '../../../../src/api/gen/methods.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { TestCluster } from '../../../unit/server/consensus/cluster.ts';
import { sleep, until } from '../../../support/wait.mjs';

afterEach(() => {
  vi.restoreAllMocks();
  setFailpoints(undefined);
});

it('a joined member that restarts with nothing applied waits for peers without spinning', async () => {
  const cluster = new TestCluster(['a']);
  const disk = cluster.disks.get('a')!;
  for (const dir of ['a', 'a/member', 'a/member/snap']) disk.mkdir(dir, 0o700);
  const options = { disk, dir: 'a/member/wal', log: silentLog, clock: new RealClock(), onFatal: () => {} };
  const wal = WAL.create(options, Metadata.encode({ NodeID: 7n, ClusterID: 8n }));
  // The member has seen a leader's term, but has received no entries.
  await new Promise<void>((resolve) => wal.save([], { term: 2, vote: 0n, commit: 0 }, true, resolve));
  await wal.close();
  const defer = vi.spyOn(RealClock.prototype, 'defer');
  // Do not await the start: without peers, the member never becomes ready.
  void cluster.startOne('a');
  await until('the member', () => cluster.servers.has('a'));
  const { member } = cluster.servers.get('a')!;
  defer.mockClear();
  await sleep(200);
  // About ten ticks have passed, and each may defer a few calls.
  expect(defer.mock.calls.length).toBeLessThan(100);
  expect(member.isLeader).toBe(false);
  await cluster.stop();
});

describe('the leader of a two-member cluster', () => {
  let cluster: TestCluster;
  afterEach(() => cluster.stop());

  it('fails pending and new requests with "server stopped" when it stops', async () => {
    cluster = new TestCluster(['a', 'b']);
    await cluster.start();
    const { member } = cluster.leader!;
    // Partition the members, so that nothing can be committed.
    for (const name of cluster.servers.keys()) cluster.cut.add(name);
    const ended: string[] = [];
    const note =
      (what: string) =>
      (error: Status | undefined): void =>
        void ended.push(`${what}: ${error?.message}`);
    const ask = (): void => {
      member.propose({ put: { key: Buffer.from('k') } }, undefined, { complete: note('write') });
      member.linearizableRead(note('read'));
      member.removeMember(member.memberId, note('change'));
    };
    member.onStop(() => ended.push('told'));
    member.onStop(() => ended.push('never'))();
    ask();
    expect(ended.splice(0).filter((line) => !line.startsWith('change'))).toEqual([]);
    member.stop();
    const stopped = errors.stopped.message;
    expect(ended.splice(0)).toEqual(expect.arrayContaining(['told', `write: ${stopped}`, `read: ${stopped}`]));
    ask();
    member.onStop(() => ended.push('told'));
    expect(ended).toEqual(expect.arrayContaining(['told', `write: ${stopped}`, `read: ${stopped}`]));
    expect(ended).not.toContain('never');
  });

  it('persists a configuration change before responding', async () => {
    cluster = new TestCluster(['a', 'b']);
    // The long batch interval means that the store commits only when explicitly asked to.
    await cluster.start(['--backend-batch-interval=1h', '--strict-reconfig-check=false']);
    const leader = cluster.leader!.member;
    const [left] = cluster.followers();
    const { member } = left!;
    const durable = await new Promise<boolean>((resolve, reject) => {
      member.removeMember(leader.memberId, (error) => {
        if (error === undefined) resolve(member.backend.durableIndex === member.appliedIndex);
        else reject(new Error(error.message));
      });
    });
    expect(durable).toBe(true);
    await until('the end of the other', () => cluster.fatal.length > 0 || leader.cluster.isRemoved(leader.memberId));
  });

  it('delays lease renewals while its raft loop is stalled', async () => {
    cluster = new TestCluster(['a', 'b']);
    await cluster.start();
    const { member } = cluster.leader!;
    const { ID } = await cluster.leader!.channel().unary(Lease.leaseGrant, { TTL: 60 });
    const answers: (Status | number | undefined)[] = [];
    const renew = (): void => member.renewLease(ID, (error, ttl) => answers.push(error ?? ttl));
    await until('an answer', () => {
      if (answers.length === 0) renew();
      return answers.length > 0;
    });
    expect(answers[0]).toBe(60);
    const held: (() => void)[] = [];
    setFailpoints({
      hit: () => undefined,
      pass: (name, next) => {
        if (name === 'raftBeforeSave') held.push(() => next(undefined));
        else next(undefined);
      },
    });
    await until('both to be held', () => held.length === 2);
    // Wait longer than three heartbeat intervals of 20 ms.
    const since = Date.now();
    await until('three heartbeats', () => Date.now() > since + 100);
    answers.length = 0;
    renew();
    await sleep(50);
    expect(answers).toEqual([]);
    setFailpoints(undefined);
    for (const go of held) go();
    await until('the renewal', () => answers.length > 0);
    expect(answers).toEqual([60]);
  });
});
