// Types into the prompts of `txn --interactive` and `shell`.
import { beforeAll, expect, it } from 'vitest';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { converse, ctrl, startTerminalFixture } from './fixture.ts';

let fixture: Awaited<ReturnType<typeof startTerminalFixture>>;
beforeAll(async () => void (fixture = await startTerminalFixture()));

it('txn completes a key with spaces level by level, and deletes only that key', async () => {
  for (const key of ['my flags/new "ui" 界面', 'my flags/old', 'orders/1']) await fixture.client.put(key, '1');
  const terminal = fixture.open('tsetcd txn -i');
  await converse(
    terminal,
    ['if> ', '\r'],
    ['then> ', 'del m\t'],
    ['"my flags/', '\t'],
    ['old', 'n\t'],
    ['界面"', '\r\r\r'],
    ['SUCCESS'],
  );
  expect({ flags: await fixture.count('my flags/'), orders: await fixture.count('orders/') }).toEqual({
    flags: 1,
    orders: 1,
  });
});

it('txn needs --range for a two-key del, and counts its keys at once', async () => {
  for (const key of ['r1', 'r2', 'r3']) await fixture.client.put(key, '1');
  const terminal = fixture.open('tsetcd txn -i');
  await converse(
    terminal,
    ['if> ', '\rdel r1 r3\r'],
    ['add --range'],
    ['then> ', 'del r1 r3 --range\r'],
    ['deletes a range'],
    ['2 keys'],
    ['then> ', ctrl('c')],
  );
  expect(await terminal.exit).toBe(130);
  expect(await fixture.count('r')).toBe(3);
});

it.each([
  { line: 'tsetcd txn -i', prompt: 'if> ', key: 'direct' },
  { line: `sh -c 'tsetcd txn -i; true'`, prompt: 'if> ', key: 'wrapped' },
  { line: 'tsetcd shell', prompt: '> ', key: 'shell' },
])('`$line` continues its line after Ctrl-Z and fg', async ({ line, prompt, key }) => {
  const terminal = fixture.open(`PS1='bash% ' bash --norc -i`);
  await converse(
    terminal,
    ['bash% ', `${line}\r`],
    [prompt, `\rput ${key} before`],
    ['before', ctrl('z')],
    ['Stopped'],
    ['bash% ', 'fg\r'],
  );
  await converse(terminal, [`put ${key} before`, '-after\r\r\r'], ['OK']);
  expect(await fixture.client.getText(key)).toBe('before-after');
});

it('a paste keeps its tabs and long values, and CRLF ends only one line', async () => {
  const long = '值\t'.repeat(20_000);
  const terminal = fixture.open('tsetcd txn -i');
  await converse(
    terminal,
    ['if> ', `\r\nput tabs "a\tb"\r\n\x1b[200~put long "${long}"\x1b[201~\r\n\r\n\r\n`],
    ['SUCCESS'],
  );
  expect(await fixture.client.getText('tabs')).toBe('a\tb');
  expect(await fixture.client.getText('long')).toBe(long);
});

it('shell redraws its line after a resize, but not while a command runs', async () => {
  const terminal = fixture.open('tty >device; exec tsetcd shell');
  const resize = (columns: number) => fixture.open(`stty -F "$(cat device)" cols ${columns}`).exit;
  await converse(terminal, ['tsetcd> ', 'lock resized'], ['resized']);
  await resize(60);
  await converse(terminal, ['tsetcd> lock resized', '\r'], ['resized/']);
  await resize(70);
  terminal.type(ctrl('c'));
  await converse(terminal, ['tsetcd> ', ctrl('d')]);
  expect(await terminal.exit).toBe(0);
  expect(terminal.text.split('resized/')[1].match(/tsetcd> /g)).toHaveLength(1);
});

it('shell saves its history without secrets, and Ctrl-R finds a line of an earlier run', async () => {
  const on = { TSETCD_HISTORY: undefined };
  for (const [env, lines] of [
    [on, 'put kept s3cret\rget kept\r get hidden\rget keys\rtxn\r\rput t s3cret\r\r\r'],
    [{}, 'get off\r'],
  ]) {
    const terminal = fixture.open('tsetcd shell', env);
    await converse(terminal, ['tsetcd> ', `${lines}exit\r`]);
    expect(await terminal.exit).toBe(0);
  }
  const file = join(fixture.dir, 'tsetcd/history');
  expect(readFileSync(file, 'utf8')).toBe('get kept\nget keys\ntxn\n');
  expect(statSync(file).mode & 0o777).toBe(0o600);
  await converse(
    fixture.open('tsetcd shell', on),
    ['tsetcd> ', `${ctrl('r')}ke`],
    ['get keys', ctrl('r')],
    ['get kept', '\r'],
    ['s3cret'],
  );
});

it.each(['get', 'server', 'util snapshot restore', 'grpc-proxy start'])(
  'the help of %s fits the terminal',
  async (name) => {
    const terminal = fixture.open(`tsetcd ${name} --help`);
    expect(await terminal.exit).toBe(0);
    expect(terminal.text.split('\r\n').filter((line) => line.length > 80)).toEqual([]);
  },
);
