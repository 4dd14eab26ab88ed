// Crashes a member at one failpoint after another under load, in clusters of one and three members. Acknowledged
// writes, revisions, watches and hashes must stay correct. The default run is a sample. For all failpoints:
// TSETCD_FULL=1 npm test chaos/failpoint-sweep
// `beforeCheckpointInLeaseRenew` is omitted, because its code path applies only five minutes after a lease is granted.
// @module-tag slow
// @module-tag long
import { request } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { connect, rpc, type Client } from '../../../../src/client/index.ts';
import { failpointNames } from '../../../../src/host/failpoints.ts';
import { ProcessCluster } from '../../../support/cluster.ts';
import { freePorts, type MemberProcess } from '../../../support/member.ts';
import { sleep, until } from '../../../support/wait.mjs';
import { checkHistory } from './checker.ts';
import { prefix, Traffic, WatchLog } from './traffic.ts';
import { runSeed as seed } from '../../../support/run-seed.ts';

const all = process.env['TSETCD_FULL'] === '1';

type Role = 'leader' | 'follower';
/** The action that makes a member reach a failpoint. With 'traffic', the background load is enough. */
type Cause =
  | 'traffic'
  | 'compact'
  | 'defrag'
  | 'snapshot'
  | 'members'
  | 'start'
  | 'rangeStream'
  | 'timeToLive'
  | 'renewElsewhere'
  | 'askElsewhere';

interface Place {
  readonly role: Role;
  readonly cause: Cause;
  /** Set if a single-member cluster never reaches this failpoint. */
  readonly three?: boolean;
  readonly sample?: boolean;
  readonly terms?: string;
}

const places: Readonly<Record<string, Place>> = {
  raftBeforeLeaderSend: { role: 'leader', cause: 'traffic', three: true, sample: true },
  raftBeforeFollowerSend: { role: 'follower', cause: 'traffic', three: true },
  raftBeforeSave: { role: 'leader', cause: 'traffic' },
  raftAfterSave: { role: 'follower', cause: 'traffic' },
  raftBeforeAdvance: { role: 'leader', cause: 'traffic' },
  raftDropHeartbeat: { role: 'leader', cause: 'traffic', three: true },
  raftBeforeSaveSnap: { role: 'follower', cause: 'snapshot', three: true },
  raftBeforeWALSaveSnaphot: { role: 'follower', cause: 'snapshot', three: true },
  raftAfterSaveSnap: { role: 'follower', cause: 'snapshot', three: true },
  raftBeforeApplySnap: { role: 'follower', cause: 'snapshot', three: true },
  applyBeforeOpenSnapshot: { role: 'follower', cause: 'snapshot', three: true },
  applyAfterOpenSnapshot: { role: 'follower', cause: 'snapshot', three: true, sample: true },
  raftAfterApplySnap: { role: 'follower', cause: 'snapshot', three: true },
  raftAfterWALRelease: { role: 'follower', cause: 'snapshot', three: true },
  beforeApplyOneEntryNormal: { role: 'follower', cause: 'traffic', terms: '30*off->panic' },
  beforeApplyOneConfChange: { role: 'leader', cause: 'members', sample: true },
  afterIsMemberExist: { role: 'follower', cause: 'members' },
  beforePublishing: { role: 'follower', cause: 'start' },
  walBeforeSync: { role: 'leader', cause: 'traffic' },
  walAfterSync: { role: 'leader', cause: 'traffic' },
  beforeCommit: { role: 'follower', cause: 'traffic' },
  afterCommit: { role: 'leader', cause: 'traffic' },
  beforeStartDBTxn: { role: 'leader', cause: 'traffic' },
  afterStartDBTxn: { role: 'follower', cause: 'traffic' },
  commitBeforePreCommitHook: { role: 'leader', cause: 'traffic' },
  commitAfterPreCommitHook: { role: 'follower', cause: 'traffic' },
  beforeWritebackBuf: { role: 'leader', cause: 'traffic', terms: '10*off->panic' },
  afterWritebackBuf: { role: 'follower', cause: 'traffic', terms: '10*off->panic' },
  compactBeforeCommitScheduledCompact: { role: 'leader', cause: 'compact' },
  compactAfterCommitScheduledCompact: { role: 'follower', cause: 'compact' },
  compactAfterAcquiredBatchTxLock: { role: 'leader', cause: 'compact' },
  compactBeforeCommitBatch: { role: 'follower', cause: 'compact' },
  compactAfterCommitBatch: { role: 'leader', cause: 'compact', sample: true },
  compactBeforeSetFinishedCompact: { role: 'follower', cause: 'compact' },
  compactAfterSetFinishedCompact: { role: 'leader', cause: 'compact' },
  defragBeforeCopy: { role: 'leader', cause: 'defrag' },
  defragBeforeRename: { role: 'follower', cause: 'defrag' },
  defragOpenFileError: { role: 'follower', cause: 'defrag' },
  defragdbFail: { role: 'leader', cause: 'defrag' },
  beforeSendWatchResponse: { role: 'follower', cause: 'traffic' },
  beforeRangeStreamChunk: { role: 'leader', cause: 'rangeStream' },
  beforeLookupWhenLeaseTimeToLive: { role: 'leader', cause: 'timeToLive' },
  beforeServeHTTPLeaseRenew: { role: 'leader', cause: 'renewElsewhere', three: true },
  beforeLookupWhenForwardLeaseTimeToLive: { role: 'leader', cause: 'askElsewhere', three: true },
  checkpointBeforePages: { role: 'follower', cause: 'defrag' },
  checkpointBeforePublish: { role: 'leader', cause: 'defrag' },
  checkpointAfterPublish: { role: 'follower', cause: 'defrag' },
  rewriteBeforeBatch: { role: 'leader', cause: 'defrag' },
  rewriteBeforeSwap: { role: 'follower', cause: 'defrag' },
  rewriteAfterSwap: { role: 'leader', cause: 'defrag' },
};

it('the failpoint sweep has a scenario for each crash failpoint', () => {
  expect([...failpointNames].filter((n) => n !== 'beforeCheckpointInLeaseRenew').sort()).toEqual(
    Object.keys(places).sort(),
  );
});

describe.each([1, 3])(`a cluster of %d with a crashing member (seed ${seed})`, (size) => {
  const random = new SeededRandom(seed);
  const names = Object.entries(places).flatMap(([name, p]) =>
    (size === 1 && p.three === true) || (!all && (p.sample !== true || (size === 1 && p.cause === 'traffic')))
      ? []
      : [name],
  );
  let cluster: ProcessCluster;
  let control: readonly number[];
  let traffic: Traffic;
  let watches: WatchLog[];
  let compacted = 0;

  beforeAll(async () => {
    control = await freePorts(size);
    cluster = await ProcessCluster.start({
      kinds: Array.from({ length: size }, () => 'tsetcd' as const),
      args: [
        '--snapshot-count=100',
        '--snapshot-catchup-entries=50',
        '--compaction-batch-limit=50',
        '--compaction-sleep-interval=1ms',
      ],
      envOf: (i) => ({ GOFAIL_HTTP: `127.0.0.1:${control[i]}` }),
    });
    const endpoints = cluster.members.map((m) => m.endpoint);
    watches = endpoints.map((e, i) => new WatchLog(`the watch at m${i}`, [e]));
    traffic = new Traffic({ endpoints, random, clients: 16, rate: 250 });
    traffic.start();
  });
  afterAll(async () => {
    await traffic?.stop();
    for (const w of watches ?? []) w.close();
  });

  const enable = (member: MemberProcess, name: string, terms: string): Promise<number> =>
    new Promise((resolve, reject) => {
      const port = control[cluster.members.indexOf(member)];
      const r = request({ method: 'PUT', path: `/${name}`, host: '127.0.0.1', port, agent: false }, (response) => {
        response.resume().on('end', () => resolve(response.statusCode ?? 0));
      });
      r.on('error', reject);
      r.end(terms);
    });

  const written = async (n: number): Promise<void> => {
    const floor = traffic.highest + n;
    await until(`${n} revisions more`, () => traffic.highest >= floor, 60_000);
  };

  const compact = async (client: Client): Promise<void> => {
    await until('something to compact', () => Math.min(...watches.map((w) => w.last)) > compacted + 60);
    compacted = Math.min(...watches.map((w) => w.last)) - 20;
    await client.compact(compacted, { physical: true, timeoutMs: 5000 });
  };

  /** Makes the victim reach the failpoint. The triggering request is allowed to fail. */
  const lead = async (name: string, { cause, terms = 'panic' }: Place, victim: MemberProcess): Promise<void> => {
    const client = connect({ endpoints: [victim.endpoint], requestTimeoutMs: 5000 });
    const elsewhere = connect({
      endpoints: cluster.members.filter((m) => size === 1 || m !== victim).map((m) => m.endpoint),
      requestTimeoutMs: 5000,
    });
    try {
      const on = { GOFAIL_FAILPOINTS: `${name}=${terms}` };
      if (cause === 'start') {
        await victim.stop('SIGTERM');
        victim.spawn(on);
        return;
      }
      if (cause === 'snapshot') {
        // Retry: for 30 s after sending a snapshot, a leader does not compact its log, so the victim may not need one.
        for (let attempt = 0; attempt < 6; attempt++) {
          await victim.stop('SIGKILL');
          await written(400);
          victim.spawn(on);
          const served = await Promise.race([victim.exit?.then(() => false), victim.ready().then(() => true)]).catch(
            () => false,
          );
          if (served !== true) return;
          await sleep(5000);
        }
        return;
      }
      const { ID: lease } = await elsewhere.grantLease(600);
      const { member: stray } =
        cause !== 'members'
          ? { member: undefined }
          : await until('the members to be connected', () =>
              elsewhere
                .call(rpc.Cluster.memberAdd, { peerURLs: ['http://127.0.0.1:1'], isLearner: true })
                .catch(() => undefined),
            );
      expect(await enable(victim, name, terms)).toBe(204);
      switch (cause) {
        case 'compact':
          await compact(elsewhere);
          break;
        case 'defrag':
          await compact(elsewhere);
          await client.call(rpc.Maintenance.defragment, {}, { timeoutMs: 20_000 });
          break;
        case 'members':
          await elsewhere.call(rpc.Cluster.memberRemove, { ID: stray?.ID ?? 0n });
          break;
        case 'rangeStream': {
          const { stream } = await client.connection.stream(rpc.KV.rangeStream);
          stream.send({ key: Buffer.from('k'), rangeEnd: Buffer.from('l') });
          stream.halfClose();
          break;
        }
        case 'timeToLive':
          await client.leaseTimeToLive(lease);
          break;
        case 'renewElsewhere':
          await elsewhere.keepLeaseOnce(lease);
          break;
        case 'askElsewhere':
          await elsewhere.leaseTimeToLive(lease);
          break;
        case 'traffic':
          break;
      }
    } catch (error) {
      // An error is expected when the member panics. This output is shown only if the test fails, to explain why the
      // failpoint was not reached.
      console.log(`while triggering ${name}: ${error}`);
    } finally {
      void victim.exit?.then(() => {
        client.close();
        elsewhere.close();
      });
    }
  };

  it.each(names)(
    'recovers with equal hashes after a panic at %s',
    async (name) => {
      const place = places[name] as Place;
      // Restart any member that a failed test left down.
      for (const m of cluster.members) if (m.child === undefined) await m.start();
      await written(20);
      const leader = await cluster.leader();
      const victim =
        place.role === 'leader' || size === 1
          ? leader
          : (cluster.members.filter((m) => m !== leader)[random.u32() % (size - 1)] as MemberProcess);
      await lead(name, place, victim);
      const exit = await Promise.race([
        victim.exit,
        new Promise((resolve) => setTimeout(() => resolve('still there'), 30_000).unref()),
      ]);
      if (exit === 'still there') await victim.stop('SIGKILL');
      expect(exit).toEqual({ code: 2, signal: null });
      expect(victim.log.split('\n').filter((l) => l.startsWith('panic: failpoint panic')).length).toBeGreaterThan(0);
      victim.child = undefined;
      if (size > 1) await written(20);
      await victim.start();
      await sameHashes();
    },
    200_000,
  );

  /** Waits until all members have the same hash at one revision, while writes continue. */
  async function sameHashes(): Promise<void> {
    await until(
      'equal hashes',
      async () => {
        const revision = traffic.highest;
        const hashes = await Promise.all(
          cluster.members.map((m) =>
            cluster
              .client(m)
              .call(rpc.Maintenance.hashKV, { revision })
              .then(
                (r) => `${r.hash} ${r.compactRevision}`,
                () => undefined,
              ),
          ),
        );
        return hashes[0] !== undefined && new Set(hashes).size === 1;
      },
      60_000,
    );
  }

  it(
    'has no lost or phantom writes after all crashes',
    async () => {
      const began = performance.now();
      await traffic.stop();
      const stopped = performance.now();
      const end = await cluster.converged();
      await until(
        'the watches to be told everything',
        () => watches.every((w) => w.last >= end || w.problems.length > 0),
        60_000,
      );
      const told = performance.now();
      for (const w of watches) {
        expect(w.problems).toEqual([]);
        expect(JSON.stringify(w.revisions) === JSON.stringify(watches[0]?.revisions), 'all watches tell the same').toBe(
          true,
        );
      }
      expect(checkHistory(traffic.operations, watches[0]?.revisions ?? [], (key) => !key.startsWith(prefix))).toEqual(
        [],
      );
      if (all) {
        const ms = [stopped - began, told - stopped, performance.now() - told].map((t) => t.toFixed(0));
        console.log(
          `SWEEP | ${size} | ${names.length} places | ${traffic.operations.length} requests, ${end} revisions | at its end ${ms.join(' ')} ms |`,
        );
      }
    },
    all ? 900_000 : 120_000,
  ); // Checking a 15-minute history is slow.
});
