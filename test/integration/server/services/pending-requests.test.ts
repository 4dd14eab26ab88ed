// Tests renewals that wait for the leader, and reads that wait for ReadIndex while roles change.
import { expect, it } from 'vitest';
import { KV, Lease } from '../../../../src/api/gen/methods.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { AuthStore } from '../../../../src/server/auth/auth-store.ts';
import { RaftlessMember, rejectionStatus, ServicesFixture } from '../../../unit/server/services/raftless-member.ts';
import { until } from '../../../support/wait.mjs';

it('LeaseKeepAlive answers all of 3,000 renewals that wait for the leader', async () => {
  const services = new ServicesFixture();
  await services.channel.unary(Lease.leaseGrant, { ID: 5n, TTL: 60 });
  const { member } = services;
  const renew = member.renewLease.bind(member);
  member.renewLease = (id, done) => member.clock.defer(() => renew(id, done));
  const opened = services.stream(Lease.leaseKeepAlive);
  const count = 3000;
  for (let i = 0; i < count; i++) opened.stream.send({ ID: 5n });
  await until(() => opened.received.length >= count);
  expect(opened.received.length).toBe(count);
  opened.stream.cancel();
});

it.each([
  ['one key', {}],
  ['a range', { rangeEnd: utf8Bytes('l') }],
])('a read of %s fails if permissions change while it waits for ReadIndex', async (_, more) => {
  let revision = 7;
  const auth = {
    ...new RaftlessMember().auth,
    enabled: true,
    authInfo: () => ({ error: undefined, info: { username: 'reader', revision: 7 } }),
  } as unknown as AuthStore;
  Object.defineProperty(auth, 'revision', { get: () => revision });
  const services = new ServicesFixture({ auth });
  await services.put('k', 'secret');
  const waiting: ((error: Status | undefined) => void)[] = [];
  services.member.linearizableRead = (done) => waiting.push(done);
  const read = (): Promise<unknown> => services.channel.unary(KV.range, { key: utf8Bytes('k'), ...more });

  const intact = read();
  await until(() => waiting.length === 1);
  waiting[0]?.(undefined);
  await expect(intact).resolves.toMatchObject({ count: 1 });

  const late = read();
  await until(() => waiting.length === 2);
  revision++;
  waiting[1]?.(undefined);
  expect(await rejectionStatus(late)).toEqual(errors.authOldRevision);
});
