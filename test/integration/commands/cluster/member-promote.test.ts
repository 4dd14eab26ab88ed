// Tests that `member promote` refuses an unready learner with advice, and contacts only advertised addresses.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from 'vitest';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import { runCli, type CliOptions, type CliResult } from '../../../support/command-line.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { installSocketGuard } from '../../../support/socket-guard.ts';
import { ScriptedMember } from '../scripted-member.ts';
import { exitsWith, parseFailure, jsonErrors, mentioning } from '../../../support/error-reason.ts';

it.each<[string, { readonly leader: bigint; readonly hasUrl: boolean }, object]>([
  [
    'is still catching up',
    { leader: 7n, hasUrl: true },
    { hint: mentioning("it has 5 of the leader's 5 log entries") },
  ],
  [
    'has no leader',
    { leader: 0n, hasUrl: true },
    { reason: 'learnerNotParticipating', message: mentioning('m7', 'no leader') },
  ],
  ['has never started', { leader: 7n, hasUrl: false }, { hint: mentioning('it does not answer: is it running?') }],
])('`member promote` explains the refusal for a learner that %s', async (_, { leader, hasUrl }, failure) => {
  const one = await ScriptedMember.start();
  const header = { clusterId: 1n, memberId: 7n };
  one
    .on(Maintenance.status, () => ({ header, leader, raftIndex: 5 }))
    .on(Cluster.memberList, () => ({
      header,
      members: [{ ID: 7n, name: 'm7', peerURLs: [], clientURLs: hasUrl ? [one.url] : [], isLearner: true }],
    }))
    .on(Cluster.memberPromote, () => {
      throw new RpcError(errors.learnerNotReady);
    });
  const sockets = installSocketGuard([Number(new URL(one.url).port)]);
  try {
    const result = await runCli(['member', 'promote', '7', jsonErrors], {
      env: { ETCDCTL_ENDPOINTS: one.endpoint },
      terminal: true,
    });
    expect(parseFailure(result)).toMatchObject({ code: 1, ...failure });
    expect(sockets.refused).toEqual([]);
  } finally {
    sockets.restore();
    await one.close();
  }
});

it('`member promote` refuses a learner that does not respond', async () => {
  const one = await ScriptedMember.start();
  const mute = createServer().listen(0, '127.0.0.1');
  await once(mute, 'listening');
  const url = `http://127.0.0.1:${(mute.address() as AddressInfo).port}`;
  const header = { clusterId: 1n, memberId: 7n };
  const members = [
    { ID: 7n, name: 'm7', peerURLs: [], clientURLs: [one.url], isLearner: false },
    { ID: 8n, name: 'm8', peerURLs: [], clientURLs: [url], isLearner: true },
  ];
  one.on(Maintenance.status, () => ({ header, leader: 7n })).on(Cluster.memberList, () => ({ header, members }));
  try {
    const result = await runCli(['member', 'promote', '8', jsonErrors], { env: { ETCDCTL_ENDPOINTS: one.endpoint } });
    expect(parseFailure(result)).toEqual(exitsWith(1, 'learnerNotParticipating', 'm8', 'does not answer'));
    expect(one.requests).not.toContain('MemberPromote');
  } finally {
    mute.close();
    await one.close();
  }
});

it('`member promote --dry-run` refuses a learner that has never started', async () => {
  const one = await ScriptedMember.start();
  const header = { clusterId: 1n, memberId: 7n };
  const members = [
    { ID: 7n, name: 'm7', peerURLs: [], clientURLs: [one.url], isLearner: false },
    { ID: 8n, name: '', peerURLs: [`http://${unreachableEndpoint}`], clientURLs: [], isLearner: true },
  ];
  one.on(Maintenance.status, () => ({ header, leader: 7n })).on(Cluster.memberList, () => ({ header, members }));
  try {
    const { code, stderr } = await runCli(['member', 'promote', '8', '--dry-run'], {
      env: { ETCDCTL_ENDPOINTS: one.endpoint },
    });
    expect([code, stderr]).toEqual([
      1,
      expect.stringContaining('can only promote a learner member which is in sync with leader'),
    ]);
  } finally {
    await one.close();
  }
});

it('`member promote` refuses a stopped learner, except as etcdctl', async () => {
  const one = await ScriptedMember.start();
  const header = { clusterId: 1n, memberId: 7n };
  const members = [
    { ID: 7n, name: 'm7', peerURLs: [], clientURLs: [one.url], isLearner: false },
    {
      ID: 8n,
      name: 'm8',
      peerURLs: [`http://${unreachableEndpoint}`],
      clientURLs: [`http://${unreachableEndpoint}`],
      isLearner: true,
    },
  ];
  one
    .on(Maintenance.status, () => ({ header, leader: 7n }))
    .on(Cluster.memberList, () => ({ header, members }))
    .on(Cluster.memberPromote, () => ({ header, members }));
  const promote = (options: CliOptions, ...flags: string[]): Promise<CliResult> =>
    runCli(['member', 'promote', '8', ...flags], { ...options, env: { ETCDCTL_ENDPOINTS: one.endpoint } });
  try {
    for (const [terminal, ...flags] of [[true], [false], [false, '--dry-run']] as const) {
      const { code, stderr } = await promote({ terminal }, ...flags);
      expect([code, stderr]).toEqual([1, expect.stringContaining('nothing was done: m8 is not running (')]);
    }
    expect(one.requests).not.toContain('MemberPromote');
    // When invoked as etcdctl, the command does not check the learner.
    expect((await promote({ program: 'etcdctl' })).code).toBe(0);
  } finally {
    await one.close();
  }
});

it('`member promote` through a gRPC proxy requires --yes, except as etcdctl', async () => {
  const proxy = await ScriptedMember.start();
  proxy
    .on(Cluster.memberList, () => ({ members: [{ ID: 0n, name: 'proxy', clientURLs: [proxy.url] }] }))
    .on(Cluster.memberPromote, () => ({ members: [] }));
  const promote = (program?: 'etcdctl', ...more: readonly string[]): Promise<CliResult> =>
    runCli(['member', 'promote', '8', ...more], {
      env: { ETCDCTL_ENDPOINTS: proxy.endpoint },
      ...(program && { program }),
    });
  try {
    expect(parseFailure(await promote(undefined, jsonErrors))).toEqual(exitsWith(1, 'endpointIsProxy'));
    expect(proxy.requests).not.toContain('MemberPromote');
    expect((await promote('etcdctl')).code).toBe(0);
    expect((await promote(undefined, '--yes')).code).toBe(0);
  } finally {
    await proxy.close();
  }
});

it('`member promote` retries on the leader when the request forwarded by a follower fails', async () => {
  const [follower, leader] = [await ScriptedMember.start(), await ScriptedMember.start()];
  const members = [follower, leader].map(({ url }, i) => ({
    ID: BigInt(i + 1),
    name: `m${i + 1}`,
    peerURLs: [],
    clientURLs: [url],
    isLearner: i === 0,
  }));
  for (const [i, m] of [follower, leader].entries()) {
    const header = { clusterId: 9n, memberId: BigInt(i + 1) };
    m.on(Maintenance.status, () => ({ header, leader: 2n })).on(Cluster.memberList, () => ({ header, members }));
  }
  follower.on(Cluster.memberPromote, () => {
    throw new RpcError({
      code: Code.Unknown,
      message: 'member promote: unknown error({"message":"Internal Server Error"})',
    });
  });
  leader.on(Cluster.memberPromote, () => ({ header: { clusterId: 9n }, members }));
  try {
    const promote = (program?: 'etcdctl'): Promise<CliResult> =>
      runCli(['member', 'promote', '1'], {
        env: { ETCDCTL_ENDPOINTS: follower.endpoint },
        ...(program && { program }),
      });
    expect(await promote()).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('promoted in cluster') as string,
    });
    expect(await promote('etcdctl')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('unknown error') as string,
    });
  } finally {
    await Promise.all([follower.close(), leader.close()]);
  }
});
