// Tests that the console refreshes the cluster's auth status in the background, without delaying requests.
import { expect, it } from 'vitest';
import { errors, RpcError } from '../../../src/api/status.ts';
import type { Client } from '../../../src/client/client.ts';
import { LoginVerifier } from '../../../src/console/login-verifier.ts';
import { FakeClock } from '../../support/fake-clock.ts';

it('LoginVerifier uses the cached auth status during an outage, and adds discovered endpoints', async () => {
  const clock = new FakeClock();
  let answers = true;
  const client = {
    endpoints: ['dead:1'],
    call(): Promise<never> {
      const isReached = answers || this.endpoints.includes('alive:1');
      return isReached ? Promise.reject(new RpcError(errors.userEmpty)) : new Promise(() => undefined);
    },
  };
  const logins = new LoginVerifier(client as unknown as Client, clock);
  expect(await logins.hasUsers()).toBe(true);
  answers = false;
  // Let the cached auth status expire.
  clock.after(60_000, () => undefined);
  await clock.run();
  let found: boolean | undefined;
  void logins.hasUsers().then((users) => (found = users));
  await clock.run(() => found !== undefined);
  expect(found).toBe(true);
  expect(clock.mono()).toBeLessThan(61_000);
  logins.follow(['alive:1']);
  expect(client.endpoints).toEqual(['dead:1', 'alive:1']);
});

it('LoginVerifier causes no failed logins while a certificate lets it read, and notices when authentication ends', async () => {
  let enabled = true;
  let failedLogins = 0;
  const call = ({ path }: { path: string }, { name }: { name?: string }): Promise<object> => {
    if (!path.endsWith('/Authenticate')) return Promise.resolve({ enabled });
    if (enabled && name === 'root') return Promise.resolve({ token: 't' });
    if (enabled) failedLogins++;
    return Promise.reject(new RpcError(enabled ? errors.authFailed : errors.authNotEnabled));
  };
  const logins = new LoginVerifier({ endpoints: [], call } as unknown as Client, new FakeClock());
  await logins.tokenFor({ name: 'root', password: 'secret' });
  expect({ hasUsers: await logins.hasUsers(true), failedLogins }).toEqual({ hasUsers: true, failedLogins: 0 });
  enabled = false;
  expect(await logins.hasUsers(true)).toBe(false);
});
