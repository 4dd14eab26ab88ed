import { expect, it } from 'vitest';
import { clientClock } from '../../../src/client/timers.ts';
import { createUrlCheck, followHealth } from '../../../src/sidecar/health-check.ts';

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

it('createUrlCheck refuses a path that a TCP check would ignore', () => {
  for (const url of ['tcp://127.0.0.1:80/health', 'tcp://127.0.0.1:80?ready'])
    expect(() => createUrlCheck(url, 1000), url).toThrow('http:// or https:// URL, or tcp://HOST:PORT');
  for (const url of ['tcp://127.0.0.1:80', 'tcp://127.0.0.1:80/', 'http://127.0.0.1:80/health'])
    expect(createUrlCheck(url, 1000), url).toBeTypeOf('function');
});
