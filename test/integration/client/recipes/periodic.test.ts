// Tests how a periodic task is scheduled from the stored time of its last run. The task must neither run twice in one
// period nor stop running.
import { expect, it } from 'vitest';
import { type Client, runPeriodically } from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';

let client: Client;
memberForEach((member) => (client = member.client));

interface Run {
  readonly due: number;
  readonly began: number;
  readonly ran: number;
}

/** Stores `last` as the previous due time, starts the task, and returns its first run. */
async function firstRun(last: string | undefined, everyMs: number): Promise<Run> {
  if (last !== undefined) await client.put('task', last);
  const stop = new AbortController();
  const began = Date.now();
  let found: Run | undefined;
  await runPeriodically(client, 'task', { everyMs, signal: stop.signal }, (run) => {
    found = { due: run.due.getTime(), began, ran: Date.now() };
    stop.abort();
  });
  return found as Run;
}

it('runPeriodically schedules the next run one period after the last, even if overdue', async () => {
  for (const [ago, everyMs] of [
    [65_000, 60_000],
    [0, 200],
  ] as const) {
    const last = Date.now() - ago;
    const { due, ran } = await firstRun(String(last), everyMs);
    expect(due).toBe(last + everyMs);
    expect(ran).toBeGreaterThanOrEqual(due);
    expect(await client.getText('task')).toBe(String(due));
  }
});

it.each<[string, () => string | undefined]>([
  ['it has never run', () => undefined],
  ['the stored time is invalid', () => 'x'],
  ['it is late by a whole period', () => String(Date.now() - 60_000)],
  ['the clock of the last runner was ahead', () => String(Date.now() + 60_000)],
])('runPeriodically schedules the next run from the current time when %s', async (_, last) => {
  const everyMs = 200;
  const { due, began, ran } = await firstRun(last(), everyMs);
  expect(due).toBeGreaterThanOrEqual(began);
  expect(due).toBeLessThanOrEqual(ran);
});

it('runPeriodically throws a TypeError unless everyMs is positive', async () => {
  for (const everyMs of [0, -1, NaN])
    await expect(runPeriodically(client, 'task', { everyMs }, () => undefined)).rejects.toThrow(TypeError);
});
