// Tests which KV requests are proposed to raft, which are answered or rejected locally, and when Compact responds.
import { expect, it } from 'vitest';
import { AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { KV, Lease } from '../../../../src/api/gen/methods.ts';
import type { ApplyResult } from '../../../../src/api/proposal.ts';
import { errors } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { until } from '../../../support/wait.mjs';
import { rejectionStatus, ServicesFixture } from './raftless-member.ts';

const key = utf8Bytes('k');
const put = { requestPut: { key, value: utf8Bytes('v') } };
const range = (serializable = false) => ({ requestRange: { key, serializable } });

it('a read-only Txn is not proposed, and needs a leader unless all ranges are serializable', async () => {
  const services = new ServicesFixture();
  const { channel, member } = services;
  await services.put('k', 'v');
  const index = member.appliedIndex;
  const answer = await channel.unary(KV.txn, { success: [range()], failure: [range(true)] });
  expect([
    answer.succeeded,
    answer.header?.revision,
    bytesToLatin1(answer.responses[0]!.responseRange!.kvs[0]!.value),
  ]).toEqual([true, 2, 'v']);
  expect(member.appliedIndex).toBe(index);
  member.loseLeader();
  expect(await rejectionStatus(channel.unary(KV.txn, { success: [range(true)], failure: [range()] }))).toEqual(
    errors.noLeader,
  );
  expect((await channel.unary(KV.txn, { success: [range(true)], failure: [range(true)] })).succeeded).toBe(true);
  expect(
    await rejectionStatus(
      channel.unary(KV.txn, { success: [{ requestRange: { key, revision: 9, serializable: true } }] }),
    ),
  ).toEqual(errors.futureRev);
});

it('KV RPCs reject invalid requests before proposing them', async () => {
  const { channel, member } = new ServicesFixture({ config: { maxTxnOps: 2 } });
  const index = member.appliedIndex;
  const none = new Uint8Array(0);
  expect(await rejectionStatus(channel.unary(KV.range, { key: none }))).toEqual(errors.emptyKey);
  expect(await rejectionStatus(channel.unary(KV.put, { key: none }))).toEqual(errors.emptyKey);
  expect(await rejectionStatus(channel.unary(KV.deleteRange, { key: none }))).toEqual(errors.emptyKey);
  expect(await rejectionStatus(channel.unary(KV.txn, { success: [range(), range(), range()] }))).toEqual(
    errors.tooManyOps,
  );
  expect(member.appliedIndex).toBe(index);
});

it('exceeding the quota rejects writes and raises NOSPACE, but still allows deletes', async () => {
  const { channel, member } = new ServicesFixture({ config: { quotaBackendBytes: 1000 } });
  await channel.unary(KV.put, { key, value: new Uint8Array(600) });
  for (const large of [
    () => channel.unary(KV.put, { key, value: new Uint8Array(200) }),
    () => channel.unary(KV.txn, { failure: [{ requestPut: { key, value: new Uint8Array(200) } }] }),
  ]) {
    expect(await rejectionStatus(large())).toEqual(errors.noSpace);
    expect(member.alarms.list(0)).toEqual([{ memberId: member.memberId, alarm: AlarmType.NOSPACE }]);
    member.alarms.deactivate(member.memberId, AlarmType.NOSPACE);
  }
  // A lease grant is small enough to fit within the quota.
  await channel.unary(Lease.leaseGrant, { ID: 1n, TTL: 60 });
  // The quota is checked before the request is validated.
  expect(await rejectionStatus(channel.unary(KV.put, { key: new Uint8Array(0), value: new Uint8Array(400) }))).toEqual(
    errors.noSpace,
  );
  expect(member.kv.currentRev).toBe(2);
  expect((await channel.unary(KV.deleteRange, { key })).deleted).toBe(1);
});

it('LeaseGrant fails and raises NOSPACE when the quota is exceeded', async () => {
  const { channel, member } = new ServicesFixture({ config: { quotaBackendBytes: 64 } });
  expect(await rejectionStatus(channel.unary(Lease.leaseGrant, { ID: 1n, TTL: 60 }))).toEqual(errors.noSpace);
  expect([member.lessor.count, member.alarms.isRaised(AlarmType.NOSPACE)]).toEqual([0, true]);
});

it('Compact responds once applied, or with physical set, once the rows are removed', async () => {
  const { channel, member, ...services } = new ServicesFixture();
  expect(await rejectionStatus(channel.unary(KV.compact, { revision: 5 }))).toEqual(errors.futureRev);
  let removed: (() => void) | undefined;
  const result: ApplyResult = { error: undefined, rev: 7, body: [], whenCompacted: (fn) => (removed = fn) };
  member.propose = (_request, _auth, completion) => completion.complete(undefined, result);
  expect((await channel.unary(KV.compact, { revision: 5 })).header?.revision).toBe(7);
  expect(removed).toBeUndefined();
  let answered = 0;
  const physical = channel
    .unary(KV.compact, { revision: 5, physical: true })
    .then((r) => (answered = r.header?.revision ?? -1));
  await until(() => removed !== undefined);
  expect(answered).toBe(0);
  removed?.();
  expect(await physical).toBe(7);
  member.propose = (_request, _auth, completion) => completion.complete(errors.timeout, undefined);
  expect(await rejectionStatus(channel.unary(KV.compact, { revision: 5 }))).toEqual(errors.timeout);
  expect(services.errors).toEqual([]);
});

it('a Txn that writes is proposed through raft', async () => {
  const { channel, member } = new ServicesFixture();
  const index = member.appliedIndex;
  expect(await channel.unary(KV.txn, { success: [range(), put] })).toMatchObject({
    succeeded: true,
    header: { revision: 2 },
  });
  expect(member.appliedIndex).toBe(index + 1);
});
