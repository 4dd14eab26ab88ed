// Tests the commands that run alongside an application, such as `register`.
import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  lstatSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  chownSync,
  readFileSync,
  watch,
  writeFileSync,
} from 'node:fs';
import { runCli } from '../../support/command-line.ts';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect, op, type Client } from '../../../src/client/index.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { command, startSingleMember, type MemberProcess } from '../../support/member.ts';
import { Workspace } from '../../support/sidecar/workspace.ts';
import { until } from '../../support/wait.mjs';

let member: MemberProcess;
let client: Client;
let work: Workspace;
beforeAll(async () => {
  member = await startSingleMember();
  client = connect(member.endpoint);
  atFileEnd(() => client.close());
});
beforeEach(async () => {
  work = new Workspace(member.endpoint);
  await until('the member', () => client.delete('a/', { prefix: true }).catch(() => undefined));
});
const hasKeys = (count: number): Promise<unknown> =>
  until(`${count} keys`, async () => (await client.list('a/')).length === count);

const fileIs = (name: string, text: string): Promise<void> =>
  expect.poll(() => work.read(name), { timeout: 30_000 }).toBe(text);
const render = 'render a/ --min-keys 0 --template-file tmpl --to out';
beforeEach(() => work.write('tmpl', '{{range .kvs}}{{base .key}}={{.value}};{{end}}'));

it.each([
  'lock a --on-lost halt',
  'lock a --limit 0',
  'lock a --kill-mode none',
  'register a',
  'register a host',
  'register a h:1 --as consul',
  'register a h:1 --as dns=',
  'register a h:1 --put x',
  'register a h:1 --check h:1',
  'register a h:1 --fall 0',
  'exec a/ env',
  'exec a/ --settle 2s:1s -- env',
  'render a/ --template-file tmpl --watch',
  'render a/ --template-file tmpl --to tmpl',
  'render a/ --template-file tmpl --to .',
])('`%s` exits with status 128', async (line) => {
  expect(await runCli(line.split(' '), { cwd: work.dir, env: work.env })).toMatchObject({ code: 128 });
});

describe('register', () => {
  it('keeps all keys with one lease, only while the check passes', async () => {
    const job = work.tsetcd('register a h:1 --interval 20ms --put a/x={"b":1,"c":"="} --check-command', 'test -e up');
    await job.waitForOutput('the health check fails');
    expect(await client.list('a/')).toEqual([]);
    work.write('up');
    await hasKeys(2);
    const [first, second] = (await client.get('a/', { prefix: true })).kvs;
    expect(second).toMatchObject({ lease: first!.lease, modRevision: first!.modRevision });
    expect(String(second!.value)).toBe('{"b":1,"c":"="}');
    await client.delete('a/x');
    await hasKeys(2);
    rmSync(work.path('up'));
    await hasKeys(0);
  });

  it('kills a hung check with its descendants', async () => {
    const job = work.tsetcd('register a h:1 --fall 1 --check-timeout 100ms --check-command', 'sleep 200; true');
    await job.waitForOutput('was killed after 100ms');
    expect(await job.stop()).toBe(0);
  });

  it('fails a check that gets an HTTP error', async () => {
    await work.tsetcd(`register a h:1 --fall 1 --check ${member.url}/missing`).waitForOutput('HTTP status 404');
    expect(await client.list('a/')).toEqual([]);
  });

  it('does not delete the key on exit after another instance has taken it over', async () => {
    const old = work.tsetcd('register a h:1');
    await old.waitForOutput('registered');
    await work.tsetcd(`register a h:1 --check tcp://${member.endpoint}`).waitForOutput('registered');
    const before = await client.getOne('a/h:1');
    expect(await old.stop()).toBe(0);
    expect(await client.getOne('a/h:1')).toEqual(before);
  });

  it('fails if the first registration is rejected', async () => {
    expect(await work.tsetcd('register a h:1 --ttl 9999999999 -- sleep 200').exit).toBe(1);
  });
});

describe('render', () => {
  it('preserves file mode and symlinks, and reloads only when the output changes', async () => {
    await client.put('a/x', '');
    work.write('real', 'old');
    chmodSync(work.path('real'), 0o640);
    symlinkSync('real', work.path('out'));
    for (const changed of [true, false]) {
      const job = work.tsetcd(`${render} -w json --check`, 'grep -q x= "$TSETCD_FILE"', '--reload', 'cat out >>log');
      expect(await job.exit).toBe(0);
      expect(JSON.parse(job.output())).toMatchObject({ changed, keys: 1 });
    }
    expect(work.read('log')).toBe('x=;');
    expect(lstatSync(work.path('out')).isSymbolicLink()).toBe(true);
    expect(statSync(work.path('real')).mode & 0o777).toBe(0o640);
  });

  it.each([
    ['exited with status 1', ['--check=false']],
    ['exited with status 2', ['--reload=exit 2']],
    ['was killed', ['--reload=sleep 200; true', '--timeout=50ms']],
    ['--min-keys is 2', ['--min-keys=2']],
    ['cannot decode the value of "a/x"', ['--decode=json']],
    ['there is no field .typo', [], '{{.typo}}'],
  ])('keeps the old file after the error: %s', async (message, flags, template = undefined) => {
    await client.put('a/x', '{');
    work.write('out', 'old');
    if (template !== undefined) work.write('tmpl', template);
    const job = work.tsetcd(render, ...flags);
    expect(await job.exit).toBe(1);
    expect(job.output()).toContain(message);
    expect(work.read('out')).toBe('old');
    expect(readdirSync(work.dir).sort()).toEqual(['out', 'tmpl']);
  });

  it('retries a failed reload, and reloads once for a transaction', async () => {
    work.write('tmpl', '{{.count}};');
    const job = work.tsetcd(`${render} --watch --reload`, 'test -e up && cat out >>log');
    await job.waitForOutput('cannot update out');
    work.write('up');
    await fileIs('log', '0;');
    await client
      .txn()
      .then(...Array.from({ length: 50 }, (_, i) => op.put(`a/${i}`, '')))
      .commit();
    await fileIs('log', '0;50;');
    await client.delete('a/0');
    await fileIs('log', '0;50;49;');
    expect(await job.stop()).toBe(0);
  });

  it('writes the exact bytes of a Latin-1 template and of a binary value', async () => {
    await client.put('a/x', Buffer.from('feed0002', 'hex'));
    writeFileSync(work.path('tmpl'), '\xe9{{getv "x" | base64decode}}', 'latin1');
    expect(await work.tsetcd(render).exit).toBe(0);
    expect(readFileSync(work.path('out'), 'hex')).toBe('e9feed0002');
  });

  it.each([
    ['passed --check', 'old', '--check=true'],
    ['replaced an empty file', '', '--timeout=30s'],
  ])('with --watch, keeps contents that %s after a failed reload', async (_, old, flag) => {
    work.write('tmpl', 'new');
    work.write('out', old);
    await work.tsetcd(`${render} --watch --reload=false ${flag}`).waitForOutput('cannot update');
    expect(work.read('out')).toBe('new');
  });

  const withSetfacl = it.runIf(spawnSync('setfacl', ['--version']).status === 0);
  withSetfacl.for(['-m u:65534:r out', '-dm u:65534:r .'])('keeps the ACL after `setfacl %s`', async (args) => {
    writeFileSync(work.path('out'), 'old', { mode: args.endsWith('out') ? 0o600 : 0o640 });
    execFileSync('setfacl', args.split(' '), { cwd: work.dir });
    const readAcl = (): string => String(spawnSync('getfacl', [work.path('out')]).stdout);
    const acl = readAcl();
    expect(await work.tsetcd(render).exit).toBe(0);
    expect({ acl: readAcl(), text: work.read('out') }).toEqual({ acl, text: '' });
  });

  it.skipIf(spawnSync('setpriv', ['--bounding-set=-chown', 'true']).status !== 0)(
    "overwrites another user's writable file",
    async () => {
      work.write('out', 'old');
      chownSync(work.path('out'), 65534, 0);
      expect(await work.start('setpriv', '--bounding-set=-chown', ...command, ...render.split(' ')).exit).toBe(0);
      expect(statSync(work.path('out'))).toMatchObject({ uid: 65534, size: 0 });
    },
  );

  it.skipIf(spawnSync('strace', ['true']).status !== 0)('reloads although the directory cannot be synced', async () => {
    const strace = [
      'strace',
      '-f',
      '--seccomp-bpf',
      '-P',
      work.dir,
      '-e',
      'trace=fsync',
      '-e',
      'inject=fsync:error=EINVAL',
    ];
    expect(await work.start(...strace, ...command, ...render.split(' '), '--reload=echo >log').exit).toBe(0);
    expect(work.read('log')).toBe('\n');
  });

  it('stages a script under a name that `node --check` accepts', async () => {
    expect(await work.tsetcd(`${render}.mjs --check`, `"${process.execPath}" --check "$TSETCD_FILE"`).exit).toBe(0);
  });

  it('without --check, shows no second script to a program that watches the directory', async ({ onTestFinished }) => {
    const names = new Set<string>();
    const watcher = watch(work.dir, (_, name) => names.add(String(name)));
    onTestFinished(() => watcher.close());
    expect(await work.tsetcd(`${render}.mjs`).exit).toBe(0);
    await until('the file to appear', () => names.has('out.mjs'));
    expect([...names].filter((name) => name.endsWith('.mjs'))).toEqual(['out.mjs']);
  });

  it('does not log an undecodable value', async () => {
    await client.put('a/web-admin/password', 'secret');
    const { stderr } = await runCli('render a/web-admin/ --template-file tmpl --decode json'.split(' '), {
      cwd: work.dir,
      env: work.env,
    });
    expect(stderr).toMatch(/cannot decode/);
    expect(stderr).not.toContain('secret');
  });

  it('neither waits for nor kills a daemon that the reload starts', async () => {
    const job = work.tsetcd(`${render} --reload`, 'sleep 200 & echo $! >pid');
    await until('render to exit', () => job.child.exitCode === 0);
    expect(process.kill(Number(work.read('pid')))).toBe(true);
  });

  it.skipIf(spawnSync('unshare', ['-rm', 'true']).status !== 0)('writes a bind-mounted file', async () => {
    await client.put('a/x', '1');
    for (const name of ['real', 'out']) work.write(name, 'longer than the result');
    const job = work.start('unshare', '-rm', 'sh', '-c', `mount --bind real out && "$@" ${render}`, 'sh', ...command);
    expect(await job.exit, job.output()).toBe(0);
    expect(work.read('real')).toBe('x=1;');
  });
});

describe('exec', () => {
  it("passes values to the command's environment without shell expansion", async () => {
    const value = '$(echo x) `y` "\'\né';
    await client.put('a/db/pass-word', value);
    const job = work.tsetcd('exec a/ -- printenv DB_PASS_WORD');
    expect(await job.exit).toBe(0);
    expect(job.output()).toBe(`${value}\n`);
  });

  it('restarts without overlap, and only for valid changes', async () => {
    await client.put('a/x', '1');
    const script = `trap 'sleep 0.2; echo stop $X >>log; exit' TERM; sleep 200 & echo start $X >>log; wait`;
    const job = work.tsetcd('exec a/ --restart --splay 10ms --settle 0s -- sh -c', script);
    await fileIs('log', 'start 1\n');
    await client.put('a/ld/preload', 'x');
    await job.waitForOutput('may not set LD_PRELOAD');
    await client.put('a/x', '\0');
    await job.waitForOutput('keeps its old variables');
    await client.put('a/x', '2');
    await fileIs('log', 'start 1\nstop 1\nstart 2\n');
  });
});

it('sidecar commands report an outage, can start and stop during it, and recover afterwards', async () => {
  await client.put('a/x', '1');
  work.env['ETCDCTL_COMMAND_TIMEOUT'] = '1s';
  const leaving = work.tsetcd('register b h:1 --drain 0s -- sleep 200');
  const renderer = work.tsetcd(`${render} --watch`);
  await leaving.waitForOutput('registered');
  await fileIs('out', 'x=1;');
  await member.stop('SIGKILL');
  const arriving = work.tsetcd('register c h:1 -- sh -c', 'echo ready; sleep 200');
  const program = work.tsetcd('exec a/ --restart -- printenv X');
  expect(await leaving.stop()).toBe(143);
  await arriving.waitForOutput('ready');
  for (const job of [renderer, arriving, program]) await job.waitForOutput('retrying a failed request');
  expect(work.read('out')).toBe('x=1;');
  await member.start();
  await arriving.waitForOutput('registered');
  await renderer.waitForOutput('reconnected');
  expect(await program.exit).toBe(0);
});
