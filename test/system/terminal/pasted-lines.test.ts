// Pastes the lines of runbooks into a terminal.
import { beforeAll, expect, it } from 'vitest';
import { converse, ctrl, startTerminalFixture } from './fixture.ts';

let fixture: Awaited<ReturnType<typeof startTerminalFixture>>;
beforeAll(async () => void (fixture = await startTerminalFixture()));

it.each(['watch kept --rev 1', 'wait kept/'])(
  'Ctrl-C during `%s` drops the queued lines, and the next paste runs',
  async (line) => {
    await fixture.client.put('kept', 'v');
    const terminal = fixture.open('tsetcd shell');
    await converse(
      terminal,
      ['tsetcd> ', `${line}\rdel kept\r`],
      [line.startsWith('wait') ? 'hint:' : 'PUT', ctrl('c')],
      ['tsetcd> ', `put joined \\\r  '${line}'\rexit\r`],
    );
    await terminal.exit;
    expect(await fixture.count('kept')).toBe(1);
    expect(await fixture.client.getText('joined')).toBe(line);
  },
);

it.each([
  ["tsetcd txn <<'TXN'", 'create("kept") = "0"', '', 'del kept', '', '', 'TXN'],
  ["echo 'a", 'del kept'],
  ['context use missing', 'del kept'],
  ['shell', 'del kept'],
])('a paste is dropped after its line `%s` has failed', async (...lines) => {
  await fixture.client.put('kept', 'v');
  const terminal = fixture.open('tsetcd shell');
  await converse(terminal, ['tsetcd> ', `${lines.join('\r')}\r`], ['were not run'], ['tsetcd> ', 'exit\r']);
  await terminal.exit;
  expect(await fixture.count('kept')).toBe(1);
});

it('lines that arrive while a command runs are dropped if it fails', async () => {
  await fixture.client.put('kept', 'v');
  const terminal = fixture.open('tsetcd shell');
  await converse(
    terminal,
    ['tsetcd> ', `lock l -- sh -c 'echo $((6 * 7)); until [ -e go ]; do sleep 0.05; done; false'\r`],
    ['42', 'del kept\r'],
    ['del kept'],
  );
  await fixture.open('touch go').exit;
  await converse(terminal, ['were not run'], ['tsetcd> ', 'exit\r']);
  await terminal.exit;
  expect(await fixture.count('kept')).toBe(1);
});

it.each([
  { output: '2>&1 | tee log', answer: 'n', left: 1 },
  { output: '>log 2>&1', answer: 'y', left: 0 },
])('`--confirm $output` shows its preview and question on the terminal', async ({ output, answer, left }) => {
  await fixture.client.put('app/a\x1b', 'v');
  const terminal = fixture.open(`tsetcd del app/ --prefix --confirm ${output}`);
  await converse(terminal, ['app/a\\x1b'], ['[y/N]', `${answer}\r`]);
  expect(await terminal.exit).toBe(0);
  expect(await fixture.count('app/')).toBe(left);
});

it.each([
  'set -m; tsetcd del job --confirm >log 2>&1 & wait',
  'setsid -w tsetcd del job --confirm >log 2>&1',
  'tsetcd del job --confirm </dev/null >log 2>&1',
])('`%s` deletes nothing, since it cannot ask', async (line) => {
  await fixture.client.put('job', 'v');
  const terminal = fixture.open(`${line}; cat log`);
  await terminal.waitForOutput('pass --yes');
  expect(await fixture.count('job')).toBe(1);
});

it.each(['TSETCD_CONFIRM=1 tsetcd del job 2>&1 | tee log', 'setsid -w tsetcd del job --confirm --yes >log 2>&1'])(
  '`%s` proceeds without a question',
  async (line) => {
    await fixture.client.put('job', 'v');
    await fixture.open(line).exit;
    expect(await fixture.count('job')).toBe(0);
  },
);
