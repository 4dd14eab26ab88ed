// Tests that a larger index is checkpointed less often, since random writes dirty most of its pages between
// checkpoints.
import { expect, it } from 'vitest';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, runTurns } from '../harness.ts';

it('a large index is checkpointed less often, to limit write amplification', async () => {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const options = { verify: false, segmentBytes: 1 << 20, cacheBytes: 16 << 20, checkpointBytes: 256 * 1024 };
  const backend = open(disk, clock, options);
  let renamed = 0;
  const checkpoints = (): number => renamed;
  disk.fault = (op, path) => {
    if (op === 'rename' && path.endsWith('.ckpt.tmp')) renamed++;
    return undefined;
  };
  let bytes = 0;
  const write = async (keys: number): Promise<void> => {
    for (let i = 0; i < keys; i++) {
      const main = backend.lastMain + 1;
      const key = Buffer.from(String(Math.imul(main, 2654435761) >>> 0).padStart(40, 'k'));
      const kv = kvBytes(key, main, Buffer.alloc(100), 0n);
      bytes += kv.length + 30;
      backend.append({ main, sub: 0, tombstone: false, key, kv, lease: 0n });
      backend.setConsistentIndex(main, 1);
      if (i % 200 === 0) await runTurns(clock, 10);
    }
    await runTurns(clock, 50);
  };
  await write(10_000);
  expect(checkpoints()).toBeGreaterThan(3);
  await write(10_000);
  renamed = bytes = 0;
  await write(20_000);
  // Up to four times as much log is written between checkpoints as with a small index.
  expect(checkpoints()).toBeGreaterThan(0);
  expect(checkpoints()).toBeLessThanOrEqual(Math.ceil(bytes / options.checkpointBytes / 2));
  backend.abandon();
});

it('the index is checkpointed once the write rate drops', async () => {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, {
    verify: false,
    segmentBytes: 64 << 20,
    cacheBytes: 16 << 20,
    checkpointBytes: 24 << 20,
  });
  const written: number[] = [];
  disk.fault = (op, path) => {
    if (op === 'rename' && path.endsWith('.ckpt.tmp')) written.push(Math.floor(clock.now / 60_000));
    return undefined;
  };
  // Write 2 MB per minute for three minutes, then one row per second.
  for (let second = 0; second < 600; second++) {
    for (let i = 0; i < (second < 180 ? 34 : 1); i++) {
      const main = backend.lastMain + 1;
      const key = Buffer.from(`key ${String(main % 100)}`);
      backend.append({
        main,
        sub: 0,
        tombstone: false,
        key,
        kv: kvBytes(key, main, Buffer.alloc(1000), 0n),
        lease: 0n,
      });
      backend.setConsistentIndex(main, 1);
    }
    while (clock.now < second * 1000) if (!clock.step(second * 1000 - clock.now)) clock.now = second * 1000;
    await runTurns(clock, 0);
  }
  expect(written).toEqual([4]);
  backend.abandon();
});
