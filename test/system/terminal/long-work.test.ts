// Runs every command that can take long on a terminal, and interrupts it.
import { createServer } from 'node:net';
import { op } from '../../../src/client/index.ts';
import { findTrait } from '../../../src/commands/cli/spec.ts';
import { clientRootCommand } from '../../../src/commands/client-commands.ts';
import { etcdutlRootCommand } from '../../../src/commands/util-commands.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { beforeAll, describe, expect, it } from 'vitest';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../support/wait.mjs';
import { converse, ctrl, startTerminalFixture } from './fixture.ts';

let fixture: Awaited<ReturnType<typeof startTerminalFixture>>;
beforeAll(async () => void (fixture = await startTerminalFixture()));

const spinner = /[⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏]/;

/** Arguments with which each command waits: for a silent cluster or bucket, or for the lock of a running member's data. */
const bucket = 's3://bucket/b';
const long = {
  apply: '-f one.env',
  'backup fetch': `out.db --from ${bucket}`,
  'backup list': `--from ${bucket}`,
  'backup prune': `--from ${bucket} --keep 7d`,
  'backup relist': `--from ${bucket}`,
  'backup restore': `--from ${bucket} --data-dir new`,
  'backup run': '--to backups',
  'backup show': `a/ --from ${bucket}`,
  'backup verify': `--from ${bucket}`,
  'check datascale': '',
  'check perf': '',
  'cluster replace': 'm1 --yes --name m4 --peer-urls $ETCDCTL_ENDPOINTS',
  'cluster rescue': 'stopped',
  compaction: '1 --physical',
  copy: 'a/ b/',
  defrag: '',
  del: 'a/ --prefix',
  diff: 'a/ b/',
  doctor: '',
  du: '',
  'endpoint hashkv': '',
  export: '',
  find: '',
  get: 'a/ --prefix',
  history: 'a',
  import: 'one.env',
  locks: '',
  'member promote': '1',
  rename: 'a/ b/',
  rollback: 'a/ --to 1',
  'snapshot save': 's.db',
  tree: '',
  undelete: 'a',
  'util defrag': '--data-dir $DATA',
  'util hashkv': '$DATA/member/snap/db',
  'util migrate': '--data-dir $DATA --target-version 3.6',
  'util migrate-from-etcd': '--data-dir $DATA --to migrated',
  'util migrate-to-etcd': '--data-dir $DATA --to migrated',
  'util snapshot restore': '$DATA/member/snap/db --skip-hash-check --data-dir restored',
  'util snapshot status': '$DATA/member/snap/db',
};
/** These send a few small requests, or run until they are stopped. A group stands for its other commands. */
const short =
  'alarm auth cert completion context downgrade endpoint help lease man member move-leader options put role txn user version __complete'
    .split(' ')
    .concat('cluster init', 'util completion', 'util help', 'util version', 'util __complete');
const endless =
  'dev edit elect exec gateway grpc-proxy lock make-mirror register render server shell top ui wait watch'.split(' ');
const aliases = ['snapshot restore', 'snapshot status'];

const listCommands = (spec, parents = []) =>
  spec.commands?.flatMap((child) =>
    listCommands(child.name === 'util' ? { ...etcdutlRootCommand, name: 'util' } : child, [...parents, spec]),
  ) ?? [
    {
      name: [...parents, spec]
        .map(({ name }) => name)
        .join(' ')
        .trim(),
      isLong: findTrait({ spec, parents }, 'longWork') !== undefined,
    },
  ];

it('the tables cover every command', () => {
  const commands = listCommands(clientRootCommand);
  const isExempt = (name: string) =>
    [...short, ...endless, ...aliases].some((other) => `${name} `.startsWith(`${other} `));
  expect(
    commands
      .filter(({ name, isLong }) => isLong || !isExempt(name))
      .map(({ name }) => name)
      .sort(),
  ).toEqual(Object.keys(long).sort());
});

describe('a command that waits', () => {
  let env: object;
  beforeAll(async () => {
    const silent = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
    atFileEnd(() => void silent.close());
    await until('a port', () => silent.listening);
    const url = `http://127.0.0.1:${silent.address().port}`;
    writeFileSync(join(fixture.dir, 'one.env'), 'a=1\n');
    expect(
      await fixture.open('tsetcd snapshot save first.db && tsetcd snapshot restore first.db --data-dir stopped').exit,
    ).toBe(0);
    env = {
      ETCDCTL_ENDPOINTS: url,
      ETCDCTL_COMMAND_TIMEOUT: '1m',
      ETCDCTL_DIAL_TIMEOUT: '1m',
      AWS_ENDPOINT_URL: url,
      AWS_ACCESS_KEY_ID: 'id',
      AWS_SECRET_ACCESS_KEY: 'key',
      AWS_REGION: 'test',
      DATA: fixture.member.options.dataDir,
    };
  });

  it.concurrent.each(Object.entries(long))('%s reports Ctrl-C', async (name, args) => {
    // Nothing shows when a silent command has waited long enough to report Ctrl-C, so each run waits longer.
    let terminal;
    for (const waitMs of [2000, 5000, 15_000]) {
      terminal = fixture.open(`tsetcd ${name} ${args}`, env);
      const endMs = performance.now() + waitMs;
      await until(
        'progress, or the end of the wait',
        () => spinner.test(terminal.text) || performance.now() > endMs,
        2 * waitMs + 30_000,
      );
      terminal.type(ctrl('c'));
      await terminal.exit;
      if (/interrupted/i.test(terminal.text)) break;
    }
    expect(await terminal.exit, terminal.text).toBe(name === 'backup run' ? 5 : 130);
    expect(terminal.text).toMatch(/interrupted/i);
  });

  it.concurrent.each(['tsetcd get a | cat', 'tsetcd get a >got', 'set -m; tsetcd get a & wait'])(
    '`%s` draws nothing over a prompt',
    async (line) => {
      const limits = { ETCDCTL_COMMAND_TIMEOUT: '3s', ETCDCTL_DIAL_TIMEOUT: '3s' };
      const terminal = fixture.open(`stty -echo; ${line}`, { ...env, ...limits });
      await terminal.exit;
      expect(terminal.text).toContain('Error');
      expect(terminal.text).not.toMatch(spinner);
    },
  );

  it.concurrent.each(['get a --print-value-only', 'du', 'locks', 'export | cat', 'doctor | cat'])(
    '`%s` draws nothing',
    async (line) => {
      const terminal = fixture.open(`tsetcd ${line}`, {
        ...env,
        ETCDCTL_COMMAND_TIMEOUT: '3s',
        ETCDCTL_DIAL_TIMEOUT: '3s',
      });
      await terminal.exit;
      expect(terminal.text).toMatch(/Error|critical/i);
      expect(terminal.text).not.toMatch(spinner);
    },
  );
});

it('counted work shows progress', async () => {
  const terminal = fixture.open('tsetcd check perf');
  await until('progress', () => spinner.test(terminal.text));
  terminal.type(ctrl('c'));
  expect(await terminal.exit).toBe(130);
});

it("no progress is drawn over a password command's prompt, and Ctrl-C there ends the calling script", async () => {
  writeFileSync(join(fixture.dir, 'keys.env'), 'a=1\n');
  const terminal = fixture.open(
    `tsetcd apply -f keys.env --user root --password-command 'echo Phrase: >&2; read p'; echo continued`,
  );
  await converse(terminal, ['Phrase:', ctrl('c')]);
  expect(await terminal.exit).toBe(130);
  expect(terminal.text).not.toContain('continued');
  expect(terminal.text).not.toMatch(spinner);
});

it('no progress is drawn over a password prompt that goes through a pipe', async () => {
  writeFileSync(join(fixture.dir, 'keys.env'), 'a=1\n');
  const terminal = fixture.open(
    'tsetcd apply -f keys.env --dry-run --user root | (head -c 9; sleep 1; echo later; cat)',
  );
  await converse(terminal, ['later', 'secret\r']);
  await terminal.exit;
  expect(terminal.text).not.toMatch(spinner);
});

it('the parsing of a large file is announced, but only on a terminal', async () => {
  writeFileSync(join(fixture.dir, 'large.yaml'), `a: ${'x'.repeat(300_000)}\n`);
  const terminal = fixture.open('tsetcd apply -f large.yaml --dry-run && tsetcd apply -f large.yaml --dry-run 2>log');
  expect(await terminal.exit).toBe(0);
  expect(terminal.text).toContain('Reading large.yaml');
  expect(readFileSync(join(fixture.dir, 'log'), 'utf8')).toBe('');
});

describe('an interrupted write', () => {
  const total = 30_000;
  beforeAll(async () => {
    for (let at = 0; at < total; at += 100)
      await fixture.client
        .txn()
        .then(...Array.from({ length: 100 }, (_, i) => op.put(`old/${at + i}`, 'v')))
        .commit();
  });

  it.each(['tsetcd rename old/ new/ >out', 'tsetcd shell'])(
    'of `%s` is counted, and the printed commands undo it',
    async (line) => {
      const terminal = fixture.open(line);
      const inShell = line.endsWith('shell');
      if (inShell) await converse(terminal, ['tsetcd> ', 'rename old/ new/\r']);
      for await (const _ of fixture.client.watch('new/', { prefix: true })) break;
      terminal.type(ctrl('c'));
      if (inShell) await converse(terminal, ['Interrupted'], ['tsetcd> ', 'exit\r']);
      expect(await terminal.exit).toBe(inShell ? 0 : 130);
      expect(terminal.text).toContain(`Interrupted after ${await fixture.count('new/')} of ${total} keys`);
      if (!inShell) expect(readFileSync(join(fixture.dir, 'out'), 'utf8')).toBe('');
      for (const undo of terminal.text.match(/tsetcd rollback .*/g))
        expect(await fixture.open(`${undo} --yes`).exit).toBe(0);
      expect({ old: await fixture.count('old/'), new: await fixture.count('new/') }).toEqual({ old: total, new: 0 });
    },
  );

  it.each([
    { folders: 2, undone: ['0of2/', '1of2/'], scope: 'under the same prefix' },
    { folders: 11, undone: ["'*'"], scope: 'to any key' },
  ])('to $folders folders is undone with the changes $scope', async ({ folders, undone, scope }) => {
    const pairs = Array.from({ length: total }, (_, i) => [`${i % folders}of${folders}/${i}`, 'v']);
    writeFileSync(join(fixture.dir, 'folders.json'), JSON.stringify(Object.fromEntries(pairs)));
    const terminal = fixture.open('tsetcd import folders.json');
    for await (const _ of fixture.client.watch(`1of${folders}/`, { prefix: true })) break;
    terminal.type(ctrl('c'));
    expect(await terminal.exit).toBe(130);
    // If the last batch got no response, the undo is no revert, and says what else it affects.
    expect(terminal.text).toMatch(new RegExp(`--revert=|${scope}`));
    expect(/tsetcd rollback (.*?) --/.exec(terminal.text)[1].split(' ')).toEqual(undone);
  });

  it.each(['tsetcd check perf', 'etcdctl check perf', 'tsetcd check datascale --load=m'])(
    'of `%s` leaves no keys',
    async (line) => {
      const terminal = fixture.open(`${line} --prefix load/`);
      await until('keys', async () => (await fixture.count('load/')) > 0);
      terminal.type(ctrl('c'));
      expect(await terminal.exit).toBe(130);
      expect(await fixture.count('load/')).toBe(0);
    },
  );
});
