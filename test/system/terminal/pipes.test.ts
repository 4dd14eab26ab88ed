// Tests questions and password prompts while standard input is a pipe.
import { beforeAll, describe, expect, it } from 'vitest';
import { converse, startTerminalFixture } from './fixture.ts';

let fixture: Awaited<ReturnType<typeof startTerminalFixture>>;
beforeAll(async () => void (fixture = await startTerminalFixture()));

describe('confirmation', () => {
  const prune = 'tsetcd apply -f - --prune app/';
  it.each([
    { line: `echo app/a=1 | ${prune} --confirm`, answer: 'n' },
    { line: `echo app/a=1 | TSETCD_CONFIRM=1 ${prune}`, answer: 'y' },
    { line: `echo app/a=1 | setsid -w ${prune} --confirm`, answer: 'y' },
    { line: 'yes | tsetcd del app/old --confirm', answer: 'n' },
    { line: String.raw`printf '\ndel app/old\n\n\n' | tsetcd txn --confirm`, answer: 'y' },
    { line: `echo 'del app/old --confirm' | tsetcd shell`, answer: 'n' },
  ])('`$line` asks on the terminal', async ({ line, answer }) => {
    await fixture.client.put('app/old', '1');
    const terminal = fixture.open(line);
    await converse(terminal, ['[y/N]', `${answer}\r`]);
    expect(await terminal.exit).toBe(0);
    expect(await fixture.count('app/old')).toBe(answer === 'y' ? 0 : 1);
  });

  it.each([
    `echo app/a=1 | ${prune}`,
    `echo app/a=1 | ${prune} --confirm --yes`,
    `echo app/a=1 | TSETCD_CONFIRM=1 ${prune} 2>log`,
    `echo app/a=1 | ${prune} --user unneeded`,
    'echo | TSETCD_CONFIRM=1 etcdctl del app/old',
  ])('`%s` asks nothing', async (line) => {
    await fixture.client.put('app/old', '1');
    expect(await fixture.open(line).exit).toBe(0);
    expect(await fixture.count('app/old')).toBe(0);
  });
});

describe('with authentication', () => {
  beforeAll(async () => {
    expect(await fixture.open('tsetcd user add root:s3cret && tsetcd auth enable').exit).toBe(0);
  });

  it.each([
    ['echo a=piped | tsetcd apply -f -', 'a'],
    ['echo b=piped | tsetcd import', 'b'],
    ['echo piped | tsetcd put c', 'c'],
    [String.raw`printf '\nput d piped\n\n\n\n' | tsetcd txn`, 'd'],
    ['echo put e piped | tsetcd shell', 'e'],
  ])('`%s` asks for the password on the terminal', async (line, key) => {
    const terminal = fixture.open(`${line} --user root >out && tsetcd get ${key} --user root:s3cret`);
    await converse(terminal, ['Password: ', 's3cret\r'], ['piped']);
    expect(terminal.text).not.toContain('s3cret');
  });

  it.each([
    ['echo s3cret | tsetcd put k v', 0],
    [String.raw`printf 's3cret\nput k v\n' | tsetcd shell`, 0],
    ['echo wrong | tsetcd put k v', 2],
    ['tsetcd put k v </dev/null', 1],
    ['echo v | tsetcd put k 2>log', 1],
    ['echo v | etcdctl put k', 1],
  ])('`%s` asks nothing, and exits with status %i', async (line, status) => {
    expect(await fixture.open(`${line} --user root`).exit).toBe(status);
  });
});
