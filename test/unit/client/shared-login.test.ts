// Tests loginToAnyMember, which gets one token from whichever member responds.
import { expect, it } from 'vitest';
import { Auth, type MethodDef } from '../../../src/api/gen/methods.ts';
import { Code, errors, RpcError, type Status } from '../../../src/api/status.ts';
import type { ClientOptions } from '../../../src/client/options.ts';
import { loginToAnyMember } from '../../../src/client/shared-login.ts';
import type { CallOptions, Channel } from '../../../src/wire/channel.ts';

type Login = 'hangs' | Status | { readonly token: string };

/** Creates fake members from a map of each member's name to its login behaviour. */
function cluster(logins: Readonly<Record<string, Login>>): {
  readonly options: ClientOptions;
  readonly asked: string[];
} {
  const asked: string[] = [];
  const options: ClientOptions = {
    endpoints: Object.keys(logins),
    username: 'root',
    password: 'secret',
    connect: ({ text }) =>
      ({
        ready: true,
        connect: () => Promise.resolve(),
        unary: async (method: MethodDef, _: unknown, { signal }: CallOptions = {}) => {
          if (method.path !== Auth.authenticate.path) return {};
          asked.push(text);
          const answer = logins[text] ?? 'hangs';
          if (answer === 'hangs') return new Promise((_resolve, reject) => signal?.addEventListener('abort', reject));
          if ('code' in answer) throw new RpcError(answer);
          return answer;
        },
        close: () => undefined,
      }) as unknown as Channel,
  };
  return { options, asked };
}

it('loginToAnyMember tries the next member when one hangs or is unavailable', async () => {
  const { options, asked } = cluster({
    a: 'hangs',
    b: { code: Code.Unavailable, message: 'etcdserver: request timed out' },
    c: { token: 't' },
    d: { token: 'u' },
  });
  const { client, refused } = await loginToAnyMember(options, 60_000);
  expect([client.token, client.username, refused, [...new Set(asked)]]).toEqual([
    't',
    undefined,
    undefined,
    ['a', 'b', 'c'],
  ]);
});

it('loginToAnyMember tries no other member after the password is rejected', async () => {
  const { options, asked } = cluster({ a: errors.authFailed, b: { token: 't' } });
  const { client, refused } = await loginToAnyMember(options, 60_000);
  expect([client.token, refused, asked]).toEqual([undefined, errors.authFailed.message, ['a']]);
});

it('loginToAnyMember calls the password function only once', async () => {
  let times = 0;
  const { options } = cluster({ a: 'hangs', b: { token: 't' } });
  const password = (): Promise<string> => Promise.resolve(`secret ${++times}`);
  expect((await loginToAnyMember({ ...options, password }, 60_000)).client.token).toBe('t');
  expect(times).toBe(1);
});

it('loginToAnyMember returns an unauthenticated client when no member responds', async () => {
  const { options, asked } = cluster({ a: 'hangs', b: 'hangs' });
  const { client, refused } = await loginToAnyMember(options, 1500);
  expect([client.token, client.username, refused, asked]).toEqual([undefined, undefined, undefined, ['a', 'b']]);
});
