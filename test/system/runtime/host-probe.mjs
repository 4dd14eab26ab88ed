// The program that bun-host.test.ts compiles. It runs the function of `probes` named by its first argument, and prints
// the result as JSON.
import { open, stat } from 'node:fs/promises';

const probes = {
  async pool(fifo) {
    (await import('../../../src/host/thread-pool.ts')).enlargeThreadPool();
    // Opening a FIFO that has no writer blocks a thread of the pool, as a hung disk would.
    for (let i = 0; i < 7; i++) void open(fifo);
    return (await stat(fifo)).isFIFO();
  },

  async heap() {
    const { externalBytes, limitHeapGrowth, realHeapControl } = await import('../../../src/host/heap.ts');
    const metrics = (await import('../../../src/host/runtime-metrics.ts')).startRuntimeMetrics();
    limitHeapGrowth();
    metrics.allocated();
    realHeapControl.youngBytes();
    const before = externalBytes();
    const buffer = Buffer.alloc(2 ** 25, 1);
    const seesBuffer = externalBytes() - before > buffer.length / 2;
    realHeapControl.collect();
    return { seesBuffer, hasCollected: metrics.heap().external >= buffer.length };
  },
};

console.log(JSON.stringify(await probes[process.argv[2]](process.argv[3])));
process.exit(0);
