// Tests that the files in `deploy/` and `npm run cluster` work unmodified.
import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { serverFlagTable } from '../../../src/server/config/flag-table.ts';
import { freePorts, MemberProcess, launcher, program, run, scratch, repoRoot } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 180_000 });

const temp = scratch();
const has = (tool: string, ...args: string[]): boolean => spawnSync(tool, args).status === 0;
const deploy = (name: string): string => readFileSync(join(repoRoot, 'deploy', name), 'utf8');

it.runIf(has('systemd-notify', '--version') && has('python3', '--version'))(
  'a member notifies systemd when it is ready',
  async () => {
    const socket = join(temp.dir, 'notify');
    // Node has no unix datagram sockets, so a Python script listens in place of systemd.
    const listener = spawn('python3', [
      '-c',
      'import socket,sys\ns=socket.socket(socket.AF_UNIX,socket.SOCK_DGRAM)\ns.bind(sys.argv[1])\nprint("bound",flush=True)\n' +
        'while True:\n  print(repr(s.recv(4096).decode()),flush=True)',
      socket,
    ]);
    let heard = '';
    listener.stdout.setEncoding('utf8').on('data', (d: string) => (heard += d));
    const [clientPort = 0, peerPort = 0] = await freePorts(2);
    const member = new MemberProcess({
      dataDir: join(temp.dir, 'notified'),
      clientPort,
      peerPort,
      env: { NOTIFY_SOCKET: socket },
    });
    try {
      await until('the listener', () => heard.includes('bound'));
      await member.start();
      await until('READY=1', () => heard.includes('READY=1'));
      expect(heard).toContain(`MAINPID=${member.pid}`);
      await until('a line in the log', () => member.log.includes('successfully notified init daemon'));
    } finally {
      listener.kill('SIGKILL');
      await member.stop('SIGKILL');
    }
  },
);

it.each(['tsetcd.service', 'tsetcd-backup.service', 'tsetcd-mirror.service'])(
  'deploy/%s is a valid systemd unit',
  async (name) => {
    const unit = deploy(name);
    expect(unit.includes('Type=notify')).toBe(name === 'tsetcd.service');
    if (!has('systemd-analyze', '--version')) return;
    const dir = join(temp.dir, `${name}.units`);
    mkdirSync(dir);
    const path = join(dir, name);
    // Adapt the unit, because this machine has neither the installed program nor the service user.
    const here = unit.replace('/usr/local/bin/tsetcd', program).replace(/^(User|Group)=.*\n/gm, '');
    writeFileSync(path, here);
    const r = await run('systemd-analyze', ['verify', path], { env: { SYSTEMD_UNIT_PATH: `${dir}:` } });
    expect([r.code, r.stderr]).toEqual([0, '']);
  },
);

it('deploy/etcd.conf.yml starts a member and has only known keys', async () => {
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const text = deploy('etcd.conf.yml')
    .replaceAll(':2379', `:${clientPort}`)
    .replaceAll(':2380', `:${peerPort}`)
    .replace('/var/lib/tsetcd/data', join(temp.dir, 'configured'));
  const file = join(temp.dir, 'etcd.conf.yml');
  writeFileSync(file, text);
  const child = spawn(launcher, [program, 'server', '--config-file', file], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let said = '';
  child.stderr.setEncoding('utf8').on('data', (d: string) => (said += d));
  const exit = new Promise((resolve) => child.once('exit', resolve));
  try {
    await until('the member to serve', async () => {
      if (child.exitCode !== null) throw new Error(said);
      return (
        (await run(launcher, [program, '--endpoints', `127.0.0.1:${clientPort}`, 'endpoint', 'health'])).code === 0
      );
    });
  } finally {
    child.kill('SIGKILL');
    await exit;
  }
  // The commented-out example settings must be valid too.
  const whole = parse(text.replace(/^# (?=[a-z-]+-transport-security:|  [a-z]|listen-metrics-urls:)/gm, '')) as Record<
    string,
    unknown
  >;
  const known = new Set(serverFlagTable.map((flag) => flag.key));
  const keys = Object.entries(whole).flatMap(([key, value]) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.keys(value).map((inner) => `${key}.${inner}`)
      : [key],
  );
  expect(keys).toContain('peer-transport-security.client-cert-auth');
  expect(keys).toContain('listen-metrics-urls');
  expect(keys.filter((key) => !known.has(key))).toEqual([]);
});

// Tests of the built images are in test/system/containers.
it.each([
  ['amd64', 'x64'],
  ['arm64', 'arm64'],
])('the Dockerfile installs the %s executable under each command name', (architecture, suffix) => {
  const dockerfile = readFileSync(join(repoRoot, 'Dockerfile'), 'utf8');
  // TARGETARCH must have no default, which BuildKit would use instead of the target platform.
  expect(dockerfile).toMatch(/^ARG TARGETARCH$/m);
  const [, script = ''] = /^RUN (case [^]*?[^\\])$/m.exec(dockerfile) ?? [];
  const cwd = join(temp.dir, architecture);
  // Create placeholders for the output of scripts/package/package.mjs.
  for (const dir of ['packages', 'dist']) mkdirSync(join(cwd, dir), { recursive: true });
  for (const file of [
    'packages/tsetcd-linux-x64',
    'packages/tsetcd-linux-arm64',
    'LICENSE',
    'dist/LICENSES.txt',
    'packages/sbom.cdx.json',
  ])
    writeFileSync(join(cwd, file), file);
  const here = `node() { :; }; ${script.replaceAll('/out/', 'out/')}`;
  const env = { ...process.env, TARGETARCH: architecture };
  expect(spawnSync('sh', ['-c', here], { cwd, env, encoding: 'utf8' })).toMatchObject({ status: 0, stderr: '' });
  for (const name of ['tsetcd', 'etcd', 'etcdctl', 'etcdutl'])
    expect(readFileSync(join(cwd, 'out/program/bin', name), 'utf8')).toBe(`packages/tsetcd-linux-${suffix}`);
});

it('npm run cluster starts three members and a proxy, and prints how to connect', async () => {
  const base = await until('seven ports in a row', async () => {
    const first = 10_000 + Math.floor(Math.random() * 20_000);
    return (await freeRow(first, 7)) ? first : undefined;
  });
  const args = [
    join(repoRoot, 'scripts/run.mjs'),
    'cluster',
    '--port',
    String(base),
    '--dir',
    join(temp.dir, 'cluster'),
  ];
  const child = spawn(process.execPath, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    cwd: temp.dir,
    env: { ...process.env, INIT_CWD: '' },
  });
  let said = '';
  child.stdout.setEncoding('utf8').on('data', (d: string) => (said += d));
  child.stderr.setEncoding('utf8').on('data', (d: string) => (said += d));
  const exit = new Promise<number | null>((resolve) => child.once('exit', (code) => resolve(code)));
  try {
    await until('the cluster', () => said.includes('Ctrl-C stops all of them') || child.exitCode !== null, 120_000);
    expect(said).toContain('3 members and a proxy serve');
    const ctl = (...more: string[]) =>
      run(launcher, [program, ...more], {
        env: { ETCDCTL_ENDPOINTS: /export ETCDCTL_ENDPOINTS=(\S+)/.exec(said)?.[1] },
      });
    expect((await ctl('put', 'greeting', 'hello')).stdout).toBe('OK\n');
    const through = await run(launcher, [program, 'get', 'greeting'], {
      env: { ETCDCTL_ENDPOINTS: `127.0.0.1:${base + 6}` },
    });
    expect(through.stdout, through.stderr).toBe('greeting\nhello\n');
    expect((await ctl('member', 'list')).stdout.split('\n').filter((l) => l.includes('started')).length).toBe(3);
  } finally {
    child.kill('SIGTERM');
    expect(await exit).toBe(143);
  }
});

async function freeRow(first: number, n: number): Promise<boolean> {
  const { createServer } = await import('node:net');
  const servers = [];
  try {
    for (let i = 0; i < n; i++) {
      const server = createServer();
      await new Promise<void>((resolve, reject) => {
        server.once('error', reject);
        server.listen(first + i, '127.0.0.1', resolve);
      });
      servers.push(server);
    }
    return true;
  } catch {
    return false;
  } finally {
    await Promise.all(servers.map((s) => new Promise((resolve) => s.close(resolve))));
  }
}
