// Tests runPeriodically when members are unavailable, and when it loses its lock before the task starts.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import { Client } from '../../../../src/client/client.ts';
import { EtcdError } from '../../../../src/client/errors.ts';
import { runPeriodically } from '../../../../src/client/recipes/periodic.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

let script: ScriptedLayer<object, object>;
const calls = (): string[] => script.calls.map(({ method }) => method);
const failure = (status: { readonly code: Code; readonly message: string }): EtcdError =>
  new EtcdError(new RpcError(status, { unsent: true }), 'script');
/** The responses for one attempt to take the lock, ending with the check that the lock is still held. */
const round = (lease: bigint, isOwner: boolean): object[] => [
  { ID: lease, TTL: 10 },
  { succeeded: true, header: { revision: 5 }, responses: [{}, { responseRange: { kvs: [{ createRevision: 5 }] } }] },
  { header: { revision: 5 }, kvs: [] },
  { succeeded: isOwner },
];

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  script = new ScriptedLayer();
});
afterEach(() => vi.useRealTimers());

it('runPeriodically retries Unavailable after 500 ms, and requeues if it lost the lock', async () => {
  const stop = new AbortController();
  let runs = 0;
  script.answers.push(
    failure({ code: Code.Unavailable, message: 'away' }),
    ...round(7n, false),
    {},
    ...round(8n, true),
  );
  const over = runPeriodically(new Client(script.layer), 'task', { everyMs: 1000, signal: stop.signal }, () => {
    runs++;
    stop.abort();
  });
  await vi.advanceTimersByTimeAsync(499);
  expect(calls()).toEqual(['LeaseGrant']);
  await vi.advanceTimersByTimeAsync(1);
  await over;
  const each = ['LeaseGrant', 'Txn', 'Range', 'Txn', 'LeaseRevoke'];
  expect([calls(), runs]).toEqual([['LeaseGrant', ...each, ...each], 1]);
});

it('runPeriodically rejects on a permanent error such as permission denied', async () => {
  const denied = failure(errors.permissionDenied);
  script.answers.push(denied);
  await expect(runPeriodically(new Client(script.layer), 'task', { everyMs: 1000 }, () => undefined)).rejects.toBe(
    denied,
  );
});
