// Tests the `tsetcd server` process: signals, exit statuses, start-up errors and logging.
import { spawn, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { etcdServerVersion } from '../../src/base/version.ts';
import { connect, rpc } from '../../src/client/index.ts';
import { parseFailure, jsonErrors } from '../support/error-reason.ts';
import { command, freePorts, httpGet, startSingleMember, program, run, scratch } from '../support/member.ts';
import { until } from '../support/wait.mjs';

const [file = '', ...script] = command;
/** Windows cannot send signals, so no test can shut a member down gracefully there. */
const isWindows = process.platform === 'win32';

type One = Awaited<ReturnType<typeof startSingleMember>>;

/** Runs the server until it exits. Use it for starts that must fail. */
const refused = async (
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<{ code: number | null; stderr: string }> => {
  const [client, peer] = await freePorts(2);
  const urls = args.includes('--listen-client-urls')
    ? []
    : [
        `--listen-client-urls=http://127.0.0.1:${client}`,
        `--advertise-client-urls=http://127.0.0.1:${client}`,
        `--listen-peer-urls=http://127.0.0.1:${peer}`,
      ];
  const r = spawnSync(file, [...script, 'server', ...urls, ...args], {
    encoding: 'utf8',
    timeout: 20_000,
    env: { ...process.env, ...env },
  });
  return { code: r.status, stderr: r.stderr };
};

const lastMessage = (stderr: string): { level: string; msg: string; error: string } =>
  JSON.parse(stderr.trim().split('\n').at(-1)!) as { level: string; msg: string; error: string };

it('the built program reports the reason code of an error thrown in another bundle', async () => {
  const { dir, remove } = scratch();
  const missing = join(dir, 'missing');
  const result = await run(file, [...script, jsonErrors, 'backup', 'list', '--from', missing]);
  remove();
  expect(parseFailure(result)).toMatchObject({ reason: 'backupLocationNotFound' });
});

describe('`tsetcd server` start-up failure', () => {
  const s = scratch();

  it('exits with status 2 and a --help hint for an unknown flag, and 1 for invalid values', async () => {
    const bad = await refused(['--bogus']);
    expect(bad.code).toBe(2);
    expect(bad.stderr).toContain("flag provided but not defined: -bogus\nRun 'tsetcd server --help'");
    const values = await refused(['--election-timeout=200']);
    expect(values.code).toBe(1);
    expect(lastMessage(values.stderr)).toMatchObject({ msg: 'failed to verify flags' });
    const clash = await refused(['--name=a'], { ETCD_NAME: 'a' });
    expect(clash.code).toBe(1);
    expect(lastMessage(clash.stderr)).toMatchObject({
      level: 'fatal',
      msg: expect.stringContaining('conflicting environment variable'),
    });
  });

  it('reports an unreadable or invalid config file given by flag or environment variable', async () => {
    const bad = join(s.dir, 'bad.yml');
    writeFileSync(bad, 'election-timeout: 200\n');
    for (const [path, why] of [
      [join(s.dir, 'none.yml'), `open ${join(s.dir, 'none.yml')}: no such file or directory`],
      [s.dir, `read ${s.dir}: is a directory`],
      [bad, 'failed to verify flags'],
    ] as const)
      for (const r of [
        await refused([`--config-file=${path}`]),
        await refused(['-config-file', path]),
        await refused([], { ETCD_CONFIG_FILE: path }),
      ]) {
        expect(r.code).toBe(1);
        // The log is JSON, which escapes the backslashes of a Windows path.
        expect(r.stderr).toContain(JSON.stringify(why).slice(1, -1));
      }
  });

  it('touches no data when the port is taken', async () => {
    const [client, peer] = await freePorts(2);
    const { createServer } = await import('node:net');
    const holder = createServer();
    await new Promise<void>((resolve) => holder.listen(client, '127.0.0.1', resolve));
    const dir = join(s.dir, 'port');
    const r = await refused([
      `--data-dir=${dir}`,
      '--listen-client-urls',
      `http://127.0.0.1:${client}`,
      `--advertise-client-urls=http://127.0.0.1:${client}`,
      `--listen-peer-urls=http://127.0.0.1:${peer}`,
    ]);
    holder.close();
    expect(r.code).toBe(1);
    expect(lastMessage(r.stderr).error).toBe(`listen tcp 127.0.0.1:${client}: bind: address already in use`);
    expect(() => readFileSync(dir)).toThrow(/ENOENT/);
  });

  it('exits with status 20 and suggests migrate-from-etcd for a foreign bbolt file', async () => {
    const dir = join(s.dir, 'bbolt');
    mkdirSync(join(dir, 'member/snap'), { recursive: true, mode: 0o700 });
    writeFileSync(join(dir, 'member/snap/db'), Buffer.alloc(16384));
    const r = await refused([`--data-dir=${dir}`]);
    expect(r.code).toBe(20);
    expect(lastMessage(r.stderr).error).toContain('migrate-from-etcd');
    expect(readFileSync(join(dir, 'member/snap/db'))).toHaveLength(16384);
  });
});

it('a downgrade lowers the cluster and storage versions, and cancelling it restores them', async () => {
  const member = await startSingleMember();
  const client = connect({ endpoints: [member.endpoint] });
  const version = async (): Promise<unknown> => JSON.parse((await httpGet(`${member.url}/version`)).body);
  const of = (v: string): object => ({ etcdserver: etcdServerVersion, etcdcluster: v, storage: v });
  try {
    await until('the version', async () => JSON.stringify(await version()) === JSON.stringify(of('3.7.0')), 60_000);
    await client.call(rpc.Maintenance.downgrade, { action: 1, version: '3.6.7' });
    await until(
      'the lower version',
      async () => JSON.stringify(await version()) === JSON.stringify(of('3.6.0')),
      60_000,
    );
    expect((await client.status()).downgradeInfo).toMatchObject({ enabled: true, targetVersion: '3.6.0' });
    await client.call(rpc.Maintenance.downgrade, { action: 2 });
    await until(
      'the version again',
      async () => JSON.stringify(await version()) === JSON.stringify(of('3.7.0')),
      60_000,
    );
  } finally {
    client.close();
    await member.remove();
  }
});

it.skipIf(isWindows)('the server imports an etcd data directory automatically when invoked as `etcd`', async () => {
  const s = scratch();
  const link = join(s.dir, 'etcd');
  symlinkSync(program, link);
  const member = await startSingleMember({ link, env: { GODEBUG: 'gctrace=0,http2debug=2' } });
  try {
    const client = connect({ endpoints: [member.endpoint] });
    const { header } = await client.put('k', 'v');
    client.close();
    // With GODEBUG=http2debug=2, the server logs request headers in Go's format.
    expect(member.log).toContain(` http2: decoded hpack field header field ":authority" = "${member.endpoint}"\n`);
    await member.stop();
    // Without tsetcd's own files, the data directory looks like one that etcd wrote.
    const snap = join(member.options.dataDir, 'member/snap');
    rmSync(join(snap, 'db.store'), { recursive: true });
    rmSync(join(snap, 'db.exported'));
    const before = readFileSync(join(snap, 'db'));
    const r = await refused([`--data-dir=${member.options.dataDir}`]);
    expect(r.code).toBe(20);
    expect(readFileSync(join(snap, 'db')).equals(before)).toBe(true);

    await member.start();
    expect(member.log).toContain('"event":"boltFileImported"');
    const again = connect({ endpoints: [member.endpoint] });
    const got = await again.get('k');
    expect(got.kvs.map((kv) => kv.modRevision)).toEqual([header?.revision]);
    again.close();
    // At shutdown, the server writes a database file for etcd again.
    await member.stop();
    expect(readFileSync(join(snap, 'db')).length).toBeGreaterThan(0);
  } finally {
    await member.remove();
    s.remove();
  }
});

it('the server starts from a config file with two client ports and two log outputs', async () => {
  const s = scratch();
  const [first, second, peer] = await freePorts(3);
  const log = join(s.dir, 'log.txt');
  writeFileSync(
    join(s.dir, 'c.yml'),
    `name: cfg
data-dir: ${join(s.dir, 'd')}
listen-client-urls: http://127.0.0.1:${first},http://127.0.0.1:${second}
advertise-client-urls: http://127.0.0.1:${first}
listen-peer-urls: http://127.0.0.1:${peer}
unsafe-no-fsync: true
log-outputs: [stdout, ${log}]
log-format: console
snapshot-count: 5
`,
  );
  const child = spawn(file, [...script, 'server', '--config-file', join(s.dir, 'c.yml'), '--name', 'ignored'], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  let printed = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (printed += text));
  try {
    await until('the member', () =>
      httpGet(`http://127.0.0.1:${second}/health`).then(
        (r) => r.status === 200,
        () => false,
      ),
    );
    const client = connect({ endpoints: [`127.0.0.1:${first}`] });
    for (let i = 0; i < 30; i++) await client.put('k', String(i));
    await client.close();
    await until('a raft snapshot', () => readFileSync(log, 'utf8').includes('saved snapshot to disk'));
    const text = readFileSync(log, 'utf8');
    expect(text).toMatch(/\tinfo\t[^\t]+\tready to serve client requests\n/);
    await until('the same lines on both', () => printed.startsWith(text));
  } finally {
    child.kill('SIGKILL');
    s.remove();
  }
});

describe('a member', () => {
  let member: One;
  const s = scratch();
  beforeAll(async () => {
    member = await startSingleMember({});
    const client = connect({ endpoints: [member.endpoint] });
    for (let i = 0; i < 20; i++) await client.put(`k${i}`, 'v');
    await client.close();
  });

  it('answers probes, version and metrics', async () => {
    expect(await httpGet(`http://${member.endpoint}/health`)).toEqual({
      status: 200,
      body: '{"health":"true","reason":""}',
    });
    expect((await httpGet(`http://${member.endpoint}/livez?verbose`)).body).toBe('[+]serializable_read ok\nok\n');
    const ready = await httpGet(`http://${member.endpoint}/readyz?verbose`);
    for (const check of ['data_corruption', 'serializable_read', 'linearizable_read', 'non_learner'])
      expect(ready.body).toContain(`[+]${check} ok\n`);
    expect((await httpGet(`http://${member.endpoint}/readyz/nope`)).status).toBe(404);
    expect(JSON.parse((await httpGet(`http://${member.endpoint}/version`)).body)).toEqual({
      etcdserver: etcdServerVersion,
      etcdcluster: '3.7.0',
      storage: '3.7.0',
    });
    const metrics = (await httpGet(`http://${member.endpoint}/metrics`)).body;
    expect(metrics).toMatch(/^etcd_mvcc_put_total 20$/m);
    expect(metrics).toMatch(/^etcd_server_apply_duration_seconds_count\{op="Put",success="true",version="v3"\} 20$/m);
    expect(metrics).toMatch(
      /^grpc_server_handled_total\{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"\} 20$/m,
    );
    expect((await httpGet(`http://${member.endpoint}/nope`)).body).toBe('404 page not found\n');
  });

  it('keeps a second process off its data directory', async () => {
    const r = await refused([`--data-dir=${member.options.dataDir}`]);
    expect(r.code).toBe(1);
    expect(lastMessage(r.stderr)).toMatchObject({ reason: 'dataDirInUse' });
  });

  it.skipIf(isWindows).each([
    ['SIGTERM', 'terminated'],
    ['SIGINT', 'interrupt'],
  ] as const)('shuts down gracefully on %s and exits with that signal', async (signal, word) => {
    member.child!.kill(signal);
    expect(await member.exit).toEqual({ code: null, signal });
    const log = readFileSync(member.logFile, 'utf8').trim().split('\n');
    expect(JSON.parse(log.at(-1)!)).toMatchObject({ level: 'info', msg: 'closed etcd server' });
    expect(log.some((l) => l.includes(`"msg":"received signal; shutting down","signal":"${word}"`))).toBe(true);
    for (const line of log)
      expect(JSON.parse(line)).toMatchObject({
        level: expect.any(String),
        ts: expect.any(String),
        caller: expect.any(String),
      });
    await member.start();
  });

  it('exits with status 20 on corrupt data and reports its location', async () => {
    await member.stop();
    const damaged = join(s.dir, 'damaged');
    cpSync(member.options.dataDir, damaged, { recursive: true });
    const wal = join(damaged, 'member/wal/0000000000000000-0000000000000000.wal');
    const bytes = readFileSync(wal);
    bytes[300]! ^= 1;
    writeFileSync(wal, bytes);
    const r = await refused([`--data-dir=${damaged}`]);
    expect(r.code).toBe(20);
    expect(lastMessage(r.stderr)).toMatchObject({
      level: 'fatal',
      error: expect.stringMatching(/\.wal, offset \d+, record \d+/),
    });

    const short = join(s.dir, 'short');
    cpSync(member.options.dataDir, short, { recursive: true });
    rmSync(join(short, 'member/wal'), { recursive: true });
    const gone = await refused([`--data-dir=${short}`]);
    expect(gone.code).toBe(20);
    expect(lastMessage(gone.stderr).error).toContain('acknowledged writes would be lost');
    await member.start();
  });
});
