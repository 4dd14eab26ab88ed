// Tests `backup restore`: the choice of backup, the output, and the resulting data directory.
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, expect, it, vi } from 'vitest';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { DirectoryStorage } from '../../../../src/backup/storage/directory-storage.ts';
import * as offline from '../../../../src/commands/util/offline.ts';
import { CliFixture, type CliResult } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { exitsWith, parseFailure, jsonErrors, type Failure } from '../../../support/error-reason.ts';

const temp = scratch();
const at = (name: string): string => join(temp.dir, name);
const backups = at('backups');
const key = `--encryption-key-file=${at('key')}`;
let cli: CliFixture;
let first: Manifest;
let further: Manifest;
/** Runs `backup restore`, and strips the advice on size and revisions, which `restored-cluster.test.ts` covers. */
async function restore(...words: string[]): Promise<CliResult> {
  const result = await cli.run(['backup', 'restore', `--from=${backups}`, ...words]);
  return { ...result, stderr: result.stderr.replace(/^(the restored store has|.*restart those clients).*\n/gm, '') };
}
const made = async (...words: string[]): Promise<Manifest> =>
  JSON.parse(await cli.ok(['backup', 'run', `--to=${backups}`, '-w', 'json', ...words])) as Manifest;

beforeAll(async () => {
  writeFileSync(at('key'), '5a'.repeat(32));
  cli = await CliFixture.open();
  await cli.put({ a: '1' });
  first = await made();
  await cli.put({ b: '2' });
  further = await made(key);
  // Backdate this backup, as if its machine's clock had been a day behind.
  const time = new Date(Date.parse(first.time) - 86_400_000).toISOString();
  const file = join(backups, further.name.replace(/db$/, 'json'));
  writeFileSync(file, readFileSync(file, 'utf8').replace(further.time, time));
  further = { ...further, time };
});
afterEach(() => void vi.restoreAllMocks());

it('`backup restore` creates a data directory, names the backup, and refuses to overwrite', async () => {
  const dir = at('new');
  expect(await restore(`--data-dir=${dir}`, `--at=${first.time}`)).toMatchObject({
    code: 0,
    stdout: `${first.name} restored to ${dir}, revision ${first.revision + 1e9}\n`,
    stderr:
      `using ${first.name} of ${first.time}, revision ${first.revision}\n` +
      `${further.name} is older (${further.time} by the clock of ${hostname()}), but reaches the later revision ${further.revision}; --backup selects it\n`,
  });
  expect([existsSync(join(dir, 'member/wal')), existsSync(join(dir, 'member/snap/db'))]).toEqual([true, true]);
  // An existing data directory is not overwritten.
  expect(await restore(`--data-dir=${dir}`, `--at=${first.time}`)).toMatchObject({ code: 1, stdout: '' });
});

it('`backup restore` prefers the backup that contains the others to one dated later', async () => {
  expect(await restore(`--data-dir=${at('furthest')}`, key)).toMatchObject({
    code: 0,
    stderr:
      `using ${further.name} of ${further.time}, revision ${further.revision}\n` +
      `this backup contains the data of ${first.name}, although that backup is dated later (${first.time} by the clock of ${hostname()}): a clock was wrong\n`,
  });
});

it("`backup restore` takes a replacement cluster's newest backup, and mentions the old cluster's", async () => {
  const name = 'etcd-20260102T030405Z-0000000b.db';
  const time = new Date(Date.parse(first.time) - 3_600_000).toISOString();
  const files = [join(backups, name), join(backups, name.replace(/db$/, 'json'))] as const;
  copyFileSync(join(backups, first.name), files[0]);
  writeFileSync(
    files[1],
    // Clear `sum`, the manifest's own checksum. The manifest then counts as edited, so its fake `sha256` is not
    // trusted.
    JSON.stringify({
      ...first,
      format: 1,
      name,
      time,
      history: 'now',
      sha256: '0'.repeat(64),
      contains: '',
      mark: '1',
      sum: '',
    }),
  );
  try {
    const more = `${further.name} is older (${further.time} by the clock of ${hostname()}), but reaches the later revision ${further.revision}; --backup selects it\n`;
    expect(await restore(`--data-dir=${at('now')}`)).toMatchObject({
      code: 0,
      stderr:
        `using ${name} of ${time}, revision ${first.revision}\n` +
        `${further.name} contains the data of ${first.name}, although that backup is dated later (${first.time} by the clock of ${hostname()}): a clock was wrong\n${more}`,
    });
    expect((await restore(`--data-dir=${at('then')}`, `--at=${first.time}`)).stderr).toBe(
      `using ${first.name} of ${first.time}, revision ${first.revision}\n${more}` +
        `there is no proof that this cluster continues the history of ${name} of ${time}, revision ${first.revision}; --backup selects that one\n`,
    );
  } finally {
    for (const file of files) rmSync(file);
  }
});

it("`backup restore --at` warns of possible later writes when a backup's clock was wrong", async () => {
  const before = new Date(Date.parse(first.time) - 1).toISOString();
  expect(await restore(`--data-dir=${at('before')}`, `--at=${before}`, key)).toMatchObject({
    code: 0,
    stderr:
      `using ${further.name} of ${further.time}, revision ${further.revision}\n` +
      `this backup contains the data of ${first.name}, although that backup is dated later (${first.time} by the clock of ${hostname()}): a clock was wrong, so the restored data may contain writes made after --at\n`,
  });
});

it('`backup restore` warns when the selected backup is dated in the future', async () => {
  const file = join(backups, further.name.replace(/db$/, 'json'));
  const text = readFileSync(file, 'utf8');
  const time = new Date(Date.now() + 86_400_000).toISOString();
  writeFileSync(file, text.replace(further.time, time));
  try {
    expect(await restore(`--data-dir=${at('future')}`, key)).toMatchObject({
      code: 0,
      stderr:
        `using ${further.name} of ${time}, revision ${further.revision}\n` +
        `this backup is dated in the future: the clock of ${hostname()} or of this machine is wrong, so check \`backup list\` for a newer backup\n`,
    });
  } finally {
    writeFileSync(file, text);
  }
});

it('`backup restore` skips a future-dated backup when another reaches a later revision', async () => {
  const file = join(backups, first.name.replace(/db$/, 'json'));
  const text = readFileSync(file, 'utf8');
  const time = new Date(Date.now() + 86_400_000).toISOString();
  // Also change the checksum, so that the second backup cannot be proven to contain the future-dated one.
  writeFileSync(file, text.replace(first.time, time).replace(/"sha256": "[^"]*"/, `"sha256": "${'0'.repeat(64)}"`));
  try {
    expect(await restore(`--data-dir=${at('come')}`, key)).toMatchObject({
      code: 0,
      stderr:
        `using ${further.name} of ${further.time}, revision ${further.revision}\n` +
        `${first.name} is ignored: it is dated in the future (${time} by the clock of ${hostname()}), and another backup reaches a later revision\n`,
    });
  } finally {
    writeFileSync(file, text);
  }
});

it("`backup restore` warns about a corrupt member's backup, and names an alternative", async () => {
  const file = join(backups, first.name.replace(/db$/, 'json'));
  const text = readFileSync(file, 'utf8');
  writeFileSync(file, text.replace('"format": 1,', '"format": 1, "corrupt": true,'));
  try {
    const why = 'it comes from a member whose data differed from that of other members';
    expect((await restore(`--data-dir=${at('c1')}`, `--at=${first.time}`)).stderr).toContain(
      `${why}; the newest backup from another member is ${further.name} of ${further.time}, revision ${further.revision}\n`,
    );
    expect((await restore(`--data-dir=${at('c2')}`, `--backup=${first.name}`)).stderr).toContain(`${why}\n`);
  } finally {
    writeFileSync(file, text);
  }
});

const peer = 'http://127.0.0.1:1';

it("`backup restore` derives a multi-member cluster's token from the backup unless one is given", async () => {
  const into = vi
    .spyOn(offline, 'restoreSnapshot')
    .mockResolvedValue({ dataDir: 'm.etcd', revision: 9, sizeBytes: 1, alarms: [] } as never);
  const cluster = [`--initial-cluster=default=${peer},n=http://127.0.0.1:2`, `--initial-advertise-peer-urls=${peer}`];
  const token = async (...words: string[]): Promise<unknown> => {
    const { code, stderr } = await restore(key, '--allow-unencrypted', ...words);
    const given = into.mock.lastCall?.[1].initialClusterToken ?? '';
    return [code, given, stderr.includes(` --backup=`) && stderr.includes(` --initial-cluster-token=${given}`)];
  };
  expect(await token(...cluster, `--backup=${first.name}`)).toEqual([0, `${first.name}+1000000000`, true]);
  expect(await token(...cluster, '--bump-revision=0', `--backup=${further.name}`)).toEqual([0, further.name, true]);
  // Bumping the revision changes the data, so it must change the token too.
  const bumped = ['--bump-revision=5', '--mark-compacted'];
  expect(await token(...cluster, ...bumped, `--backup=${first.name}`)).toEqual([0, `${first.name}+5`, true]);
  expect(await token(...cluster, '--initial-cluster-token=own')).toEqual([0, 'own', true]);
  expect(await token()).toEqual([0, 'etcd-cluster', false]);
});

it('`backup restore` and `fetch` reject an unusable destination before opening the backup', async () => {
  const check = vi.spyOn(offline, 'checkSnapshotRestorable');
  const open = vi.spyOn(DirectoryStorage.prototype, 'open');
  expect((await restore(`--data-dir=${backups}`, key)).stderr).toContain(
    `Error: data-dir "${backups}" not empty or could not be read\n`,
  );
  expect((await restore('--name=other', key)).stderr).toContain(`Error: couldn't find local name "other"`);
  const fetched = await cli.run(['backup', 'fetch', at('no/such.db'), `--from=${backups}`, key]);
  expect(fetched).toMatchObject({
    code: 6,
    stderr: expect.stringContaining(`open ${at('no/such.db.part')}: no such file`) as string,
  });
  expect([check, open].map((one) => one.mock.calls)).toEqual([[], []]);
});

it('`backup fetch` leaves no partial result when another process writes the same file', async () => {
  const file = at('fetched.db');
  const fetched = (): Promise<CliResult> =>
    cli.run(['backup', 'fetch', file, `--from=${backups}`, `--backup=${first.name}`]);
  vi.spyOn(offline, 'checkSnapshotRestorable').mockImplementationOnce(async () => {
    // Simulate another process that starts writing the same file.
    rmSync(`${file}.part`);
    writeFileSync(`${file}.part`, 'half');
    return { revision: 0, rows: 0 };
  });
  expect(await fetched()).toMatchObject({
    code: 6,
    stderr: expect.stringContaining(`another process writes ${file}.part, too`) as string,
  });
  expect([existsSync(file), readFileSync(`${file}.part`, 'utf8')]).toEqual([false, 'half']);
  expect((await fetched()).code).toBe(0);
  expect(readFileSync(file)).toEqual(readFileSync(join(backups, first.name)));
});

it('`backup restore` warns that restored alarms block writes until `alarm disarm`', async () => {
  vi.spyOn(offline, 'restoreSnapshot').mockResolvedValue({
    dataDir: 'm.etcd',
    revision: 9,
    sizeBytes: 1,
    alarms: [1, 2],
  } as never);
  expect((await restore(key)).stderr).toMatch(
    /alarm NOSPACE and CORRUPT: the new cluster rejects writes until `tsetcd alarm disarm`\n$/,
  );
});

it('`backup restore` verifies the backup, then passes the member flags to restoreSnapshot', async () => {
  const check = vi.spyOn(offline, 'checkSnapshotRestorable');
  const into = vi
    .spyOn(offline, 'restoreSnapshot')
    .mockResolvedValue({ dataDir: 'm.etcd', revision: 9, sizeBytes: 1, alarms: [] } as never);
  const words = [
    '--name=m',
    '--bump-revision=5',
    '--mark-compacted',
    `--initial-cluster=m=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
  ];
  expect(await restore(`--backup=${further.name}`, key, ...words)).toMatchObject({
    code: 0,
    stdout: `${further.name} restored to m.etcd, revision 9\n`,
    stderr: expect.stringContaining(
      `using ${further.name} of ${further.time}, revision ${further.revision}\n`,
    ) as string,
  });
  expect(into.mock.calls[0]?.[1]).toMatchObject({
    skipHashCheck: true,
    name: 'm',
    bumpRevision: 5,
    markCompacted: true,
    initialCluster: `m=${peer}`,
  });
  check.mockRejectedValue(new offline.OfflineToolError('damaged'));
  const refused = await restore(key, jsonErrors);
  expect(parseFailure(refused)).toEqual(
    exitsWith(1, 'backupNotRestorable', '.db', 'damaged', '--backup', 'backup list'),
  );
  expect(refused.stderr).toMatch(/^using .*\n.*\n.*\n$/);
  expect(into).toHaveBeenCalledOnce();
});

it('`backup restore` fails rather than skip a newer backup that has no manifest', async () => {
  const later = 'etcd-20990102T030405Z-0000000c';
  writeFileSync(join(backups, `${later}.db`), '');
  try {
    expect(parseFailure(await restore(`--data-dir=${at('part')}`, key, jsonErrors))).toEqual(
      exitsWith(1, 'newerBackupCorrupt', `${later}.db`, '--backup='),
    );
    expect(await restore(`--data-dir=${at('part-then')}`, `--at=${first.time}`)).toMatchObject({ code: 0 });
  } finally {
    rmSync(join(backups, `${later}.db`));
  }
});

it('`backup restore` rejects invalid arguments, and reports manifests that it skips', async () => {
  const into = vi.spyOn(offline, 'restoreSnapshot');
  const why = async (...words: string[]): Promise<Failure> => parseFailure(await restore(jsonErrors, ...words));
  expect(await why('x')).toEqual(exitsWith(128, 'unexpectedArguments', '--backup'));
  expect(await why('--at=1h', '--backup=x')).toEqual(exitsWith(128, 'conflictingFlags', '--at', '--backup'));
  expect(await why(`--backup=${further.name}`)).toEqual(
    exitsWith(1, 'encryptionKeyRequired', further.name, '--encryption-key-file', '--encryption-key-command'),
  );
  const noEntry = 'etcd-20260102T030405Z-0000000a.json';
  writeFileSync(join(backups, noEntry), '{');
  const none = await restore(jsonErrors, '--cluster-id=none');
  expect(parseFailure(none)).toEqual(exitsWith(1, 'noBackups', 'none', backups));
  expect(none.stderr.split('\n').slice(0, -2)).toEqual([`left out: ${noEntry} is not a valid backup manifest`]);
  expect(into).not.toHaveBeenCalled();
});

it.each([
  ['verify', [], { ok: true, checks: [{ check: 'backup', ok: true, message: 'sound' }] }],
  ['verify', ['--max-age=1h'], { ok: true, checks: [{ check: 'age', ok: true }] }],
  ['prune', ['--keep=1d', '--dry-run'], { removed: 0, dryRun: true }],
  ['prune', ['--keep=1d'], { removed: 0, failed: 0, dryRun: false }],
  ['restore', [`--data-dir=${at('json.etcd')}`], { dataDir: at('json.etcd') }],
  ['fetch', [at('json.db')], { file: at('json.db') }],
])('backup %s prints JSON with -w json (case %#)', async (command, words, expected) => {
  if (!existsSync(at('json'))) await cli.run(['backup', 'run', `--to=${at('json')}`]);
  const { stdout } = await cli.run(['backup', command, `--from=${at('json')}`, '-w', 'json', ...words]);
  expect(JSON.parse(stdout)).toMatchObject(expected);
});
