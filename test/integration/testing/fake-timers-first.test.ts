// Tests importing the built library after fake timers were installed.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import type * as testing from '../../../src/testing/index.ts';
import { repoRoot } from '../../support/member.ts';

it('startCluster works if fake timers were installed before the import', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { startCluster } = createRequire(join(repoRoot, 'package.json'))('tsetcd/testing') as typeof testing;
  const cluster = await startCluster();
  await cluster.client.put('a', '1');
  await cluster.stop(cluster.leader);
  expect(await cluster.client.getText('a')).toBe('1');
  await cluster.close();
  expect(vi.getTimerCount()).toBe(0);
});
