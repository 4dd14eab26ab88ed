// @module-tag long
/**
 * Tests `doctor` on real clusters. Healthy clusters must have no findings, each injected fault must produce exactly the
 * expected ones, and the suggested remedies are run in a shell. CI runs a subset. `TSETCD_FULL=1` runs every cluster
 * and fault with both tsetcd and etcd.
 */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { rpc } from '../../../src/client/index.ts';
import { handleClusterState as stateOf } from '../../../src/console/methods/cluster.ts';
import type { ConsoleRequest } from '../../../src/console/methods/request.ts';
import { NetworkClusterAccess } from '../../../src/console/network-access.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { type ClusterOptions, type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { freePorts, program, referenceProgram, run, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const all = process.env['TSETCD_FULL'] === '1';
const etcdIsHere = referenceProgram('etcd') !== undefined;
const temp = scratch();

let cluster: ProcessCluster | undefined;
afterEach(async () => {
  await cluster?.remove();
  cluster = undefined;
});

const many = (kind: ServerKind, n: number): ClusterOptions => ({ kinds: Array.from({ length: n }, () => kind) });

interface Report {
  readonly spare: number;
  readonly findings: readonly { readonly id: string; readonly remedy: string }[];
}

/** Runs a shell command with the cluster's endpoints exported, as the runbooks assume. */
const shell = (c: ProcessCluster, line: string, more: NodeJS.ProcessEnv = {}) =>
  run('sh', ['-c', line], {
    cwd: temp.dir,
    env: {
      PATH: `${dirname(program)}:${process.env['PATH']}`,
      HOME: temp.dir,
      ETCDCTL_ENDPOINTS: c.members.map((m) => m.endpoint).join(','),
      ...more,
    },
  });

async function look(c: ProcessCluster, flags = ''): Promise<Report & { readonly ids: string }> {
  const { stdout, stderr } = await shell(c, `tsetcd doctor -w json ${flags}`);
  expect(stderr).toBe('');
  const whole = JSON.parse(stdout) as Report;
  // Ignore the findings that a slow test machine can cause.
  const report = {
    ...whole,
    findings: whole.findings.filter((f) => !/^(slow-|late-heartbeats|leader-changes)/.test(f.id)),
  };
  return {
    ...report,
    ids: report.findings
      .map((f) => f.id)
      .sort()
      .join(' '),
  };
}

async function withUsers(c: ProcessCluster): Promise<void> {
  const client = c.client(c.member(0));
  await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
  await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(rpc.Auth.authEnable, {});
  writeFileSync(join(temp.dir, 'password'), 'secret\n');
}

describe('doctor on a healthy cluster', { timeout: 120_000 }, () => {
  const healthy: readonly [
    name: string,
    options: ClusterOptions,
    flags?: string,
    stage?: (c: ProcessCluster) => Promise<void>,
  ][] = [
    ['three members', many('tsetcd', 3)],
    [
      'one member with auth, using --password-file',
      many('tsetcd', 1),
      '--user=root --password-file=password',
      withUsers,
    ],
    ['one member', many('tsetcd', 1)],
    ['five members', many('tsetcd', 5)],
    ['one etcd member', many('etcd', 1)],
    ['three etcd members', many('etcd', 3)],
    ['three etcd members with auth', many('etcd', 3), '--user=root --password-command="echo secret"', withUsers],
    ['three members with auth', many('tsetcd', 3), '--user=root:secret', withUsers],
  ];
  const taken = healthy.filter(([, { kinds }], i) => (all || i < 2) && (etcdIsHere || !kinds.includes('etcd')));
  it.each(taken)('reports no findings for %s', async (_, options, flags = '', stage) => {
    const c = (cluster = await ProcessCluster.start(options));
    await stage?.(c);
    await until(
      'members to know each other',
      async () => (await look(c, flags)).spare === Math.floor((options.kinds.length - 1) / 2),
    );
    expect(await look(c, flags)).toMatchObject({ ids: '' });
  });
});

interface Trouble {
  readonly name: string;
  readonly size: number;
  readonly stage: (c: ProcessCluster) => Promise<unknown>;
  readonly found: string;
  /** How many more members can fail after this fault. */
  readonly spare?: number;
  /**
   * The test runs the command that `doctor` suggests for the finding `id`. `left` lists the findings expected
   * afterwards.
   */
  readonly pasted?: readonly [id: string, left: string];
  readonly options?: Partial<ClusterOptions>;
}

const add = async (c: ProcessCluster, isLearner: boolean): Promise<unknown> => {
  const [port] = await freePorts(1);
  // Retry, because a cluster refuses membership changes until its members have been connected for a while.
  return until('the member to be taken', () =>
    c
      .client(c.member(0))
      .call(rpc.Cluster.memberAdd, { peerURLs: [`http://127.0.0.1:${port}`], isLearner })
      .catch(() => false as const),
  );
};
const alarm = (c: ProcessCluster, kind: number, memberID: bigint): Promise<unknown> =>
  c.client(c.member(0)).call(rpc.Maintenance.alarm, { action: 1, memberID, alarm: kind });

const troubles: readonly Trouble[] = [
  {
    name: 'an isolated member',
    size: 3,
    options: { network: true },
    stage: (c) => {
      for (const other of ['m0', 'm1'])
        for (const [from, to] of [
          [other, 'm2'],
          ['m2', other],
        ] as const)
          c.net?.cut(from, to);
      return Promise.resolve();
    },
    found: 'cut-off quorum-at-risk',
  },
  {
    name: 'a partition between two members',
    size: 3,
    options: { network: true },
    stage: async (c) => {
      const leader = await c.leader();
      const [a = '', b = ''] = c.members.filter((m) => m !== leader).map((m) => m.options.name ?? '');
      // Close the connections, because etcd treats a silent connection as healthy until TCP times out.
      c.net?.sever(a, b);
    },
    found: 'apart',
    spare: 0,
  },
  {
    name: 'a member that was added and never started',
    size: 3,
    stage: (c) => add(c, true),
    found: 'unstarted',
    pasted: ['unstarted', ''],
  },
  {
    name: 'no space left',
    size: 3,
    stage: async (c) => alarm(c, 1, await c.id(c.member(1))),
    found: 'no-space',
    pasted: ['no-space', ''],
  },
  {
    name: 'a member that is down',
    size: 3,
    stage: (c) => c.member(2).stop('SIGKILL'),
    found: 'quorum-at-risk refused',
  },
  {
    name: 'two of three members down',
    size: 3,
    stage: (c) => Promise.all([c.member(1).stop('SIGKILL'), c.member(2).stop('SIGKILL')]),
    found: 'no-leader refused refused',
  },
  { name: 'one of five members down', size: 5, stage: (c) => c.member(4).stop('SIGKILL'), found: 'refused' },
  {
    name: 'a member that hangs',
    size: 3,
    stage: (c) => Promise.resolve(c.member(2).child?.kill('SIGSTOP')),
    found: 'quorum-at-risk silent',
  },
  {
    name: 'one of four members down',
    size: 4,
    stage: (c) => c.member(3).stop('SIGKILL'),
    found: 'even-voters quorum-at-risk refused',
    // The finding `refused` remains after the fix, because ETCDCTL_ENDPOINTS still includes the removed member.
    pasted: ['even-voters', 'refused'],
  },
  {
    name: 'a CORRUPT alarm that names no member',
    size: 3,
    stage: (c) => alarm(c, 2, 0n),
    found: 'corrupt',
    pasted: ['corrupt', 'corrupt'],
  },
  {
    name: 'a downgrade under way',
    size: 3,
    stage: (c) => c.client(c.member(0)).call(rpc.Maintenance.downgrade, { action: 1, version: '3.6' }),
    found: 'downgrade',
    pasted: ['downgrade', ''],
  },
  {
    name: 'users that exist while auth is disabled',
    size: 3,
    stage: async (c) => {
      const client = c.client(c.member(0));
      await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
      return client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
    },
    found: 'auth-forgotten',
    pasted: ['auth-forgotten', ''],
  },
];

const kinds = (['tsetcd', 'etcd'] as const).filter((kind) => kind === 'tsetcd' || (all && etcdIsHere));
describe.each(kinds)('doctor on a faulty cluster of %s', { timeout: 180_000 }, (kind) => {
  it.each(all ? troubles : troubles.slice(0, 4))(
    'detects $name',
    async ({ size, stage, pasted, options, spare, found }) => {
      const c = (cluster = await ProcessCluster.start({ ...many(kind, size), ...options }));
      await until('members to know each other', async () => (await look(c)).spare === Math.floor((size - 1) / 2));
      await stage(c);
      let seen = await look(c);
      await until(found, async () => (seen = await look(c)).ids === found).catch(() => undefined);
      expect(seen.ids).toBe(found);
      if (spare !== undefined) expect(seen.spare).toBe(spare);
      if (pasted === undefined) return;
      const [id, left] = pasted;
      const remedy = seen.findings.find((f) => f.id === id)?.remedy ?? '';
      expect(await shell(c, remedy), remedy).toMatchObject({ code: 0 });
      await until('the remedy to help', async () => (seen = await look(c)).ids === left).catch(() => undefined);
      expect(seen.ids).toBe(left);
    },
  );
});

it('the console detects a partition between two followers while all members serve', { timeout: 120_000 }, async () => {
  const c = (cluster = await ProcessCluster.start({ ...many('tsetcd', 3), network: true }));
  const access = new NetworkClusterAccess({ endpoints: c.members.map((m) => m.endpoint), connect: connectHttp2 });
  const question = {
    access,
    params: {},
    clock: new RealClock(),
    signal: new AbortController().signal,
  } as unknown as ConsoleRequest<'cluster'>;
  const kinds = async (): Promise<string> => (await stateOf(question)).findings.map((f) => f.kind).join();
  try {
    expect(await kinds()).toBe('');
    const leader = await c.leader();
    const [a = '', b = ''] = c.members.filter((m) => m !== leader).map((m) => m.options.name ?? '');
    c.net?.sever(a, b);
    await until('the console to notice', async () => (await kinds()) === 'apart');
    c.net?.heal();
    await until('the console to be content', async () => (await kinds()) === '');
  } finally {
    access.close();
  }
});
