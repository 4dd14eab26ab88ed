// Tests the checks before `tsetcd server --join` adds a member, the resulting configuration, and the promotion to
// voter.
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { errors, RpcError, type Status } from '../../../../src/api/status.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import {
  requestPromotionToVoter,
  type SelfPromotionOptions,
  joinCluster,
  type JoinOptions,
  fetchCurrentMembership,
} from '../../../../src/ops/join/join.ts';
import type { MemberParticipation } from '../../../../src/ops/join/voter-connectivity.ts';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import type { PeerReachability } from '../../../../src/server/consensus/peer-transport.ts';
import { FakeCluster } from '../../../support/fake-member.ts';
import { freePorts } from '../../../support/free-ports.mjs';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { sleep } from '../../../support/wait.mjs';
import { joinClientOptions } from '../../../../src/commands/server/join-client.ts';
import type { RunningServer } from '../../../../src/server/server-types.ts';
import { processClock } from '../../../../src/host/process-clock.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { mentioning, withReason } from '../../../support/error-reason.ts';

const open: { close(): unknown }[] = [];
afterEach(async () => {
  for (const one of open.splice(0)) await one.close();
});

/** Starts a fake peer endpoint that reports the given members, cluster version and cluster id. */
async function peers(
  answer: () => { readonly members: readonly object[]; readonly cluster?: string; readonly id?: string },
): Promise<string> {
  const server: Server = createServer((request, response) => {
    const { members, cluster = '3.7.0', id = '7' } = answer();
    response.setHeader('X-Etcd-Cluster-Id', id);
    if (request.url === '/members') response.end(`${JSON.stringify(members)}\n`);
    else if (request.url === '/version') response.end(JSON.stringify({ etcdserver: cluster, etcdcluster: cluster }));
    else response.writeHead(404).end();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  open.push(server);
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

interface Known {
  /** The listed members other than the responding one. */
  readonly others?: (own: string) => readonly MessageInit<Member>[];
  readonly cluster?: string;
  readonly id?: string;
  readonly advertise?: string;
  readonly name?: string;
  readonly clock?: JoinOptions['clock'];
}

/** Joins through a fake member that reports the given cluster state. */
async function join({
  others = () => [],
  cluster,
  id,
  advertise,
  name = 'late',
  clock = processClock,
}: Known = {}): Promise<{
  result: Promise<unknown>;
  own: string;
}> {
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const own = advertise ?? `http://127.0.0.1:${peerPort}`;
  const more = others(own);
  const shown = (m: MessageInit<Member>, i: number): object => ({
    id: i + 1,
    name: m.name ?? '',
    peerURLs: m.peerURLs,
    clientURLs: m.clientURLs ?? [],
  });
  const peer = await peers(() => ({
    members: [{ name: 'm1', peerURLs: [peer], clientURLs: ['http://127.0.0.1:2'] }, ...more].map(shown),
    ...(cluster === undefined ? {} : { cluster }),
    ...(id === undefined ? {} : { id }),
  }));
  const fake = await FakeCluster.start([
    { member: { peerURLs: [peer] } },
    ...more.map((m) => ({ member: { name: '', clientURLs: [], ...m } })),
  ]);
  open.push(fake);
  const argv = [`--name=${name}`, `--join=${fake.endpoints[0]}`, `--listen-client-urls=http://127.0.0.1:${clientPort}`];
  argv.push(`--listen-peer-urls=http://127.0.0.1:${peerPort}`, `--initial-advertise-peer-urls=${own}`);
  const { config } = buildServerConfig(
    readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }),
  );
  const options = {
    config: config as JoinOptions['config'],
    log: silentLog,
    clock,
    clientOptions: () => joinClientOptions(config as JoinOptions['config'], {}),
  };
  const result = joinCluster(options);
  result.catch(() => undefined);
  return { result, own };
}

describe('joinCluster', () => {
  it.each<readonly [string, Known, Error]>([
    ['that has a member of this name', { name: 'm1' }, withReason('nameTaken', '"m1"', 'http:')],
    ['whose peer and client URLs report different cluster IDs', { id: '8' }, withReason('peerUrlsOfOtherCluster')],
    ['with a newer version', { cluster: '3.9.0' }, withReason('clusterTooNew', '3.9.0', '3.7')],
    [
      'where this member has served already',
      { others: (own) => [{ name: 'late', peerURLs: [own], clientURLs: ['http://127.0.0.1:3'] }] },
      withReason('memberDataMissing', '(late)'),
    ],
  ])('refuses a cluster %s', async (_what, known, why) => {
    await expect((await join(known)).result).rejects.toThrow(why);
  });
});

it('joinCluster gives up after 20 s on a cluster that has not agreed on a version', async () => {
  let now = 0;
  const clock: JoinOptions['clock'] = {
    mono: () => now,
    wall: () => now,
    after(ms, fn) {
      now += ms;
      return processClock.after(0, fn);
    },
  };
  await expect((await join({ cluster: 'not_decided', clock })).result).rejects.toThrow(
    withReason('clusterVersionUndecided'),
  );
  expect(now).toBe(20_500);
});

it('fetchCurrentMembership keeps the configuration when the cluster is unreachable', async () => {
  const argv = ['--name=late', `--join=${unreachableEndpoint}`, '--listen-peer-urls=http://127.0.0.1:0'];
  const { config } = buildServerConfig(
    readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }),
  );
  const options = {
    config: config as JoinOptions['config'],
    log: silentLog,
    clock: processClock,
    clientOptions: () => joinClientOptions(config as JoinOptions['config'], {}),
  };
  expect(await fetchCurrentMembership(options)).toBe(options.config);
});

it('joinCluster rejects a gRPC proxy endpoint, and fetchCurrentMembership ignores it', async () => {
  const proxy = await FakeCluster.start([{ member: { ID: 0n, name: 'proxy', peerURLs: [] } }]);
  open.push(proxy);
  const argv = [
    '--name=late',
    `--join=${proxy.endpoints[0]}`,
    '--listen-peer-urls=http://127.0.0.1:0',
    '--listen-client-urls=http://127.0.0.1:0',
  ];
  const { config } = buildServerConfig(
    readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }),
  );
  const options = {
    config: config as JoinOptions['config'],
    log: silentLog,
    clock: processClock,
    clientOptions: () => joinClientOptions(config as JoinOptions['config'], {}),
  };
  await expect(joinCluster(options)).rejects.toThrow(withReason('endpointIsProxy'));
  expect(await fetchCurrentMembership(options)).toBe(options.config);
});

describe('requestPromotionToVoter', () => {
  /** Requests promotion from a fake leader, which returns `answers` in order. */
  function asked(
    isLearner: boolean,
    ...answers: (Status | undefined)[]
  ): { readonly reported: string[]; readonly times: () => number } {
    return askedIn([voter(1n), voter(2n), learner(5n)], isLearner, ...answers);
  }
  const voter = (id: bigint) => ({ id, name: `m${id}`, peerUrls: [`http://h${id}:2380`], isLearner: false });
  const learner = (id: bigint) => ({ id, name: 'late', peerUrls: ['http://late:2380'], isLearner: true });
  /** The id of a member that is not running. */
  const absent = 9n;
  const both = { reaches: true, isReached: true };
  const links = new Map<bigint, PeerReachability>();
  let present: readonly MemberParticipation[] | undefined;
  let advertised = ['http://late:2380'];
  let more: SelfPromotionOptions = {};
  afterEach(() => {
    more = {};
    links.clear();
    advertised = ['http://late:2380'];
    present = undefined;
  });
  function askedIn(
    members: readonly ReturnType<typeof voter>[],
    isLearner: boolean,
    ...answers: (Status | undefined)[]
  ): { readonly reported: string[]; readonly times: () => number } {
    const reported: string[] = [];
    let times = 0;
    const tell = (text: string, fields: { event?: string; reason?: string } = {}): void =>
      void reported.push([fields.event ?? text, fields.reason].join(' ').trim());
    const log = { ...silentLog, info: tell, warn: tell } as Log;
    const member = {
      clock: new RealClock(),
      isLearner,
      memberId: 5n,
      cluster: { members: () => members, member: () => ({ peerUrls: ['http://late:2380'] }) },
      isConnectedWith: (id: bigint) => id !== absent,
      linkWith: (id: bigint) => links.get(id) ?? both,
      promoteMember(id: bigint, done: (error?: Error) => void) {
        expect(id).toBe(5n);
        const answer = answers[times++];
        if (answer === undefined) this.isLearner = false;
        setImmediate(() => done(answer === undefined ? undefined : new RpcError(answer)));
      },
    };
    requestPromotionToVoter({ member } as unknown as RunningServer, log, {
      waitMs: 1200,
      present: () => Promise.resolve(present),
      advertised,
      ...more,
    });
    return { reported, times: () => times };
  }

  it('sends no request while the member is on hold or shutting down', async () => {
    const shutdown = new AbortController();
    const holds = ['a scale-down'];
    more = { signal: shutdown.signal, findHold: async () => holds.pop() ?? void shutdown.abort() };
    const { reported, times } = asked(true, undefined);
    await expect.poll(() => shutdown.signal.aborted, { timeout: 15_000 }).toBe(true);
    expect({ requests: times(), last: reported.at(-1) }).toEqual({ requests: 0, last: 'joinOnHold a scale-down' });
  });

  it('retries until promoted and logs each refusal reason once', async () => {
    const { reported, times } = asked(true, errors.learnerNotReady, errors.learnerNotReady, undefined);
    await expect.poll(() => reported.at(-1), { timeout: 15_000 }).toBe('promotedToVoter');
    expect([times(), reported.length]).toEqual([3, 3]);
  });

  it('delays becoming the second voter unless a third member is running', async () => {
    const began = performance.now();
    const { reported } = askedIn([voter(1n), learner(5n)], true, undefined);
    await expect.poll(() => reported.at(-1), { timeout: 15_000 }).toBe('twoVoters');
    expect([performance.now() - began > 1200, reported.at(-2)]).toEqual([true, 'promotedToVoter']);
    const third = askedIn([voter(1n), learner(5n), learner(6n)], true, undefined);
    await expect.poll(() => third.reported.at(-1)).toBe('promotedToVoter');
    // A learner that never started, or has since failed, does not count as a third member.
    expect(askedIn([voter(1n), learner(5n), learner(absent)], true, undefined).times()).toBe(0);
  });

  it('waits until every running voter is connected in both directions', async () => {
    const [there, back] = ['http://h2:2380', 'http://late:2380'];
    /** Returns the event name of the last log line, followed by the peer URLs that the line reports as unreachable. */
    const named = (): unknown => reported.at(-1)?.match(/^\w+|http:\/\/\w+:\d+/g);
    links.set(2n, { reaches: false, isReached: false });
    present = [{ id: 2n, takesPart: true }];
    const { reported, times } = asked(true, undefined);
    await expect.poll(named, { timeout: 15_000 }).toEqual(['voterNotConnected', there, back]);
    expect(reported.at(-1)).toEqual(mentioning(' m2 '));
    links.set(2n, { reaches: false, isReached: true });
    await expect.poll(named).toEqual(['voterNotConnected', there]);
    links.set(2n, { reaches: true, isReached: false });
    await expect.poll(named).toEqual(['voterNotConnected', back]);
    expect(times()).toBe(0);
    links.clear();
    await expect.poll(() => reported.at(-1)).toBe('promotedToVoter');
  });

  it('suggests `member update` when a wrong peer URL was corrected only in the flags', async () => {
    links.set(2n, { reaches: true, isReached: false });
    advertised = ['http://right:2380'];
    const { reported } = asked(true, undefined);
    await expect
      .poll(() => reported.at(-1), { timeout: 15_000 })
      .toMatch(/: tsetcd member update 5 --peer-urls=http:\/\/right:2380$/);
    links.clear();
    await expect.poll(() => reported.at(-1)).toBe('promotedToVoter');
  });

  it('does not wait for a disconnected voter that is down or in an unknown state', async () => {
    links.set(2n, { reaches: false, isReached: false });
    for (present of [[{ id: 2n, takesPart: false }], [], undefined]) {
      const { reported } = asked(true, undefined);
      await expect.poll(() => reported.at(-1)).toBe('promotedToVoter');
    }
  });

  it('does not wait for a hung voter whose connections still appear open', async () => {
    links.set(2n, { reaches: false, isReached: true });
    expect(asked(true, undefined).times()).toBe(0);
    for (const takesPart of [false, undefined]) {
      present = [{ id: 2n, takesPart }];
      const { reported } = asked(true, undefined);
      await expect.poll(() => reported.at(-1)).toBe('promotedToVoter');
    }
  });

  it('does nothing for a voter, and does not retry after a permanent error', async () => {
    expect(asked(false).reported).toEqual([]);
    const { times } = asked(true, errors.memberNotFound, undefined);
    await sleep(700);
    expect(times()).toBe(1);
  });
});
