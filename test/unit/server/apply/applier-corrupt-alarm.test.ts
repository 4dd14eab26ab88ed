// Tests that a CORRUPT alarm blocks key and lease requests, but not the requests needed to repair the cluster.
import { expect, it } from 'vitest';
import { AlarmRequest_AlarmAction, AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { errors } from '../../../../src/api/status.ts';
import type { RaftRequest } from '../../../../src/api/proposal.ts';
import { MiniMember } from './mini-member.ts';

const key = Buffer.from('k');
const { ACTIVATE, DEACTIVATE, GET } = AlarmRequest_AlarmAction;

function unwell(): MiniMember {
  const m = new MiniMember();
  m.apply({ leaseGrant: { ID: 5n, TTL: 60 } });
  m.apply({ put: { key, value: key, lease: 5n } });
  m.apply({ alarm: { action: ACTIVATE, memberID: 1n, alarm: AlarmType.CORRUPT } });
  return m;
}

it.each<[string, RaftRequest]>([
  ['put', { put: { key, value: key } }],
  ['range', { range: { key } }],
  ['delete', { deleteRange: { key } }],
  ['txn', { txn: { success: [{ requestRange: { key } }] } }],
  ['compaction', { compaction: { revision: 2 } }],
  ['lease grant', { leaseGrant: { ID: 6n, TTL: 60 } }],
  ['lease revoke', { leaseRevoke: { ID: 5n } }],
])('Applier rejects a %s under a CORRUPT alarm', (_, request) => {
  const m = unwell();
  expect(m.apply(request).error).toEqual(errors.corrupt);
  expect([m.kv.currentRev, m.kv.compactRev, m.lessor.has(5n), m.lessor.has(6n)]).toEqual([2, -1, true, false]);
});

it.each<[string, RaftRequest]>([
  ['listing alarms', { alarm: { action: GET, memberID: 0n, alarm: AlarmType.NONE } }],
  ['deactivating the alarm', { alarm: { action: DEACTIVATE, memberID: 1n, alarm: AlarmType.CORRUPT } }],
  ['a lease checkpoint', { leaseCheckpoint: { checkpoints: [{ ID: 5n, remainingTTL: 30 }] } }],
])('Applier accepts %s under a CORRUPT alarm', (_, request) => {
  expect(unwell().apply(request).error).toBeUndefined();
});
