// Tests that the built library's connections and embedded members keep working during and after fake timers.
// @module-tag builtin-transport
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import type * as client from '../../../src/client/index.ts';
import type * as server from '../../../src/server/embed.ts';
import { repoRoot } from '../../support/member.ts';

const { startMember } = (await import(join(repoRoot, 'dist/server.js'))) as typeof server;
const { connect, Session } = (await import(join(repoRoot, 'dist/client.js'))) as typeof client;

afterEach(() => vi.useRealTimers());

it('an embedded member serves in-process and network clients under fake timers', async () => {
  const member = await startMember({ listen: true });
  const remote = connect({ endpoints: member.endpoints });
  await remote.get('a');
  vi.useFakeTimers();
  vi.setSystemTime(0);
  const late = connect({ endpoints: member.endpoints, requestTimeoutMs: 20_000 });
  for (const user of [member.client, remote, late]) {
    const watcher = user.watch('a', { startRevision: 1 });
    const batches = watcher[Symbol.asyncIterator]();
    await user.put('a', 'faked');
    expect((await batches.next()).done).toBe(false);
    watcher.cancel();
    const session = await Session.create(user, { ttlSeconds: 1 });
    await session.close();
  }
  vi.useRealTimers();
  for (const user of [member.client, remote, late]) expect(await user.getText('a')).toBe('faked');
  for (const user of [remote, late]) user.close();
  await member.close();
});
