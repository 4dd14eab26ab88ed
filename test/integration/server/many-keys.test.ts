// Runs every call that can return or touch many keys by every route, and bounds its work per turn of the event loop and
// its largest buffer. The clients only count bytes, so that all counted work is the member's or the proxy's.
import { connect } from 'node:http2';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import * as rpc from '../../../src/api/gen/methods.ts';
import * as own from '../../../src/api/gen/tsetcdpb.ts';
import { messageToJson } from '../../../src/server/http/proto-json.ts';
import { until } from '../../support/wait.mjs';
import { WorkCounter } from '../../support/store/work-counter.ts';
import { metricValue, startMember, startProxyFor } from './proxy/support.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

const keyCount = 12_000;
const value = Buffer.alloc(300, 'v');
const valuesBytes = keyCount * value.length;
/** Each key costs at least one unit, so a call that handles all in one turn exceeds this. */
const unitsPerTurnMax = 8000;
const bufferBytesMax = valuesBytes / 2;

const { KV, Lease, Maintenance, Watch, Election } = rpc;
const all = { key: Buffer.from('many/'), rangeEnd: Buffer.from('many0') };
const lease = 77n;
const write = { requestPut: { key: Buffer.from('other') } };
let counter: WorkCounter;
let member;
let proxy;
let firstRevision = 0;

async function fill(): Promise<void> {
  const { client } = member;
  if ((await client.call(KV.range, { ...all, countOnly: true })).count === keyCount) return;
  if ((await client.call(Lease.leaseTimeToLive, { ID: lease })).TTL < 0)
    await client.call(Lease.leaseGrant, { ID: lease, TTL: 36_000 });
  for (let from = 0; from < keyCount; from += 125) {
    const put = (_, i) => ({ requestPut: { key: Buffer.from(`many/${100_000 + from + i}`), value, lease } });
    const { header } = await client.call(KV.txn, { success: Array.from({ length: 125 }, put) });
    if (from === 0) firstRevision = header.revision;
  }
}

const countWatchers = (): number => metricValue(member.metrics(), 'etcd_debugging_mvcc_watcher_total');
const deleteAll = () => member.client.call(KV.deleteRange, all);

/**
 * `bytesMin`: a lower bound for the response; a watch is cancelled once it has arrived. `isWhole`: the response is
 * built in one buffer, which the manual states as a limit.
 */
const calls = {
  'a range': { method: KV.range, request: all, bytesMin: valuesBytes },
  'a keys-only range': { method: KV.range, request: { ...all, keysOnly: true }, bytesMin: 10 * keyCount },
  'a sorted range': { method: KV.range, request: { ...all, sortTarget: 3, sortOrder: 2 }, bytesMin: valuesBytes },
  'a filtered range with a limit': { method: KV.range, request: { ...all, minModRevision: 2, limit: 5 } },
  'a streamed range': { method: KV.rangeStream, request: all, bytesMin: valuesBytes },
  'a range in a transaction': {
    method: KV.txn,
    request: { success: [{ requestRange: all }] },
    bytesMin: valuesBytes,
    isWhole: true,
  },
  'a range in a transaction that writes': {
    method: KV.txn,
    request: { success: [{ requestRange: all }, write] },
    bytesMin: valuesBytes,
    isWhole: true,
  },
  'a comparison of a range': { method: KV.txn, request: { compare: [{ ...all, result: 1 }], success: [write] } },
  'the keys of a lease': { method: Lease.leaseTimeToLive, request: { ID: lease, keys: true }, bytesMin: 10 * keyCount },
  'a watch of history': {
    method: Watch.watch,
    request: () => ({ createRequest: { ...all, startRevision: firstRevision } }),
    bytesMin: valuesBytes,
  },
  'opening many watchers': {
    method: Watch.watch,
    request: { createRequest: { key: Buffer.from('quiet') } },
    times: keyCount,
    bytesMin: 30 * keyCount,
  },
  'the leader of many candidates': { method: Election.leader, request: { name: Buffer.from('many') } },
  hash: { method: Maintenance.hash, request: {} },
  hashkv: { method: Maintenance.hashKV, request: {} },
  'a snapshot': { method: Maintenance.snapshot, request: {}, bytesMin: valuesBytes },
  'a differential snapshot': { method: own.Backup.changes, request: { revision: 1 }, bytesMin: valuesBytes },
  defrag: {
    method: Maintenance.defragment,
    // Only a segment with dead rows is rewritten.
    async request() {
      await member.client.put('other', '');
      await member.client.compact((await member.client.put('other', '')).header.revision, { physical: true });
      return {};
    },
  },
  'a deletion': { method: KV.deleteRange, request: { ...all, prevKv: true }, bytesMin: valuesBytes, isWhole: true },
  'a deletion in a transaction': { method: KV.txn, request: { success: [{ requestDeleteRange: all }] } },
  'a watched deletion': {
    method: Watch.watch,
    request: { createRequest: { ...all, prevKv: true } },
    onWatching: deleteAll,
    bytesMin: valuesBytes,
  },
  "a lease's revocation": { method: Lease.leaseRevoke, request: { ID: lease } },
  'a compaction': {
    method: KV.compact,
    request: async () => ({ revision: (await deleteAll()).header.revision, physical: true }),
    // It is followed by rewrites, which copy 256 KiB in one step. That is thousands of tombstones.
    unitsMax: 20_000,
  },
};

/** The calls whose work does not grow with the number of keys, or that only run those above. */
const otherPaths = [
  /\.(Cluster|Auth)\/(Member(Add|Remove|Update|List|Promote)|Auth(Enable|Disable|Status|enticate))$/,
  /\.Auth\/(User(Add|Get|List|Delete|ChangePassword|GrantRole|RevokeRole)|Role(Add|Get|List|Delete|\w+Permission))$/,
  /\.(KV\/Put|Lease\/Lease(Grant|KeepAlive|Leases)|Maintenance\/(Alarm|Status|MoveLeader|Downgrade))$/,
  /\.(Lock\/(Lock|Unlock)|Election\/(Campaign|Proclaim|Observe|Resign)|History\/(Written|Raise)|Usage\/Report)$/,
];

/** Sends an HTTP/2 request. Resolves once the response has ended well, or a watch has sent `bytesMin` bytes. */
async function send(endpoint: string, headers, body: Buffer, { method, bytesMin = 1, onWatching }): Promise<void> {
  const session = connect(`http://${endpoint.replace('http://', '')}`);
  try {
    const stream = session.request({ ':method': 'POST', ...headers });
    const state = { bytes: 0, status: {}, hasEnded: false };
    for (const event of ['response', 'trailers']) stream.on(event, (fields) => Object.assign(state.status, fields));
    stream.on('data', ({ length }) => (state.bytes += length)).on('end', () => (state.hasEnded = true));
    if (body.length > 0) stream.end(body);
    if (onWatching !== undefined) await until(() => state.bytes > 0 && countWatchers() > 0).then(onWatching);
    await until('the response', () => state.hasEnded || (method === Watch.watch && state.bytes >= bytesMin), 100_000);
    expect({ 'grpc-status': '0', ...state.status }).toMatchObject({ ':status': 200, 'grpc-status': '0' });
    expect(state.bytes).toBeGreaterThanOrEqual(bytesMin);
  } finally {
    session.destroy();
  }
}

function toGrpc({ path, request: codec }, request) {
  const body = codec.encode(request);
  const frame = Buffer.concat([Buffer.alloc(5), body]);
  frame.writeUInt32BE(body.length, 1);
  return { headers: { ':path': path, 'content-type': 'application/grpc', te: 'trailers' }, frame };
}

function toJson({ httpPath, request: codec }, request) {
  const frame = Buffer.from(messageToJson(codec.typeName, codec.decode(codec.encode(request))));
  return { headers: { ':path': httpPath }, frame };
}

const routes = {
  gRPC: { format: toGrpc, endpoint: () => member.endpoints[0] },
  'the JSON gateway': { format: toJson, endpoint: () => member.endpoints[0] },
  // It forwards each message as one buffer.
  'the gRPC proxy': { format: toGrpc, endpoint: () => proxy.endpoint, isWhole: true },
};

beforeAll(async () => {
  counter = new WorkCounter();
  member = await startMember({ listen: true });
  proxy = await startProxyFor(member);
});
afterAll(async () => {
  await proxy.close();
  await member.close();
  counter.close();
});

function expectBounded(measured, { isWhole = false, keys = keyCount, unitsMax = unitsPerTurnMax }): void {
  // Otherwise the counter does not see this call's work.
  expect(measured.units).toBeGreaterThanOrEqual(keys / 2);
  expect(measured.unitsPerTurn).toBeLessThan(unitsMax);
  if (!isWhole) expect(measured.bufferBytes).toBeLessThan(bufferBytesMax);
}

it('a page of /kv with large values is sent in slices', async () => {
  for (let i = 0; i < 20; i++) await member.client.put(`large/${i}`, Buffer.alloc(valuesBytes / 20, 'v'));
  const headers = { ':method': 'GET', ':path': '/kv/large/?prefix' };
  const list = () => send(member.endpoints[0], headers, Buffer.alloc(0), { bytesMin: valuesBytes });
  expectBounded(await counter.measure(list), { keys: 20 });
});

describe.each(Object.entries(calls))('%s', (_, call) => {
  const usable = Object.entries(routes).filter(([, { format }]) => format === toGrpc || call.method.httpPath !== '');
  it.each(usable)('is done in slices through %s', async (_, route) => {
    await until('earlier watchers to end', () => countWatchers() === 0);
    await fill();
    const request = typeof call.request === 'function' ? await call.request() : call.request;
    const { headers, frame } = route.format(call.method, request);
    const body = Buffer.concat(Array(call.times ?? 1).fill(frame));
    expectBounded(await counter.measure(() => send(route.endpoint(), headers, body, call)), { ...call, ...route });
  });
});

it('every RPC is in the table, or known not to depend on the number of keys', () => {
  const services = Object.values(own).filter((value) => typeof value === 'object');
  const methods = [...rpc.methods, ...services.flatMap(Object.values).filter((method) => method?.path !== undefined)];
  const isTested = (method) => Object.values(calls).some((call) => call.method === method);
  const others = methods.filter((method) => !isTested(method)).map(({ path }) => path);
  expect(others).toContain('/tsetcdpb.Usage/Report');
  expect(others.filter((path) => !otherPaths.some((pattern) => pattern.test(path)))).toEqual([]);
});
