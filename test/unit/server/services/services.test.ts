// Tests the complete table of a member's RPC handlers.
import { expect, it } from 'vitest';
import type { RequestOp } from '../../../../src/api/gen/etcdserverpb.ts';
import { KV, methods } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { mustExist } from '../../../../src/base/invariant.ts';
import { ServicesFixture } from './raftless-member.ts';

it('every RPC in the proto files has a handler of the right kind, unary or streaming', () => {
  const { table } = new ServicesFixture();
  for (const m of methods) {
    const isStream = m.requestStream || m.responseStream;
    expect([m.path, table.unary.has(m.path), table.streams.has(m.path)]).toEqual([m.path, !isStream, isStream]);
  }
});

it('only RPCs with potentially large responses are subject to output backpressure', () => {
  const { table } = new ServicesFixture();
  const large = [...table.unary.values()].filter((e) => e.short !== true).map((e) => e.method.name);
  const read = [
    'Range',
    'DeleteRange',
    'Txn',
    'LeaseLeases',
    'LeaseTimeToLive',
    'UserList',
    'RoleList',
    'UserGet',
    'RoleGet',
  ];
  expect(large.filter((name) => name !== 'List' && name !== 'Check').sort()).toEqual(read.sort());
});

it('a Txn whose response contains no keys is exempt from output backpressure', () => {
  const { short } = mustExist(new ServicesFixture().table.unary.get(KV.txn.path), 'there are transactions');
  const isShort = (...success: MessageInit<RequestOp>[]): unknown =>
    typeof short === 'function' && short(KV.txn.request.decode(KV.txn.request.encode({ success })) as never);
  const key = Buffer.from('k');
  const [put, remove] = [{ requestPut: { key } }, { requestDeleteRange: { key } }];
  expect([isShort(), isShort(put, remove), isShort(put, { requestTxn: { failure: [put] } })]).toEqual([
    true,
    true,
    true,
  ]);
  for (const op of [
    { requestRange: { key } },
    { requestPut: { key, prevKv: true } },
    { requestDeleteRange: { key, prevKv: true } },
    { requestTxn: { failure: [{ requestRange: { key } }] } },
  ])
    expect(isShort(put, op)).toBe(false);
});
