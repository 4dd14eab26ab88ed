import { expect, it, vi } from 'vitest';
import { cachePassword } from '../../../../../src/commands/cli/connection/password-cache.ts';

const loads = (...results: (string | Error)[]): ReturnType<typeof vi.fn<() => Promise<string>>> =>
  vi.fn(async () => {
    const result = results.shift() ?? 'unexpected';
    if (result instanceof Error) throw result;
    return result;
  });

it('cachePassword reloads an outdated password once for all connections', async () => {
  const load = loads('one', 'two');
  const password = cachePassword(load, { canReload: true });
  expect([await password(), await password()]).toEqual(['one', 'one']);
  expect(await Promise.all([password('one'), password('one')])).toEqual(['two', 'two']);
  expect([await password('one'), await password(), load.mock.calls.length]).toEqual(['two', 'two', 2]);
});

it('cachePassword does not reload a typed password, or one rejected at its first use', async () => {
  const fresh = cachePassword(loads('one'), { canReload: true });
  expect([await fresh(), await fresh('one')]).toEqual(['one', 'one']);
  const typed = cachePassword(loads('one'), { canReload: false });
  expect([await typed(), await typed(), await typed('one')]).toEqual(['one', 'one', 'one']);
});

it('cachePassword recovers after its password source fails', async () => {
  const password = cachePassword(loads(new Error('down'), 'one', new Error('down'), 'two'), { canReload: true });
  await expect(password()).rejects.toThrow();
  expect([await password(), await password(), await password('one')]).toEqual(['one', 'one', 'one']);
  expect([await password(), await password('one')]).toEqual(['one', 'two']);
});
