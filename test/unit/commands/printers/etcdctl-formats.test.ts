// Tests etcdctl's output formats on synthetic responses in which every field is set, each to a different value.
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  AuthRoleAddResponse,
  MemberAddResponse,
  RangeResponse,
  ResponseHeader,
} from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, Cluster, KV, Lease, Maintenance, type MethodDef, Watch } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import type { ResponseKind, ResponsesByKind } from '../../../../src/commands/printers/response-kinds.ts';
import { makePrinter } from '../../../../src/commands/printers/printer.ts';
import { captureOutput, type CapturedOutput } from '../capture-output.ts';
import type { PrintOptions } from '../../../../src/commands/printers/print-options.ts';

let said: CapturedOutput;
beforeEach(() => {
  said = captureOutput();
});
afterEach(() => {
  said.restore();
});
async function printed<K extends ResponseKind>(
  format: string,
  kind: K,
  value: ResponsesByKind[K],
  more: Partial<PrintOptions> = {},
): Promise<string> {
  const from = said.out.length;
  const options = { hex: false, valueOnly: false, utf8: false, page: (text: string) => void text, ...more };
  (await makePrinter(format, options, false)).print(kind, value);
  return said.out.slice(from);
}

const made = <Req, Res>({ response }: MethodDef<Req, Res>, init: MessageInit<Res>): Res =>
  response.decode(response.encode(init));
const header = { clusterId: 0xc1n, memberId: 0xa2n, revision: 3, raftTerm: 4 };
const headerFields = '"ClusterID" : 193\n"MemberID" : 162\n"Revision" : 3\n"RaftTerm" : 4\n';
const headerJson = '"cluster_id":193,"member_id":162,"revision":3,"raft_term":4';
const pair = (n: number): MessageInit<ResponsesByKind['get']['kvs'][0]> => ({
  key: Buffer.from(`k${n}`),
  value: Buffer.from(`v${n}`),
  createRevision: n,
  modRevision: n + 1,
  version: n + 2,
  lease: BigInt(n + 3),
});
const pairFields = (n: number, before = ''): string =>
  `"${before}Key" : "k${n}"\n"${before}CreateRevision" : ${n}\n"${before}ModRevision" : ${n + 1}\n"${before}Version" : ${n + 2}\n"${before}Value" : "v${n}"\n"${before}Lease" : ${n + 3}\n`;
const pairJson = (n: number): string => {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  return `{"key":"${base64(`k${n}`)}","create_revision":${n},"mod_revision":${n + 1},"version":${n + 2},"value":"${base64(`v${n}`)}","lease":${n + 3}}`;
};

const get = made(KV.range, { header, kvs: [pair(10), pair(20)], more: true, count: 9 });
const put = made(KV.put, { header, prevKv: pair(10) });
const del = made(KV.deleteRange, { header, deleted: 2, prevKvs: [pair(10), pair(20)] });
const txn = made(KV.txn, {
  header,
  succeeded: true,
  responses: [
    { responseRange: { kvs: [pair(10)], count: 1 } },
    { responsePut: { prevKv: pair(20) } },
    { responseDeleteRange: { deleted: 5 } },
    { responseTxn: {} },
  ],
});
const watch = made(Watch.watch, {
  header,
  watchId: 77,
  events: [
    { kv: pair(10), prevKv: pair(20) },
    { type: 1, kv: pair(30) },
  ],
});
const lease = made(Lease.leaseTimeToLive, {
  header,
  ID: 0xffn,
  TTL: 5,
  grantedTTL: 10,
  keys: [Buffer.from('k'), Buffer.from('l')],
});
const gone = made(Lease.leaseTimeToLive, { header, ID: 0xffn, TTL: -1 });
const alarm = made(Maintenance.alarm, { header, alarms: [{ memberID: 10n, alarm: 1 }, { alarm: 2 }] });
const members = made(Cluster.memberList, {
  header,
  members: [{ ID: 0xabn, name: 'm', peerURLs: ['p1', 'p2'], clientURLs: ['c1', 'c2'], isLearner: true }],
});
const status = made(Maintenance.status, {
  header,
  ...{
    version: '3.7.1',
    storageVersion: '3.7.0',
    dbSize: 11,
    dbSizeInUse: 12,
    dbSizeQuota: 13,
    leader: 0xffn,
    isLearner: true,
  },
  ...{
    raftIndex: 14,
    raftTerm: 15,
    raftAppliedIndex: 16,
    errors: ['a', 'b'],
    downgradeInfo: { enabled: true, targetVersion: '3.6' },
  },
});
const hash = made(Maintenance.hashKV, { header, hash: 7, hashRevision: 8, compactRevision: 6 });
const health = [
  { endpoint: 'a:1', health: true, tookMs: 1.5, error: '' },
  { endpoint: 'b:1', health: false, tookMs: 2000, error: 'away' },
];

const cases: readonly {
  readonly [K in ResponseKind]: readonly [
    K,
    ResponsesByKind[K],
    { readonly simple: string; readonly fields?: string; readonly json: string },
  ];
}[ResponseKind][] = [
  [
    'get',
    get,
    {
      simple: 'k10\nv10\nk20\nv20\n',
      fields: `${headerFields}${pairFields(10)}${pairFields(20)}"More" : true\n"Count" : 9\n`,
      json: `{"header":{${headerJson}},"kvs":[${pairJson(10)},${pairJson(20)}],"more":true,"count":9}`,
    },
  ],
  [
    'put',
    put,
    {
      simple: 'OK\nk10\nv10\n',
      fields: headerFields + pairFields(10, 'Prev'),
      json: `{"header":{${headerJson}},"prev_kv":${pairJson(10)}}`,
    },
  ],
  [
    'del',
    del,
    {
      simple: '2\nk10\nv10\nk20\nv20\n',
      fields: `${headerFields}"Deleted" : 2\n${pairFields(10, 'Prev')}${pairFields(20, 'Prev')}`,
      json: `{"header":{${headerJson}},"deleted":2,"prev_kvs":[${pairJson(10)},${pairJson(20)}]}`,
    },
  ],
  [
    'txn',
    txn,
    {
      simple: 'SUCCESS\n\nk10\nv10\n\nOK\nk20\nv20\n\n5\n\nunexpected response: a nested txn\n',
      fields: [
        `${headerFields}"Succeeded" : true`,
        `"ClusterID" : 0\n"MemberID" : 0\n"RaftTerm" : 0\n${pairFields(10)}"More" : false\n"Count" : 1`,
        `"ClusterID" : 0\n"MemberID" : 0\n"RaftTerm" : 0\n${pairFields(20, 'Prev').trimEnd()}`,
        '"ClusterID" : 0\n"MemberID" : 0\n"RaftTerm" : 0\n"Deleted" : 5',
        '"Unknown" : "a nested txn"\n',
      ].join('\n'),
      json: `{"header":{${headerJson}},"succeeded":true,"responses":[{"Response":{"response_range":{"kvs":[${pairJson(10)}],"count":1}}},{"Response":{"response_put":{"prev_kv":${pairJson(20)}}}},{"Response":{"response_delete_range":{"deleted":5}}},{"Response":{"response_txn":{}}}]}`,
    },
  ],
  [
    'watch',
    watch,
    {
      simple: 'PUT\nk20\nv20\nk10\nv10\nDELETE\nk30\nv30\n',
      fields: `${headerFields}"Type" : PUT\n${pairFields(20, 'Prev')}${pairFields(10)}"Type" : DELETE\n${pairFields(30)}`,
      json: `{"Header":{${headerJson}},"Events":[{"kv":${pairJson(10)},"prev_kv":${pairJson(20)}},{"type":1,"kv":${pairJson(30)}}],"CompactRevision":0,"Canceled":false,"Created":false,"CancelReason":""}`,
    },
  ],
  [
    'timeToLive',
    { response: lease, keys: true },
    {
      simple: 'lease 00000000000000ff granted with TTL(10s), remaining(5s), attached keys([k l])\n',
      fields: `${headerFields}"ID" : 255\n"TTL" : 5\n"GrantedTTL" : 10\n"Key" : "k"\n"Key" : "l"\n`,
      json: `{${headerJson},"id":255,"ttl":5,"granted-ttl":10,"keys":["aw==","bA=="]}`,
    },
  ],
  [
    'timeToLive',
    { response: gone, keys: false },
    {
      simple: 'lease 00000000000000ff already expired\n',
      json: `{${headerJson},"id":255,"ttl":-1,"granted-ttl":0,"keys":null}`,
    },
  ],
  [
    'alarm',
    alarm,
    {
      simple: 'memberID:10 alarm:NOSPACE\nalarm:CORRUPT\n',
      fields: `${headerFields}"MemberID" : 10\n"AlarmType" : NOSPACE\n\n"MemberID" : 0\n"AlarmType" : CORRUPT\n\n`,
      json: `{"header":{${headerJson}},"alarms":[{"memberID":10,"alarm":1},{"alarm":2}]}`,
    },
  ],
  [
    'memberList',
    members,
    {
      simple: 'ab, started, m, p1,p2, c1,c2, true\n',
      fields: `${headerFields}"ID" : 171\n"Name" : "m"\n"PeerURL" : "p1"\n"PeerURL" : "p2"\n"ClientURL" : "c1"\n"ClientURL" : "c2"\n"IsLearner" : true\n\n`,
      json: `{"header":{${headerJson}},"members":[{"ID":171,"name":"m","peerURLs":["p1","p2"],"clientURLs":["c1","c2"],"isLearner":true}]}`,
    },
  ],
  [
    'endpointHealth',
    health,
    {
      simple: 'a:1 is healthy: successfully committed proposal: took = 1.5ms\n',
      fields:
        '"Endpoint" : "a:1"\n"Health" : true\n"Took" : 1.5ms\n"Error" : \n\n"Endpoint" : "b:1"\n"Health" : false\n"Took" : 2s\n"Error" : away\n\n',
      json: '[{"endpoint":"a:1","health":true,"took":"1.5ms"},{"endpoint":"b:1","health":false,"took":"2s","error":"away"}]',
    },
  ],
  [
    'endpointStatus',
    [{ endpoint: 'a:1', status }],
    {
      simple: 'a:1, a2, 3.7.1, 3.7.0, 11 B, 12 B, -9%, 13 B, false, true, 15, 14, 16, a, b, 3.6, true\n',
      fields: [
        `${headerFields}"Version" : "3.7.1"\n"StorageVersion" : "3.7.0"\n"DBSize" : 11\n"DBSizeInUse" : 12\n"DBSizeQuota" : 13\n"Leader" : 255`,
        '"IsLearner" : true\n"RaftIndex" : 14\n"RaftAppliedIndex" : 16\n"Errors" : [a b]',
        '"Endpoint" : "a:1"\n"DowngradeTargetVersion" : "3.6"\n"DowngradeEnabled" : true\n\n',
      ].join('\n'),
      json: `[{"Endpoint":"a:1","Status":{"header":{${headerJson}},"version":"3.7.1","dbSize":11,"leader":255,"raftIndex":14,"raftTerm":15,"raftAppliedIndex":16,"errors":["a","b"],"dbSizeInUse":12,"isLearner":true,"storageVersion":"3.7.0","dbSizeQuota":13,"downgradeInfo":{"enabled":true,"targetVersion":"3.6"}}}]`,
    },
  ],
  [
    'endpointHashKv',
    [{ endpoint: 'a:1', hash }],
    {
      simple: 'a:1, 7, 8\n',
      fields: `${headerFields}"Endpoint" : "a:1"\n"Hash" : 7\n"HashRevision" : 8\n\n`,
      json: `[{"Endpoint":"a:1","HashKV":{"header":{${headerJson}},"hash":7,"compact_revision":6,"hash_revision":8}}]`,
    },
  ],
];

describe.each(cases)('the %s response', (kind, value, texts) => {
  it.each(Object.entries(texts))("prints in etcdctl's %s format", async (format, text) => {
    expect(await printed(format, kind, value as never)).toBe(format === 'json' ? `${text}\n` : text);
  });
});

it('--hex prints the same fields in hexadecimal as etcdctl', async () => {
  const hex = { hex: true };
  expect(await printed('simple', 'get', get, hex)).toBe(
    '\\x6b\\x31\\x30\n\\x76\\x31\\x30\n\\x6b\\x32\\x30\n\\x76\\x32\\x30\n',
  );
  expect(await printed('fields', 'get', { ...get, kvs: get.kvs.slice(0, 1) }, hex)).toContain(
    '"ClusterID" : c1\n"MemberID" : a2\n"Revision" : 3\n',
  );
  expect(await printed('fields', 'get', get, hex)).toContain('"Lease" : 000000000000000d\n');
  expect(await printed('fields', 'endpointStatus', [{ endpoint: 'a', status }], hex)).toContain('"Leader" : 255\n');
  expect(await printed('json', 'memberList', members, hex)).toBe(
    '{"header":{"cluster_id":"c1","member_id":"a2","revision":3,"raft_term":4},"members":[{"ID":"ab","name":"m","peerURLs":["p1","p2"],"clientURLs":["c1","c2"],"isLearner":true}]}\n',
  );
  expect(await printed('json', 'get', get, hex)).toContain(`{"header":{${headerJson}},`);
  expect(await printed('simple', 'get', get, { valueOnly: true })).toBe('v10\nv20\n');
});

it('the protobuf format encodes the responses that etcdctl supports, and rejects the rest', async () => {
  const head = Buffer.from(ResponseHeader.encode(header)).toString();
  const encoded = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
  expect(await printed('protobuf', 'get', get)).toBe(encoded(RangeResponse.encode(get)));
  const printer = await makePrinter(
    'protobuf',
    { hex: false, valueOnly: false, utf8: false, page: () => undefined },
    false,
  );
  const from = said.out.length;
  const parts = printer.range(get);
  for (const kv of get.kvs) parts.pairs([kv]);
  parts.end();
  expect(said.out.slice(from)).toBe(encoded(RangeResponse.encode(get)));
  expect(await printed('protobuf', 'timeToLive', { response: lease, keys: true })).toBe(head);
  const added = { message: { header, members: [] }, words: '', typeName: 'etcdserverpb.MemberAddResponse' };
  expect(await printed('protobuf', 'member', added)).toBe(encoded(MemberAddResponse.encode(added.message)));
  const role = made(Auth.roleAdd, { header });
  expect(
    await printed('protobuf', 'authChange', { message: role, words: '', typeName: 'etcdserverpb.AuthRoleAddResponse' }),
  ).toBe(encoded(AuthRoleAddResponse.encode(role)));
  const revoked = { id: 1n, response: made(Lease.leaseRevoke, { header }) };
  await expect(printed('protobuf', 'revoke', revoked)).rejects.toMatchObject({
    exit: 4,
    message: 'marshal unsupported for type *clientv3.LeaseRevokeResponse',
  });
  await expect(printed('protobuf', 'endpointHealth', [])).rejects.toMatchObject({
    exit: 4,
    message: 'protobuf not supported as output format',
  });
});
