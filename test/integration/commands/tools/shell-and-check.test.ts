// Tests the interactive shell and the `check` load tests.
import { PassThrough } from 'node:stream';
import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
// Preload the line editor, so that its import does not delay the prompt during a test.
import '../../../../src/commands/cli/terminal/line-editor.ts';
import * as load from '../../../../src/ops/write-load.ts';
import { CliFixture, type RunningCli } from '../../../support/command-line.ts';

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
});
afterEach(() => {
  vi.restoreAllMocks();
});

describe('the interactive shell', () => {
  let typed: PassThrough & { setRawMode?: (raw: boolean) => void };
  let shown: string;
  let raw: boolean[];
  const own = {
    stdin: Object.getOwnPropertyDescriptor(process, 'stdin'),
    stdout: Object.getOwnPropertyDescriptor(process, 'stdout'),
  };
  beforeEach(() => {
    typed = new PassThrough();
    raw = [];
    typed.setRawMode = (on) => void raw.push(on);
    shown = '';
    const screen = Object.assign(new PassThrough(), { columns: 80, rows: 24 });
    screen.on('data', (bytes: Buffer) => (shown += bytes.toString()));
    Object.defineProperty(process, 'stdin', { configurable: true, value: typed });
    Object.defineProperty(process, 'stdout', { configurable: true, value: screen });
  });
  afterEach(() => {
    for (const [name, descriptor] of Object.entries(own))
      Object.defineProperty(process, name, descriptor as PropertyDescriptor);
  });
  const prompts = (): number => shown.split('tsetcd> ').length - 1;
  /** Waits for the n-th prompt, then types `text`. */
  const at = async (n: number, text: string): Promise<void> => {
    await expect.poll(prompts).toBeGreaterThanOrEqual(n);
    typed.write(text);
  };
  const shell = (): RunningCli => cli.start(['shell'], { terminal: true });

  it('continues after an unknown command, until `quit`', async () => {
    const line = shell();
    await at(1, 'put s 1\n');
    await line.waitForOutput('OK\n');
    await at(2, 'nope\n');
    await expect.poll(() => line.stderr).toContain('unknown command "nope"');
    await at(3, 'get s\n');
    await line.waitForOutput('s\n1\n');
    await at(4, 'quit\n');
    expect(await line.done).toMatchObject({ code: 0, stdout: 'OK\ns\n1\n' });
    // The terminal is in raw mode at the prompt, and in normal mode while a command runs.
    expect(raw.slice(0, 3)).toEqual([true, false, true]);
  });

  it('completes on Tab, discards the line on Ctrl-C, and exits on Ctrl-D', async () => {
    const line = shell();
    await at(1, 'leas\t');
    await expect.poll(() => shown).toContain('lease');
    typed.write('\x03');
    await line.waitForOutput('^C\n');
    await at(2, 'exit\n');
    expect((await line.done).code).toBe(0);
    const another = shell();
    await at(1, '\x04');
    expect(await another.done).toMatchObject({ code: 0, stdout: '\n' });
  });
});

describe('check', () => {
  const good = { done: 9000, seconds: 60, slowestSeconds: 0.1, stddevSeconds: 0.01, errors: new Map<string, number>() };

  it('perf writes at the rate that --load selects, prints verdicts and deletes its keys', async () => {
    const loads: unknown[] = [];
    vi.spyOn(load, 'runWriteLoad').mockImplementation(async (_options, { onProgress: _, ...asked }) => {
      loads.push(asked);
      await cli.put({ [`${asked.prefix}1`]: 'x' });
      return good;
    });
    const words = ['check', 'perf', '--prefix=p/'];
    expect(await cli.run(words)).toMatchObject({
      code: 0,
      stdout:
        'PASS: Throughput is 150 writes/s\nPASS: Slowest request took 0.100000s\nPASS: Stddev is 0.010000s\nPASS\n',
    });
    expect(await cli.pairs('p/')).toEqual({});
    const slow = await cli.run([...words, '--load=medium', '--namespace=n/', '--auto-compact', '--auto-defrag']);
    expect(slow.code).toBe(1);
    expect(slow.stdout).toMatch(
      /^Compacted with revision \d+\nDefragmented "http:\/\/127[^"]*"\nFAIL: Throughput too low: 150 writes\/s\nPASS: .*\nPASS: .*\nFAIL\n$/,
    );
    const usual = { valueBytes: 1024, durationMs: 60_000 };
    expect(loads).toEqual([
      { prefix: 'p/', rate: 150, clients: 50, total: 9000, ...usual },
      { prefix: 'n/p/', rate: 1000, clients: 200, total: 60_000, ...usual },
    ]);
  });

  it('perf and datascale fail when any write fails', async () => {
    vi.spyOn(load, 'runWriteLoad').mockResolvedValue({ ...good, errors: new Map([['no', 3]]) });
    for (const name of ['perf', 'datascale']) {
      const { code, stdout } = await cli.run(['check', name, '--prefix=p/']);
      expect([code, stdout.slice(stdout.indexOf('FAIL'))]).toEqual([
        1,
        'FAIL: too many errors\nFAIL: ERROR(no) -> 3\n',
      ]);
    }
  });

  it('datascale reports the memory used', async () => {
    const loads: unknown[] = [];
    vi.spyOn(load, 'runWriteLoad').mockImplementation(async (_options, { onProgress: _, ...asked }) => {
      loads.push(asked);
      return good;
    });
    const { code, stdout } = await cli.run(['check', 'datascale', '--load=s']);
    expect(code).toBe(0);
    expect(stdout).toMatch(
      /^Start data scale check for work load \[10000 key-value pairs, 1024 bytes per key-value, 50 concurrent clients\]\.\nPASS: Approximate system memory used : -?\d+\.\d\d MB\.\n$/,
    );
    expect(loads).toEqual([
      {
        prefix: '/etcdctl-check-datascale/',
        rate: Infinity,
        clients: 50,
        total: 10_000,
        valueBytes: 1024,
        durationMs: Infinity,
      },
    ]);
  });
});
