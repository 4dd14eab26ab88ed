// Tests the metrics that `top` derives from two samples, and its interactive display.
import { processClock } from '../../../../src/host/process-clock.ts';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import tty from 'node:tty';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import { Cluster, Lease, Maintenance } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { Client } from '../../../../src/client/client.ts';
import { type ClusterLoad, ClusterLoadSampler } from '../../../../src/ops/top/load-sampler.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { stubModule } from '../../../support/stub-module.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { ScriptedMember } from '../scripted-member.ts';
import { sleep } from '../../../support/wait.mjs';

describe('`top` metrics', () => {
  let one: ScriptedMember;
  let two: ScriptedMember;
  let client: Client;
  let readings: ClusterLoadSampler;
  /** The metric values that the first member serves, by metric name. */
  let samples: Record<string, number>;
  let members: Member[];
  let nowMs: number;

  const member = (id: bigint, name: string, url?: string): Member => ({
    ID: id,
    name,
    peerURLs: [],
    clientURLs: url === undefined ? [] : [url],
    isLearner: false,
  });
  const status = (id: bigint, more: object = {}) => ({
    header: { memberId: id, revision: 40 + Number(id) },
    leader: 1n,
    dbSize: 1000 * Number(id),
    raftIndex: 100 + Number(id),
    raftAppliedIndex: 99,
    ...more,
  });
  const handled = (service: string, method: string): string =>
    `grpc_server_handled_total{grpc_service="etcdserverpb.${service}",grpc_type="unary",grpc_method="${method}"}`;
  const bucket = (name: string, le: string, labels = ''): string => `${name}_bucket{${labels}le="${le}"}`;
  const slow = 'etcd_server_request_duration_seconds';

  beforeEach(async () => {
    [one, two] = [await ScriptedMember.start(), await ScriptedMember.start()];
    // m1 advertises an unreachable URL, so it must be reached through the given endpoint.
    members = [member(2n, 'm2', two.url), member(1n, 'm1', `http://${unreachableEndpoint}`), member(3n, 'm3')];
    samples = {
      process_start_time_seconds: 5,
      etcd_debugging_mvcc_watcher_total: 7,
      etcd_debugging_mvcc_events_total: 100,
      [handled('KV', 'Range')]: 10,
      [handled('Lease', 'LeaseGrant')]: 1,
    };
    one
      .on(Cluster.memberList, () => ({ members }))
      .on(Lease.leaseLeases, () => ({ leases: [{ ID: 1n }, { ID: 2n }] }))
      .on(Maintenance.status, () => status(1n));
    two.on(Maintenance.status, () => status(2n, { isLearner: true }));
    one.pages['/metrics'] = () =>
      Object.entries(samples)
        .map(([name, value]) => `${name} ${value}\n`)
        .join('');
    const options = { endpoints: [one.endpoint], connect: connectHttp2 };
    client = new Client(options);
    readings = new ClusterLoadSampler(
      { client: options, probeTimeoutMs: 5000, lookup: () => Promise.resolve() },
      client,
      processClock,
    );
    nowMs = 1000;
    vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  });
  afterEach(async () => {
    vi.restoreAllMocks();
    readings.close();
    client.close();
    await Promise.all([one.close(), two.close()]);
  });
  const loads = ({ members: of }: ClusterLoad): unknown[] =>
    of.map(({ name, role, lag, watchers, dbBytes, away }) => [name, role, lag, watchers, dbBytes, away]);

  it('include gauges but no rates in the first sample', async () => {
    const load = await readings.next();
    expect(load).toMatchObject({ revision: 42, leases: 2 });
    expect(loads(load)).toEqual([
      ['m1', 'leader', 3, 7, 1000, undefined],
      ['m2', 'learner', 3, undefined, 2000, undefined],
      ['m3', 'away', undefined, undefined, undefined, 'not started yet'],
    ]);
    expect(load.members[0]).not.toHaveProperty('requests');
    expect(load.members.map((m) => m.id)).toEqual(['1', '2', '3']);
  });

  it('include per-second rates and latencies from the second sample on', async () => {
    await readings.next();
    nowMs += 2000;
    samples = {
      ...samples,
      etcd_debugging_mvcc_events_total: 120,
      [handled('KV', 'Range')]: 30,
      [handled('KV', 'Put')]: 8,
      [handled('KV', 'DeleteRange')]: 4,
      [handled('KV', 'Txn')]: 2,
      [handled('Lease', 'LeaseGrant')]: 5,
      [handled('Cluster', 'MemberList')]: 6,
      'grpc_server_msg_received_total{grpc_service="etcdserverpb.Lease"}': 24,
      [bucket(slow, '0.01', 'type="Range",')]: 100,
      [bucket(slow, '+Inf', 'type="Range",')]: 100,
      [bucket(slow, '0.02', 'type="Put",')]: 100,
      [bucket(slow, '+Inf', 'type="Put",')]: 100,
      [bucket(slow, '0.04', 'type="LeaseGrant",')]: 0,
      [bucket(slow, '+Inf', 'type="LeaseGrant",')]: 100,
      [bucket('etcd_disk_wal_fsync_duration_seconds', '0.001')]: 100,
      [bucket('etcd_disk_wal_fsync_duration_seconds', '+Inf')]: 100,
    };
    const [first] = (await readings.next()).members;
    expect(first).toMatchObject({
      requests: { get: 10, put: 4, delete: 2, txn: 1, lease: 12, other: 3 },
      eventsPerSecond: 10,
      watchers: 7,
    });
    expect([first?.readMs, first?.writeMs, first?.syncMs].map((ms) => ms?.toFixed(2))).toEqual([
      '9.90',
      '19.80',
      '0.99',
    ]);
  });

  it('omit rates for the sample after a member restart', async () => {
    await readings.next();
    samples = { ...samples, process_start_time_seconds: 6 };
    expect((await readings.next()).members[0]).not.toHaveProperty('requests');
    samples = { ...samples, etcd_debugging_mvcc_events_total: 0 };
    expect((await readings.next()).members[0]).toMatchObject({ eventsPerSecond: 0 });
  });

  it('reuse the last member list on failure, and count leases every 10 seconds', async () => {
    await readings.next();
    one.on(Cluster.memberList, () => {
      throw new RpcError(errors.corrupt);
    });
    one.on(Lease.leaseLeases, () => ({ leases: [] }));
    nowMs += 9999;
    expect(await readings.next()).toMatchObject({
      leases: 2,
      members: [{ name: 'm1' }, { name: 'm2' }, { name: 'm3' }],
    });
    nowMs += 1;
    expect((await readings.next()).leases).toBe(0);
    one.on(Lease.leaseLeases, () => {
      throw new RpcError(errors.permissionDenied);
    });
    nowMs += 10_000;
    expect((await readings.next()).leases).toBeUndefined();
  });

  it('are attributed to the right member behind a load balancer', async () => {
    const three = await ScriptedMember.start();
    try {
      members = [member(1n, 'm1', three.url)];
      three.on(Maintenance.status, () => status(1n));
      three.pages['/metrics'] = () => 'etcd_server_id{server_id="1"} 1\netcd_debugging_mvcc_watcher_total 5\n';
      samples = { 'etcd_server_id{server_id="2"}': 1, etcd_debugging_mvcc_watcher_total: 7 };
      expect((await readings.next()).members).toMatchObject([{ name: 'm1', watchers: 5 }]);
      nowMs += 2000;
      expect((await readings.next()).members).toMatchObject([{ name: 'm1', watchers: 5, eventsPerSecond: 0 }]);
    } finally {
      await three.close();
    }
  });

  it('fail when the first MemberList call fails', async () => {
    one.on(Cluster.memberList, () => {
      throw new RpcError(errors.corrupt);
    });
    await expect(readings.next()).rejects.toThrow(errors.corrupt.message);
  });

  it('ignore a member list that contains only a gRPC proxy', async () => {
    const own = members;
    members = [member(0n, 'proxy', one.url)];
    expect((await readings.next()).members).toEqual([]);
    members = own;
    expect((await readings.next()).members).toHaveLength(3);
    members = [member(0n, 'proxy', one.url)];
    expect((await readings.next()).members).toHaveLength(3);
  });

  it('contain only the error for a member whose Status fails', async () => {
    two.on(Maintenance.status, () => {
      throw new RpcError(errors.corrupt);
    });
    expect((await readings.next()).members[1]).toEqual({
      id: '2',
      name: 'm2',
      role: 'away',
      away: errors.corrupt.message,
    });
  });
});

describe('`top` on a terminal', () => {
  class Keyboard extends EventEmitter {
    static last: Keyboard;
    readonly raw: boolean[] = [];
    destroyed = false;
    constructor() {
      super();
      Keyboard.last = this;
    }
    setRawMode(raw: boolean): this {
      this.raw.push(raw);
      return this;
    }
    destroy(): void {
      this.destroyed = true;
    }
    type(keys: string): void {
      this.emit('data', Buffer.from(keys));
    }
  }
  let cli: CliFixture;
  let restore = (): void => undefined;
  const { rows, columns } = process.stdout;
  beforeEach(async () => {
    cli = await CliFixture.open();
    const { openSync } = fs;
    const undo = [
      stubModule(fs, {
        openSync: ((name: string, ...rest: unknown[]) =>
          name === '/dev/tty' ? -7 : (openSync as (...args: unknown[]) => number)(name, ...rest)) as typeof openSync,
      }),
      stubModule(tty, { ReadStream: Keyboard as unknown as typeof tty.ReadStream }),
    ];
    restore = () => undo.forEach((one) => one());
    Object.assign(process.stdout, { rows: 12, columns: 90 });
  });
  afterEach(async () => {
    Object.assign(process.stdout, { rows, columns });
    restore();
    await cli.close();
  });

  it('redraws in place, pauses on p, and restores the terminal on q', async () => {
    const listeners = process.stdout.listenerCount('resize');
    const top = cli.start(['top', '--interval=500ms'], { terminal: true });
    await top.waitForOutput(
      '\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[Hreading …\x1b[K\r\nevery 0.5 s: p pauses, q quits\x1b[K\x1b[J',
    );
    await top.waitForOutput(/\x1b\[Hmembers: 1 {2}revision: \d+ {2}leases: 0\x1b\[K\r\n\x1b\[K\r\nmember +role/);
    Keyboard.last.type('xp');
    expect(top.stdout).toMatch(/\r\npaused: p resumes, q quits\x1b\[K\x1b\[J$/);
    const halted = top.stdout;
    await cli.put({ a: '1' });
    await sleep(700);
    expect(top.stdout).toBe(halted);
    Keyboard.last.type('p');
    expect(top.stdout).toMatch(/every 0\.5 s: p pauses, q quits\x1b\[K\x1b\[J$/);
    await top.waitForOutput(/\x1b\[K\r\n +0\.\d {2}a\x1b\[K/);
    // Each redrawn screen must fit into the terminal's 12 lines.
    for (const page of top.stdout.split('\x1b[H').slice(1)) expect(page.split('\r\n').length).toBeLessThanOrEqual(12);
    Keyboard.last.type('qq');
    const { code, stdout } = await top.done;
    expect([code, stdout.endsWith('\x1b[?7h\x1b[?25h\x1b[?1049l'), Keyboard.last.raw, Keyboard.last.destroyed]).toEqual(
      [0, true, [true, false], true],
    );
    expect(process.stdout.listenerCount('resize')).toBe(listeners);
  });

  it('exits with status 130 on a typed Ctrl-C or SIGINT', async () => {
    const typed = cli.start(['top'], { terminal: true });
    await typed.waitForOutput('reading');
    Keyboard.last.type('\x03');
    expect((await typed.done).code).toBe(130);
    const sent = cli.start(['top'], { terminal: true });
    await sent.waitForOutput('reading');
    sent.interrupt();
    expect((await sent.done).code).toBe(130);
  });
});
