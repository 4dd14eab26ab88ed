// Tests creating, listing, inspecting, fetching and pruning backups in a directory.
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { DirectoryStorage } from '../../../../src/backup/storage/directory-storage.ts';
import * as confirm from '../../../../src/commands/cli/terminal/confirm.ts';
import { runCli, CliFixture, type CliOptions, type CliResult } from '../../../support/command-line.ts';
import { referenceProgram, run, scratch } from '../../../support/member.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { sleep, until } from '../../../support/wait.mjs';
import { exitsWith, withReason } from '../../../support/error-reason.ts';

let cli: CliFixture;
const temp = scratch();
const at = (name: string): string => join(temp.dir, name);
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ secret: 'do not tell' });
});
const backup = (words: readonly string[], options: CliOptions = {}): Promise<CliResult> =>
  cli.run(['backup', ...words], options);
const namesIn = (folder: string): string[] =>
  readdirSync(at(folder))
    .filter((n) => n.endsWith('.db'))
    .sort();

interface Entry {
  readonly name: string;
  readonly revision: number;
  readonly bytes: number;
  readonly time: string;
}
/**
 * Returns the warning that `backup run` prints if a cluster with earlier backups is backed up to an empty directory.
 * The tests expect it, since they share one cluster and each use a new directory.
 */
const newPlace = (folder: string): string =>
  `${at(folder)} contained no backup, although this cluster was backed up before: if you expected earlier backups there, check that its disk is mounted and its name is correct\n`;
const made = async (folder: string, ...words: string[]): Promise<Entry> => {
  const { code, stdout, stderr } = await backup(['run', `--to=${at(folder)}`, '-w', 'json', ...words]);
  expect({ code, stderr: stderr.replace(newPlace(folder), '') }).toEqual({ code: 0, stderr: '' });
  return JSON.parse(stdout) as Entry;
};

it('an unreadable file in the backup directory does not affect other backups', async () => {
  const [first, lost] = [await made('odd'), await made('odd')];
  const file = join(at('odd'), lost.name);
  rmSync(file);
  symlinkSync(lost.name, file);
  const alone = 'etcd-20260102T030405Z-0000000a.json';
  symlinkSync(alone, join(at('odd'), alone));
  const line = 'etcd-0a1b2c3d.line';
  symlinkSync(line, join(at('odd'), line));
  const from = `--from=${at('odd')}`;
  const { code, stdout, stderr } = await backup(['list', from]);
  expect([code, stdout.split(',')[0], stdout.split('\n').length]).toEqual([0, first.name, 2]);
  expect(stderr).toContain(`left out: ${lost.name} cannot be read: ELOOP`);
  expect(stderr).toContain(`symbolic links encountered, open '${join(at('odd'), alone)}'`);
  expect(await backup(['run', `--to=${at('odd')}`, '--keep=1h'])).toMatchObject({ code: 0 });
  expect(readdirSync(at('odd'))).toEqual(expect.arrayContaining([lost.name, alone]));
});

it('`backup list` prints the newest backup first, in every output format', async () => {
  const first = await made('list');
  const revision = await cli.put({ a: '1' });
  const second = await made('list');
  expect(second).toMatchObject({ revision, bytes: statSync(join(at('list'), second.name)).size });
  expect(second).not.toHaveProperty('timeMs');
  const from = `--from=${at('list')}`;
  expect((await backup(['list', from])).stdout.split('\n').map((l) => l.split(',')[0])).toEqual([
    second.name,
    first.name,
    '',
  ]);
  const { backups } = JSON.parse((await backup(['list', from, '-w', 'json'])).stdout) as { backups: Entry[] };
  expect(backups).toEqual([second, first]);
  expect((await backup(['list', from, '-w', 'table'])).stdout).toContain('│ REVISION │');
  expect(await backup(['list', from, '-w', 'fields'])).toMatchObject({ code: 4 });
  expect(await backup(['list', from, 'x'])).toMatchObject({ code: 128 });
  expect(await backup(['list', `--from=${at('nowhere')}`])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('is not there') as string,
  });
  expect(await backup(['list', '--from='])).toMatchObject({ code: 128 });
});

it('`backup list` warns about an unreadable manifest, and fails if no other is readable', async () => {
  const { name } = await made('unreadable');
  const from = `--from=${at('unreadable')}`;
  writeFileSync(join(at('unreadable'), name.replace(/db$/, 'json')), '{');
  expect(await backup(['list', from])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('left out: ') as string,
  });
  await made('unreadable');
  expect(await backup(['list', from])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('left out: ') as string,
  });
});

it('`backup verify` skips backups deleted while it runs, and fails if none remain', async () => {
  const [first, second] = [await made('gone'), await made('gone')];
  let goes = [first.name];
  const { open } = DirectoryStorage.prototype;
  const opened = vi.spyOn(DirectoryStorage.prototype, 'open').mockImplementation(async function (
    this: DirectoryStorage,
    name,
  ) {
    if (goes.includes(name)) for (const one of [name.replace(/db$/, 'json'), name]) await this.remove(one);
    return open.call(this, name);
  });
  const from = `--from=${at('gone')}`;
  expect(await backup(['verify', from])).toMatchObject({
    code: 0,
    stdout: `${second.name}: sound\n${first.name}: skipped: it was removed during verification\n`,
  });
  goes = [second.name];
  expect(await cli.failure(['backup', 'verify', from])).toEqual(exitsWith(1, 'noBackups', at('gone')));
  opened.mockRestore();
});

it('`backup verify` reports which backups are corrupt or truncated', async () => {
  for (let i = 0; i < 3; i++) await made('verify');
  const [a = '', b = '', c = ''] = namesIn('verify');
  const bytes = readFileSync(join(at('verify'), a));
  bytes[5000] = (bytes[5000] ?? 0) ^ 1;
  writeFileSync(join(at('verify'), a), bytes);
  truncateSync(join(at('verify'), b), 100);
  const from = `--from=${at('verify')}`;
  const all = await backup(['verify', from]);
  expect(all.code).toBe(1);
  expect(all.stdout.split('\n').slice(0, -1).sort()).toEqual([
    `${a}: checksum mismatch: it is corrupt or was altered`,
    expect.stringMatching(new RegExp(`^${b} is 100 bytes long instead of \\d+$`)),
    `${c}: sound`,
  ]);
  expect(await backup(['verify', from, c])).toMatchObject({ code: 0, stdout: `${c}: sound\n` });
  expect(await backup(['verify', from, 'other'])).toMatchObject({ code: 1 });
});

describe('a backup encrypted with a key file', () => {
  const key = (name: string, text: string): string => {
    writeFileSync(at(name), text);
    return `--encryption-key-file=${at(name)}`;
  };

  it('contains no plaintext, and is fetched as a valid snapshot with the key', async () => {
    const right = key('right.key', `${'5a'.repeat(32)}\n`);
    const { name } = await made('sealed', right);
    expect(readFileSync(join(at('sealed'), name)).includes('do not tell')).toBe(false);
    const from = `--from=${at('sealed')}`;
    expect((await backup(['verify', from])).stdout).toBe(
      `${name}: checksum verified; verifying the contents requires the decryption key\n`,
    );
    expect((await backup(['verify', from, right])).stdout).toBe(`${name}: sound\n`);
    expect(await backup(['fetch', at('out.db'), from])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(`${name} is encrypted`) as string,
    });
    const fetched = await backup(['fetch', at('out.db'), from, `--encryption-key-command=cat ${at('right.key')}`]);
    expect(fetched).toMatchObject({
      code: 0,
      stdout: '',
      stderr: expect.stringMatching(new RegExp(`^using ${name} of `)) as string,
    });
    expect(readFileSync(at('out.db')).includes('do not tell')).toBe(true);
    expect(statSync(at('out.db')).mode & 0o777).toBe(0o600);
    expect(await runCli(['util', 'snapshot', 'status', at('out.db')])).toMatchObject({ code: 0 });
  });

  it.each([
    ['another key', () => [key('wrong.key', '5b'.repeat(32))], 1],
    ['a password', () => [key('short.key', 'password')], 3],
    ['a file that is not there', () => [`--encryption-key-file=${at('none')}`], 6],
    ['a command that fails', () => ['--encryption-key-command=exit 3'], 1],
    ['an empty name', () => ['--encryption-key-file='], 128],
    ['a file and a command', () => [key('right.key', '5a'.repeat(32)), '--encryption-key-command=true'], 128],
  ])('cannot be fetched with %s', async (_what, flags, code) => {
    expect(await backup(['fetch', at('no.db'), `--from=${at('sealed')}`, ...flags()])).toMatchObject({ code });
    expect(readdirSync(temp.dir).filter((n) => n.startsWith('no.db'))).toEqual([]);
  });
});

describe('backup fetch', () => {
  it('selects an earlier backup by --backup or --at', async () => {
    const first = await made('times');
    await sleep(5);
    const between = new Date().toISOString();
    const second = await made('times');
    const taken = async (...words: string[]): Promise<string> => {
      const { stderr } = await backup(['fetch', at('t.db'), `--from=${at('times')}`, ...words]);
      return /^using (\S+)/.exec(stderr)?.[1] ?? stderr;
    };
    expect(await taken()).toBe(second.name);
    expect(await taken(`--at=${between}`)).toBe(first.name);
    expect(await taken('--at=0s')).toBe(second.name);
    expect(await taken(`--backup=${first.name}`)).toBe(first.name);
    expect(await taken('--at=100h')).toMatch(/^Error: /);
    expect(await cli.failure(['backup', 'fetch', at('t.db'), `--from=${at('times')}`, '--at=2999-01-01'])).toEqual(
      withReason('timeInFuture', '"2999-01-01"'),
    );
    expect(await taken('--cluster-id=1')).toMatch(/^Error: /);
    for (const words of [['--at=soon'], ['--at=0s', `--backup=${first.name}`]])
      expect(await backup(['fetch', at('t.db'), `--from=${at('times')}`, ...words])).toMatchObject({ code: 128 });
    expect(await backup(['fetch', `--from=${at('times')}`])).toMatchObject({ code: 128 });
  });
});

describe('backups encrypted for an age recipient', () => {
  const identity = (): string => `--identity-file=${at('identity')}`;

  it('are written with only the public key, and read with the identity file', async () => {
    const secret = await generateX25519Identity();
    const recipient = await identityToRecipient(secret);
    writeFileSync(at('identity'), `# created: today\n${secret}\n`);
    writeFileSync(at('recipients'), `# the safe\n\n${recipient}\n`);
    const first = await made('age', `--recipient=${recipient}`);
    const second = await made('age', `--recipients-file=${at('recipients')}`);
    expect(second).toMatchObject({ keyId: 'age', recipients: [recipient] });
    expect(readFileSync(join(at('age'), first.name)).includes('do not tell')).toBe(false);
    const from = `--from=${at('age')}`;
    expect(await backup(['verify', from])).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('requires the decryption key') as string,
    });
    expect(await backup(['verify', from, identity()])).toMatchObject({
      code: 0,
      stdout: `${second.name}: sound\n${first.name}: sound\n`,
    });
    expect(await backup(['fetch', at('age.db'), from])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(recipient) as string,
    });
    expect(await backup(['fetch', at('age.db'), from, identity()])).toMatchObject({ code: 0 });
    expect(readFileSync(at('age.db')).includes('do not tell')).toBe(true);
    // Delete the manifest. Rebuilding it requires the private key.
    rmSync(join(at('age'), first.name.replace(/db$/, 'json')));
    expect(await backup(['relist', from])).toMatchObject({ code: 1 });
    expect(await backup(['relist', from, identity()])).toMatchObject({ code: 0 });
    expect(await backup(['verify', from, identity()])).toMatchObject({ code: 0 });
  });

  it.skipIf(referenceProgram('age') === undefined || referenceProgram('etcdutl') === undefined)(
    'can be restored with only age and etcdutl',
    async () => {
      const [name = ''] = namesIn('age');
      expect(
        await run(referenceProgram('age') ?? '', [
          '-d',
          '-i',
          at('identity'),
          '-o',
          at('plain.db'),
          join(at('age'), name),
        ]),
      ).toMatchObject({
        code: 0,
      });
      const restored = await run(referenceProgram('etcdutl') ?? '', [
        'snapshot',
        'restore',
        at('plain.db'),
        `--data-dir=${at('by-etcdutl')}`,
      ]);
      expect(restored, restored.stderr).toMatchObject({ code: 0 });
      expect(readFileSync(join(at('by-etcdutl'), 'member/snap/db')).includes('do not tell')).toBe(true);
    },
  );

  it('cannot be substituted by an unencrypted backup without --allow-unencrypted', async () => {
    const { name } = await made('age');
    const from = `--from=${at('age')}`;
    const refused = await cli.failure(['backup', 'restore', from, identity(), `--data-dir=${at('never')}`]);
    expect(refused).toEqual(exitsWith(1, 'backupNotEncrypted', name));
    expect((await backup(['verify', from, identity()])).code).toBe(1);
    expect((await backup(['verify', from, identity(), '--allow-unencrypted'])).code).toBe(0);
  });

  it('are not written when key flags are empty, invalid or conflicting', async () => {
    for (const words of [
      ['--recipient='],
      ['--recipient=age1x'],
      ['--recipients-file=/dev/null'],
      ['--passphrase-file=/dev/null'],
    ])
      expect((await backup(['run', `--to=${at('refused')}`, ...words])).code, words.join()).not.toBe(0);
    writeFileSync(at('locked'), 'age-encryption.org/v1\n-> scrypt');
    expect((await backup(['verify', `--from=${at('age')}`, `--identity-file=${at('locked')}`])).stderr).toContain(
      'is itself encrypted',
    );
    writeFileSync(at('phrase'), 'words\n');
    const both = [
      'run',
      `--to=${at('refused')}`,
      `--recipients-file=${at('recipients')}`,
      `--passphrase-file=${at('phrase')}`,
    ];
    expect((await backup(both)).code).toBe(128);
    expect(readdirSync(temp.dir)).not.toContain('refused');
  });
});

it.each(['s3:bucket', 'S3://bucket', 'https://s3.example.com'])(
  '`backup run` does not create a directory for the mistyped S3 location %s',
  async (to) => {
    expect(await cli.failure(['backup', 'run', `--to=${to}`])).toEqual(
      exitsWith(1, 'backupLocationNotFound', to, 's3://BUCKET/PREFIX'),
    );
    expect(existsSync(to)).toBe(false);
  },
);

it('a new backup supersedes backups of early versions whose manifests have no history', async () => {
  const folder = at('early');
  const early = (name: string): void => {
    const file = join(folder, name.replace(/db$/, 'json'));
    const {
      history: _history,
      trace: _trace,
      ...rest
    } = JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
    writeFileSync(file, JSON.stringify(rest));
  };
  early((await made('early')).name);
  await cli.put({ c: '3' });
  const next = await made('early');
  expect(next).not.toHaveProperty('history');
  expect(await backup(['run', `--to=${folder}`, '--keep=1y'])).toMatchObject({
    code: 0,
    stderr: 'removed 2 old backups\n',
  });
  expect(namesIn('early')).toHaveLength(1);
});

describe('backup relist', () => {
  it('rebuilds the manifests of backup files that were copied without them', async () => {
    const first = await made('origin');
    await cli.put({ b: '2' });
    const second = await made('origin');
    mkdirSync(at('copy'));
    for (const { name } of [first, second]) copyFileSync(join(at('origin'), name), join(at('copy'), name));
    const from = `--from=${at('copy')}`;
    const verified = await backup(['verify', from]);
    expect(verified).toMatchObject({ code: 1, stderr: `Error: no backup in ${at('copy')}\n` });
    expect(verified.stdout).toContain(`${first.name} has no `);
    const third = await made('origin');
    for (const end of ['db', 'json']) {
      const name = third.name.replace(/db$/, end);
      copyFileSync(join(at('origin'), name), join(at('copy'), name));
    }
    const relisted = await backup(['relist', from]);
    expect(relisted.code).toBe(0);
    // Sort the lines: they are ordered by backup name, whose timestamp has only one-second resolution.
    expect(relisted.stdout.split('\n').sort()).toEqual(
      ['', ...[first, second].map((e) => `${e.name}: manifest rebuilt, revision ${e.revision}`)].sort(),
    );
    const { backups } = JSON.parse((await backup(['list', from, '-w', 'json'])).stdout) as {
      backups: Record<string, string>[];
    };
    const { clusterId } = third as unknown as Record<string, string>;
    expect(backups.map((b) => `${b['name']} ${b['clusterId']}`).sort()).toEqual(
      [first, second, third].map(({ name }) => `${name} ${clusterId}`).sort(),
    );
    expect(await backup(['verify', from])).toMatchObject({ code: 0 });
    expect(await backup(['relist', from])).toMatchObject({ code: 0, stderr: 'every backup has a manifest\n' });
    expect(await backup(['relist', from, 'x'])).toMatchObject({ code: 1 });
  });

  it('fails for a truncated backup and writes no manifest', async () => {
    const { name } = await made('damaged-copy');
    writeFileSync(join(at('damaged-copy'), name.replace(/db$/, 'json')), '');
    expect((await backup(['list', `--from=${at('damaged-copy')}`])).stderr).toContain('is not a valid backup manifest');
    rmSync(join(at('damaged-copy'), name.replace(/db$/, 'json')));
    truncateSync(join(at('damaged-copy'), name), 5000);
    expect(await backup(['relist', `--from=${at('damaged-copy')}`])).toMatchObject({ code: 1, stdout: '' });
    expect(readdirSync(at('damaged-copy'))).toEqual([name]);
  });
});

describe('expired backups', () => {
  it('are removed by `backup prune` after confirmation, or by `backup run --keep`', async () => {
    for (let i = 0; i < 3; i++) await made('old');
    const from = [`--from=${at('old')}`, '--keep=7d'];
    const [a = '', b = '', c = ''] = namesIn('old');
    expect(await backup(['prune', ...from, '--dry-run'])).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^would remove 2 backups\n/) as string,
    });
    expect(namesIn('old')).toEqual([a, b, c]);
    expect(await backup(['prune', ...from])).toMatchObject({ code: 0, stdout: 'removed 2 backups\n' });
    expect(readdirSync(at('old'))).toHaveLength(2);
    const run = await backup(['run', `--to=${at('old')}`, '--keep=7d']);
    expect(run).toMatchObject({ code: 0, stderr: 'removed 1 old backup\n' });
    expect(namesIn('old')).toHaveLength(1);
    expect(await backup(['prune', `--from=${at('old')}`, '--keep='])).toMatchObject({ code: 128 });
    expect(await backup(['prune', ...from, 'x'])).toMatchObject({ code: 128 });
  });
});

it('`backup prune` keeps an old backup if the newer one is deleted during the prompt', async () => {
  const first = await made('decided');
  const second = await made('decided');
  const ask = vi.spyOn(confirm, 'confirmWithPreview').mockImplementation(async () => {
    for (const end of ['json', 'db']) rmSync(join(at('decided'), second.name.replace(/db$/, end)));
    return true;
  });
  try {
    expect(await backup(['prune', `--from=${at('decided')}`, '--keep=7d'])).toMatchObject({
      code: 0,
      stdout: 'removed 0 backups\n',
    });
  } finally {
    ask.mockRestore();
  }
  expect(namesIn('decided')).toEqual([first.name]);
});

describe('backup run', () => {
  it('warns when a previously backed-up cluster has no backup in the location', async () => {
    await made('share');
    const again = (): Promise<CliResult> => backup(['run', `--to=${at('share')}`]);
    expect((await again()).stderr).toBe('');
    renameSync(at('share'), at('not-mounted'));
    mkdirSync(at('share'));
    expect(await again()).toMatchObject({ code: 0, stderr: newPlace('share') });
    expect((await again()).stderr).toBe('');
  });

  it('--every repeats until interrupted, and does not recreate a directory that disappears', async () => {
    mkdirSync(at('every'));
    const running = cli.start(['backup', 'run', `--to=${at('every')}`, '--every=1s']);
    await expect.poll(() => namesIn('every').length, { timeout: 30_000 }).toBeGreaterThan(1);
    // Simulate an unmounted backup disk.
    renameSync(at('every'), at('elsewhere'));
    await until('a backup to fail', () => running.stderr.includes(`${at('every')} is not there`));
    running.interrupt();
    expect(await running.done).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(`${at('every')} is not there`) as string,
    });
    expect(readdirSync(temp.dir)).not.toContain('every');
  });

  it('exits with status 1 and leaves no files when the cluster is unreachable', async () => {
    const result = await runCli([
      'backup',
      'run',
      `--to=${at('failed')}`,
      `--endpoints=${unreachableEndpoint}`,
      '--command-timeout=300ms',
    ]);
    expect(result.code).toBe(1);
    expect(readdirSync(at('failed'))).toEqual([]);
  });

  it.each([['--every=999ms'], ['--every=597h'], ['--silence=4999ms'], ['x'], ['--keep=often']])(
    'refuses %s',
    async (word) => {
      expect((await backup(['run', `--to=${at('refused')}`, word])).code).not.toBe(0);
      expect(readdirSync(temp.dir)).not.toContain('refused');
    },
  );
});
