// Tests that the client logs in again after timeouts, since a restored cluster does not answer calls with an old token.
import { expect, it } from 'vitest';
import { Auth, KV, type MethodDef } from '../../../src/api/gen/methods.ts';
import { Code, errors, RpcError } from '../../../src/api/status.ts';
import { FailoverConnection } from '../../../src/client/connection.ts';
import type { ClientOptions, TokenStore } from '../../../src/client/options.ts';
import type { CallOptions, Channel } from '../../../src/wire/channel.ts';

/** Connects to a fake member. After `restore` is called, requests with a previously issued token time out. */
function restored(tokens?: TokenStore): {
  readonly connection: FailoverConnection;
  readonly logins: () => number;
  restore: () => void;
} {
  let [logins, oldest] = [0, 0];
  const unary = (method: MethodDef, _: unknown, { metadata }: CallOptions = {}): Promise<unknown> => {
    if (method.path === Auth.authenticate.path) return Promise.resolve({ token: `t${++logins}` });
    const token = metadata?.['token'] as string;
    return Number(token.slice(1)) > oldest
      ? Promise.resolve({})
      : Promise.reject(new RpcError(errors.contextDeadlineExceeded));
  };
  const options: ClientOptions = {
    endpoints: ['a'],
    username: 'root',
    password: 'secret',
    tokens,
    connect: () =>
      ({ ready: true, connect: () => Promise.resolve(), unary, close: () => undefined }) as unknown as Channel,
  };
  return { connection: new FailoverConnection(options), logins: () => logins, restore: () => (oldest = logins) };
}

const asks = (connection: FailoverConnection): Promise<string> =>
  connection.call(KV.range, {}).then(
    () => 'answered',
    (error: RpcError) => (error.code === Code.DeadlineExceeded ? 'timeout' : error.message),
  );

it('the client logs in again after three consecutive timeouts', async () => {
  const { connection, logins, restore } = restored();
  const answers = [await asks(connection)];
  restore();
  for (let i = 0; i < 3; i++) answers.push(await asks(connection));
  expect(answers).toEqual(['answered', 'timeout', 'timeout', 'timeout']);
  await expect.poll(() => asks(connection)).toBe('answered');
  restore();
  // Further timeouts cause no more logins, which would only add load to a busy cluster.
  for (let i = 0; i < 10; i++) await asks(connection);
  expect(logins()).toBe(2);
  connection.close();
});

it('the client replaces a cached token after a single timeout, and saves the new one', async () => {
  let token = 't0';
  const { connection } = restored({ load: () => token, save: (next) => (token = next) });
  expect([await asks(connection), token, await asks(connection)]).toEqual(['timeout', 't1', 'answered']);
  connection.close();
});
