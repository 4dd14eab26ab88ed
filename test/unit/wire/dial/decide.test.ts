import { describe, expect, it } from 'vitest';
import { decideRaceStep, needsAttempt } from '../../../../src/wire/dial/decide.ts';

const settings = { connectTimeoutMs: 2000, endsUnwantedTcp: false };
const shaking = { address: 'a', beganMs: 0, isTcpPending: false };
const dialling = { ...shaking, isTcpPending: true };
const facts = { nowMs: 0, attempts: [shaking], hasUntried: false, lookedUpMs: 0, unwantedSinceMs: undefined };
const wait = (untilMs: number) => ({ kind: 'wait', untilMs });
const end = (attempt: object) => ({ kind: 'end', attempt });
const builtin = { endsUnwantedTcp: true };

describe('decideRaceStep', () => {
  it.each([
    ['waits for the first lookup', { attempts: [], lookedUpMs: undefined }, {}, wait(Infinity)],
    ['starts the first address at once', { attempts: [], hasUntried: true }, {}, { kind: 'start' }],
    ['gives an address a head start', { hasUntried: true, nowMs: 249 }, {}, wait(250)],
    ['then starts the next one', { hasUntried: true, nowMs: 250 }, {}, { kind: 'start' }],
    ['fails when nothing is left', { attempts: [] }, {}, { kind: 'fail' }],
    ['pauses between lookups', { nowMs: 999 }, {}, wait(1000)],
    ['looks up again while a caller waits', { nowMs: 1000 }, {}, { kind: 'look-up' }],
    ['makes one lookup at a time', { nowMs: 5000, lookedUpMs: undefined }, {}, wait(20_000)],
    ['makes no lookup without a caller', { nowMs: 5000, unwantedSinceMs: 2000 }, {}, wait(20_000)],
    ['ends an attempt after 20 s', { nowMs: 20_000 }, {}, end(shaking)],
    ['allows a longer connect timeout', { unwantedSinceMs: 0 }, { connectTimeoutMs: 60_000 }, wait(60_000)],
    ['lets an unwanted TCP connect continue', { attempts: [dialling], unwantedSinceMs: 2000 }, {}, wait(20_000)],
    ['can end it soon', { attempts: [dialling], unwantedSinceMs: 2000 }, builtin, wait(2500)],
    ['does so', { attempts: [dialling], unwantedSinceMs: 2000, nowMs: 2500 }, builtin, end(dialling)],
    ['spares a wanted one', { attempts: [dialling], nowMs: 9000, lookedUpMs: undefined }, builtin, wait(20_000)],
    ['spares a handshake', { unwantedSinceMs: 2000, nowMs: 9000 }, builtin, wait(20_000)],
  ])('%s', (_title, given, more, expected) => {
    expect(decideRaceStep({ ...facts, ...given }, { ...settings, ...more })).toEqual(expected);
  });
});

describe('needsAttempt', () => {
  it.each([
    [100, 100],
    [5000, 5000],
    [60_000, 20_000],
  ])('with a connect timeout of %i ms, repeats an address after %i ms', (connectTimeoutMs, stalledMs) => {
    const isNeeded = (nowMs: number) =>
      needsAttempt('a', { nowMs, attempts: [shaking] }, { ...settings, connectTimeoutMs });
    expect({ before: isNeeded(stalledMs - 1), after: isNeeded(stalledMs) }).toEqual({ before: false, after: true });
  });

  it('starts a new address at once', () => {
    expect(needsAttempt('b', facts, settings)).toBe(true);
  });
});
