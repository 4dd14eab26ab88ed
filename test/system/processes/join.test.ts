// Tests `tsetcd server --join`: it completes even if killed at any stage, and refuses when joining would harm the
// cluster.
// @module-tag slow
// @module-tag first
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { rpc, type Client } from '../../../src/client/index.ts';
import { TestCA } from '../../support/certificates.ts';
import { type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { PeerNet } from '../../support/peer-net.ts';
import {
  freePorts,
  httpGet,
  type MemberOptions,
  MemberProcess,
  launcher,
  program,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { withReason } from '../../support/error-reason.ts';

const temp = scratch();
const started: { remove(): Promise<unknown> }[] = [];
afterEach(async () => {
  for (const s of started.splice(0)) await s.remove();
});

const auditLog = join(temp.dir, 'audit.jsonl');

async function cluster(
  ...kinds: readonly ServerKind[]
): Promise<{ readonly c: ProcessCluster; readonly client: Client }> {
  const c = await ProcessCluster.start({ kinds, args: kinds.includes('etcd') ? [] : [`--audit-log=${auditLog}`] });
  started.push(c);
  return { c, client: c.client(c.member(0)) };
}

let made = 0;
async function joiner(to: string, options: Partial<MemberOptions> = {}): Promise<MemberProcess> {
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const dataDir = join(temp.dir, `joiner${made++}`);
  const member = new MemberProcess({
    name: 'late',
    dataDir,
    clientPort,
    peerPort,
    initialCluster: '',
    ...options,
    args: ['--join', to, ...(options.args ?? [])],
  });
  started.push({ remove: () => member.stop('SIGKILL') });
  return member;
}

const votes = async (client: Client, name = 'late'): Promise<boolean> =>
  (await client.members().catch(() => [])).some((m) => m.name === name && !m.isLearner);

/** Starts a member that must exit with status 1, and returns the error from its last log line. */
async function refusal(member: MemberProcess): Promise<{ reason: string | undefined; message: string }> {
  member.spawn();
  expect(await member.exit).toEqual({ code: 1, signal: null });
  const last = JSON.parse(member.log.trimEnd().split('\n').at(-1) ?? '') as {
    level: string;
    error: string;
    reason?: string;
  };
  expect(last.level).toBe('fatal');
  return { reason: last.reason, message: last.error };
}

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

/** The log messages that mark the stages of a join. */
const stages = [
  'joining a running cluster',
  '"event":"addedAsLearner"',
  'joining an existing cluster',
  '"event":"awaitingPromotion"',
];

it.each(kinds)(
  '--join adds one member to a busy %s cluster and loses no write, though killed at each step',
  { tags: ['short'], timeout: 240_000 },
  async (kind) => {
    const { c, client } = await cluster(kind);
    let written = 0;
    let ended = false;
    const writing = (async () => {
      // Writes may fail, because a two-voter cluster has no quorum while the new member is down.
      while (!ended) if ((await client.put(`load/${written}`, 'x').catch(() => undefined)) !== undefined) written++;
    })();
    const late = await joiner(c.member(0).endpoint);
    for (const stage of stages) {
      const before = existsSync(late.logFile) ? late.log.length : 0;
      late.spawn();
      await until(stage, () => late.log.slice(before).includes(stage) || late.log.includes('promotedToVoter'), 60_000);
      await late.stop('SIGKILL');
      const { members } = await client.call(rpc.Cluster.memberList, { linearizable: false });
      expect(members.length).toBeLessThanOrEqual(2);
    }
    await late.start();
    await until('its vote', () => votes(client), 60_000);
    ended = true;
    await writing;
    const members = await client.members();
    expect(members).toHaveLength(2);
    // The automatic promotion must appear in the audit log, although no client requested it.
    if (kind === 'tsetcd')
      await expect
        .poll(() => readFileSync(auditLog, 'utf8'))
        .toMatch(
          new RegExp(
            `"call":"Cluster/MemberPromote","ID":"${members.find((m) => m.name === 'late')?.ID.toString(16)}","asked-by":"member","outcome":"OK"`,
          ),
        );
    expect(written).toBeGreaterThan(10);
    const there = await c.client(late).get('load/', { prefix: true, limit: 0 });
    expect(there.kvs).toHaveLength(written);

    // Restarting with the same --join command line must work, and must not add another member.
    await late.stop();
    await late.start();
    expect(await client.members()).toHaveLength(2);
  },
);

const missingLinks = (log: string): string[] =>
  log.split('\n').filter((line) => line.includes('"event":"voterNotConnected"'));

it('--join does not promote a member that its peers cannot reach, and logs why', async () => {
  const { c, client } = await cluster('tsetcd', 'tsetcd', 'tsetcd');
  const net = new PeerNet();
  started.push({ remove: () => net.close() });
  const [peerPort = 0] = await freePorts(1);
  const advertisedPeerPort = await net.add('late', peerPort);
  await net.closePort('late');
  const member = await joiner(c.member(0).endpoint, { peerPort, advertisedPeerPort });
  await member.start();
  await until('the missing link to be told', () =>
    missingLinks(member.log).some((line) => line.includes(`http://127.0.0.1:${advertisedPeerPort}`)),
  );
  expect(await votes(client)).toBe(false);
  await net.reopen('late');
  await until('its vote', () => votes(client));
}, 120_000);

it('--join and doctor name the peer URL at which a learner cannot get its snapshot', async () => {
  const c = await ProcessCluster.start({
    kinds: ['tsetcd'],
    args: ['--snapshot-count=20', '--snapshot-catchup-entries=5'],
  });
  started.push(c);
  const client = c.client(c.member(0));
  for (let i = 0; i < 250; i++) await client.put('k', 'v');
  const [advertisedPeerPort = 0] = await freePorts(1);
  const url = `http://127.0.0.1:${advertisedPeerPort}`;
  const member = await joiner(c.member(0).endpoint, { advertisedPeerPort });
  member.spawn();
  await until(
    'the log line',
    () => member.log.split('\n').some((l) => l.includes('peerUrlNotReached') && l.includes(url)),
    60_000,
  );
  const { stdout } = await run(launcher, [program, 'doctor', '-w', 'json', `--endpoints=${c.member(0).endpoint}`]);
  expect(JSON.parse(stdout).findings).toContainEqual(
    expect.objectContaining({ id: 'wrong-peer-url', what: expect.stringContaining(url) }),
  );
}, 120_000);

it('--join does not promote a member that reaches only the leader, and logs why', async () => {
  const c = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], network: true });
  started.push(c);
  const [{ net }, client] = [c, c.client(c.member(0))];
  await c.moveLeader(c.member(0));
  const [peerPort = 0] = await freePorts(1);
  const advertisedPeerPort = (await net?.add('late', peerPort)) ?? 0;
  net?.sever('late', 'm1');
  const member = await joiner(c.member(0).endpoint, { peerPort, advertisedPeerPort });
  member.spawn();
  const added = await until('the learner', async () => (await client.members()).find((m) => m.isLearner));
  net?.registerId('late', added.ID);
  await until('the missing link to be told', () =>
    // The log line names two peer URLs, one for each direction of the missing link.
    missingLinks(member.log).some((line) => /\bm1\b/.test(line) && line.match(/http:\/\//g)?.length === 2),
  );
  expect(await votes(client)).toBe(false);
  net?.heal();
  await until('its vote', () => votes(client));
}, 120_000);

it('--join promotes both of two members that start at the same time', async () => {
  const { c, client } = await cluster('tsetcd');
  const both = [await joiner(c.member(0).endpoint, { name: 'x' }), await joiner(c.member(0).url, { name: 'y' })];
  for (const m of both) m.spawn();
  await until('both votes', async () => (await votes(client, 'x')) && (await votes(client, 'y')), 90_000);
  expect(await client.members()).toHaveLength(3);
}, 120_000);

describe('server --join', () => {
  it('fails for a port or name in use, an unreachable cluster, or an unstarted member', async () => {
    const { c, client } = await cluster('tsetcd');
    const [own] = await client.members();
    const there = c.member(0);
    const taken = await joiner(there.endpoint, { clientPort: there.options.clientPort });
    taken.spawn();
    expect(await taken.exit).toEqual({ code: 1, signal: null });
    expect(taken.log).toContain('address already in use');
    expect(await refusal(await joiner(there.endpoint, { name: 'm0' }))).toEqual(
      withReason('nameTaken', '"m0"', `${own?.peerURLs[0]}`),
    );
    const [nobody] = await freePorts(1);
    expect(await refusal(await joiner(`127.0.0.1:${nobody}`))).toEqual(withReason('clusterUnavailable'));
    expect(await client.members()).toEqual([own]);

    // Add a learner manually, and never start it.
    const [free] = await freePorts(1);
    const { member } = await client.call(rpc.Cluster.memberAdd, {
      peerURLs: [`http://127.0.0.1:${free}`],
      isLearner: true,
    });
    expect(await refusal(await joiner(there.endpoint))).toEqual(
      withReason('memberNotStarted', `tsetcd member remove ${member?.ID.toString(16)}`),
    );
    expect(await client.members()).toHaveLength(2);
  }, 120_000);

  it(
    'fails while a member is down, or if the joining member has lost its data',
    { tags: ['short'], timeout: 120_000 },
    async () => {
      const { c, client } = await cluster('tsetcd', 'tsetcd', 'tsetcd');
      await c.member(2).stop('SIGKILL');
      const away = `m2 (http://127.0.0.1:${c.member(2).options.peerPort})`;
      expect(await refusal(await joiner(c.member(0).endpoint))).toEqual(withReason('quorumAtRisk', away));
      expect(await client.members()).toHaveLength(3);
      const { clientPort, peerPort } = c.member(2).options;
      const forgetful = await joiner(c.member(0).endpoint, { name: 'm2', clientPort, peerPort });
      expect(await refusal(forgetful)).toEqual(withReason('memberDataMissing'));
    },
  );
});

it('--join works with auth and TLS without exposing the password', async () => {
  const ca = new TestCA(join(temp.dir, 'ca'));
  const pair = ca.issue('member', { san: 'IP:127.0.0.1,DNS:localhost' });
  const tls = ['--cert-file', pair.cert, '--key-file', pair.key, '--trusted-ca-file', ca.ca, '--client-cert-auth'];
  const [clients = 0, peers = 0, clients2 = 0, peers2 = 0, plain = 0] = await freePorts(5);
  const flags = (name: string, client: number, peer: number): string[] => [
    ...[
      'server',
      '--name',
      name,
      '--data-dir',
      join(temp.dir, `tls-${name}`),
      '--listen-client-urls',
      `https://127.0.0.1:${client}`,
    ],
    ...['--listen-peer-urls', `http://127.0.0.1:${peer}`, ...tls],
  ];
  const env = { ...process.env, TSETCD_JOIN_PASSWORD: 'secret' };
  const one = spawn(launcher, [
    ...[
      program,
      ...flags('one', clients, peers),
      '--bcrypt-cost=4',
      '--advertise-client-urls',
      `https://127.0.0.1:${clients}`,
    ],
    ...[
      '--initial-advertise-peer-urls',
      `http://127.0.0.1:${peers}`,
      '--listen-metrics-urls',
      `http://127.0.0.1:${plain}`,
    ],
  ]);
  started.push({ remove: async () => one.kill('SIGKILL') });
  const ctl = (...words: string[]) =>
    run(launcher, [
      ...[
        program,
        `--endpoints=https://127.0.0.1:${clients}`,
        `--cacert=${ca.ca}`,
        `--cert=${pair.cert}`,
        `--key=${pair.key}`,
      ],
      ...words,
    ]);
  await until(
    'the first',
    async () => (await httpGet(`http://127.0.0.1:${plain}/health`).catch(() => undefined))?.status === 200,
  );
  for (const words of ['user add root:secret', 'user grant-role root root', 'auth enable'])
    expect((await ctl(...words.split(' '))).code).toBe(0);

  const two = (...more: string[]): string[] => [
    program,
    ...flags('two', clients2, peers2),
    '--join',
    `127.0.0.1:${clients}`,
    ...more,
  ];
  const refused = await run(launcher, two());
  expect(refused.stderr).toContain('rootRoleRequired');
  writeFileSync(join(temp.dir, 'password'), 'wrong\n');
  const wrong = await run(launcher, two('--join-user', 'root', '--join-password-file', join(temp.dir, 'password')));
  expect([wrong.code, wrong.stderr]).toEqual([1, expect.stringContaining('authentication failed')]);
  const late = spawn(launcher, two('--join-user', 'root'), { env });
  started.push({ remove: async () => late.kill('SIGKILL') });
  let log = '';
  late.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
  await until('its vote', () => log.includes('promotedToVoter'), 60_000);
  expect(log).not.toContain('secret');
  expect((await ctl('--user=root:secret', 'member', 'list')).stdout).toMatch(/started, two, .*, false\n/);
}, 120_000);
