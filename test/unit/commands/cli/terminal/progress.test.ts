// Tests what the progress meter draws, and when it stays hidden.
import tty from 'node:tty';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { ParsedFlags } from '../../../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../../../src/commands/cli/flags/globals.ts';
import { CommandInvocation } from '../../../../../src/commands/cli/invocation.ts';
import { startProgressIndicator } from '../../../../../src/commands/cli/terminal/progress.ts';
import { stubModule } from '../../../../support/stub-module.ts';
import type { ProgressIndicator } from '../../../../../src/ops/reporter.ts';

/** A fake `ora` spinner that records the texts it would show. */
const spinner = vi.hoisted(() => {
  const drawn: string[] = [];
  const it = {
    drawn,
    text: '',
    options: {} as { readonly color?: unknown; readonly discardStdin?: boolean },
    isSpinning: false,
    render: (): void => void drawn.push(it.text),
    start(): void {
      it.isSpinning = true;
      it.render();
    },
    stop(): void {
      it.isSpinning = false;
    },
  };
  return it;
});
vi.mock('ora', () => ({
  default: (options: { readonly text: string }) => Object.assign(spinner, { text: options.text, options }),
}));

const spec = { name: '', summary: '' };
const begin = (
  env: NodeJS.ProcessEnv = {},
  name = 'tsetcd',
  unit?: (n: number) => string,
): Promise<ProgressIndicator> =>
  startProgressIndicator(
    new CommandInvocation(
      { name, root: spec, globals: allGlobalFlags, env },
      { spec, parents: [] },
      new ParsedFlags(allGlobalFlags),
    ),
    'copy',
    unit,
  );

let terminal: boolean;
let restore = (): void => undefined;
const { columns } = process.stderr;
beforeEach(() => {
  terminal = true;
  restore = stubModule(tty, { isatty: () => terminal });
  process.stderr.columns = 80;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'] });
});
afterEach(() => {
  vi.useRealTimers();
  restore();
  process.stderr.columns = columns;
  spinner.drawn.length = 0;
});

describe('the progress meter', () => {
  it.each<readonly [string, NodeJS.ProcessEnv, string, () => void]>([
    ['when run as etcdctl', {}, 'etcdctl', () => undefined],
    ['on a dumb terminal', { TERM: 'dumb' }, 'tsetcd', () => undefined],
    ['in CI', { CI: '' }, 'tsetcd', () => undefined],
    ['on a terminal without a width', {}, 'tsetcd', () => (process.stderr.columns = 0)],
    ['in a pipe', {}, 'tsetcd', () => (terminal = false)],
  ])('draws nothing %s', async (_where, env, name, there) => {
    there();
    const meter = await begin(env, name);
    meter.update(1, 2);
    meter.say('x');
    vi.advanceTimersByTime(5000);
    meter.end();
    expect([meter.shown, spinner.drawn]).toEqual([false, []]);
  });

  it('draws nothing for work that finishes within 300 ms', async () => {
    const meter = await begin();
    expect(meter.shown).toBe(true);
    meter.update(10, 20);
    vi.advanceTimersByTime(299);
    meter.update(20, 20);
    meter.end();
    vi.advanceTimersByTime(5000);
    expect(spinner.drawn).toEqual([]);
  });
});

describe('the progress meter during slow work', () => {
  it('shows amount, percentage and rate, and throttles redraws', async () => {
    const meter = await begin();
    // The spinner must not discard typed input, which a later prompt may need.
    expect(spinner.options).toMatchObject({ discardStdin: false, color: 'cyan' });
    vi.advanceTimersByTime(1000);
    meter.update(500_000, 2_000_000);
    vi.advanceTimersByTime(99);
    meter.update(600_000, 2_000_000);
    vi.advanceTimersByTime(1);
    meter.update(550_000, 2_000_000);
    vi.advanceTimersByTime(900);
    meter.update(1_990_000, 2_000_000);
    meter.end();
    vi.advanceTimersByTime(5000);
    expect(spinner.drawn).toEqual([
      'copy',
      'copy: 500 kB of 2.0 MB (25 %), 500 kB/s',
      'copy: 550 kB of 2.0 MB (27 %), 500 kB/s',
      'copy: 2.0 MB of 2.0 MB (99 %), 995 kB/s',
    ]);
    expect(spinner.isSpinning).toBe(false);
  });

  it('appears at the first update if its start timer could not run', async () => {
    const meter = await begin({ NO_COLOR: '1' }, 'tsetcd', (n) => `${n} keys`);
    vi.advanceTimersByTime(300);
    spinner.drawn.length = 0;
    spinner.isSpinning = false;
    vi.advanceTimersByTime(1700);
    meter.update(6, 0);
    expect([spinner.drawn, spinner.isSpinning, spinner.options.color]).toEqual([
      ['copy: 6 keys, 3 keys/s'],
      true,
      false,
    ]);
    meter.end();
  });

  it('shows a status message with the elapsed time', async () => {
    const meter = await begin();
    meter.say('waiting');
    vi.advanceTimersByTime(1500);
    expect(spinner.drawn.at(-1)).toBe('waiting, 1.5s');
    meter.end();
  });
});
