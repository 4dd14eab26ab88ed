// Tests differential backups. After any writes, deletes and compactions, a differential backup combined with its full
// backup must equal a snapshot.
import { createHash } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { KV, Lease, Maintenance } from '../../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { DirectoryStorage } from '../../../../src/backup/storage/directory-storage.ts';
import { openSnapshotAsStore } from '../../../../src/backup/restore/store-snapshot.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { bucketNames } from '../../../../src/store/backend.ts';
import type { StoreContent } from '../../../../src/store/bbolt/bolt-store.ts';
import { runCli, CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { random } from '../../../support/random.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

const disk = new RealDisk();
const temp = scratch();
const at = (name: string): string => join(temp.dir, name);
let cli: CliFixture;
let folder: string;
let count = 0;
beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(() => {
  folder = at(`place-${count++}`);
});

interface Made {
  readonly name: string;
  readonly revision: number;
  readonly bytes: number;
  readonly since?: string;
}

async function run(...words: string[]): Promise<Made> {
  const { code, stdout, stderr } = await cli.run([
    'backup',
    'run',
    `--to=${folder}`,
    '--whole-every=1h',
    '-w',
    'json',
    ...words,
  ]);
  expect({
    code,
    stderr: stderr.replace(/^.* contained no backup, although .*\n|^removed 2 old backups\n/, ''),
  }).toEqual({
    code: 0,
    stderr: '',
  });
  return JSON.parse(stdout) as Made;
}

/**
 * Returns all key versions of a store (`rows`), and the metadata that does not change with each request (`entries`).
 */
function contentOf(store: StoreContent): { rows: string[]; entries: string[] } {
  const rows: string[] = [];
  const scan = store.rows();
  for (let row = scan.next(); row !== undefined; row = scan.next())
    rows.push(`${row.main}.${row.sub} ${row.tombstone} ${Buffer.from(row.value).toString('latin1')}`);
  const entries = bucketNames
    .filter((bucket) => bucket !== 'lease' && bucket !== 'meta')
    .flatMap((bucket) =>
      [...store.walk(bucket)].map(([key, value]) => `${bucket} ${Buffer.from(key).toString('latin1')} ${value.length}`),
    );
  return { rows, entries };
}

function fileContent(name: string): ReturnType<typeof contentOf> {
  const file = disk.open(at(name), { write: false });
  try {
    return contentOf(openSnapshotAsStore(file));
  } finally {
    file.close();
  }
}

const compact = (revision: number): Promise<unknown> =>
  cli.member.client.call(KV.compact, { revision, physical: true });

it(
  'differential backups match a snapshot after random writes, deletes and compactions',
  { timeout: 60_000 },
  async () => {
    const { client } = cli.member;
    const next = random(7);
    const below = (n: number): number => Math.floor(next() * n);
    await run();
    let compacted = 0;
    let continued = 0;
    for (let round = 0; round < 12; round++) {
      let revision = 0;
      for (let i = below(30); i >= 0; i--) {
        const key = `k/${below(40)}`;
        const what = below(10);
        const { header } =
          what < 6
            ? await client.put(key, `value ${next()}`)
            : what < 8
              ? await client.call(KV.deleteRange, { key: utf8Bytes(key), rangeEnd: utf8Bytes(`k/${below(5)}~`) })
              : await client.call(KV.txn, {
                  success: [0, 1, 2].map((n) => ({
                    requestPut: { key: utf8Bytes(`k/${10 * n + below(10)}`), value: utf8Bytes(String(next())) },
                  })),
                });
        revision = header?.revision ?? 0;
      }
      if (below(2) === 0) {
        const to = Math.max(compacted + 1, revision - below(20));
        await compact(Math.min(to, revision)).catch(() => undefined);
        compacted = Math.min(to, revision);
      }
      const made = await run();
      if (made.since !== undefined) continued++;
      await cli.ok(['snapshot', 'save', at('whole.db')]);
      rmSync(at('fetched.db'), { force: true });
      const fetched = await cli.run(['backup', 'fetch', at('fetched.db'), `--from=${folder}`, `--backup=${made.name}`]);
      expect(fetched).toMatchObject({ code: 0 });
      expect(fileContent('fetched.db'), `round ${round}`).toEqual(fileContent('whole.db'));
      const { hash } = await client.call(Maintenance.hashKV, { revision: made.revision });
      const found = await cli.ok(['util', 'hashkv', at('fetched.db'), `--rev=${made.revision}`, '-w', 'json']);
      expect(JSON.parse(found)).toMatchObject({ hash });
    }
    expect(continued).toBeGreaterThan(6);
    const verified = await cli.run(['backup', 'verify', `--from=${folder}`]);
    expect(verified.code, verified.stdout).toBe(0);
    expect(verified.stdout.match(/: sound\n/g)).toHaveLength(13);
  },
);

describe('a differential backup taken after a delete and a compaction', () => {
  let whole: Made;
  let later: Made;
  beforeEach(async () => {
    await cli.put({ stays: '1', goes: '1', changes: '1' });
    whole = await run();
    await cli.put({ changes: '2', new: '1' });
    await cli.member.client.delete('goes');
    await compact(await cli.put({ last: '1' }));
    later = await run();
    expect(later).toMatchObject({ since: whole.name });
    expect(later.bytes).toBeGreaterThan(0);
  });
  const from = (): string => `--from=${folder}`;

  it('is readable by `backup restore`, `backup show` and `history`', async () => {
    const data = `${folder}.etcd`;
    const restored = await runCli(['backup', 'restore', from(), `--data-dir=${data}`]);
    expect(restored).toMatchObject({
      code: 0,
      stdout: `${later.name} restored to ${data}, revision ${later.revision + 1e9}\n`,
    });
    const shown = async (...words: string[]): Promise<string> =>
      (await runCli(['backup', 'show', ...words, from()])).stdout;
    expect(await shown('goes')).toBe('');
    expect([await shown('stays'), await shown('changes'), await shown('new')]).toEqual([
      'stays\n1\n',
      'changes\n2\n',
      'new\n1\n',
    ]);
    expect(await shown('goes', `--backup=${whole.name}`)).toBe('goes\n1\n');
    const past = await runCli(['history', 'changes', from()]);
    expect(past.code, past.stderr).toBe(0);
    expect(past.stdout).toContain('2');
  });

  it('is reported as unusable when its full backup is missing or truncated', async () => {
    const aside = at('aside.db');
    copyFileSync(join(folder, whole.name), aside);
    rmSync(join(folder, whole.name));
    const lacks = `${later.name} needs ${whole.name}, which is missing: copy it to this location, or delete the backups that depend on it`;
    expect((await runCli(['backup', 'list', from()])).stderr).toContain(`left out: ${lacks}\n`);
    const refused = await runCli([
      'backup',
      'restore',
      from(),
      `--backup=${later.name}`,
      `--data-dir=${folder}.no`,
      jsonErrors,
    ]);
    expect(parseFailure(refused)).toEqual(exitsWith(1, 'fullBackupUnavailable', later.name, whole.name, 'missing'));
    // A truncated file under the full backup's name is rejected too.
    writeFileSync(join(folder, whole.name), readFileSync(aside).subarray(512));
    expect((await runCli(['backup', 'verify', from()])).stdout).toContain('bytes long instead of');
    copyFileSync(aside, join(folder, whole.name));
    expect(await runCli(['backup', 'verify', from()])).toMatchObject({ code: 0 });
  });

  it('gets its deleted manifest rebuilt by `backup relist`', async () => {
    for (const { name } of [whole, later]) rmSync(join(folder, name.replace(/db$/, 'json')));
    const { code, stdout, stderr } = await runCli(['backup', 'relist', from()]);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout.split('\n')).toEqual(
      expect.arrayContaining(
        [whole, later].map(({ name, revision }) => `${name}: manifest rebuilt, revision ${revision}`),
      ),
    );
    const { backups } = JSON.parse((await runCli(['backup', 'list', from(), '-w', 'json'])).stdout) as {
      backups: Made[];
    };
    expect(new Map(backups.map(({ name, since }) => [name, since]))).toEqual(
      new Map([
        [later.name, whole.name],
        [whole.name, undefined],
      ]),
    );
    expect(await runCli(['backup', 'verify', from()])).toMatchObject({ code: 0 });
  });

  it('keeps its full backup from being pruned', async () => {
    const pruned = await runCli(['backup', 'prune', from(), '--keep=1h', '--yes']);
    expect(pruned.code, pruned.stderr).toBe(0);
    expect(
      readdirSync(folder)
        .filter((name) => name.endsWith('.db'))
        .sort(),
    ).toEqual([whole.name, later.name].sort());
    // A new full backup depends on neither earlier backup, so both are pruned.
    expect((await run('--whole-every=1ms', '--keep=1h')).since).toBeUndefined();
    expect(readdirSync(folder).filter((name) => name.endsWith('.db'))).toHaveLength(1);
  });
});

it('restore reports a corrupt full backup and suggests a backup that does not depend on it', async () => {
  await cli.put({ a: '1' });
  const before = await run();
  const whole = await run('--whole-every=1ms');
  await cli.put({ a: '2' });
  const later = await run();
  expect([whole.since, later.since]).toEqual([undefined, whole.name]);
  const file = join(folder, whole.name);
  const bytes = readFileSync(file);
  const restored = (): ReturnType<typeof runCli> =>
    runCli(['backup', 'restore', `--from=${folder}`, `--data-dir=${folder}.etcd`, jsonErrors]);
  // Flip one bit. The length stays correct, so the corruption is detected only when the file is read.
  writeFileSync(file, Buffer.concat([bytes.subarray(0, -1), Buffer.from([(bytes.at(-1) as number) ^ 1])]));
  const failure = parseFailure(await restored());
  expect(failure).toEqual(exitsWith(1, 'backupNotRestorable', later.name, whole.name));
  // The suggestion omits `--revision`, since the earlier backup cannot reach the same state.
  expect(failure.message.split(' ').at(-1)).toBe(`--backup=${before.name}`);
  const verified = await runCli(['backup', 'verify', `--from=${folder}`]);
  expect(verified.stdout).toContain(`${later.name}: it needs ${whole.name}, which is corrupt: `);
  // Pruning must ignore a truncated full backup and the backups based on it, and so keep the older, intact backup.
  writeFileSync(file, bytes.subarray(512));
  const pruned = await runCli(['backup', 'prune', `--from=${folder}`, '--keep=1h', '--yes']);
  expect(pruned).toMatchObject({ code: 0, stdout: 'removed 0 backups\n' });
  expect(parseFailure(await restored())).toEqual(exitsWith(1, 'newerBackupCorrupt', `--backup=${before.name}`));
});

it('a differential backup fails with a checksum mismatch if its full backup was swapped', async () => {
  await cli.put({ stays: 'as it was' });
  const whole = await run();
  await cli.put({ a: '1' });
  const later = await run();
  expect(later.since).toBe(whole.name);
  const file = join(folder, whole.name);
  const other = Buffer.from(readFileSync(file, 'latin1').slice(0, -32).replaceAll('as it was', 'otherwise'), 'latin1');
  writeFileSync(file, Buffer.concat([other, createHash('sha256').update(other).digest()]));
  const why = `it needs ${whole.name}, which is corrupt: checksum mismatch`;
  const shown = await runCli(['backup', 'show', 'stays', `--from=${folder}`]);
  expect(shown).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining(why) as string });
  expect((await runCli(['backup', 'verify', `--from=${folder}`])).stdout).toContain(`${later.name}: ${why}`);
  // `backup show` and `history` must refuse the swapped file too, since they could mix data from different backups.
  for (const words of [
    ['backup', 'show', 'stays', `--backup=${whole.name}`],
    ['history', 'stays'],
  ])
    expect(await runCli([...words, `--from=${folder}`])).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining(`${whole.name} cannot be restored: checksum mismatch`) as string,
    });
});

it('`history` reads a full backup once for all of its differential backups', async () => {
  const whole = await run();
  for (const value of ['1', '2', '3']) {
    await cli.put({ once: value });
    expect((await run()).since).toBe(whole.name);
  }
  const opened = vi.spyOn(DirectoryStorage.prototype, 'open');
  const { code, stdout } = await runCli(['history', 'once', `--from=${folder}`]);
  const names = opened.mock.calls.map(([name]) => name);
  opened.mockRestore();
  expect([
    code,
    stdout
      .trim()
      .split('\n')
      .map((line) => line.slice(-1)),
  ]).toEqual([0, ['1', '2', '3']]);
  // The full backup is read once for itself, and once for all its differential backups.
  expect(names.filter((name) => name === whole.name)).toHaveLength(2);
});

it("the next backup is full when the checksum in the last full backup's manifest was altered", async () => {
  const whole = await run();
  const file = join(folder, whole.name.replace(/db$/, 'json'));
  const changed = readFileSync(file, 'utf8').replace(
    /("sha256": ")(.)/,
    (_all, begin: string, digit: string) => begin + (digit === '1' ? '2' : '1'),
  );
  writeFileSync(file, changed);
  expect((await run()).since).toBeUndefined();
});

it('an encrypted backup is differential only if it uses the same key as the full backup', async () => {
  mkdirSync(at('keys'), { recursive: true });
  const key = (name: string, text: string): string => {
    writeFileSync(at(`keys/${name}`), text);
    return at(`keys/${name}`);
  };
  const [one, other] = [key('one', '5a'.repeat(32)), key('other', 'a5'.repeat(32))];
  await cli.put({ secret: 'do not tell' });
  const whole = await run(`--encryption-key-file=${one}`);
  await cli.put({ secret: 'do not tell either' });
  const later = await run(`--encryption-key-file=${one}`);
  expect(later.since).toBe(whole.name);
  expect(readFileSync(join(folder, later.name)).includes('do not tell')).toBe(false);
  const shown = await runCli(['backup', 'show', 'secret', `--from=${folder}`, `--encryption-key-file=${one}`]);
  expect(shown.stdout).toBe('secret\ndo not tell either\n');
  // Modify the full backup. Decryption alone cannot be relied on to detect a change, since a different backup with the
  // same key would decrypt too.
  const [file, before] = [join(folder, whole.name), readFileSync(join(folder, whole.name))];
  writeFileSync(file, Buffer.concat([before.subarray(0, -1), Buffer.from([1])]));
  const mixed = await runCli([
    'backup',
    'show',
    'secret',
    `--from=${folder}`,
    `--encryption-key-file=${one}`,
    jsonErrors,
  ]);
  expect(parseFailure(mixed)).toEqual(exitsWith(1, 'backupFileReplaced', whole.name));
  writeFileSync(file, before);
  expect((await run(`--encryption-key-file=${other}`)).since).toBeUndefined();
  const phrase = key('phrase', 'a long phrase that nobody guesses\n');
  await run(`--passphrase-file=${phrase}`);
  expect((await run(`--passphrase-file=${phrase}`)).since).toBeUndefined();
});

it('continuous backup records restorable changes on top of a differential backup', { timeout: 30_000 }, async () => {
  const whole = await run();
  const words = ['backup', 'run', '--continuous', `--to=${folder}`, '--every=1s', '--whole-every=1h', '-w', 'json'];
  const running = cli.start(words);
  await running.waitForOutput(`"since":"${whole.name}"`);
  await cli.put({ followed: '1' });
  running.interrupt();
  expect(await running.done).toMatchObject({ code: 0 });
  const { stdout, stderr } = await runCli(['backup', 'show', 'followed', `--from=${folder}`]);
  expect([stdout, stderr]).toEqual(['followed\n1\n', expect.stringContaining('with the changes up to revision')]);
});

it("the next backup is full when the cluster no longer has the last backup's marker lease", async () => {
  await cli.put({ a: '1' });
  const whole = await run();
  const { leases } = await cli.member.client.call(Lease.leaseLeases, {});
  for (const { ID } of leases) await cli.member.client.call(Lease.leaseRevoke, { ID });
  // Each backup leaves a marker lease in the cluster. Without it, nothing proves that the cluster's history continues
  // the last backup, so the next backup must be full.
  const next = await run();
  expect([next.since, next.name === whole.name]).toEqual([undefined, false]);
});
