// Tests that each mutating RPC is audited with its user, over gRPC and the JSON gateway. A new RPC fails here until it
// is listed.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  Auth,
  Cluster,
  Election,
  KV,
  Lease,
  Lock,
  Maintenance,
  type MethodDef,
  methods,
  Watch,
} from '../../../../src/api/gen/methods.ts';
import { Backup } from '../../../../src/api/gen/tsetcdpb.ts';
import { Code } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { type Client, connect } from '../../../../src/client/index.ts';
import { messageToJson } from '../../../../src/server/http/proto-json.ts';
import { type EmbeddedMember, startMember } from '../../../../src/server/embed.ts';
import { freePorts, scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

type Entry = Readonly<Record<string, unknown>>;
interface Deed {
  readonly method: { readonly path: string };
  /** Builds the request. `n` differs between gRPC and the gateway, to keep names unique. */
  readonly request: (n: string) => object;
  readonly says: (n: string) => Entry;
  /** Set if the RPC fails on a single member. The attempt must still be audited. */
  readonly fails?: true;
}

const hex = /^[1-9a-f][0-9a-f]*$/;
const revision = { 'at-revision': expect.any(Number) as number };
const someLease = expect.stringMatching(hex) as string;

/** Unused ports for the peer URLs of added members. */
let ports: readonly number[];
const peerUrl = (n: string): string => `http://127.0.0.1:${ports[n === 'grpc' ? 0 : 1]}`;

const deeds: readonly Deed[] = [
  {
    method: KV.put,
    request: (n) => ({ key: utf8Bytes(n), value: utf8Bytes('secret') }),
    says: (n) => ({ keys: [{ key: n }], ...revision }),
  },
  {
    method: KV.txn,
    request: (n) => ({ success: [{ requestPut: { key: utf8Bytes(`${n}t`), value: utf8Bytes('secret') } }] }),
    says: (n) => ({ keys: [{ key: `${n}t` }], succeeded: true, written: [{ key: `${n}t` }], ...revision }),
  },
  {
    method: KV.deleteRange,
    request: (n) => ({ key: utf8Bytes(n) }),
    says: (n) => ({ keys: [{ key: n }], deleted: 1, ...revision }),
  },
  {
    method: KV.compact,
    request: (n) => ({ revision: n === 'grpc' ? 2 : 3 }),
    says: (n) => ({ revision: n === 'grpc' ? 2 : 3 }),
  },
  { method: Lease.leaseGrant, request: () => ({ TTL: 60 }), says: () => ({ ID: someLease, TTL: 60 }) },
  { method: Lease.leaseRevoke, request: () => ({ ID: 0xabcn }), says: () => ({ ID: 'abc' }), fails: true },
  {
    method: Lock.lock,
    request: (n) => ({ name: utf8Bytes(n) }),
    says: (n) => ({
      name: n,
      keys: [{ key: expect.stringMatching(`^${n}/[0-9a-f]+$`) as string }],
      lease: someLease,
      ...revision,
    }),
  },
  {
    method: Lock.unlock,
    request: (n) => ({ key: utf8Bytes(`${n}/1`) }),
    says: (n) => ({ keys: [{ key: `${n}/1` }], ...revision }),
  },
  {
    method: Election.campaign,
    request: (n) => ({ name: utf8Bytes(`${n}e`), value: utf8Bytes('secret') }),
    says: (n) => ({
      name: `${n}e`,
      keys: [{ key: expect.stringMatching(`^${n}e/[0-9a-f]+$`) as string }],
      lease: someLease,
      ...revision,
    }),
  },
  {
    method: Election.proclaim,
    request: (n) => ({
      leader: { name: utf8Bytes(n), key: utf8Bytes(`${n}/9`), rev: 1, lease: 9n },
      value: utf8Bytes('secret'),
    }),
    says: (n) => ({ name: n, keys: [{ key: `${n}/9` }], lease: '9' }),
    fails: true,
  },
  {
    method: Election.resign,
    request: (n) => ({ leader: { name: utf8Bytes(n), key: utf8Bytes(`${n}/9`), rev: 1, lease: 9n } }),
    says: (n) => ({ name: n, keys: [{ key: `${n}/9` }], lease: '9', ...revision }),
  },
  {
    method: Cluster.memberAdd,
    request: (n) => ({ peerURLs: [peerUrl(n)], isLearner: true }),
    says: (n) => ({ ID: someLease, peerURLs: [peerUrl(n)], isLearner: true }),
  },
  { method: Cluster.memberRemove, request: () => ({ ID: 0xabcn }), says: () => ({ ID: 'abc' }), fails: true },
  {
    method: Cluster.memberUpdate,
    request: () => ({ ID: 0xabcn, peerURLs: ['http://a:1'] }),
    says: () => ({ ID: 'abc', peerURLs: ['http://a:1'] }),
    fails: true,
  },
  { method: Cluster.memberPromote, request: () => ({ ID: 0xabcn }), says: () => ({ ID: 'abc' }), fails: true },
  {
    method: Maintenance.alarm,
    request: () => ({ action: 2, memberID: 0xabcn, alarm: 1 }),
    says: () => ({ memberID: 'abc', alarm: 1 }),
  },
  { method: Maintenance.defragment, request: () => ({}), says: () => ({}) },
  {
    method: Maintenance.moveLeader,
    request: () => ({ targetID: 0xabcn }),
    says: () => ({ targetID: 'abc' }),
    fails: true,
  },
  {
    method: Maintenance.downgrade,
    request: () => ({ action: 1, version: '2.0' }),
    says: () => ({ version: '2.0' }),
    fails: true,
  },
  // Snapshot changes nothing, but is audited because it exports all data.
  { method: Maintenance.snapshot, request: () => ({}), says: () => ({}) },
  {
    method: Auth.userAdd,
    request: (n) => ({ name: n, password: 'secret', options: {} }),
    says: (n) => ({ 'for-user': n, name: n, ...revision }),
  },
  {
    method: Auth.userChangePassword,
    request: (n) => ({ name: n, password: 'secret' }),
    says: (n) => ({ 'for-user': n }),
  },
  { method: Auth.roleAdd, request: (n) => ({ name: n }), says: (n) => ({ name: n }) },
  {
    method: Auth.roleGrantPermission,
    request: (n) => ({ name: n, perm: { permType: 2, key: utf8Bytes('a'), rangeEnd: utf8Bytes('b') } }),
    says: (n) => ({ name: n, permission: 'READWRITE', keys: [{ key: 'a', range_end: 'b' }] }),
  },
  { method: Auth.userGrantRole, request: (n) => ({ user: n, role: n }), says: (n) => ({ 'for-user': n, role: n }) },
  { method: Auth.userRevokeRole, request: (n) => ({ name: n, role: n }), says: (n) => ({ 'for-user': n, role: n }) },
  {
    method: Auth.roleRevokePermission,
    request: (n) => ({ role: n, key: utf8Bytes('a'), rangeEnd: utf8Bytes('b') }),
    says: (n) => ({ role: n, keys: [{ key: 'a', range_end: 'b' }] }),
  },
  { method: Auth.roleDelete, request: (n) => ({ role: n }), says: (n) => ({ role: n }) },
  { method: Auth.userDelete, request: (n) => ({ name: n }), says: (n) => ({ 'for-user': n }) },
  { method: Auth.authEnable, request: () => ({}), says: () => ({}) },
  { method: Auth.authDisable, request: () => ({}), says: () => ({}) },
];

const readOnly: readonly { readonly path: string }[] = [
  ...[
    KV.range,
    KV.rangeStream,
    Watch.watch,
    Lease.leaseKeepAlive,
    Lease.leaseTimeToLive,
    Lease.leaseLeases,
    Cluster.memberList,
  ],
  ...[Maintenance.status, Maintenance.hash, Maintenance.hashKV, Election.leader, Election.observe],
  ...[Auth.authenticate, Auth.authStatus, Auth.userGet, Auth.userList, Auth.roleGet, Auth.roleList],
];

const temp = scratch();
const file = join(temp.dir, 'audit.jsonl');
let member: EmbeddedMember;
let root: Client;
let token: string;
const nameOf = ({ path }: { readonly path: string }): string => path.slice(path.lastIndexOf('.') + 1);
const entries = (): Entry[] =>
  readFileSync(file, 'utf8')
    .split('\n')
    // The last line may still be incomplete.
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Entry);

async function enableAuth(): Promise<void> {
  await member.client.call(Auth.authEnable, {});
  root = connect({ endpoints: member.endpoints, username: 'root', password: 'secret' });
  token = (await member.client.call(Auth.authenticate, { name: 'root', password: 'secret' })).token;
}

beforeAll(async () => {
  ports = await freePorts(2);
  member = await startMember({ listen: true, flags: { 'audit-log': file, 'bcrypt-cost': 4, 'max-learners': 2 } });
  await member.client.call(Auth.userAdd, { name: 'root', password: 'secret' });
  await member.client.call(Auth.userAdd, { name: 'nobody', password: 'secret' });
  await member.client.call(Auth.roleAdd, { name: 'root' });
  await member.client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  for (const key of ['a', 'b', 'c']) await member.client.put(key, 'secret');
  await enableAuth();
  // The audit log is written asynchronously. Wait for the set-up's entries, so that they do not appear during a test.
  await until('the lines of the set-up', () => entries().some((e) => e['call'] === 'Auth/AuthEnable'));
});
afterAll(async () => {
  await root.close();
  await member.close();
});

it('the audit test table classifies every RPC as mutating or read-only', () => {
  const listed = [...deeds.map((d) => d.method), ...readOnly].map(nameOf);
  expect(listed.sort()).toEqual(methods.map(nameOf).sort());
});

async function byGrpc({ method, request }: Deed): Promise<void> {
  const def = method as MethodDef<object, object>;
  if (!def.responseStream) return void (await root.call(def, request('grpc')));
  await snapshotOf(root);
}

async function snapshotOf(
  client: Client,
  method: MethodDef<object, object> = Maintenance.snapshot,
  request: object = {},
): Promise<void> {
  const { stream } = await client.connection.stream(method);
  const over = new Promise<void>((resolve, reject) => {
    stream.onEnd = (status) => (status.code === Code.OK ? resolve() : reject(new Error(status.message)));
  });
  stream.send(request);
  stream.halfClose();
  await over;
}

async function byJson({ method, request }: Deed): Promise<void> {
  const def = method as MethodDef<object, object>;
  const body = messageToJson(def.request.typeName, def.request.decode(def.request.encode(request('json'))));
  const answer = await fetch(`${member.endpoints[0]}${def.httpPath}`, {
    method: 'POST',
    body,
    headers: { Authorization: token },
  });
  const text = await answer.text();
  if (!answer.ok) throw new Error(text);
}

describe.each([
  ['grpc', byGrpc],
  ['json', byJson],
] as const)('audit log for calls over %s', (way, send) => {
  it.each(deeds.map((d) => [nameOf(d.method), d] as const))(
    'records the user, address and outcome of %s',
    async (name, deed) => {
      const before = entries().length;
      const sent = send(deed);
      if (deed.fails === true) await expect(sent).rejects.toThrow();
      else await sent;
      const line = await until(`the line of ${name}`, () =>
        entries().find((e, i) => i >= before && e['call'] === name),
      );
      const again = name === 'Auth/AuthDisable';
      expect(line).toMatchObject({
        user: 'root',
        address: expect.stringMatching(/^127\.0\.0\.1:\d+$/) as string,
        ...deed.says(way),
      });
      expect(line['outcome'] === 'OK').toBe(deed.fails !== true);
      if (again) await enableAuth();
    },
  );
});

it("the audit log records a Lock call's internal writes with their lease", () => {
  const held = entries().find((e) => e['call'] === 'Lock/Lock');
  const within = entries().filter((e) => e['within'] === 'Lock/Lock');
  expect(within.slice(0, 2)).toMatchObject([
    { call: 'Lease/LeaseGrant', user: 'root', ID: held?.['lease'] },
    { call: 'KV/Txn', user: 'root', 'at-revision': held?.['at-revision'] },
  ]);
  expect(JSON.stringify(within[1]?.['keys'])).toContain(
    `"key":"grpc/${String(held?.['lease'])}","lease":"${String(held?.['lease'])}"`,
  );
});

it('the audit log records a lease expiry without a user or address', async () => {
  const { ID } = await root.grantLease(1);
  await root.put('short', 'secret', { lease: ID });
  const line = await until('the end of the lease', () =>
    entries().find((e) => e['asked-by'] === 'expiry' && e['ID'] === ID.toString(16)),
  );
  expect(line).toMatchObject({ call: 'Lease/LeaseRevoke', ...revision, outcome: 'OK' });
  expect([line['user'], line['address']]).toEqual([undefined, undefined]);
  const put = entries().find((e) => e['lease'] === line['ID']);
  expect(line['at-revision']).toBe(Number(put?.['at-revision']) + 1);
});

it('the audit log names the user of a rejected unary or streaming call', async () => {
  const nobody = connect({ endpoints: member.endpoints, username: 'nobody', password: 'secret' });
  await expect(snapshotOf(nobody)).rejects.toThrow('permission denied');
  // This request fails validation before permissions are checked.
  await expect(nobody.call(KV.put, { key: utf8Bytes('') })).rejects.toThrow('key is not provided');
  await nobody.close();
  for (const call of ['Maintenance/Snapshot', 'KV/Put'])
    await until(call, () =>
      entries().some((e) => e['call'] === call && e['user'] === 'nobody' && e['outcome'] !== 'OK'),
    );
});

it('Backup.Changes is denied to an unprivileged user and recorded in the audit log', async () => {
  const nobody = connect({ endpoints: member.endpoints, username: 'nobody', password: 'secret' });
  await expect(snapshotOf(nobody, Backup.changes, { revision: 1 })).rejects.toThrow('permission denied');
  await nobody.close();
  await snapshotOf(root, Backup.changes, { revision: 1 });
  const lines = await until('two lines', () => {
    const found = entries().filter((e) => e['call'] === 'Backup/Changes');
    return found.length === 2 && found;
  });
  expect(lines).toMatchObject([
    { user: 'nobody', outcome: expect.stringContaining('permission denied') as string },
    { user: 'root', outcome: 'OK' },
  ]);
});

it('the audit log contains no values or passwords', () => {
  expect(readFileSync(file, 'utf8')).not.toContain('secret');
});
