// Tests creating, listing and restoring backups with `tsetcd backup`, against both tsetcd and etcd.
// @module-tag slow
// @module-tag first
// @module-tag long
import { spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../src/client/index.ts';
import {
  freePorts,
  MemberProcess,
  startSingleMember,
  launcher,
  program,
  type RunResult,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { type S3Server, startS3Server } from '../../support/backup/s3.ts';
import { sleep, until } from '../../support/wait.mjs';
import { exitsWith, parseFailure, jsonErrors, withReason } from '../../support/error-reason.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);
const kills = process.env['TSETCD_FULL'] === '1' ? 100 : 8;

/** Matches one output line of `backup run` or `backup list`. */
const row = /^(etcd-\d{8}T\d{6}Z-[0-9a-f]{8}\.db), \S+Z, (\d+), [\d.]+ k?M?B, 3\.\S+, [0-9a-f]+, (true|false)\n$/;

describe.each(kinds)('`tsetcd backup` against %s', { timeout: 120_000 }, (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  const temp = scratch();
  const env = (): Record<string, string> => ({ ETCDCTL_ENDPOINTS: member.endpoint, NO_COLOR: '1', TMPDIR: temp.dir });
  const backup = (...words: string[]): Promise<RunResult> =>
    run(launcher, [program, 'backup', ...words], { cwd: temp.dir, env: env(), timeoutMs: 60_000 });
  const filesIn = (dir: string): string[] => readdirSync(join(temp.dir, dir)).sort();

  beforeAll(async () => {
    member = await startSingleMember({ kind });
    client = connect({ endpoints: [member.endpoint] });
  });
  afterAll(() => client.close());

  /** Restores a backup with these flags, starts a member on the restored data, and returns the value of `key`. */
  async function restored(key: string, ...flags: string[]): Promise<string | undefined> {
    const [clientPort = 0, peerPort = 0] = await freePorts(2);
    const dataDir = join(temp.dir, `restored-${clientPort}`);
    const peer = `http://127.0.0.1:${peerPort}`;
    const made = await backup(
      'restore',
      ...flags,
      `--data-dir=${dataDir}`,
      `--initial-cluster=default=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
    );
    expect(made, made.stderr).toMatchObject({ code: 0 });
    const other = new MemberProcess({ dataDir, clientPort, peerPort });
    try {
      await other.start();
      const reader = connect({ endpoints: [other.endpoint] });
      const value = await reader.getText(key);
      reader.close();
      return value;
    } finally {
      await other.stop('SIGKILL');
    }
  }

  it('makes a backup, lists it and restores it', { tags: ['short'] }, async () => {
    await client.put('k', 'first');
    const made = await backup('run', '--to=plain');
    expect(made, made.stderr).toMatchObject({ code: 0, stderr: '' });
    const [, name = ''] = row.exec(made.stdout) ?? [];
    expect(filesIn('plain')).toEqual([name, name.replace('.db', '.json')]);
    await sleep(5);
    const between = new Date().toISOString();
    await client.put('k', 'second');
    const second = await backup('run', '--to=plain', '-w', 'json');
    const entry = JSON.parse(second.stdout) as { name: string; revision: number };
    expect(entry.revision).toBe((await client.getOne('k'))?.modRevision);
    const list = await backup('list', '--from=plain');
    expect(list.stdout.split('\n').map((l) => l.split(',')[0])).toEqual([entry.name, name, '']);
    expect(await restored('k', '--from=plain')).toBe('second');
    expect(await restored('k', '--from=plain', `--at=${between}`)).toBe('first');
    expect(await restored('k', '--from=plain', `--backup=${name}`)).toBe('first');
    const etcdutl = referenceProgram('etcdutl');
    if (etcdutl !== undefined)
      expect(await run(etcdutl, ['snapshot', 'status', join(temp.dir, 'plain', name)])).toMatchObject({ code: 0 });
  });

  it('takes a differential backup if the server supports it, otherwise a full one', { tags: ['short'] }, async () => {
    await client.put('new', 'first');
    await client.put('gone', 'soon');
    const made = async (): Promise<{ name: string; since?: string }> => {
      const { code, stdout, stderr } = await backup('run', '--to=newer', '--whole-every=1h', '--keep=1h', '-w', 'json');
      expect(code, stderr).toBe(0);
      return JSON.parse(stdout) as { name: string };
    };
    const whole = await made();
    await client.delete('gone');
    const { header } = await client.put('new', 'second');
    await client.compact(header?.revision ?? 0, { physical: true });
    const later = await made();
    expect([whole.since, later.since]).toEqual([undefined, kind === 'etcd' ? undefined : whole.name]);
    expect(filesIn('newer').filter((name) => name.endsWith('.db'))).toHaveLength(kind === 'etcd' ? 1 : 2);
    expect(await restored('new', '--from=newer')).toBe('second');
    expect(await restored('gone', '--from=newer')).toBeUndefined();
  });

  it('encrypts with a key from a file or a command', { tags: ['short'] }, async () => {
    await client.put('secret', 'do not tell');
    writeFileSync(join(temp.dir, 'backup.key'), `${'5a'.repeat(32)}\n`);
    const byFile = '--encryption-key-file=backup.key';
    expect((await backup('run', '--to=sealed', byFile)).stdout).toMatch(/, true\n$/);
    const [name = ''] = filesIn('sealed');
    expect(readFileSync(join(temp.dir, 'sealed', name)).includes('do not tell')).toBe(false);
    expect(await backup('restore', '--from=sealed', '--data-dir=none')).toMatchObject({
      code: 1,
      stderr: `Error: ${name} is encrypted; give --encryption-key-file or --encryption-key-command\n`,
    });
    expect(await restored('secret', '--from=sealed', '--encryption-key-command=cat backup.key')).toBe('do not tell');
    expect(await backup('fetch', 'out.db', '--from=sealed', byFile)).toMatchObject({ code: 0, stdout: '' });
    expect((await run(launcher, [program, 'util', 'snapshot', 'status', join(temp.dir, 'out.db')])).code).toBe(0);
    writeFileSync(join(temp.dir, 'short.key'), 'password');
    expect(await backup('run', '--to=sealed', '--encryption-key-file=short.key')).toMatchObject({ code: 3 });
    expect(parseFailure(await backup('run', '--to=sealed', '--encryption-key-command=exit 3', jsonErrors))).toEqual(
      withReason('keyCommandFailed', 'exit status 3'),
    );
  });

  it('detects a corrupt backup in verify and refuses to restore it', { tags: ['short'] }, async () => {
    for (let i = 0; i < 3; i++) await backup('run', '--to=damaged');
    const names = filesIn('damaged').filter((n) => n.endsWith('.db'));
    const [a = '', b = '', c = ''] = names;
    const file = join(temp.dir, 'damaged', a);
    const bytes = readFileSync(file);
    bytes[5000] = (bytes[5000] as number) ^ 1;
    writeFileSync(file, bytes);
    truncateSync(join(temp.dir, 'damaged', b), 100);
    const seen = await backup('verify', '--from=damaged');
    expect(seen.code).toBe(1);
    expect(seen.stdout.split('\n').sort()).toEqual([
      '',
      `${a}: checksum mismatch: it is corrupt or was altered`,
      expect.stringMatching(`^${b} is 100 bytes long instead of \\d+$`),
      `${c}: sound`,
    ]);
    expect(await backup('verify', c, '--from=damaged')).toMatchObject({ code: 0, stdout: `${c}: sound\n` });
    expect(await backup('restore', '--from=damaged', `--backup=${a}`, '--data-dir=no')).toMatchObject({
      code: 1,
      stdout: '',
    });
    expect(readdirSync(temp.dir)).not.toContain('no');
  });

  it('repeats with --every, prunes with --keep and exits with status 0 on SIGTERM', async () => {
    const child = spawn(launcher, [program, 'backup', 'run', '--to=often', '--every=1s', '--keep=1w'], {
      cwd: temp.dir,
      env: { ...process.env, ...env() },
    });
    let out = '';
    let told = '';
    child.stdout.on('data', (d: Buffer) => (out += d.toString()));
    child.stderr.on('data', (d: Buffer) => (told += d.toString()));
    const code = new Promise((resolve) => child.once('close', resolve));
    await until('three backups', () => told.split('removed 1 old backup\n').length > 2 || /week|Error/.test(told));
    child.kill('SIGTERM');
    expect(await code).toBe(0);
    expect(out.split('\n').length).toBeGreaterThan(3);
    expect(filesIn('often').length).toBeLessThanOrEqual(4);
  });

  it('retries with --every until the member is reachable', async () => {
    const [clientPort = 0, peerPort = 0] = await freePorts(2);
    const later = new MemberProcess({ kind, clientPort, peerPort, dataDir: join(temp.dir, 'later') });
    const words = ['run', '--to=retried', '--every=1s', '--command-timeout=2s', `--endpoints=${later.endpoint}`];
    const child = spawn(launcher, [program, 'backup', ...words], {
      cwd: temp.dir,
      env: { ...process.env, NO_COLOR: '1' },
    });
    let out = '';
    let told = '';
    child.stdout.on('data', (d: Buffer) => (out += d.toString()));
    child.stderr.on('data', (d: Buffer) => (told += d.toString()));
    const code = new Promise((resolve) => child.once('close', resolve));
    try {
      await until('a failure', () => /^\S+Z no backup was made\nError: /.test(told));
      expect(filesIn('retried')).toEqual([]);
      await later.start();
      await until('a backup', () => row.test(out.slice(0, out.indexOf('\n') + 1)));
    } finally {
      child.kill('SIGTERM');
      await later.stop('SIGKILL');
    }
    expect(await code).toBe(0);
  });

  it('reports invalid usage and missing backups with a specific exit status and message', async () => {
    const wrong: readonly (readonly [readonly string[], number, string])[] = [
      [['run'], 1, 'required flag(s) "to" not set'],
      [['run', '--to=no/such'], 6, 'no such file or directory'],
      [['run', '--to=x', '-w', 'protobuf'], 4, 'protobuf not supported'],
      [['restore', '--from=.', '--at=yesterday'], 128, 'not a valid time'],
    ];
    for (const [words, code, text] of wrong) {
      const r = await backup(...words);
      expect([r.code, r.stdout], r.stderr).toEqual([code, '']);
      expect(r.stderr).toContain(text);
    }
    for (const [words, failure] of [
      [['run', '--to=x', '--keep=5'], exitsWith(1, 'invalidRetentionRule', '--keep', '"5"')],
      [['run', '--to=x', '--every=1ms'], exitsWith(128, 'flagOutOfRange', '--every', '1s')],
      [['list', '--from=nowhere'], exitsWith(1, 'backupLocationNotFound', 'nowhere')],
      [['restore', '--from=.'], exitsWith(1, 'noBackups', ' .')],
    ] as const) {
      const r = await backup(...words, jsonErrors);
      expect([parseFailure(r), r.stdout]).toEqual([failure, '']);
    }
  });
});

it('backup run succeeds if at least one endpoint is reachable', { timeout: 60_000 }, async () => {
  const temp = scratch();
  const member = await startSingleMember();
  const [nobody = 0] = await freePorts(1);
  const backup = (endpoints: string): Promise<RunResult> =>
    run(launcher, [program, 'backup', 'run', '--to', temp.dir], { env: { ETCDCTL_ENDPOINTS: endpoints } });
  try {
    expect(await backup(`127.0.0.1:${nobody},${member.endpoint}`)).toMatchObject({ code: 0 });
    expect((await backup(`127.0.0.1:${nobody}`)).code).toBe(1);
    expect(readdirSync(temp.dir)).toHaveLength(2);
  } finally {
    await member.remove();
    temp.remove();
  }
});

describe('`tsetcd backup` with S3', { timeout: 120_000 }, () => {
  const temp = scratch();
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  let s3: S3Server | undefined;
  const backup = (words: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<RunResult> =>
    run(launcher, [program, 'backup', ...words], {
      cwd: temp.dir,
      env: { ...s3?.env, ETCDCTL_ENDPOINTS: member.endpoint, ...env },
      timeoutMs: 60_000,
    });

  beforeAll(async () => {
    s3 = await startS3Server(temp.dir);
    member = await startSingleMember();
    client = connect({ endpoints: [member.endpoint] });
  });
  afterAll(async () => {
    client.close();
    await s3?.remove();
  });

  it.skipIf(referenceProgram('versitygw') === undefined)(
    'uploads, lists and restores small and multipart backups',
    async () => {
      await client.put('k', 'v');
      const small = await backup(['run', '--to=s3://bucket/a b/c/']);
      expect(small, small.stderr).toMatchObject({ code: 0, stderr: '' });
      // Write enough data to need a multipart upload.
      for (let i = 0; i < 40; i++) await client.put(`fill/${i}`, Buffer.alloc(1_000_000, i));
      const large = await backup(['run', '--to=s3://bucket/a b/c', '--keep=1h,2d', '-w', 'json']);
      expect(large, large.stderr).toMatchObject({ code: 0, stderr: 'removed 1 old backup\n' });
      const { name, bytes } = JSON.parse(large.stdout) as { name: string; bytes: number };
      expect(bytes).toBeGreaterThan(40_000_000);
      expect(readdirSync(join(s3?.bucketDir ?? '', 'a b/c')).sort()).toEqual([name, name.replace('.db', '.json')]);
      expect((await backup(['list', '--from=s3://bucket/a b/c'])).stdout).toMatch(new RegExp(`^${name}, .*\\n$`));
      expect(await backup(['verify', '--from=s3://bucket/a b/c'])).toMatchObject({
        code: 0,
        stdout: `${name}: sound\n`,
      });
      const made = await backup(['restore', '--from=s3://bucket/a b/c', '--data-dir=restored']);
      expect(made, made.stderr).toMatchObject({ code: 0 });
      expect(made.stdout).toMatch(`${name} restored to restored, revision 1000000042\n`);
      expect(readdirSync(temp.dir).filter((n) => n.startsWith('tsetcd-backup-'))).toEqual([]);
    },
  );

  it('exits with status 5 on SIGTERM while the service is not responding', async () => {
    const asked: Socket[] = [];
    const silent = createServer((socket) => asked.push(socket.on('error', () => undefined)));
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const endpoint = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
    const env = {
      ...process.env,
      AWS_ACCESS_KEY_ID: 'a',
      AWS_SECRET_ACCESS_KEY: 'b',
      AWS_ENDPOINT_URL: endpoint,
      NO_COLOR: '1',
    };
    const child = spawn(launcher, [program, 'backup', 'run', '--to=s3://bucket', jsonErrors], { env });
    let told = '';
    child.stderr.on('data', (d: Buffer) => (told += d.toString()));
    const code = new Promise((resolve) => child.once('close', resolve));
    await until('a request', () => asked.length > 0);
    child.kill('SIGTERM');
    expect(await code).toBe(5);
    expect(JSON.parse(told)).toMatchObject({ reason: 'backupInterrupted' });
    for (const socket of asked) socket.destroy();
    silent.close();
  });

  it.skipIf(referenceProgram('versitygw') === undefined)(
    'exits with status 1 and the cause when the service rejects a request or is down',
    async () => {
      const list = ['list', '--from=s3://bucket/x'];
      expect(await backup(list)).toMatchObject({ code: 0, stdout: '' });
      const [nobody = 0] = await freePorts(1);
      const wrong: readonly (readonly [readonly string[], Readonly<Record<string, string>>, string])[] = [
        [list, { AWS_SECRET_ACCESS_KEY: 'wrong' }, 's3://bucket/x: SignatureDoesNotMatch'],
        [[...list, jsonErrors], { AWS_ACCESS_KEY_ID: '' }, 's3CredentialsNotFound'],
        [['list', '--from=s3://no-such-bucket'], {}, 's3://no-such-bucket: NoSuchBucket'],
        [['run', '--to=s3://no-such-bucket'], {}, 'NoSuchBucket'],
        [['list', '--from=s3://', jsonErrors], {}, 'bucketNotSpecified'],
        [
          [...list, `--s3-endpoint=http://127.0.0.1:${nobody}`],
          {},
          `http://127.0.0.1:${nobody} does not answer: connect ECONNREFUSED`,
        ],
      ];
      for (const [words, env, text] of wrong) {
        const r = await backup(words, env);
        expect([r.code, r.stdout], r.stderr).toEqual([1, '']);
        expect(r.stderr).toContain(text);
      }
    },
  );
});

const places = ['a folder', 'a bucket'].filter(
  (kind) => kind === 'a folder' || referenceProgram('versitygw') !== undefined,
);

it.each(places)(
  `backup lists only complete backups in %s after ${kills} runs were killed`,
  { timeout: 90_000 + kills * 10_000 },
  async (kind) => {
    const temp = scratch();
    const s3 = kind === 'a bucket' ? await startS3Server(temp.dir) : undefined;
    const member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    const dir = s3 === undefined ? join(temp.dir, 'backups') : join(s3.bucketDir, 'backups');
    const to = s3 === undefined ? dir : 's3://bucket/backups';
    const key = join(temp.dir, 'key');
    writeFileSync(key, 'k'.repeat(32));
    const env = { ...s3?.env, ETCDCTL_ENDPOINTS: member.endpoint, TMPDIR: temp.dir };
    const backup = (...words: string[]): Promise<RunResult> =>
      run(launcher, [program, 'backup', ...words], { env, timeoutMs: 60_000 + kills * 2000 });
    // A backup process that writes no heartbeat for this long counts as dead. Ten seconds leaves a margin for slow
    // machines.
    const silence = '--silence=10s';
    try {
      for (let i = 0; i < 40; i++) await client.put(`fill/${i}`, Buffer.alloc(500_000, i));
      const began = Date.now();
      const first = await backup('run', '--to', to);
      expect(first, first.stderr).toMatchObject({ code: 0 });
      const wholeMs = Date.now() - began;
      for (let i = 0; i < kills; i++) {
        await client.put('killed', String(i));
        const words = [
          program,
          'backup',
          'run',
          '--to',
          to,
          silence,
          ...(i % 2 === 0 ? [] : ['--encryption-key-file', key]),
        ];
        if (i % 4 > 1) words.push('--whole-every=1h');
        const child = spawn(launcher, words, { env: { ...process.env, ...env }, stdio: 'ignore' });
        const ended = new Promise((resolve) => child.once('close', resolve));
        // Kill the backup after a random delay of up to 1.2 times its normal duration, so that some backups finish.
        const timer = setTimeout(() => child.kill('SIGKILL'), Math.random() * wholeMs * 1.2);
        await ended;
        clearTimeout(timer);
      }
      const list = await backup('list', '--from', to);
      expect(list.stderr.replace(/^.* is a differential backup: .*\n/gm, '')).toBe('');
      const names = list.stdout.match(/^[^,]+/gm) ?? [];
      const keys = ['--encryption-key-file', key, '--allow-unencrypted'];
      const seen = await backup('verify', '--from', to, ...keys);
      expect(seen.stdout).toBe(names.map((name) => `${name}: sound\n`).join(''));
      for (const name of names) {
        const dataDir = join(temp.dir, 'restored');
        const made = await backup('restore', '--from', to, '--backup', name, ...keys, '--data-dir', dataDir);
        expect(made, made.stderr).toMatchObject({ code: 0 });
        rmSync(dataDir, { recursive: true });
      }
      // Once the killed processes' heartbeats have expired, the next backup deletes their leftover files.
      await until(
        'nothing but whole backups',
        async () => {
          await sleep(500);
          // A backup can be aborted if the machine stalls for several seconds, so retry on failure.
          if ((await backup('run', '--to', to, silence, '--keep=1y')).code !== 0) return false;
          const { entries, uploads } = leftIn(dir);
          return entries.length === 2 && uploads === 0;
        },
        60_000,
      );
    } finally {
      client.close();
      await member.remove();
      await s3?.remove();
      temp.remove();
    }
  },
);

/** Returns the files in the backup location, and the number of unfinished multipart uploads. */
function leftIn(dir: string): { entries: string[]; uploads: number } {
  const begun = join(dir, '../.sgwtmp/multipart');
  return { entries: readdirSync(dir), uploads: existsSync(begun) ? readdirSync(begun).length : 0 };
}
