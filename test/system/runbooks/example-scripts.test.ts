// Runs the scripting guide's script and those of examples/runbooks on three members, also when a step fails.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { AlarmRequest_AlarmAction, AlarmType } from '../../../src/api/gen/etcdserverpb.ts';
import { Maintenance } from '../../../src/api/gen/methods.ts';
import { lastingLeader, ProcessCluster } from '../../support/cluster.ts';
import { program, repoRoot, run, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { readCodeBlocks } from '../docs/page.ts';

const examples = join(repoRoot, 'examples/runbooks');
const guideScript = readCodeBlocks('docs/guides/scripting.md')
  .find(({ lines }) => lines[0]?.startsWith('tsetcd lock locks/release'))
  .lines.join('\n');
const { dir } = scratch();
let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args: [lastingLeader] });
  symlinkSync(program, join(dir, 'tsetcd'));
});

const bash = (script: string) =>
  run('bash', ['-c', script], {
    cwd: dir,
    env: {
      PATH: `${dir}:${examples}:${process.env['PATH']}`,
      ETCDCTL_ENDPOINTS: cluster.members.map(({ endpoint }) => endpoint).join(','),
    },
  });
const read = async (prefix: string) => (await bash(`tsetcd get ${prefix} --prefix`)).stdout;

async function stopDuringTest(member): Promise<void> {
  await member.stop('SIGTERM');
  onTestFinished(async () => {
    member.spawn();
    await member.ready();
  });
}

it.skipIf(spawnSync('shellcheck', ['--version']).status !== 0)('shellcheck accepts the scripts', async () => {
  const result = await run('shellcheck', ['--shell=bash', '-', ...readdirSync(examples)], {
    cwd: examples,
    stdin: guideScript,
  });
  expect(result).toMatchObject({ code: 0, stdout: '' });
});

it("the scripting guide's script writes both keys, or fails and writes neither", async () => {
  await bash('tsetcd put app/version 1.0; tsetcd put app/frozen yes');
  expect(await bash(guideScript)).toMatchObject({
    code: 1,
    stdout: 'FAILURE\n',
    stderr: expect.stringContaining('app/frozen'),
  });
  await bash('tsetcd del app/frozen');
  expect(await bash(guideScript)).toMatchObject({
    code: 0,
    stdout: 'SUCCESS\n\nOK\n\nOK\napp/previous\n1.0\napp/version\n2.0\n',
  });
});

it("the scripting guide's script saves any value exactly, also when it is run twice", async () => {
  const value = Buffer.from('{"tag":"1.0"} \\ $x\0\xff\n\n', 'latin1');
  const client = cluster.client(cluster.member(0));
  await client.put('app/version', value);
  for (const _ of [1, 2]) expect(await bash(guideScript)).toMatchObject({ code: 0 });
  expect(Buffer.from((await client.getOne('app/previous')).value)).toEqual(value);
  await client.delete('app/version');
  expect(await bash(guideScript)).toMatchObject({ code: 0, stdout: expect.stringContaining('SUCCESS') });
});

describe('deploy.sh', () => {
  const deployed = 'shop/db/host\na\nshop/port\n80\n';
  beforeAll(() => {
    writeFileSync(join(dir, 'first.yml'), 'db: {host: a}\nport: 80\n');
    writeFileSync(join(dir, 'second.yml'), 'db: {host: b, user: u}\n');
  });

  it('deploys a file while it holds the lock', async () => {
    expect(await bash(`deploy.sh shop/ first.yml sh -c '! tsetcd lock locks/deploy --try true'`)).toMatchObject({
      code: 0,
    });
    expect(await read('shop/')).toBe(deployed);
  });

  it.each([
    { step: 'the check', line: 'deploy.sh shop/ second.yml false', says: 'Reverting revision' },
    { step: 'the limit on deletions', line: 'MAX_DELETES=0 deploy.sh shop/ second.yml true', says: '--max-deletes' },
  ])('leaves the earlier keys and no lock when $step fails', async ({ line, says }) => {
    expect(await bash(line)).toMatchObject({ code: 1, stderr: expect.stringContaining(says) });
    expect(await read('shop/')).toBe(deployed);
    expect(await read('locks/')).toBe('');
  });

  it("deploys only what was reviewed, and its undo keeps another owner's keys and a later change", async () => {
    const deploy = (line: string) => bash(`export EXCEPT_PREFIX=shop/canary/; ${line}`);
    await bash('tsetcd put shop/canary/weight 5');
    const review = await deploy('deploy.sh --review shop/ second.yml');
    expect(review).toMatchObject({ code: 0, stdout: expect.stringContaining('~ shop/db/host\n    - a\n    + b\n') });
    const [, id] = /--if-plan (\w+)/.exec(review.stdout);
    expect(await deploy(`IF_PLAN=${id} deploy.sh shop/ first.yml true`)).toMatchObject({ code: 1, stdout: '' });
    const check = `sh -c 'tsetcd get shop/db/user; tsetcd put shop/fix 1; false'`;
    expect(await deploy(`IF_PLAN=${id} deploy.sh shop/ second.yml ${check}`)).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('shop/db/user\nu\n'),
    });
    expect(await read('shop/')).toBe('shop/canary/weight\n5\nshop/db/host\na\nshop/fix\n1\nshop/port\n80\n');
  });
});

describe('rolling-maintenance.sh', { timeout: 180_000 }, () => {
  const request = join(dir, 'request');
  /** A command that asks the test to maintain its member, and waits for that. */
  const delegate = `sh -c 'printf %s "$MEMBER_NAME" >r; mv r request; while [ -e request ]; do sleep 0.1; done'`;
  async function awaitRequest() {
    await until('a request', () => existsSync(request), 60_000);
    return cluster.members.find(({ options }) => options.name === readFileSync(request, 'utf8'));
  }

  it('restarts each member as a follower, and the former leader last', async () => {
    const leader = await cluster.leader();
    const script = bash(`rolling-maintenance.sh ${delegate}`);
    const names = [];
    while (names.length < 3) {
      const member = await awaitRequest();
      expect((await cluster.leader()).endpoint).not.toBe(member.endpoint);
      names.push(member.options.name);
      await member.stop('SIGTERM');
      rmSync(request);
      member.spawn();
      await member.ready();
    }
    expect(await script).toMatchObject({ code: 0 });
    expect(names.toSorted()).toEqual(['m0', 'm1', 'm2']);
    expect(names.at(-1)).toBe(leader.options.name);
  });

  it('stops at the first command that fails', async () => {
    expect(await bash('rolling-maintenance.sh false')).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^Maintaining m\d\n$/),
    });
  });

  it('touches no other member while one stays down, also in a second run', async () => {
    const script = bash(`WAIT_SECONDS=0 rolling-maintenance.sh ${delegate}`);
    await stopDuringTest(await awaitRequest());
    rmSync(request);
    expect(await script).toMatchObject({ code: 1, stdout: expect.stringMatching(/^Maintaining m\d\n$/) });
    expect(await bash('WAIT_SECONDS=0 rolling-maintenance.sh true')).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('not healthy'),
    });
  });
});

describe('verified-snapshot.sh', () => {
  it('skips a member that is down', async () => {
    const [first] = await cluster.client(cluster.member(0)).members();
    await stopDuringTest(cluster.members.find(({ options }) => options.name === first.name));
    expect(await bash('verified-snapshot.sh good.db')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('Skipped'),
    });
    expect(await bash('tsetcd util snapshot status good.db')).toMatchObject({ code: 0 });
  });

  it('keeps the earlier file if the new snapshot is corrupt', async () => {
    writeFileSync(join(dir, 'kept.db'), 'earlier');
    const corrupting =
      'tsetcd() { command tsetcd "$@" || return; [ "$2" != save ] || printf corrupt | dd of="$3" seek=20 conv=notrunc; }';
    expect(await bash(`${corrupting}; export -f tsetcd; verified-snapshot.sh kept.db`)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('sha256'),
    });
    expect(readFileSync(join(dir, 'kept.db'), 'utf8')).toBe('earlier');
    expect(readdirSync(dir).filter((name) => name.startsWith('kept'))).toEqual(['kept.db']);
  });
});

describe('the scripts', { timeout: 180_000 }, () => {
  const maintain = `rolling-maintenance.sh sh -c 'test -n "$ETCDCTL_ENDPOINTS" && tsetcd get a --endpoints "$MEMBER_URL"'`;

  it('maintain a cluster that has no space left', async () => {
    const client = cluster.client(cluster.member(0));
    const [{ ID: memberID }] = await client.members();
    await client.call(Maintenance.alarm, {
      action: AlarmRequest_AlarmAction.ACTIVATE,
      alarm: AlarmType.NOSPACE,
      memberID,
    });
    onTestFinished(async () => void (await bash('tsetcd alarm disarm')));
    expect(await bash(maintain)).toMatchObject({ code: 0, stderr: expect.stringContaining('no space left') });
  });

  it.each([
    ['the variable', 'export ETCDCTL_NAMESPACE=team/'],
    [
      'the context',
      `export XDG_CONFIG_HOME=$PWD/team; all=$ETCDCTL_ENDPOINTS; unset ETCDCTL_ENDPOINTS
       tsetcd context add team --endpoints "$all" --namespace team/; tsetcd context use team`,
    ],
  ])("and doctor's remedy work with a namespace in %s", async (_, setting) => {
    const client = cluster.client(cluster.member(0));
    const [{ ID: memberID }] = await client.members();
    await client.put('history', '1');
    const { header } = await client.put('history', '2');
    await client.call(Maintenance.alarm, {
      action: AlarmRequest_AlarmAction.ACTIVATE,
      alarm: AlarmType.NOSPACE,
      memberID,
    });
    onTestFinished(async () => void (await bash('tsetcd alarm disarm')));
    const result = await bash(`set -e; ${setting}; echo 'a: 1' >site.yml
      if tsetcd compaction 1 2>refusal; then exit 9; fi; grep -q "to run it on all keys" refusal
      eval "$(tsetcd doctor | grep -m1 'tsetcd compaction')"
      deploy.sh site/ site.yml true; verified-snapshot.sh team.db; ${maintain}`);
    expect(result, result.stderr).toMatchObject({ code: 0, stderr: expect.not.stringContaining('Error') });
    await expect(client.get('history', { revision: header.revision - 1 })).rejects.toThrow('compacted');
  });

  it('do not pin the current context under a lock of another one', async () => {
    const result = await bash(`export XDG_CONFIG_HOME=$PWD/two; echo 'a: 1' >site.yml
      all=$ETCDCTL_ENDPOINTS; unset ETCDCTL_ENDPOINTS
      for name in staging prod; do tsetcd context add $name --endpoints "$all"; done; tsetcd context use prod
      for line in 'deploy.sh pinned/ site.yml true' 'verified-snapshot.sh pinned.db' 'rolling-maintenance.sh true'; do
        tsetcd --context staging lock locks/deploy -- $line
      done`);
    expect(result.stderr.match(/the tsetcd that started it uses context staging/g), result.stderr).toHaveLength(3);
    expect(await cluster.client(cluster.member(0)).list('pinned/')).toEqual([]);
  });

  it("use the current context's login, without a notice", async () => {
    onTestFinished(async () => void (await bash('tsetcd auth disable --user root:pw')));
    const result = await bash(`set -e; export XDG_CONFIG_HOME=$PWD/home XDG_CACHE_HOME=$PWD/home
      tsetcd user add root:pw; tsetcd auth enable; echo pw >'the password'; echo 'a: 1' >site.yml
      all=$ETCDCTL_ENDPOINTS; unset ETCDCTL_ENDPOINTS
      tsetcd context add prod --endpoints "$all" --user root --password-file 'the password' --protected 2>&1
      tsetcd context use prod; deploy.sh site/ site.yml true; verified-snapshot.sh context.db; ${maintain}`);
    expect(result, result.stderr).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('TSETCD_CONTEXT=prod tsetcd rollback'),
    });
    expect(result.stderr).not.toContain('context prod');
  });
});

describe('rolling-restart.sh', () => {
  /** Restarts four back ends at once, two at a time. Each leaves a file `down.N` until `healthCheck` has passed. */
  const restartAll = (service: string, healthCheck: string) =>
    bash(`mkdir -p ${service} && cd ${service}
      for n in 1 2 3 4; do
        LIMIT=2 rolling-restart.sh ${service} sh -c 'touch down.$0; ls | grep -c down >>counts; ${healthCheck} && rm down.$0' $n &
        callers+=($!)
      done
      for pid in "\${callers[@]}"; do wait $pid && echo restarted; done`);
  const readCounts = (service: string): number[] =>
    readFileSync(join(dir, service, 'counts'), 'utf8')
      .trim()
      .split('\n')
      .map(Number);

  it('restarts every back end with a good release, and leaves no key', async () => {
    expect(await restartAll('good', 'true')).toMatchObject({ stdout: 'restarted\n'.repeat(4), stderr: '' });
    expect(Math.max(...readCounts('good'))).toBeLessThanOrEqual(2);
    expect(await read('restarts/good/')).toBe('');
  });

  it.each([
    ['fails', 'false', 'has failed. To resume'],
    ['dies', 'kill -KILL $PPID; false', 'has not finished. To resume'],
  ])('takes down at most the limit if each restart %s, and resumes as it advises', async (service, check, message) => {
    const { stdout, stderr } = await restartAll(service, check);
    expect({ stdout, stderr }).toEqual({ stdout: '', stderr: expect.stringContaining(message) });
    expect(readCounts(service).length).toBeLessThanOrEqual(2);
    const advice = /run: (.*)/.exec(stderr)![1];
    expect(await bash(`${advice} && rolling-restart.sh ${service} true`)).toMatchObject({ code: 0 });
  });
});
