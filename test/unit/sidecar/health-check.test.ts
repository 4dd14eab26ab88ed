import { expect, it } from 'vitest';
import { clientClock } from '../../../src/client/timers.ts';
import { followHealth } from '../../../src/sidecar/health-check.ts';

it.each([
  ['++-+--++', ['up at 2']],
  ['+-++---+-++', ['up at 4', 'down at 7', 'up at 11']],
  ['----+---', ['down at 3']],
])('followHealth changes state only after consecutive equal results (checks %s)', async (results, expected) => {
  const end = new AbortController();
  let count = 0;
  const check = (): Promise<void> => {
    if (count === results.length) end.abort();
    return results[count++] === '+' ? Promise.resolve() : Promise.reject(new Error('down'));
  };
  const changes: string[] = [];
  for await (const health of followHealth(check, { intervalMs: 0, rise: 2, fall: 3 }, clientClock, end.signal))
    changes.push(`${health === 'healthy' ? 'up' : 'down'} at ${count}`);
  expect(changes).toEqual(expected);
});
