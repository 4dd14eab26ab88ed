// Tests the options of --auth-token, including Go-style durations and key files.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { createTokenProvider } from '../../../../src/server/auth/create-token-provider.ts';
import { SimpleTokenProvider } from '../../../../src/server/auth/simple-tokens.ts';
import { parseAuthTokenOptions, AuthTokenOptionsError } from '../../../../src/server/auth/token-options.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it.each([
  ['5m', 300_000],
  ['1h30m', 5_400_000],
  ['1.5s', 1500],
  ['.5s', 500],
  ['2.s', 2000],
  ['+100ms', 100],
  ['-2s', -2000],
  ['3000us', 3],
  ['3000µs', 3],
  ['3000μs', 3],
  ['5000000ns', 5],
  ['', 300_000],
])('--auth-token parses ttl=%j as %d ms', (ttl, ms) => {
  const options = parseAuthTokenOptions(`jwt,sign-method=HS256,ttl=${ttl}`);
  expect(options.kind === 'jwt' && options.ttlMs).toBeCloseTo(ms, 6);
});

it.each(['5', 's', '5x', '5m ', '1m-5s', '--5s', '.s'])('--auth-token rejects ttl=%j', (ttl) => {
  expect(() => parseAuthTokenOptions(`jwt,sign-method=HS256,ttl=${ttl}`)).toThrow(AuthTokenOptionsError);
});

it('--auth-token rejects malformed or duplicate options for simple tokens', () => {
  expect(parseAuthTokenOptions('simple,a=b')).toEqual({ kind: 'simple' });
  for (const bad of ['simple,a', 'simple,a=b=c', 'simple,a=b,a=c'])
    expect(() => parseAuthTokenOptions(bad)).toThrow('auth: invalid auth options');
});

it('createTokenProvider reads only the key files named in its options', () => {
  const read: string[] = [];
  const parts = {
    clock: new FakeClock({ startMs: 1000, defer: setImmediate }),
    random: new SeededRandom(1),
    simpleTtlMs: 5000,
    readFile: (path: string) => {
      read.push(path);
      return Buffer.from('secret');
    },
  };
  const jwt = createTokenProvider(parseAuthTokenOptions('jwt,sign-method=HS256,priv-key=k.pem,ttl=1m'), parts);
  expect(read).toEqual(['k.pem']);
  const token = jwt.assign({ username: 'ann', revision: 4, index: 1, prefix: '' }).token();
  expect(jwt.info(token, 9)).toEqual({ username: 'ann', revision: 4 });
  parts.clock.advance(61_000);
  expect(jwt.info(token, 9)).toBeUndefined();
  expect(createTokenProvider({ kind: 'simple' }, parts)).toBeInstanceOf(SimpleTokenProvider);
});

it('SimpleTokenProvider expires tokens one TTL after their last use and sweeps idle ones', () => {
  const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  const tokens = new SimpleTokenProvider({ clock, random: new SeededRandom(1), ttlMs: 10_000 });
  tokens.enable();
  tokens.enable();
  expect(clock.timers.size).toBe(1);
  const [used, idle] = ['a', 'b'].map((prefix) => tokens.assign({ username: prefix, index: 1, prefix }).token());
  clock.advance(9999);
  expect(tokens.info(used!, 1)?.username).toBe('a');
  clock.advance(2);
  // Expired tokens are removed at most once per second.
  clock.advance(1000);
  expect(tokens.size).toBe(1);
  expect(tokens.info(idle!, 1)).toBeUndefined();
  tokens.disable();
  expect([tokens.size, clock.timers.size]).toEqual([0, 0]);
});

it('SimpleTokenProvider rejects an expired token that has not been swept yet', () => {
  const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  const tokens = new SimpleTokenProvider({ clock, random: new SeededRandom(1), ttlMs: 10_000 });
  const token = () => tokens.assign({ username: 'a', index: 1, prefix: 'a' }).token();
  const one = token();
  clock.advance(9999);
  expect(tokens.info(one, 1)).toBeDefined();
  clock.advance(10_000);
  expect(tokens.info(one, 1)).toBeUndefined();
  expect(tokens.size).toBe(0);
});

it('SimpleTokenProvider.indexOf returns 0 for a malformed token', () => {
  const tokens = new SimpleTokenProvider({
    clock: new FakeClock({ startMs: 1000, defer: setImmediate }),
    random: new SeededRandom(1),
    ttlMs: 1,
  });
  const letters = 'abcdefghijklmnop';
  expect(
    [`${letters}.7`, `${letters}q.7`, `${letters}.`, `${letters}.7x`, `${letters}.1234567890123456`].map((t) =>
      tokens.indexOf(t),
    ),
  ).toEqual([8, 0, 0, 0, 0]);
});
