// Tests complete members from the outside: shutdown, catching up, periodic tasks and fatal errors.
import { afterEach, describe, expect, it } from 'vitest';
import type { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { Client } from '../../../src/client/index.ts';
import { processMetricReaders } from '../../../src/host/process-metrics.ts';
import { startRuntimeMetrics } from '../../../src/host/runtime-metrics.ts';
import { nullPeerTransport, type PeerTransport } from '../../../src/server/consensus/peer-transport.ts';
import { TrackingClock, TrackingDisk } from '../../support/resource-tracking.ts';
import type { PasswordHasher } from '../../../src/server/auth/password-hasher.ts';
import { MessageType } from '../../../src/raft/types.ts';
import { FaultyDisk } from '../../support/faulty-disk.ts';
import { httpGet } from '../../support/member.ts';
import { clock, type Member, startOn } from '../../unit/server/bootstrap/harness.ts';
import { TestCluster } from '../../unit/server/consensus/cluster.ts';
import { until } from '../../support/wait.mjs';
import type { RunningServer } from '../../../src/server/server-types.ts';

describe('a leader that stops', () => {
  const cluster = new TestCluster(['a', 'b', 'c']);
  afterEach(() => cluster.stop());

  it('transfers leadership before it shuts down', async () => {
    await cluster.start();
    const { leader } = cluster;
    const name = [...cluster.servers].find(([, server]) => server === leader)?.[0] as string;
    const before = cluster.sent[MessageType.MsgTimeoutNow] ?? 0;
    await cluster.stopOne(name);
    expect(cluster.sent[MessageType.MsgTimeoutNow]).toBeGreaterThan(before);
    await until('the next', () => cluster.leader !== undefined);
  });
});

describe('a member that is far behind after downtime', () => {
  const cluster = new TestCluster(['a', 'b', 'c']);
  afterEach(() => cluster.stop());

  it('catches up from a snapshot and leaves no temporary snapshot file', async () => {
    await cluster.start(['--snapshot-count=5', '--snapshot-catchup-entries=2']);
    const [name] = [...cluster.servers].find(([, server]) => server !== cluster.leader) as [string, RunningServer];
    cluster.cut.add(name);
    const client = new Client({
      endpoints: ['in-process'],
      connect: () => (cluster.leader as RunningServer).channel(),
    });
    for (let i = 0; i < 30; i++) await client.put(`k${i % 3}`, `v${i}`);
    cluster.cut.delete(name);
    const { member } = cluster.servers.get(name) as RunningServer;
    await until('the store', () => member.kv.currentRev === 31);
    expect(cluster.sent[MessageType.MsgSnap]).toBeGreaterThan(0);
    expect(cluster.fatal).toEqual([]);
    const received = (): string[] =>
      (cluster.disks.get(name) as MemoryDisk).list(`${name}/member/snap`).filter((f) => f.endsWith('.snap.db'));
    await until('its file to go', () => received().length === 0);
    // After the snapshot, the member applies new entries normally.
    await client.put('k', 'v');
    await until('the next entry', () => member.kv.currentRev === 32);
    // The member also knows the write time of every revision.
    const { times } = cluster.servers.get(name) as RunningServer;
    await until('the times', () => Array.from({ length: 31 }, (_, i) => times.of(i + 2)).every(({ time }) => time > 0));
    client.close();
  });
});

it('a member discards its revision timestamps when its WAL and store were deleted', async () => {
  const disk = new FaultyDisk(clock);
  const old = await startOn(disk);
  await old.client.put('k', 'v');
  await old.stop();
  const again = await startOn(disk);
  expect(again.server.times.of(2).time).toBeGreaterThan(0);
  await again.stop();
  for (const dir of ['snap', 'wal']) disk.removeTree(`data/member/${dir}`);
  const member = await startOn(disk);
  expect(member.server.times.of(2).time).toBe(0);
  await member.stop();
});

it('a member drops later revision timestamps when its WAL and store are older copies', async () => {
  const [disk, older] = [new FaultyDisk(clock), new FaultyDisk(clock)];
  for (const [one, writes] of [[disk, 3] as const, [older, 1] as const]) {
    const member = await startOn(one);
    for (let i = 0; i < writes; i++) await member.client.put('k', 'v');
    await member.stop();
  }
  const path = 'data/member/revision-times';
  const [from, to] = [disk.open(path, { write: false }), older.open(path, { write: true, truncate: true })];
  const bytes = Buffer.alloc(from.size());
  from.read(bytes, 0);
  to.write(bytes, 0);
  for (const file of [from, to]) file.close();
  const member = await startOn(older);
  expect([2, 3, 4].map((revision) => member.server.times.of(revision).time > 0)).toEqual([true, false, false]);
  await member.stop();
});

describe('a start that fails', () => {
  it('releases the data directory lock and closes its disk threads', async () => {
    const disk = new FaultyDisk(clock);
    const make = disk.thread.bind(disk);
    const threads = new Set<object>();
    disk.thread = () => {
      const thread = make();
      const end = thread.close.bind(thread);
      threads.add(thread);
      thread.close = () => (threads.delete(thread), end());
      return thread;
    };
    await expect(startOn(disk, { args: ['--initial-cluster=other=http://localhost:2380'] })).rejects.toThrow(
      `couldn't find local name`,
    );
    expect(threads.size).toBe(0);
    const member = await startOn(disk);
    await member.client.put('k', 'v');
    await expect(startOn(disk)).rejects.toThrow('in use');
    await member.stop();
    expect(threads.size).toBe(0);
    const again = await startOn(disk);
    expect(await again.client.getText('k')).toBe('v');
    await again.stop();
  });
});

/** A transport that reports one peer whose store hash differs. */
const differing: PeerTransport = {
  ...nullPeerTransport,
  hashes: (rev, done) => done(new Map([[9n, { hash: 1, hashRevision: rev, compactRevision: -1, revision: rev }]])),
};

describe('InitialCorruptCheck feature gate', () => {
  const args = ['--feature-gates=InitialCorruptCheck=true'];

  it('a member is alive during the check, and ready only after it', async () => {
    const disk = new FaultyDisk(clock);
    await (await startOn(disk)).stop();
    let answer: Parameters<PeerTransport['hashes']>[1] | undefined;
    let probes = '';
    const starting = startOn(disk, {
      args: [
        ...args,
        ...['client', 'peer', 'metrics'].map((kind) => `--listen-${kind}-urls=http://127.0.0.1:0`),
        '--advertise-client-urls=http://127.0.0.1:1',
      ],
      listen: true,
      transport: { ...nullPeerTransport, hashes: (_rev, done) => (answer = done) },
      onBuilt: ({ metricsUrls }) => (probes = metricsUrls[0] ?? ''),
    });
    const statuses = (): Promise<number[]> =>
      Promise.all(['livez', 'readyz'].map(async (path) => (await httpGet(`${probes}/${path}`)).status));
    await until('the check', () => answer !== undefined);
    expect(await statuses()).toEqual([200, 503]);
    answer?.(new Map());
    const member = await starting;
    expect(await statuses()).toEqual([200, 200]);
    await member.stop();
  });

  it("a restart fails without leaking files or timers when the peers' hashes differ", async () => {
    const clock = new TrackingClock();
    const disk = new TrackingDisk(clock);
    const first = await startOn(disk, { args, clock, transport: differing });
    await first.client.put('k', 'v');
    await first.stop();
    await expect(startOn(disk, { args, clock, transport: differing })).rejects.toThrow(
      'found data inconsistency with peers',
    );
    expect([...disk.held.values()]).toEqual([]);
    expect([...clock.timers.values()]).toEqual([]);
    await (await startOn(disk, { transport: differing })).stop();
  });
});

it.each([
  [[], []],
  // The tasks are the free space check, auto-compaction (ten times per retention period), and the corruption check.
  [['--auto-free-space'], [5_000]],
  [['--auto-compaction-retention=1m'], [6_000]],
  [['--corrupt-check-time=7s'], [7_000]],
])('a member with flags %j schedules periodic tasks every %j ms in addition to file purging', async (args, duties) => {
  const clock = new TrackingClock();
  const member = await startOn(new TrackingDisk(clock), { args, clock });
  const periods = [...clock.timers.values()].map((timer) => Number(/^every (\d+) ms/.exec(timer)?.[1]));
  expect(periods.filter((ms) => [5_000, 6_000, 7_000, 30_000].includes(ms)).sort()).toEqual([30_000, ...duties]);
  await member.stop();
});

it('LeaseGrant raises the TTL to at least 1.5 election timeouts', async () => {
  const member = await startOn(new FaultyDisk(clock), {
    args: ['--heartbeat-interval=100', '--election-timeout=5000'],
  });
  const ttls: number[] = [];
  for (const seconds of [1, 8, 9]) ttls.push((await member.client.grantLease(seconds)).TTL);
  await member.stop();
  expect(ttls).toEqual([8, 8, 9]);
});

it('the heap metrics of one scrape come from one new sample', async () => {
  let bytes = 0;
  const heap = () => ({ used: ++bytes, total: bytes, limit: 2 ** 30, external: 0, arrayBuffers: 0 });
  const runtimeMetrics = { ...startRuntimeMetrics(), heap };
  const member = await startOn(new FaultyDisk(clock), { processMetrics: processMetricReaders, runtimeMetrics });
  const scrape = () =>
    member.server.metrics.text().match(/(?<=^(nodejs_heap_size_(used|total)|go_memstats_heap_sys)_bytes ).*/gm);
  const expected = (sample: number) => Array(3).fill(String(sample));
  expect(scrape()).toEqual(expected(bytes));
  const before = bytes;
  expect(scrape()).toEqual(expected(before + 1));
  await member.stop();
});

it('a member exports process and runtime metrics only when their sources are provided', async () => {
  const runtimeFigures = startRuntimeMetrics();
  const stats = { served: 3, refused: 4 };
  const silent: PasswordHasher = { hash() {}, compare() {}, close() {} };
  const names = [
    'process_open_fds',
    'nodejs_heap_size_total_bytes',
    'tsetcd_eventloop_longest_seconds{work="apply"} ',
    'tsetcd_auth_passwords_checked',
  ];
  const known = async (more: Parameters<typeof startOn>[1]): Promise<string[]> => {
    const member = await startOn(new FaultyDisk(clock), { hasher: silent, ...more });
    const text = member.server.metrics.text();
    await member.stop();
    return names.filter((name) => text.includes(name));
  };
  expect(await known({})).toEqual([]);
  expect(await known({ processMetrics: processMetricReaders })).toEqual(names.slice(0, 1));
  expect(await known({ runtimeMetrics: runtimeFigures })).toEqual([]);
  expect(
    await known({ processMetrics: processMetricReaders, runtimeMetrics: runtimeFigures, hasher: { ...silent, stats } }),
  ).toEqual(names);
});

it('a removed member reports member-removed once and attempts no leadership transfer', async () => {
  const fatal: Error[] = [];
  const cluster = new TestCluster(['a', 'b', 'c']);
  await cluster.start();
  const { member } = cluster.leader as RunningServer;
  const [name, other] = [...cluster.servers].find(([, server]) => server.member !== member) as [string, RunningServer];
  const removed = await new Promise((resolve) => member.removeMember(other.member.memberId, resolve));
  expect(removed).toBeUndefined();
  await until('the end to be told', () => cluster.fatal.length > 0);
  other.member.handOver = () => fatal.push(new Error('asked to hand over'));
  await cluster.stopOne(name);
  expect([fatal, cluster.fatal]).toMatchObject([[], [{ code: 'member-removed' }]]);
  await cluster.stop();
});

it('stopping a member closes its password hasher', async () => {
  let closed = 0;
  const hasher: PasswordHasher = {
    hash: (_password, _cost, done) => done(undefined, ''),
    compare: (_password, _hash, done) => done(undefined, false),
    close: () => closed++,
  };
  const member = await startOn(new FaultyDisk(clock), { hasher });
  expect(closed).toBe(0);
  await member.stop();
  expect(closed).toBe(1);
});

describe('a member whose disk fails', () => {
  let member: Member;

  it('reports one fatal error and stops writing to the store', async () => {
    const disk = new FaultyDisk(clock);
    const fatal: Error[] = [];
    member = await startOn(disk, { onFatal: (error) => fatal.push(error) });
    await member.client.put('k', 'acknowledged');
    let failing = true;
    const written: string[] = [];
    disk.fault = (op, path) => {
      // Match without a trailing slash, since the first WAL segment keeps the path of the temporary WAL directory.
      const isLog = path.includes('/member/wal');
      if (op === 'write' || op === 'rename') written.push(path);
      return failing && isLog && (op === 'write' || op === 'sync') ? 'EIO' : undefined;
    };
    const lost = member.client.put('k', 'lost', { timeoutMs: 2000 }).then(
      () => 'acknowledged',
      () => 'refused',
    );
    await until('the end to be told', () => fatal.length > 0);
    expect(fatal).toMatchObject([{ code: 'EIO' }]);
    // Even if the disk recovers, the member must not write again, since the WAL's state is unknown.
    failing = false;
    written.length = 0;
    await member.stop();
    expect(await lost).toBe('refused');
    expect([fatal.length, written.filter((path) => path.includes('/snap/'))]).toEqual([1, []]);
    disk.fault = () => undefined;
    const again = await startOn(disk);
    expect(['acknowledged', 'lost']).toContain(await again.client.getText('k'));
    await again.stop();
  });
});
