// Like every test that starts a thread, this needs `npm run build` first.
import { createHash, randomBytes } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { startThreadSha256 } from '../../../src/host/thread-sha256.ts';
import { until } from '../../support/wait.mjs';

async function start() {
  const hash = await until('a free thread', startThreadSha256);
  onTestFinished(() => hash.close());
  return hash;
}

it.each([[[]], [[1]], [[512 * 1024]], [[70_000, 0, 9_000_001, 3, 1_000_000]]])(
  'hashes parts of %j bytes, which the caller overwrites afterwards',
  async (sizes: number[]) => {
    const [hash, expected] = [await start(), createHash('sha256')];
    for (const part of sizes.map((size) => randomBytes(size))) {
      expected.update(part);
      await hash.update(part);
      part.fill(0);
    }
    expect(await hash.digest()).toEqual(expected.digest());
  },
);

it('rejects a waiting caller when it is closed', async () => {
  const hash = await start();
  const updated = hash.update(new Uint8Array(64 * 1024 * 1024));
  hash.close();
  await expect(updated).rejects.toThrow('the hash thread has exited');
});

it('startThreadSha256 returns undefined while two hash threads are running', async () => {
  await start();
  await start();
  expect(startThreadSha256()).toBeUndefined();
});
