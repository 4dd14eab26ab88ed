import { expect, it } from 'vitest';
import { BackupError } from '../../../../../src/backup/backup-error.ts';
import { S3CredentialCache } from '../../../../../src/backup/storage/s3/s3-credential-cache.ts';

const minute = 60_000;

function issuer(lifetimeMs?: number): {
  state: { nowMs: number; loads: number; isDown: boolean };
  cache: S3CredentialCache;
} {
  const state = { nowMs: 0, loads: 0, isDown: false };
  const cache = new S3CredentialCache(
    async () => {
      state.loads++;
      if (state.isDown) throw new BackupError('down');
      const expiresMs = lifetimeMs === undefined ? undefined : state.nowMs + lifetimeMs;
      return { accessKeyId: `k${state.loads}`, secretAccessKey: 's', sessionToken: undefined, expiresMs };
    },
    () => state.nowMs,
  );
  return { state, cache };
}

it('the S3 credential cache never returns expired credentials, and loads about once per lifetime', async () => {
  const { state, cache } = issuer(60 * minute);
  let leastLeftMs = Infinity;
  for (; state.nowMs < 365 * 1440 * minute; state.nowMs += 11 * minute)
    leastLeftMs = Math.min(leastLeftMs, ((await cache.get()).expiresMs ?? 0) - state.nowMs);
  expect(leastLeftMs).toBeGreaterThan(5 * minute);
  expect(state.loads).toBeLessThan(365 * 27);
});

it('the S3 credential cache keeps valid credentials while the issuer is down', async () => {
  const { state, cache } = issuer(60 * minute);
  const first = await cache.get();
  Object.assign(state, { nowMs: 56 * minute, isDown: true });
  expect([await cache.get(), await cache.get(), state.loads]).toEqual([first, first, 2]);
  state.nowMs = 60 * minute;
  await expect(cache.get()).rejects.toThrow(BackupError);
  state.isDown = false;
  expect(await cache.get()).not.toBe(first);
});

it('the S3 credential cache reloads once when several requests are rejected', async () => {
  const { state, cache } = issuer();
  const [first] = await Promise.all([cache.get(), cache.get()]);
  cache.refuse(first);
  const second = await cache.get();
  cache.refuse(first);
  expect([await cache.get(), state.loads]).toEqual([second, 2]);
});
