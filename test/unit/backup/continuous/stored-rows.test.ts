// Tests the decoder that turns watch responses into rows in the store's encoding.
import { expect, it } from 'vitest';
import { type WatchResponse as Message, WatchResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { type Event, KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { storedRowsWatchMethod } from '../../../../src/backup/continuous/stored-rows.ts';

const { decode } = storedRowsWatchMethod.response;
const kv = {
  key: Buffer.from('k'),
  createRevision: 3,
  modRevision: 2 ** 40,
  version: 300,
  value: Buffer.alloc(1000, 7),
  lease: -5n,
};

it("the stored-row watch decoder returns each event's raw bytes, revision and lease", () => {
  const deleted = { key: Buffer.from('gone'), modRevision: 2 ** 40 };
  const message = {
    header: { clusterId: 7n, revision: 9 },
    watchId: 4,
    fragment: true,
    events: [{ kv }, { type: 1, kv: deleted }],
  };
  const read = decode(WatchResponse.encode(message));
  expect([read.watchId, read.fragment]).toEqual([4, true]);
  expect(read.rows.map(({ tombstone, main, lease }) => [tombstone, main, lease])).toEqual([
    [false, 2 ** 40, -5n],
    [true, 2 ** 40, 0n],
  ]);
  // A tombstone has only its key.
  expect(read.rows.map(({ value }) => Buffer.from(value))).toEqual(
    [kv, { key: deleted.key }].map((row) => KeyValue.encode(row)),
  );
});

it.each<[string, MessageInit<KeyValue>, MessageInit<Event>?]>([
  ['typical fields', {}],
  ['a long key', { key: Buffer.alloc(200, 'k') }],
  ['an empty value', { value: new Uint8Array(0) }],
  ['a short value', { value: Buffer.from('v') }],
  ['a lease', { lease: 7n }],
  ['a small revision', { modRevision: 5 }],
  ['a previous key-value pair', {}, { prevKv: kv }],
  ['a deletion', {}, { type: 1 }],
])('the stored-row watch decoder reads a single event with %s', (_, row, event = {}) => {
  const whole = { ...kv, lease: 0n, ...row };
  const { rows } = decode(
    WatchResponse.encode({
      header: { clusterId: 2n ** 63n, memberId: 7n, revision: 9 },
      events: [{ kv: whole, ...event }],
    }),
  );
  const tombstone = 'type' in event;
  expect(rows).toEqual([
    { tombstone, value: expect.anything() as unknown, main: whole.modRevision, lease: whole.lease },
  ]);
  expect(Buffer.from(rows[0]?.value ?? [])).toEqual(
    Buffer.from(KeyValue.encode(tombstone ? { key: whole.key } : whole)),
  );
});

it('the stored-row watch decoder reads a response that batches several revisions', () => {
  const rows = [kv, { ...kv, lease: 0n }, { ...kv, lease: 0n, key: Buffer.from('other'), modRevision: 2 ** 40 + 1 }];
  const gone = { key: Buffer.from('gone'), modRevision: 2 ** 40 + 2 };
  const events = [
    ...rows.map((row) => ({ kv: row })),
    { type: 1, kv: gone },
    { kv: { ...rows[2], modRevision: 2 ** 40 + 3 } },
  ];
  const read = decode(WatchResponse.encode({ header: { revision: 2 ** 40 + 3 }, events })).rows;
  expect(read.map(({ tombstone, main, lease }) => [tombstone, main - 2 ** 40, lease])).toEqual([
    [false, 0, -5n],
    [false, 0, 0n],
    [false, 1, 0n],
    [true, 2, 0n],
    [false, 3, 0n],
  ]);
  expect(read.map(({ value }) => Buffer.from(value))).toEqual(
    events.map((event) => Buffer.from(KeyValue.encode('type' in event ? { key: gone.key } : event.kv))),
  );
});

it.each<MessageInit<Message>>([
  { watchId: 1, created: true },
  { watchId: 1, canceled: true, compactRevision: 500, cancelReason: 'etcdserver: no leader' },
  { watchId: -1 },
])('the stored-row watch decoder reads %j as WatchResponse.decode does', (message) => {
  const bytes = WatchResponse.encode(message);
  expect(decode(bytes)).toEqual({ ...WatchResponse.decode(bytes), rows: [] });
});

it('the stored-row watch decoder rejects a key-value pair that overruns its event', () => {
  const bytes = Buffer.from(WatchResponse.encode({ events: [{ kv }] }));
  bytes[3] = 1;
  expect(() => decode(bytes)).toThrow();
  expect(() => decode(bytes.subarray(0, -1))).toThrow();
});
