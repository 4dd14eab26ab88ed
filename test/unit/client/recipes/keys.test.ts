// Tests the backoff of recipes after a conflict.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { backOffAfterConflict } from '../../../../src/client/recipes/keys.ts';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

it.each([
  [0, 1],
  [3, 8],
  [5, 32],
  [6, 50],
  [99, 50],
])('backOffAfterConflict after attempt %i waits at most %i ms', async (attempt, ms) => {
  vi.spyOn(Math, 'random').mockReturnValue(1);
  let over = false;
  void backOffAfterConflict(attempt).then(() => (over = true));
  await vi.advanceTimersByTimeAsync(ms - 1);
  expect(over).toBe(false);
  await vi.advanceTimersByTimeAsync(1);
  expect(over).toBe(true);
});
