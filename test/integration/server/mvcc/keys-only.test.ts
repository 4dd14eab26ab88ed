// Tests that keys-only reads come from the index of a real store, and agree with full reads.
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { KV } from '../../../../src/api/gen/methods.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

let member;
let revision: number;
beforeAll(async () => {
  member = await startMember();
  const random = new SeededRandom(1);
  const { ID: lease } = await member.client.grantLease(600);
  for (let i = 0; i < 400; i++) {
    const key = `k${random.u32() % 100}`;
    const isDeletion = i % 7 === 6;
    const write = isDeletion ? member.client.delete(key) : member.client.put(key, `${i}`, i % 3 ? {} : { lease });
    ({ revision } = (await write).header);
  }
  await member.client.put('k1', 'last');
});
afterAll(() => member.close());
afterEach(() => void vi.restoreAllMocks());

const prefix = { key: Buffer.from('k'), rangeEnd: Buffer.from('l') };
const requests = [
  { key: Buffer.from('k1') },
  prefix,
  { ...prefix, limit: 7 },
  { ...prefix, limit: 7, sortOrder: 2 },
  { ...prefix, sortTarget: 1 },
  { ...prefix, sortTarget: 3, sortOrder: 2, limit: 3 },
  { ...prefix, minModRevision: 50 },
];
const inTxn = async (...more) => (await member.client.call(KV.txn, { success: more })).responses[0].responseRange;
const routes = {
  Range: (request) => member.client.call(KV.range, request),
  'a read-only transaction': (requestRange) => inTxn({ requestRange }),
  'a transaction that writes': (requestRange) => inTxn({ requestRange }, { requestPut: { key: Buffer.from('z') } }),
};
const summarize = ({ kvs, count, more }) => ({
  count,
  more,
  kvs: kvs.map((kv) => ({ ...kv, key: String(Buffer.from(kv.key)), value: kv.value.length })),
});

it.each(Object.entries(routes))('%s returns all fields but value and lease, at any revision', async (_, read) => {
  for (const request of requests)
    for (const at of [0, revision, 200, 30]) {
      const full = summarize(await read({ ...request, revision: at }));
      const kvs = full.kvs.map((kv) => ({ ...kv, value: 0, lease: 0n }));
      expect(summarize(await read({ ...request, revision: at, keysOnly: true }))).toEqual({ ...full, kvs });
    }
});

it.each(Object.entries(routes))('%s reads no value at the current revision', async (_, read) => {
  const reads = [vi.spyOn(LogBackend.prototype, 'read'), vi.spyOn(LogBackend.prototype, 'gather')];
  for (const request of requests) expect((await read({ ...request, keysOnly: true })).kvs).not.toEqual([]);
  expect(reads.flatMap(({ mock }) => mock.calls)).toHaveLength(0);
});

it('a keys-only range that is sorted by value keeps the leases', async () => {
  const { kvs } = await routes.Range({ ...prefix, keysOnly: true, sortTarget: 4 });
  expect({ values: kvs.some((kv) => kv.value.length > 0), leases: kvs.some((kv) => kv.lease !== 0n) }).toEqual({
    values: false,
    leases: true,
  });
});
