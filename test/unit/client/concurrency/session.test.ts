// Tests how a Session ends: its lease is revoked if the client is connected, and expires otherwise.
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { Client } from '../../../../src/client/client.ts';
import { EtcdError, LeaseExpiredError } from '../../../../src/client/errors.ts';
import { rethrowAsLeaseExpired, Session } from '../../../../src/client/concurrency/session.ts';
import { withNamespace } from '../../../../src/client/layers/namespace.ts';
import { registerService } from '../../../../src/client/recipes/services.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

let script: ScriptedLayer<object, object>;
let client: Client;
beforeEach(() => {
  script = new ScriptedLayer();
  client = new Client(script.layer);
});
const made = async (): Promise<Session> => {
  script.answers.push({ ID: 7n, TTL: 60 });
  return Session.create(client);
};
const calls = (): string[] => script.calls.map(({ method }) => method);

it('Session.close does not revoke the lease when the client is already closed', async () => {
  const session = await made();
  script.closed = true;
  await session.close();
  expect([session.lost.aborted, calls()]).toEqual([true, ['LeaseGrant']]);
});

it.each([
  { requestTimeoutMs: undefined, timeoutMs: undefined, seconds: 60 },
  { requestTimeoutMs: 600_000, timeoutMs: undefined, seconds: 60 },
  { requestTimeoutMs: 2000, timeoutMs: undefined, seconds: 2 },
  { requestTimeoutMs: 2000, timeoutMs: 90_000, seconds: 90 },
])('Session.close waits $seconds s with a TTL of 60 s: %j', async ({ requestTimeoutMs, timeoutMs, seconds }) => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  client = withNamespace(new Client(Object.assign(script.layer, { requestTimeoutMs })), 'app/');
  const session = await made();
  const revoke = vi.spyOn(client, 'revokeLease').mockResolvedValue({});
  await session.close({ timeoutMs });
  expect(revoke.mock.calls).toMatchObject([[7n, { timeoutMs: seconds * 1000 }]]);
});

it("a registration's close waits at most the TTL", async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  script.answers.push({ ID: 7n, TTL: 10 }, { header: { revision: 2 } });
  const registration = await registerService(client, 'web', 'host:80');
  const revoke = vi.spyOn(client, 'revokeLease').mockResolvedValue({});
  await registration.close();
  client.close();
  expect(revoke.mock.calls).toMatchObject([[7n, { timeoutMs: 10_000 }]]);
});

it('Session.lost is aborted after the TTL, even before timers run after a process pause', async () => {
  const session = await made();
  const reported: string[] = [];
  session.lost.addEventListener('abort', () => reported.push('lost'));
  const now = performance.now();
  const clock = vi.spyOn(performance, 'now').mockReturnValue(now + 59_000);
  try {
    expect(session.lost.aborted).toBe(false);
    clock.mockReturnValue(now + 60_000);
    expect([session.lost.aborted, reported]).toEqual([true, ['lost']]);
  } finally {
    clock.mockRestore();
    client.close();
  }
});

it('Session.close ignores a missing lease only when repeated, and rethrows other errors', async () => {
  const gone = new EtcdError(new RpcError(errors.leaseNotFound), 'script');
  const denied = new EtcdError(new RpcError(errors.permissionDenied), 'script');
  const session = await made();
  script.answers.push(gone, gone, denied);
  await expect(session.close()).rejects.toBe(gone);
  await session.close();
  await expect(session.close()).rejects.toBe(denied);
  expect(calls()).toEqual(['LeaseGrant', 'LeaseRevoke', 'LeaseRevoke', 'LeaseRevoke']);
  expect(() => rethrowAsLeaseExpired(gone)).toThrow(LeaseExpiredError);
  expect(() => rethrowAsLeaseExpired(denied)).toThrow(denied);
});
