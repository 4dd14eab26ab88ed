// Tests membership changes under write load: adding and promoting a learner, removing the leader, and replacing a dead
// member.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { rpc, type Client } from '../../../../src/client/index.ts';
import { ProcessCluster } from '../../../support/cluster.ts';
import { type MemberProcess } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';
import { checkHistory } from './checker.ts';
import { prefix, Traffic, WatchLog } from './traffic.ts';
import { runSeed as seed } from '../../../support/run-seed.ts';

describe(`membership changes under load (seed ${seed})`, () => {
  let cluster: ProcessCluster;
  let traffic: Traffic;
  let watch: WatchLog;

  beforeAll(async () => {
    // Keep the log short, so that a new member needs a snapshot.
    cluster = await ProcessCluster.start({
      kinds: ['tsetcd', 'tsetcd', 'tsetcd'],
      args: ['--snapshot-count', '200', '--snapshot-catchup-entries', '100'],
    });
    const endpoints = cluster.members.map((m) => m.endpoint);
    watch = new WatchLog('the watch', endpoints);
    traffic = new Traffic({ endpoints, random: new SeededRandom(seed), clients: 24, rate: 300, pinned: false });
    traffic.start();
  });
  afterAll(async () => {
    await traffic?.stop();
    watch?.close();
  });

  const written = async (n: number): Promise<void> => {
    const floor = traffic.highest + n;
    await until(`${n} revisions more`, () => traffic.highest >= floor, 60_000);
  };
  const membersAre = (): void => {
    const endpoints = cluster.running.map((m) => m.endpoint);
    traffic.endpoints = endpoints;
    watch.endpoints = endpoints;
  };
  /** Retries a membership change, which is refused during elections and shortly after members connect. */
  const accepted = (what: string, ask: (client: Client) => Promise<unknown>): Promise<boolean> =>
    until(
      what,
      async () =>
        ask(cluster.client(await cluster.leader())).then(
          () => true,
          () => false,
        ),
      60_000,
    );
  const add = async (name: string, isLearner: boolean): Promise<MemberProcess> => {
    const joiner = await cluster.addMember(name, 'tsetcd', async (url) => {
      // Check the member list first. A failed attempt may have been applied anyway, and a retry would then be rejected
      // as a duplicate.
      await accepted('the addition', async (client) => {
        const there = (await client.members()).some((m) => m.peerURLs.includes(url));
        if (!there) await client.call(rpc.Cluster.memberAdd, { peerURLs: [url], isLearner });
      });
    });
    await joiner.start();
    return joiner;
  };
  const removed = (ID: bigint): Promise<boolean> =>
    accepted('the removal', async (client) => {
      const there = (await client.members()).some((m) => m.ID === ID);
      if (there) await client.call(rpc.Cluster.memberRemove, { ID });
    });

  it('writes continue when a learner is added and promoted', async () => {
    await written(300);
    const joiner = await add('m3', true);
    const ID = await cluster.id(joiner);
    await accepted('the promotion', async (client) => {
      const self = (await client.members()).find((m) => m.ID === ID);
      if (self?.isLearner !== false) await client.call(rpc.Cluster.memberPromote, { ID });
    });
    membersAre();
    await written(100);
  }, 180_000);

  it('writes continue when the leader is removed', async () => {
    const leader = await cluster.leader();
    await removed(await cluster.id(leader));
    expect((await leader.exit)?.code).toBe(0);
    leader.child = undefined;
    cluster.members.splice(cluster.members.indexOf(leader), 1);
    membersAre();
    await written(100);
  }, 180_000);

  it('writes continue when a dead member is replaced', async () => {
    const dead = cluster.members.find((m) => m.options.name !== 'm3') as MemberProcess;
    const ID = await cluster.id(dead);
    await dead.stop('SIGKILL');
    cluster.members.splice(cluster.members.indexOf(dead), 1);
    membersAre();
    await written(100);
    await removed(ID);
    await add('m4', false);
    membersAre();
    await written(100);
  }, 180_000);

  it('no write or watch event is lost across the changes', async () => {
    // Requests may fail during a membership change, but must succeed consistently afterwards.
    const failed = (): number => [...traffic.errors.values()].reduce((sum, n) => sum + n, 0);
    await until(
      '200 answers in a row',
      async () => {
        const [failures, answers] = [failed(), traffic.done];
        await until('answers', () => traffic.done >= answers + 200 || failed() > failures);
        return failed() === failures;
      },
      60_000,
    );
    await traffic.stop();
    const end = await cluster.converged();
    await until('the watch to be told everything', () => watch.last >= end || watch.problems.length > 0);
    expect(watch.problems).toEqual([]);
    expect(checkHistory(traffic.operations, watch.revisions, (key) => !key.startsWith(prefix))).toEqual([]);
  }, 180_000);
});
