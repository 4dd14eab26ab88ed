/**
 * The worker process of `drills.mjs`: it receives seeds, and replies with each test's result. If started with
 * arguments, it runs them as a tsetcd command instead, so that a test can interrupt that command with a signal.
 */
import { availableParallelism, loadavg } from 'node:os';
import { runControl } from '../../../../src/commands/control.ts';
import { drill, hasEtcd, type Result } from './drill.ts';
import { speedUpTime } from './fast-time.ts';

/** The factor by which timers are sped up: `fastest` on an idle machine, down to `slowest` on an overloaded machine. */
const fastest = 5;
const slowest = 1 / 4;

/** The wall-clock limit for one drill, several times the longest duration on a busy machine. */
const drillMsMax = 15 * 60_000;
const later = setTimeout;

/**
 * Returns the clock speed factors to try, fastest first. A failure that might be a timeout counts only if it recurs at
 * the slower speeds.
 */
function paces(seed: number): number[] {
  const [load = 0] = loadavg();
  const fitting = (fastest * availableParallelism()) / Math.max(load, 1);
  // A real etcd process cannot be sped up.
  if (hasEtcd(seed)) return [Math.min(1, fitting), slowest];
  const first = Math.min(fastest, Math.max(1, fitting));
  return [first, ...(first > 2 ? [2] : []), Math.max(slowest, Math.min(1, fitting))];
}

/**
 * Resolves with `result`, or with a failure after `drillMsMax`. This catches any wait in the test that has no timeout.
 */
function unlessStuck(seed: number, steps: readonly string[], result: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = later(() => {
      const fault = `the drill has not ended after ${drillMsMax / 60_000} minutes; its last step: ${steps.at(-1)}`;
      resolve({ seed, steps, fault, isCertain: true, isStuck: true });
    }, drillMsMax);
    result.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

async function drilled(seed: number, only: readonly string[] | undefined): Promise<Result> {
  const doubtful: string[] = [];
  let result: Result = { seed, steps: [], fault: undefined };
  for (const pace of paces(seed)) {
    const back = speedUpTime(pace);
    const steps: string[] = [];
    try {
      result = await unlessStuck(seed, steps, drill(seed, only, steps));
    } catch (error) {
      result = { seed, steps, fault: `the drill broke off: ${(error as Error).stack}` };
    } finally {
      back();
    }
    if (result.fault === undefined || result.isCertain === true) break;
    doubtful.push([result.fault, ...result.steps].join('\n  '));
  }
  return { ...result, doubtful };
}

function answerSeeds(): void {
  const only = process.env['TSETCD_DRILL_COMMANDS']?.split(',');
  process.on('message', ({ seed }: { seed: number }) => {
    void drilled(seed, only).then((result) => process.send?.(result, () => result.isStuck === true && process.exit()));
  });
  process.on('disconnect', () => process.exit());
  process.send?.({});
}

const words = process.argv.slice(2);
if (words.length > 0) void runControl('tsetcd', words);
else answerSeeds();
