// Tests that LogBackend bounds its pending writes on a slow disk by making the applier wait.
import { expect, it } from 'vitest';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle, runTurns } from './harness.ts';

const limit = 64 * 1024 * 1024;
const key = Buffer.from('a');
const valueBytes = 4 * 1024 * 1024;

function start(): { clock: FakeClock; backend: ReturnType<typeof open>; put: () => void; releaseHold: () => void } {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, {
    segmentBytes: 1 << 28,
    cacheBytes: 8 << 20,
    checkpointBytes: 1 << 28,
    verify: false,
  });
  let held: (() => void)[] | undefined = [];
  setFailpoints({
    hit: () => undefined,
    pass: (name, next) => {
      if (name === 'beforeCommit' && held !== undefined) held.push(() => next(undefined));
      else next(undefined);
    },
  });
  let main = 1;
  return {
    clock,
    backend,
    put() {
      main++;
      backend.append({
        main,
        sub: 0,
        tombstone: false,
        key,
        kv: kvBytes(key, main, Buffer.alloc(valueBytes), 0n),
        lease: 0n,
      });
      backend.setConsistentIndex(main, 1);
    },
    releaseHold() {
      const list = held ?? [];
      held = undefined;
      for (const next of list) next();
    },
  };
}

it('LogBackend signals backpressure on a slow disk and calls onCaughtUp when it clears', async () => {
  const { clock, backend, put, releaseHold: letGo } = start();
  let puts = 0;
  let busyAt = 0;
  try {
    for (; !backend.isBehind && puts < 100; puts++) {
      put();
      await runTurns(clock, 3);
      if (!backend.isBusy) busyAt = puts + 1;
    }
    expect(busyAt * valueBytes, 'background work pauses long before').toBeLessThanOrEqual(limit / 4);
    expect(puts * valueBytes).toBeGreaterThan(limit - valueBytes);
    expect(puts * valueBytes).toBeLessThanOrEqual(limit + valueBytes);
    let caughtUp = 0;
    backend.onCaughtUp(() => caughtUp++);
    await runTurns(clock, 50);
    expect(caughtUp).toBe(0);
    letGo();
    for (let i = 0; i < 100 && caughtUp === 0; i++) await runTurns(clock, 1);
    expect({ caughtUp, behind: backend.isBehind }).toEqual({ caughtUp: 1, behind: false });
    backend.onCaughtUp(() => caughtUp++);
    expect(caughtUp, 'in a later turn').toBe(1);
    await runTurns(clock, 2);
    expect(caughtUp).toBe(2);
    await settle(clock, backend.close());
  } finally {
    setFailpoints(undefined);
  }
});

it('LogBackend.abandon releases callers waiting in onCaughtUp', async () => {
  const { clock, backend, put } = start();
  try {
    for (let i = 0; !backend.isBehind && i < 100; i++) put();
    let over = false;
    backend.onCaughtUp(() => (over = true));
    backend.abandon();
    await runTurns(clock, 2);
    expect(over).toBe(true);
  } finally {
    setFailpoints(undefined);
  }
});
