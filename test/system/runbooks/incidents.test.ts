// Stages incidents with real processes, checks that the first message names the cause, and follows its advice.
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'vitest';
import { TestCA } from '../../support/certificates.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import {
  freePorts,
  launcher,
  type MemberOptions,
  MemberProcess,
  program,
  run,
  scratch,
  startSingleMember,
} from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const slow = { timeout: 180_000 };
const startCluster = (): Promise<ProcessCluster> => ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });

async function tsetcd(at: MemberProcess, ...words: string[]): Promise<string> {
  const { stdout, stderr } = await run(launcher, [program, ...words], { env: { ETCDCTL_ENDPOINTS: at.url } });
  return stdout + stderr;
}

/** Starts a stopped member's data with other settings, without waiting for it. */
function respawn(cluster: ProcessCluster, member: MemberProcess, changes: Partial<MemberOptions>): MemberProcess {
  const changed = new MemberProcess({ ...member.options, ...changes });
  cluster.members.push(changed);
  changed.spawn();
  return changed;
}

async function awaitAdvice(member: MemberProcess, event: string): Promise<string> {
  const find = (): string | undefined => new RegExp(`.*"event":"${event}".*\n`).exec(member.log)?.[0];
  await until(`the event ${event}`, () => find() !== undefined, 30_000);
  return JSON.parse(find() ?? '').advice;
}

const findUpdateCommand = (text: string): string[] =>
  /member update \w+ --peer-urls=[^\s;]+/.exec(text)?.[0].split(' ') ?? [];

it.concurrent(
  'a member that was restored alone starts only where it cannot split its cluster',
  slow,
  async ({ expect }) => {
    const cluster = await startCluster();
    const [a, b, c] = [cluster.member(0), cluster.member(1), cluster.member(2)];
    const { dir } = scratch();
    for (const name of ['etcd', 'etcdutl']) symlinkSync(program, join(dir, name));
    await tsetcd(a, 'snapshot', 'save', join(dir, 'db'));
    await c.stop();
    const restore = async (tool = program): Promise<void> => {
      rmSync(c.options.dataDir, { recursive: true });
      const words = ['snapshot', 'restore', join(dir, 'db'), `--data-dir=${c.options.dataDir}`];
      expect(await run(launcher, [tool, ...words])).toMatchObject({ code: 0 });
    };
    const [port = 0] = await freePorts(1);
    for (const [tool, changes] of [
      [join(dir, 'etcdutl'), {}],
      [program, { link: join(dir, 'etcd') }],
      [program, { peerPort: port, advertisedPeerPort: port }],
    ] as const) {
      await restore(tool);
      const started = respawn(cluster, c, changes);
      await started.ready();
      await started.stop('SIGKILL');
    }

    await restore();
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(c.start()).rejects.toThrow(/at start \(20\).*cluster replace m2.*restoredBesideCluster/s);
    const replace = /cluster replace \S+ \S+ \S+/.exec(c.log)?.[0].split(' ') ?? [];
    const plan = () => run(launcher, [program, ...replace, '--dry-run', `--endpoints=${a.url}`]);
    await until('the printed command to be accepted', async () => (await plan()).code === 0, 60_000);
    await Promise.all([a.stop('SIGKILL'), b.stop('SIGKILL')]);
    await c.start();
    await cluster.remove();
  },
);

it.concurrent(
  'the log, doctor and rescue lead a survivor at a new address back to health',
  slow,
  async ({ expect }) => {
    const cluster = await startCluster();
    for (const value of ['1', '2', '3']) await cluster.client(cluster.member(0)).put('key', value);
    await Promise.all(cluster.members.map((m) => m.stop('SIGKILL')));
    const [port = 0] = await freePorts(1);
    const moved = respawn(cluster, cluster.member(0), { peerPort: port, advertisedPeerPort: port });
    const rescue = [
      'cluster',
      'rescue',
      moved.options.dataDir,
      '--end-other-members',
      '--yes',
      '--timeout=10ms',
      '--bump-revision=0',
    ];
    expect(await awaitAdvice(moved, 'quorumMissing')).toContain('quorum-loss.md');
    const advice = await awaitAdvice(moved, 'peerUrlsDiffer');
    expect(advice).toContain('change-addresses.md');
    expect(await tsetcd(moved, ...rescue)).toContain('Stop the member');

    await moved.stop();
    expect(await tsetcd(moved, ...rescue)).toMatch(/of revision 4\b.*backup list.*fencing tokens/s);
    await moved.start();
    expect(await tsetcd(moved, 'get', 'key', '-w=fields')).toContain('"Revision" : 4');
    expect(await tsetcd(moved, 'doctor')).toMatch(/no member can join.*member update/s);
    expect(await tsetcd(moved, ...findUpdateCommand(advice))).toContain('updated');
    expect(await tsetcd(moved, 'doctor')).not.toContain('member update');
    await cluster.remove();
  },
);

it.concurrent(
  'the log and doctor report a peer port that uses TLS but is listed without it',
  slow,
  async ({ expect }) => {
    const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args: ['--peer-auto-tls'] });
    const [first, other] = [cluster.member(0), cluster.member(1)];
    await first.stop();
    const url = `https://127.0.0.1:${first.options.peerPort}`;
    const args = ['--peer-auto-tls', `--listen-peer-urls=${url}`, `--initial-advertise-peer-urls=${url}`];
    const secure = respawn(cluster, first, { args });
    expect(await awaitAdvice(secure, 'peerUrlsDiffer')).toContain('enable-tls.md');
    let report = '';
    await until(
      'doctor to name the scheme',
      async () => (report = await tsetcd(other, 'doctor')).includes('requires TLS'),
      60_000,
    );
    expect(await tsetcd(other, ...findUpdateCommand(report))).toContain('updated');
    await until('the peers to connect', async () => !(await tsetcd(other, 'doctor')).includes('member update'), 60_000);
    await cluster.remove();
  },
);

it.concurrent('the log and `lock --try` name an expired certificate', slow, async ({ expect }) => {
  const ca = new TestCA(scratch().dir);
  const { cert, key } = ca.issue('member', { san: 'IP:127.0.0.1', days: -1 });
  const [clientPort = 0, port = 0] = await freePorts(2);
  const url = `https://127.0.0.1:${port}`;
  const args = [
    `--listen-client-urls=http://127.0.0.1:${clientPort},${url}`,
    `--cert-file=${cert}`,
    `--key-file=${key}`,
  ];
  const member = await startSingleMember({ clientPort, args });
  const lock = run(launcher, [program, 'lock', '--try', `--endpoints=${url}`, `--cacert=${ca.ca}`, 'job', 'true']);
  expect(await awaitAdvice(member, 'certificateExpired')).toContain('rotate-certificates.md');
  expect((await lock).stderr).toContain('has expired');
  await member.remove();
});
