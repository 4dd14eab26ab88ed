// Tests WriteScheduler on a simulated network, in which writes cross a link in order and commit one round trip later.
import { describe, expect, it } from 'vitest';
import { type ScheduledWrite, WriteScheduler } from '../../../../../src/server/services/sharing/write-scheduler.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

const sharedBytes = new Uint8Array(1.5e6);
const slowLink = { mbPerSecond: 1.25, roundTripMs: 2 };

class Model {
  readonly clock = new FakeClock();
  link: { mbPerSecond: number; roundTripMs: number };
  /** The disk syncs continuously. A write becomes durable with the first sync that starts after it arrives. */
  readonly wal = { syncMs: 0 };
  readonly lightMs: number[] = [];
  readonly bulkMs: number[] = [];
  committedBytes = 0;
  inFlightBytesMax = 0;
  refused = 0;
  #inFlightBytes = 0;
  #linkFreeMs = 0;
  readonly member = {
    isLeader: true,
    lastIndex: 0,
    appliedIndex: 0,
    appliedBytes: 0,
    leader: 1n,
    requestTimeoutMs: 7000,
  };
  /** The schedulers of three members. Like followers, they see an entry in their log only once it is committed. */
  readonly #schedulers = [0, 1, 2].map(() => new WriteScheduler(this.clock, 256 << 20));

  constructor(link: Model['link']) {
    this.link = link;
    for (const writes of this.#schedulers) writes.start(this.member, this.wal);
  }

  put(address: string, bytes: number, done = (_ms: number): void => {}, member = 0): void {
    const [writes, startMs] = [this.#schedulers[member]!, this.clock.mono()];
    const peer = { address, commonName: undefined, viaGateway: false };
    const commit = (): void => {
      this.#inFlightBytes -= bytes;
      this.member.appliedBytes = this.committedBytes += bytes;
      writes.finish(write);
      done(this.clock.mono() - startMs);
    };
    const write: ScheduledWrite = {
      call: { onCancel: undefined, peer, requestBytes: sharedBytes.subarray(0, bytes) },
      refuse: () => void this.refused++,
      propose: () => {
        this.inFlightBytesMax = Math.max(this.inFlightBytesMax, (this.#inFlightBytes += bytes));
        this.#linkFreeMs = Math.max(this.#linkFreeMs, this.clock.mono()) + bytes / (1000 * this.link.mbPerSecond);
        const { syncMs } = this.wal;
        const storedMs = syncMs === 0 ? this.#linkFreeMs : (Math.ceil(this.#linkFreeMs / syncMs) + 1) * syncMs;
        this.clock.after(storedMs + this.link.roundTripMs - this.clock.mono(), commit);
      },
    };
    writes.submit(write);
  }

  startLightClient(everyMs: number, bytes = 10): void {
    this.clock.every(everyMs, () => this.put('light', bytes, (ms) => this.lightMs.push(ms)));
  }

  /** Starts callers that put values in a loop. Returns a function that stops them. */
  startBulkLoad({ callers = 50, connections = 50, bytes = 1e6, members = 1, firstMember = 0 }): () => void {
    let isRunning = true;
    const next = (i: number, ms?: number): void => {
      if (ms !== undefined) this.bulkMs.push(ms);
      if (isRunning) this.put(`bulk ${i % connections}`, bytes, (ms) => next(i, ms), firstMember + (i % members));
    };
    for (let i = 0; i < callers; i++) next(i);
    return () => (isRunning = false);
  }

  /** Advances the clock, and returns the commit rate during that time, in MB/s. */
  run(ms: number): number {
    const before = this.committedBytes;
    this.clock.advance(ms);
    return (this.committedBytes - before) / ms / 1000;
  }
}

describe('WriteScheduler on a link of 10 Mbit/s', () => {
  it.each([
    { connections: 40, bytes: 500_000, lightMsMax: 1300 },
    { connections: 1, bytes: 500_000, lightMsMax: 1300 },
    { connections: 13, bytes: 1.5e6, lightMsMax: 3700 },
    { connections: 40, bytes: 100_000, lightMsMax: 800 },
    { connections: 1000, bytes: 20_000, lightMsMax: 700 },
    { connections: 1000, bytes: 16_000, lightMsMax: 3600 },
    { connections: 1, bytes: 4000, lightMsMax: 3600 },
  ])('serves a light client beside 20 MB in writes of $bytes bytes on $connections connections', (burst) => {
    const model = new Model(slowLink);
    const count = Math.floor(20e6 / burst.bytes);
    for (let i = 0; i < count; i++) model.put(`bulk ${i % burst.connections}`, burst.bytes);
    model.startLightClient(500);
    model.run(18_000);
    expect(model.committedBytes).toBeGreaterThan(count * burst.bytes);
    expect(model.lightMs.length).toBeGreaterThan(30);
    expect(Math.max(...model.lightMs)).toBeLessThan(burst.lightMsMax);
  });

  it('does not let small writes on the same connections push a burst into the log', () => {
    const model = new Model(slowLink);
    for (let i = 0; i < 40; i++) for (const bytes of [500_000, 10]) model.put(`mixed ${i % 10}`, bytes);
    model.run(18_000);
    expect(model.inFlightBytesMax).toBeLessThan(1.6e6);
  });

  it('lets a client with values of 50 kB pass the burst', () => {
    const model = new Model(slowLink);
    model.startBulkLoad({ bytes: 500_000 });
    model.startLightClient(1000, 50_000);
    model.run(30_000);
    expect(model.lightMs.length).toBeGreaterThan(27);
    expect(Math.max(...model.lightMs)).toBeLessThan(2000);
  });

  it.each([100_000, 500_000, 1e6])(
    'keeps the queue short while three members each write values of %i bytes',
    (bytes) => {
      const model = new Model(slowLink);
      model.startBulkLoad({ bytes, members: 3 });
      model.startLightClient(500);
      expect(model.run(120_000)).toBeGreaterThan(1.2);
      expect(Math.max(...model.lightMs)).toBeLessThan(5000);
    },
  );

  it('forgets the limit of a faster link while it is idle', () => {
    const model = new Model({ mbPerSecond: 100, roundTripMs: 150 });
    const stop = model.startBulkLoad({});
    model.run(5000);
    stop();
    model.run(35_000);
    Object.assign(model, { link: slowLink, inFlightBytesMax: 0 });
    model.startBulkLoad({ bytes: 500_000 });
    model.run(10_000);
    expect(model.inFlightBytesMax).toBeLessThan(1.6e6);
  });
});

describe.each([
  { mbPerSecond: 40, roundTripMs: 60 },
  { mbPerSecond: 40, roundTripMs: 150 },
  { mbPerSecond: 100, roundTripMs: 20 },
  { mbPerSecond: 100, roundTripMs: 150 },
  { mbPerSecond: 12.5, roundTripMs: 300 },
])('WriteScheduler at $mbPerSecond MB/s and $roundTripMs ms', (link) => {
  it.each([
    { connections: 1, bytes: 1e6 },
    { connections: 40, bytes: 1e6 },
    { connections: 40, bytes: 100_000, callers: 500 },
  ])('fills the link with values of $bytes bytes on $connections connections', (load) => {
    const model = new Model(link);
    model.startBulkLoad(load);
    expect(model.run(10_000)).toBeGreaterThan(0.8 * link.mbPerSecond);
  });

  it('fills the link, and less than doubles the latency of a light client', () => {
    const model = new Model(link);
    model.startBulkLoad({});
    model.startLightClient(50);
    expect(model.run(10_000)).toBeGreaterThan(0.8 * link.mbPerSecond);
    expect(Math.max(...model.lightMs)).toBeLessThan(2 * (link.roundTripMs + 1000 / link.mbPerSecond));
  });
});

it('WriteScheduler does not delay the small writes of a mixed connection while it learns the rate', () => {
  const model = new Model({ mbPerSecond: 40, roundTripMs: 500 });
  model.clock.every(50, () => model.put('light', 90_000));
  model.startLightClient(100);
  model.run(5000);
  expect(Math.max(...model.lightMs)).toBeLessThan(510);
});

it('WriteScheduler keeps up with a mixed connection after its latency has doubled for another reason', () => {
  const model = new Model({ mbPerSecond: 40, roundTripMs: 120 });
  model.clock.every(16, () => model.put('light', 90_000));
  model.startLightClient(50);
  model.run(1000);
  model.link = { mbPerSecond: 40, roundTripMs: 300 };
  model.run(9000);
  expect(Math.max(...model.lightMs)).toBeLessThan(600);
});

it('WriteScheduler keeps one large write at a time ahead of a light client if members are close', () => {
  const model = new Model({ mbPerSecond: 40, roundTripMs: 2 });
  model.startBulkLoad({});
  model.run(1000);
  model.startLightClient(20);
  model.run(1000);
  model.inFlightBytesMax = 0;
  expect(model.run(20_000)).toBeGreaterThan(0.8 * 40);
  expect(model.inFlightBytesMax).toBeLessThan(1.1e6);
});

it.each([
  { change: 'slower', link: slowLink },
  { change: 'longer', link: { mbPerSecond: 40, roundTripMs: 200 } },
])('WriteScheduler follows a link that becomes $change during a bulk load', ({ link }) => {
  const model = new Model({ mbPerSecond: 40, roundTripMs: 20 });
  model.startBulkLoad({});
  model.run(3000);
  model.link = link;
  model.run(6000);
  model.startLightClient(500);
  expect(model.run(20_000)).toBeGreaterThan(0.8 * link.mbPerSecond);
  expect(Math.max(...model.lightMs)).toBeLessThan(2500);
});

it('WriteScheduler keeps the queue from growing while three members fill a link', () => {
  const model = new Model({ mbPerSecond: 5, roundTripMs: 60 });
  model.startBulkLoad({ callers: 39, bytes: 500_000, members: 3 });
  model.startLightClient(200);
  model.run(60_000);
  // Without the scheduler, the latency of the client with small writes would reach 3.9 s.
  expect(Math.max(...model.lightMs)).toBeLessThan(2300);
});

it.each([
  { bytes: 100_000, callers: [33, 33, 33] },
  { bytes: 300_000, callers: [25, 5, 5] },
  { bytes: 300_000, callers: [5, 5, 25] },
])('WriteScheduler lets $callers callers at three members wait about equally long', ({ bytes, callers }) => {
  const model = new Model({ mbPerSecond: 3, roundTripMs: 60 });
  for (const [firstMember, count] of callers.entries()) {
    model.startBulkLoad({ callers: count, bytes, firstMember });
    model.run(2000);
  }
  model.run(10_000);
  model.bulkMs.length = 0;
  model.run(30_000);
  const averageMs = model.bulkMs.reduce((sum, ms) => sum + ms) / model.bulkMs.length;
  expect(Math.max(...model.bulkMs) / averageMs).toBeLessThan(1.6);
});

it.each([
  { bytes: 20_000, isLeader: true, roundTripMs: 200 },
  { bytes: 100_000, isLeader: true, roundTripMs: 200 },
  { bytes: 50_000, isLeader: false, roundTripMs: 800 },
])('WriteScheduler keeps up with values of $bytes bytes if the latency grows to $roundTripMs ms', (load) => {
  const { bytes, isLeader, roundTripMs } = load;
  const model = new Model({ mbPerSecond: 40, roundTripMs: 20 });
  model.member.isLeader = isLeader;
  model.startBulkLoad({ callers: 4e6 / bytes, bytes });
  model.run(3000);
  model.link = { mbPerSecond: 40, roundTripMs };
  // The callers have 4 MB outstanding, so the ideal rate is 4 MB per round trip. The scheduler must reach 80% of it.
  expect(model.run(100 * roundTripMs)).toBeGreaterThan((0.8 * 4000) / roundTripMs);
});

it.each([100, 500])('WriteScheduler keeps up the rate of large writes once a sync takes %i ms', (syncMs) => {
  const model = new Model({ mbPerSecond: 100, roundTripMs: 2 });
  model.startBulkLoad({ callers: 40, bytes: 100_000 });
  model.startLightClient(50);
  model.run(1000);
  model.wal.syncMs = syncMs;
  model.run(20 * syncMs);
  // Ideally, each of the 40 callers completes a 100 kB write every two syncs. The scheduler must reach 80% of that
  // rate.
  expect(model.run(40 * syncMs)).toBeGreaterThan((0.8 * 40 * 100) / (2 * syncMs));
});

it('WriteScheduler keeps the queue short on a slow link if the disk is slow too', () => {
  const model = new Model(slowLink);
  model.wal.syncMs = 100;
  model.startBulkLoad({ bytes: 500_000 });
  model.startLightClient(500);
  expect(model.run(30_000)).toBeGreaterThan(1.1);
  expect(Math.max(...model.lightMs)).toBeLessThan(1500);
});

it('WriteScheduler commits a burst of 12 MB within 5 s if a sync takes 500 ms', () => {
  const model = new Model({ mbPerSecond: 100, roundTripMs: 2 });
  model.wal.syncMs = 500;
  for (let i = 0; i < 40; i++) model.put(`bulk ${i}`, 300_000);
  model.run(5000);
  expect(model.committedBytes).toBe(12e6);
});
