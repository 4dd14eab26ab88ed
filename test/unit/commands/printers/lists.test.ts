// Tests every list output in the formats that etcdctl lacks: csv, grid, jsonl and yaml.
import { afterEach, describe, expect, it } from 'vitest';
import type { ResponseKind, ResponsesByKind } from '../../../../src/commands/printers/response-kinds.ts';
import { makePrinter } from '../../../../src/commands/printers/printer.ts';
import { AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, Cluster, KV, Lease, Maintenance, type MethodDef } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import fs from 'node:fs';
import { stubModule } from '../../../support/stub-module.ts';
import type { PrintOptions } from '../../../../src/commands/printers/print-options.ts';

const options = (more: Partial<PrintOptions> = {}): PrintOptions => ({
  hex: false,
  valueOnly: false,
  utf8: true,
  page: (text) => void fs.writeSync(1, Buffer.from(text)),
  ...more,
});

let restore = (): void => undefined;
afterEach(() => restore());

async function printed<K extends ResponseKind>(
  format: string,
  kind: K,
  value: ResponsesByKind[K],
  more: Partial<PrintOptions> = {},
): Promise<string> {
  const parts: Buffer[] = [];
  const { writeSync } = fs;
  restore = stubModule(fs, {
    writeSync: ((fd: number, bytes: Uint8Array, at: number = 0, ...rest: number[]) =>
      fd === 1
        ? parts.push(Buffer.from(bytes.subarray(at))) && bytes.length - at
        : writeSync(fd, bytes, at, ...rest)) as typeof writeSync,
  });
  (await makePrinter(format, options(more), true)).print(kind, value);
  restore();
  return Buffer.concat(parts).toString();
}
/** Parses a rendered table into rows of cells. */
const cells = (text: string): string[][] =>
  text
    .split('\n')
    .filter((l) => l.startsWith('│'))
    .map((l) =>
      l
        .split('│')
        .slice(1, -1)
        .map((c) => c.trim()),
    );

const made = <Req, Res>({ response }: MethodDef<Req, Res>, init: MessageInit<Res>): Res =>
  response.decode(response.encode(init));
const header = { clusterId: 1n, memberId: 2n, revision: 3, raftTerm: 4 };
const kv = {
  key: Buffer.from('k'),
  value: Buffer.from('v'),
  version: 2,
  createRevision: 5,
  modRevision: 6,
  lease: 255n,
};

const members = made(Cluster.memberList, {
  header,
  members: [
    { ID: 10n, name: 'm1', peerURLs: ['http://a:1', 'http://b:1'], clientURLs: ['http://a:2'] },
    { ID: 11n, peerURLs: ['http://c:1'], isLearner: true },
  ],
});
const alarms = made(Maintenance.alarm, { header, alarms: [{ memberID: 10n, alarm: AlarmType.NOSPACE }] });
const leases = made(Lease.leaseLeases, { header, leases: [{ ID: 255n }, { ID: 1n }] });
const roles = made(Auth.roleList, { header, roles: ['a', 'b'] });
const users = made(Auth.userList, { header, users: ['ann', 'bob'] });
const role = {
  role: 'a',
  response: made(Auth.roleGet, { header, perm: [{ permType: 2, key: Buffer.from('k'), rangeEnd: Buffer.from('l') }] }),
};
const user = { user: 'ann', response: made(Auth.userGet, { header, roles: ['a', 'b'] }) };
const auth = made(Auth.authStatus, { header, enabled: true, authRevision: 9 });
const lease = {
  response: made(Lease.leaseTimeToLive, {
    header,
    ID: 255n,
    TTL: 5,
    grantedTTL: 10,
    keys: [Buffer.from('k'), Buffer.from('l')],
  }),
  keys: true,
};
const deleted = made(KV.deleteRange, { header, deleted: 3 });
const deletedPairs = made(KV.deleteRange, { header, deleted: 1, prevKvs: [kv] });
const hashes = [{ endpoint: 'a:2', hash: made(Maintenance.hashKV, { header, hash: 7, hashRevision: 8 }) }];
const healths = [{ endpoint: 'a:2', health: false, tookMs: 1.5, error: 'away' }];
const status = made(Maintenance.status, {
  header,
  version: '3.7.1',
  storageVersion: '3.7.0',
  dbSize: 2_000_000,
  dbSizeInUse: 500_000,
  dbSizeQuota: 4_000_000_000,
  leader: 2n,
  raftTerm: 4,
  raftIndex: 21,
  raftAppliedIndex: 20,
  errors: ['a', 'b'],
  downgradeInfo: { enabled: true, targetVersion: '3.6' },
});

type Case = {
  [K in ResponseKind]: readonly [K, ResponsesByKind[K], string, readonly (readonly string[])[]];
}[ResponseKind];
const cases: readonly Case[] = [
  [
    'memberList',
    members,
    'ID,status,name,peer addrs,client addrs,is learner\na,started,m1,"http://a:1,http://b:1",http://a:2,false\nb,unstarted,,http://c:1,,true\n',
    [
      ['a', 'started', 'm1', 'http://a:1,http://b:1', 'http://a:2', 'false'],
      ['b', 'unstarted', '', 'http://c:1', '', 'true'],
    ],
  ],
  ['alarm', alarms, 'member,alarm\na,NOSPACE\n', [['a', 'NOSPACE']]],
  ['leases', leases, 'lease\n00000000000000ff\n0000000000000001\n', [['00000000000000ff'], ['0000000000000001']]],
  ['roleList', roles, 'role\na\nb\n', [['a'], ['b']]],
  ['userList', users, 'user\nann\nbob\n', [['ann'], ['bob']]],
  ['roleGet', role, 'permission,key,range end\nreadwrite,k,l\n', [['readwrite', 'k', 'l']]],
  ['userGet', user, 'user,roles\nann,"a, b"\n', [['ann', 'a, b']]],
  ['authStatus', auth, 'enabled,auth revision\ntrue,9\n', [['true', '9']]],
  ['del', deleted, 'deleted\n3\n', [['3']]],
  [
    'del',
    deletedPairs,
    'key,value,version,createRevision,modRevision,lease\nk,v,2,5,6,00000000000000ff\n',
    [['k', 'v', '2', '5', '6', '00000000000000ff']],
  ],
  ['endpointHashKv', hashes, 'endpoint,hash,hash revision\na:2,7,8\n', [['a:2', '7', '8']]],
  [
    'endpointHealth',
    healths,
    'endpoint,health,took,error\na:2,false,1.5ms,away\n',
    [['a:2', 'false', '1.5ms', 'away']],
  ],
];

describe.each(cases)('the %s response', (kind, value, csv, rows) => {
  it('prints its rows in the csv and grid formats', async () => {
    expect(await printed(`csv`, kind, value as never)).toBe(csv);
    const [head, ...drawn] = cells(await printed('grid', kind, value as never));
    expect(drawn).toEqual(rows);
    expect(head).toHaveLength(rows[0]?.length ?? 0);
  });
});

it("a lease's keys print as one row each in csv, and share a cell in grid", async () => {
  expect(await printed('csv', 'timeToLive', lease)).toBe(
    'lease,granted,remaining,key\n00000000000000ff,10,5,k\n00000000000000ff,10,5,l\n',
  );
  const none = { ...lease, response: { ...lease.response, keys: [] } };
  expect(await printed('csv', 'timeToLive', none)).toBe('lease,granted,remaining,key\n00000000000000ff,10,5,\n');
  expect(cells(await printed('grid', 'timeToLive', lease)).slice(1)).toEqual([
    ['00000000000000ff', '10s', '5s', 'k'],
    ['', '', '', 'l'],
  ]);
});

it('endpoint status prints human-readable sizes in tables, and exact ones in csv', async () => {
  const list = [{ endpoint: 'a:2', status }];
  const after = ['true', 'false', '4', '21', '20', 'a, b', '3.6', 'true'];
  expect(cells(await printed('grid', 'endpointStatus', list))[1]).toEqual([
    'a:2',
    '2',
    '3.7.1',
    '3.7.0',
    '2.0 MB',
    '500 kB',
    '75%',
    '4.0 GB',
    ...after,
  ]);
  expect((await printed('csv', 'endpointStatus', list)).split('\n')[1]).toBe(
    'a:2,2,3.7.1,3.7.0,2000000,500000,75%,4000000000,true,false,4,21,20,"a, b",3.6,true',
  );
  const empty = [{ endpoint: 'a:2', status: { ...status, dbSize: 0, leader: 5n, downgradeInfo: undefined } }];
  expect(cells(await printed('table', 'endpointStatus', empty))[1]?.slice(4)).toEqual([
    '0 B',
    '500 kB',
    '0%',
    '4.0 GB',
    'false',
    'false',
    '4',
    '21',
    '20',
    'a, b',
    '',
    'false',
  ]);
});

describe('the jsonl format', () => {
  it.each<readonly [Case[0], unknown, readonly unknown[]]>([
    ['leases', leases, [{ id: 255 }, { id: 1 }]],
    [
      'memberList',
      members,
      [expect.objectContaining({ ID: 10, name: 'm1' }), expect.objectContaining({ ID: 11, isLearner: true })],
    ],
    ['alarm', alarms, [{ memberID: 10, alarm: 1 }]],
    ['roleList', roles, ['a', 'b']],
    ['userList', users, ['ann', 'bob']],
    ['authStatus', auth, [expect.objectContaining({ enabled: true, authRevision: 9 })]],
  ])('prints one line per item of the %s response', async (kind, value, lines) => {
    const text = await printed('jsonl', kind, value as never);
    expect(
      text
        .trimEnd()
        .split('\n')
        .map((l) => JSON.parse(l) as unknown),
    ).toEqual(lines);
  });
});

describe('a Range response', () => {
  const range = made(KV.range, {
    header,
    kvs: [kv, { ...kv, key: Buffer.from('l'), value: Buffer.from([0xff]) }],
    count: 5,
    more: true,
  });

  it('prints in the yaml, csv and jsonl formats', async () => {
    const yaml = await printed('yaml', 'get', range);
    expect(yaml.startsWith('---\nheader:\n')).toBe(true);
    expect(yaml).toMatch(/\nkvs:\n {2}- key: k\n[^]*\n {2}- key: l\n[^]*\nmore: true\ncount: 5\n$/);
    expect(await printed('yaml', 'get', { ...range, header: undefined, kvs: [], more: false, count: 0 })).toBe(
      '---\n{}\n',
    );
    expect((await printed('csv', 'get', range)).split('\n').slice(1, 3)).toEqual([
      'k,v,2,5,6,00000000000000ff',
      'l,base64:/w==,2,5,6,00000000000000ff',
    ]);
    const lines = (await printed('jsonl', 'get', range))
      .trimEnd()
      .split('\n')
      .map((l) => JSON.parse(l) as unknown);
    expect(lines).toEqual([
      { key: 'k', create_revision: 5, mod_revision: 6, version: 2, value: 'v', lease: 255 },
      { key: 'l', create_revision: 5, mod_revision: 6, version: 2, value: '/w==', value_base64: '/w==', lease: 255 },
    ]);
  });

  it('prints as one valid JSON document, whichever fields are empty', async () => {
    const whole = async (more: Partial<typeof range>): Promise<unknown> =>
      JSON.parse(await printed('json', 'get', { ...range, ...more }));
    expect(await whole({})).toMatchObject({
      header: { revision: 3 },
      kvs: [{ key: 'k' }, { key: 'l' }],
      more: true,
      count: 5,
    });
    expect(await whole({ header: undefined })).toEqual(
      expect.not.objectContaining({ header: expect.anything() as unknown }),
    );
    expect(await whole({ kvs: [], count: 0, more: false })).toEqual({
      header: { cluster_id: 1, member_id: 2, revision: 3, raft_term: 4 },
    });
    expect(await whole({ header: undefined, kvs: [], more: false, count: 0 })).toEqual({});
    expect(await whole({ header: undefined, kvs: [] })).toEqual({ more: true, count: 5 });
  });

  it('of over 1,000 rows prints as several grids in one pager call', async () => {
    const shown: string[] = [];
    const many = { ...range, kvs: Array.from({ length: 1001 }, () => range.kvs[0] as (typeof range.kvs)[0]) };
    await printed('grid', 'get', many, { page: (text) => shown.push(text) });
    expect(shown).toHaveLength(1);
    expect(cells(shown[0] ?? '').filter((row) => row[0] === 'KEY')).toHaveLength(2);
    await printed('grid', 'get', { ...range, kvs: [] }, { page: (text) => shown.push(text) });
    expect(cells(shown[1] ?? '')).toHaveLength(1);
  });
});

it('makePrinter rejects unknown formats, and formats that a response does not support', async () => {
  for (const format of ['xml', 'toString', 'jsonpath'])
    await expect(makePrinter(format, options(), true)).rejects.toMatchObject({ exit: 4 });
  await expect(makePrinter('grid', options(), false)).rejects.toMatchObject({
    exit: 4,
    message: 'unsupported output format',
  });
  const table = await makePrinter('table', options(), false);
  expect(() => table.print('put', made(KV.put, { header }))).toThrow('table not supported as output format');
  expect(() => table.range({ header, more: false, count: 0 })).toThrow('table not supported as output format');
});
