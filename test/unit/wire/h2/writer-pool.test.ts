import { expect, it } from 'vitest';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { OutputBufferPool } from '../../../../src/wire/h2/writer-pool.ts';

it('OutputBufferPool reuses buffers grown to the socket high-water mark, up to 4 MiB in total', () => {
  const pool = new OutputBufferPool();
  const used = Array.from({ length: 20 }, () => pool.take());
  for (const w of used) {
    while (w.pos <= defaultWireLimits.socketHighWaterBytes) w.raw(new Uint8Array(2048));
    pool.give(w);
  }
  const again = used.map(() => pool.take()).filter((w) => used.includes(w));
  expect(again.map((w) => [w.buf.length, w.pos])).toEqual(Array.from({ length: 8 }, () => [512 * 1024, 0]));
});
