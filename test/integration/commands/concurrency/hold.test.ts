import { expect, it, onTestFinished, vi } from 'vitest';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { EtcdError, Session } from '../../../../src/client/index.ts';
import { leaveAfterDenial } from '../../../../src/commands/concurrency/hold.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { until } from '../../../support/wait.mjs';

it('a denied waiter lets its lease expire, although etcd 3.4 would renew it', async () => {
  const member = await startMember();
  onTestFinished(() => member.close());
  const { client } = member;
  const session = await Session.create(client, { ttlSeconds: 2 });
  const denial = new EtcdError(new RpcError(errors.permissionDenied), 'member');
  vi.spyOn(client, 'revokeLease').mockRejectedValue(denial);
  await leaveAfterDenial(session, denial, new AbortController().signal);
  await until('the expiry', async () => (await client.leaseTimeToLive(session.lease)).TTL < 0);
  expect(session.isOrphaned).toBe(true);
});
