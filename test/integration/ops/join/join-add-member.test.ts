// Tests `tsetcd server --join` against a cluster that accepts the member immediately, after retries, or never.
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError, type Status } from '../../../../src/api/status.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { joinCluster, type JoinOptions, fetchCurrentMembership } from '../../../../src/ops/join/join.ts';
import { joinClientOptions } from '../../../../src/commands/server/join-client.ts';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { freePorts } from '../../../support/free-ports.mjs';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { ScriptedMember } from '../../commands/scripted-member.ts';
import { processClock } from '../../../../src/host/process-clock.ts';
import { mentioning, withReason } from '../../../support/error-reason.ts';

let member: ScriptedMember;
let peer: Server;
let members: Member[];
/** The errors that successive MemberAdd calls return. */
let refusals: Status[];
let added: unknown[];
let reported: unknown[];
let own: string;
let peerUrl: string;
let config: JoinOptions['config'];

const configOf = (...more: string[]): JoinOptions['config'] => {
  const argv = ['--name=late', `--join=${member.url}`, ...more];
  return buildServerConfig(readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }))
    .config as JoinOptions['config'];
};
beforeEach(async () => {
  member = await ScriptedMember.start();
  [refusals, added, reported] = [[], [], []];
  peer = createServer((request, response) => {
    response.setHeader('X-Etcd-Cluster-Id', '7');
    const known = members.map(({ ID, name, peerURLs, clientURLs }) => ({ id: Number(ID), name, peerURLs, clientURLs }));
    response.end(request.url === '/members' ? JSON.stringify(known) : '{"etcdserver":"3.7.0","etcdcluster":"3.7.0"}');
  });
  await new Promise<void>((resolve) => peer.listen(0, '127.0.0.1', resolve));
  peerUrl = `http://127.0.0.1:${(peer.address() as AddressInfo).port}`;
  members = [{ ID: 1n, name: 'm1', peerURLs: [peerUrl], clientURLs: [member.url], isLearner: false }];
  const header = { clusterId: 7n };
  member
    .on(Cluster.memberList, () => ({ header, members }))
    .on(Cluster.memberAdd, ({ peerURLs, isLearner }) => {
      const refusal = refusals.shift();
      if (refusal !== undefined) throw new RpcError(refusal);
      added.push({ peerURLs, isLearner });
      members = [...members, { ID: 2n, name: '', peerURLs, clientURLs: [], isLearner }];
      return { header, member: members[1], members };
    });
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  own = `http://127.0.0.1:${peerPort}`;
  config = configOf(
    `--listen-client-urls=http://127.0.0.1:${clientPort}`,
    `--listen-peer-urls=${own}`,
    `--initial-advertise-peer-urls=${own}`,
  );
});
afterEach(async () => {
  peer.closeAllConnections();
  peer.close();
  await member.close();
});
const log = {
  ...silentLog,
  info: (_text: string, fields?: { readonly reason?: unknown }) => void (fields?.reason && reported.push(fields)),
} as Log;
const join = async (): Promise<unknown> => [
  ...(await joinCluster({ config, log, clock: processClock, clientOptions: () => joinClientOptions(config, {}) }))
    .initialCluster,
];

it('joinCluster fails before adding a member whose quota is below the database size', async () => {
  member.on(Maintenance.status, () => ({ dbSize: 3 * 2 ** 30, dbSizeQuota: 2 ** 33 }));
  await expect(join()).rejects.toThrow(`--quota-backend-bytes=${2 ** 33}`);
  expect(added).toEqual([]);
});

describe('joinCluster', () => {
  const cluster = (): unknown => [
    ['late', [own]],
    ['m1', [peerUrl]],
  ];

  it('adds the member as a learner only once and returns the full membership', async () => {
    expect(await join()).toEqual(cluster());
    expect(added).toEqual([{ peerURLs: [own], isLearner: true }]);
    // Joining again, as after an interrupted start, does not add the member twice.
    expect(await join()).toEqual(cluster());
    expect(added).toHaveLength(1);
  });

  it('proceeds without a leader if the member was already added as the second voter', async () => {
    members = [...members, { ID: 2n, name: '', peerURLs: [own], clientURLs: [], isLearner: false }];
    member.on(Cluster.memberList, ({ linearizable }) => {
      if (linearizable) throw new RpcError(errors.noLeader);
      return { header: { clusterId: 7n }, members };
    });
    expect(await join()).toEqual(cluster());
    expect(added).toEqual([]);
  });

  it('retries temporary refusals and logs each reason once', async () => {
    refusals = [errors.tooManyLearners, errors.tooManyLearners, errors.memberNotEnoughStarted, errors.notLeader];
    expect(await join()).toEqual(cluster());
    expect(reported).toEqual([
      { event: 'tooManyLearners', reason: mentioning('--max-learners') },
      { event: 'quorumAtRisk', reason: mentioning('not enough started members', 'All its members respond') },
      { event: 'clusterUnavailable', reason: mentioning(member.url, 'not leader') },
      { event: 'additionNotApplied', reason: expect.any(String) },
    ]);
  });

  it('waits while another learner exists, and logs whether that learner is down', async () => {
    const learner = (url: string) => ({
      ID: 0xabn,
      name: 'm2',
      peerURLs: [url],
      clientURLs: ['http://m2:2379'],
      isLearner: true,
    });
    const alone = members;
    // The other learner is first unreachable, then reachable, then removed.
    const phases = [[...alone, learner(`http://${unreachableEndpoint}`)], [...alone, learner(peerUrl)], alone];
    member.on(Cluster.memberList, () => {
      members = phases.shift() ?? members;
      return { header: { clusterId: 7n }, members };
    });
    expect(await join()).toEqual(cluster());
    expect(reported.slice(0, 2)).toEqual([
      { event: 'learnerDown', reason: mentioning('m2', `http://${unreachableEndpoint}`, 'tsetcd member remove ab') },
      { event: 'tooManyLearners', reason: mentioning('m2', 1, '--max-learners', 'tsetcd member promote ab') },
    ]);
  });

  it.each([
    [errors.userEmpty, withReason('rootRoleRequired', 'user name is empty', '--join-user NAME')],
    [errors.permissionDenied, withReason('rootRoleRequired', 'permission denied')],
    [errors.peerURLExist, withReason('peerUrlsOverlap', 'http://127.0.0.1:')],
    [errors.memberBadURLs, 'given member URLs are invalid'],
  ])('fails with advice on the permanent error %o', async (status, why) => {
    refusals = [status];
    await expect(join()).rejects.toThrow(why);
  });
});

it('joinCluster rejects a peer URL given as the endpoint', async () => {
  const there = { ...config, join: { ...config.join, endpoints: [peerUrl] } };
  await expect(
    joinCluster({ config: there, log, clock: processClock, clientOptions: () => joinClientOptions(there, {}) }),
  ).rejects.toThrow(withReason('notClientUrl', peerUrl, '--listen-client-urls', 2379));
});

it('fetchCurrentMembership reads the member list without adding a member', async () => {
  members = [
    ...members,
    { ID: 0xabn, name: '', peerURLs: ['http://b:2', 'http://b:1'], clientURLs: [], isLearner: false },
  ];
  const { initialCluster, join: asked } = await fetchCurrentMembership({
    config,
    log: silentLog,
    clientOptions: () => joinClientOptions(config, {}),
  });
  expect([...initialCluster]).toEqual([
    ['late', [own]],
    ['m1', [peerUrl]],
    ['ab', ['http://b:1', 'http://b:2']],
  ]);
  // `found` identifies who responded. Start-up uses it to reject a data directory that belongs to another cluster, or
  // to the responding member.
  expect(asked?.found).toMatchObject({ clusterId: 7n });
  member.on(Cluster.memberList, () => {
    throw new RpcError(errors.userEmpty);
  });
  expect(
    (await fetchCurrentMembership({ config, log: silentLog, clientOptions: () => joinClientOptions(config, {}) })).join
      ?.found,
  ).toEqual({
    memberId: 0n,
    clusterId: 0n,
  });
  expect(added).toEqual([]);
});

describe('joinClientOptions', () => {
  const asked = (env: NodeJS.ProcessEnv, ...words: string[]): Promise<unknown> =>
    joinClientOptions(configOf(...words), env).then(
      ({ username, password, tls }) => [username, password, tls],
      (error: Error) => error.message,
    );

  it('has no credentials by default and requires a password with --join-user', async () => {
    expect(await asked({})).toEqual([undefined, undefined, undefined]);
    expect(await asked({ TSETCD_JOIN_PASSWORD: 'pw' }, '--join-user=ann')).toEqual(['ann', 'pw', undefined]);
    expect(await asked({}, '--join-user=ann')).toBe(
      'no password for --join-user ann: set TSETCD_JOIN_PASSWORD or --join-password-file',
    );
    expect(await asked({}, '--join-user=ann', '--join-password-file=/nowhere/at/all')).toBe(
      'open /nowhere/at/all: no such file or directory',
    );
  });
});
