// Tests that a request that reads a corrupt row fails, changes nothing, and does not block later requests.
import { expect, it } from 'vitest';
import { AlarmType, InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { RaftRequest } from '../../../../src/api/proposal.ts';
import { errors } from '../../../../src/api/status.ts';
import { Applier, isAuthRequest } from '../../../../src/server/apply/applier.ts';
import { MiniMember } from './mini-member.ts';

const key = Buffer.from('k');
const decoded = (r: RaftRequest): InternalRaftRequest => InternalRaftRequest.decode(InternalRaftRequest.encode(r));

it.each<[string, RaftRequest]>([
  ['a put with prevKv', { put: { key, prevKv: true } }],
  ['a put with ignoreValue', { put: { key, ignoreValue: true } }],
  ['a delete with prevKv', { deleteRange: { key, prevKv: true } }],
  ['a range', { range: { key } }],
  ['a txn that reads', { txn: { success: [{ requestRange: { key } }] } }],
  ['a txn that writes', { txn: { success: [{ requestRange: { key } }, { requestPut: { key: Buffer.from('x') } }] } }],
])('Applier fails %s on a corrupt row, and applies later requests', (_, request) => {
  const m = new MiniMember();
  m.apply({ put: { key, value: key } });
  const read = m.backend.read.bind(m.backend);
  m.backend.read = () => {
    throw Object.assign(new Error('a damaged row'), { code: 'damaged-row' });
  };
  expect(m.apply(request).error).toBe(errors.damagedRow);
  m.backend.read = read;
  expect(m.kv.currentRev).toBe(2);
  expect(m.apply({ put: { key: Buffer.from('next') } })).toMatchObject({ error: undefined, rev: 3 });
  expect(m.apply({ deleteRange: { key } }).error).toBeUndefined();
});

it('Applier accepts a put under a CORRUPT alarm only while servesCorruptRows is true', () => {
  const m = new MiniMember();
  m.alarms.activate(1n, AlarmType.CORRUPT);
  const put = decoded({ put: { key } });
  expect(m.applier.apply(put).error).toBe(errors.corrupt);
  let serves = true;
  const applier = new Applier({ ...m, backend: m.backend, servesCorruptRows: () => serves });
  expect(applier.apply(put).error).toBeUndefined();
  serves = false;
  expect(applier.apply(put).error).toBe(errors.corrupt);
});

it('Applier accepts reads, deletes, compactions and revokes under a NOSPACE alarm', () => {
  const m = new MiniMember();
  m.apply({ leaseGrant: { ID: 5n, TTL: 60 } });
  m.apply({ put: { key } });
  m.alarms.activate(1n, AlarmType.NOSPACE);
  const putting = { success: [{ requestDeleteRange: { key } }], failure: [{ requestPut: { key } }] };
  for (const refused of [{ put: { key } }, { leaseGrant: { ID: 6n, TTL: 60 } }, { txn: putting }])
    expect(m.apply(refused).error).toBe(errors.noSpace);
  for (const taken of [
    { range: { key } },
    { txn: { success: putting.success } },
    { deleteRange: { key } },
    { compaction: { revision: 2 } },
    { leaseRevoke: { ID: 5n } },
  ])
    expect(m.apply(taken).error).toBeUndefined();
});

it('isAuthRequest matches exactly the 17 auth request types', () => {
  const names = Object.keys(InternalRaftRequest.create()).filter((name) => name !== 'ID' && name !== 'header');
  const taken = names.filter((name) => isAuthRequest(decoded({ [name]: {} })));
  expect(taken).toEqual(names.filter((name) => name.startsWith('auth')));
  expect(taken).toHaveLength(17);
});
