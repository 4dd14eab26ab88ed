import { expect, it } from 'vitest';
import { errors, noConnectionStatus } from '../../../../src/api/status.ts';
import { decideCallPatience, decideStreamPatienceMs } from '../../../../src/server/proxy/patience.ts';

const toMetadata = (fields: object) => new Map(Object.entries(fields).map(([name, value]) => [name, [value]]));
const go = { 'client-api-version': '3.7' };
const leader = { hasleader: 'true' };

it.each([
  [go, 1000, 250, noConnectionStatus, Infinity],
  [go, 20_000, 1000, noConnectionStatus, Infinity],
  [{ ...go, ...leader }, undefined, 1200, noConnectionStatus, Infinity],
  [go, 600_000, 2500, noConnectionStatus, Infinity],
  [{ 'tsetcd-failover': 'true', ...leader }, 60_000, 250, noConnectionStatus, 15_000],
  [leader, 60_000, 3000, errors.noLeader, 15_000],
  [{ hasleader: 'false' }, 60_000, Infinity, noConnectionStatus, Infinity],
  [{}, undefined, 15_000, noConnectionStatus, Infinity],
])('a write with the metadata %j and %s ms left waits %d ms', (fields, remainingMs, unsentMs, refusal, sentMs) => {
  expect(decideCallPatience(toMetadata(fields), remainingMs, true)).toEqual({ unsentMs, refusal, sentMs });
});

it('a read that was sent to a frozen member fails only if its client repeats it', () => {
  expect(decideCallPatience(toMetadata(go), undefined, false).sentMs).toBe(15_000);
  expect(decideCallPatience(toMetadata({}), undefined, false).sentMs).toBe(Infinity);
});

it.each([1000, 30_000, 120_000])("the Go client's 100 attempts outlast a timeout of %i ms", (timeoutMs) => {
  let remainingMs = timeoutMs;
  for (let i = 0; i < 100; i++) remainingMs -= decideCallPatience(toMetadata(go), remainingMs, true).unsentMs;
  expect(remainingMs).toBeLessThan(0);
});

it.each([
  [go, 'watch', 5000],
  [leader, 'watch', 5000],
  [leader, 'keepAlive', 5000],
  [go, 'keepAlive', 1000],
  [go, 'quietWatch', 120_000],
  [{ ...go, ...leader }, 'quietWatch', 120_000],
  [leader, 'quietWatch', 5000],
  [leader, 'observe', 15_000],
  [{ 'tsetcd-failover': 'true' }, 'observe', 15_000],
  [go, 'observe', Infinity],
  [{}, 'observe', Infinity],
  [{}, 'watch', Infinity],
  [{}, 'quietWatch', Infinity],
  [{}, 'keepAlive', Infinity],
] as const)('with the metadata %j, a %s stream survives an outage of %d ms', (fields, kind, ms) => {
  expect(decideStreamPatienceMs(toMetadata(fields), kind)).toBe(ms);
  // The operator's limit replaces only an endless wait, whether it is shorter or longer than the other rows.
  for (const limitMs of [500, 600_000])
    expect(decideStreamPatienceMs(toMetadata(fields), kind, limitMs)).toBe(ms === Infinity ? limitMs : ms);
});
