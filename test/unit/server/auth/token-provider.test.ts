import { generateKeyPairSync, createHmac, createPublicKey, type KeyObject } from 'node:crypto';
import { SignJWT, jwtVerify } from 'jose';
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { errors } from '../../../../src/api/status.ts';
import { JwtTokenProvider } from '../../../../src/server/auth/jwt-tokens.ts';
import { SimpleTokenProvider } from '../../../../src/server/auth/simple-tokens.ts';
import {
  jwtSignMethods,
  parseAuthTokenOptions,
  AuthTokenOptionsError,
  type JwtSignMethod,
} from '../../../../src/server/auth/token-options.ts';
import { createTokenProvider } from '../../../../src/server/auth/create-token-provider.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { withReason } from '../../../support/error-reason.ts';

describe('simple tokens', () => {
  const make = (): { clock: FakeClock; tokens: SimpleTokenProvider; pass: (ms: number) => void } => {
    const clock = new FakeClock({ startMs: 1000 });
    const tokens = new SimpleTokenProvider({ clock, random: new SeededRandom(1), ttlMs: 300_000 });
    tokens.enable();
    const pass = (ms: number): void => {
      let over = false;
      clock.after(ms, () => (over = true));
      clock.settle(() => over);
    };
    return { clock, tokens, pass };
  };

  it('consist of 16 random letters, a dot and the raft index', () => {
    const { tokens } = make();
    const prefix = tokens.prefix();
    expect(prefix).toMatch(/^[A-Za-z]{16}$/);
    expect(tokens.prefix()).not.toBe(prefix);
    const token = tokens.assign({ username: 'u', index: 41, prefix }).token();
    expect(token).toBe(`${prefix}.41`);
    expect(tokens.indexOf(token)).toBe(42);
    expect(tokens.indexOf('junk')).toBe(0);
    expect(tokens.info(token, 9)).toEqual({ username: 'u', revision: 9 });
  });

  it('S-094: draw their letters from a uniform distribution', () => {
    const tokens = new SimpleTokenProvider({
      clock: new FakeClock({ startMs: 1000 }),
      random: new SeededRandom(2),
      ttlMs: 1,
    });
    const counts = new Map<string, number>();
    const rounds = 20_000;
    for (let i = 0; i < rounds; i++)
      for (const letter of tokens.prefix()) counts.set(letter, (counts.get(letter) ?? 0) + 1);
    expect(counts.size).toBe(52);
    const expected = (rounds * 16) / 52;
    let chi = 0;
    for (const n of counts.values()) chi += (n - expected) ** 2 / expected;
    // 87 is about the chi-squared critical value at p = 0.001 for 52 letters (51 degrees of freedom).
    expect(chi).toBeLessThan(87);
  });

  it('expire one TTL after their last use', () => {
    const { tokens, pass } = make();
    const token = tokens.assign({ username: 'u', index: 1, prefix: 'a' }).token();
    const idle = tokens.assign({ username: 'u', index: 1, prefix: 'b' }).token();
    for (let i = 0; i < 3; i++) {
      pass(200_000);
      expect(tokens.info(token, 1)).toBeDefined();
    }
    expect(tokens.info(idle, 1)).toBeUndefined();
    pass(300_001);
    expect(tokens.size).toBe(0);
    expect(tokens.info(token, 1)).toBeUndefined();
  });

  it('S-094: are invalidated per user, and all at once when auth is disabled', () => {
    const { tokens } = make();
    const u = tokens.assign({ username: 'u', index: 1, prefix: 'a' }).token();
    const v = tokens.assign({ username: 'v', index: 1, prefix: 'b' }).token();
    tokens.invalidateUser('u');
    expect(tokens.info(u, 1)).toBeUndefined();
    expect(tokens.info(v, 1)).toBeDefined();
    tokens.disable();
    expect(tokens.size).toBe(0);
  });
});

describe('--auth-token', () => {
  it('parses simple and jwt options and applies defaults', () => {
    expect(parseAuthTokenOptions('simple')).toEqual({ kind: 'simple' });
    expect(parseAuthTokenOptions('jwt,sign-method=RS256,pub-key=a.pem,priv-key=b.pem,ttl=1h30m')).toEqual({
      kind: 'jwt',
      signMethod: 'RS256',
      publicKeyFile: 'a.pem',
      privateKeyFile: 'b.pem',
      ttlMs: 5_400_000,
    });
    expect(parseAuthTokenOptions('jwt,sign-method=HS256,priv-key=k')).toMatchObject({
      ttlMs: 300_000,
      publicKeyFile: '',
    });
  });

  it('makes every login fail when it is empty', () => {
    const none = createTokenProvider(parseAuthTokenOptions(''), {
      clock: new FakeClock({ startMs: 1000 }),
      random: new SeededRandom(1),
      simpleTtlMs: 1,
      readFile: Buffer.from,
    });
    expect(none.assign({ username: 'u', revision: 1, index: 1, prefix: none.prefix() }).error).toBe(errors.authFailed);
    expect(none.info('', 1)).toBeUndefined();
  });

  it.each([
    ['paseto', 'auth: invalid auth options'],
    ['jwt,sign-method', 'auth: invalid auth options'],
    ['jwt,ttl=1m,ttl=2m,sign-method=RS256', 'auth: invalid auth options'],
    ['jwt', 'auth: invalid auth signature method'],
    ['jwt,sign-method=none', 'auth: invalid auth signature method'],
    ['jwt,sign-method=RS256,ttl=abc', 'time: invalid duration "abc"'],
  ])('rejects %j', (text, message) => {
    expect(() => parseAuthTokenOptions(text)).toThrow(new AuthTokenOptionsError(message));
  });
});

const pem = (key: KeyObject, type: 'pkcs8' | 'spki'): Buffer =>
  Buffer.from(key.export({ type, format: 'pem' }) as string);
const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const ec = (namedCurve: string): { publicKey: KeyObject; privateKey: KeyObject } =>
  generateKeyPairSync('ec', { namedCurve });
const pairs: Partial<Record<JwtSignMethod, { publicKey: KeyObject; privateKey: KeyObject }>> = {
  ES256: ec('prime256v1'),
  ES384: ec('secp384r1'),
  ES512: ec('secp521r1'),
  EdDSA: generateKeyPairSync('ed25519'),
};
const secret = Buffer.from('a secret of more than thirty-two bytes, and of sixty-four as well: long enough');

function keysOf(method: JwtSignMethod): {
  publicKey: Buffer | undefined;
  privateKey: Buffer;
  josePrivate: KeyObject | Buffer;
  josePublic: KeyObject | Buffer;
} {
  if (method.startsWith('HS'))
    return { publicKey: undefined, privateKey: secret, josePrivate: secret, josePublic: secret };
  const pair = pairs[method] ?? rsa;
  return {
    publicKey: pem(pair.publicKey, 'spki'),
    privateKey: pem(pair.privateKey, 'pkcs8'),
    josePrivate: pair.privateKey,
    josePublic: pair.publicKey,
  };
}

const clock = { wall: () => 1_800_000_000_000 };
const make = (signMethod: JwtSignMethod): JwtTokenProvider =>
  new JwtTokenProvider({ clock, signMethod, ttlMs: 300_000, ...keysOf(signMethod) });

describe('JwtTokenProvider', () => {
  it.each(jwtSignMethods)('exchanges %s tokens with the jose library in both directions', async (method) => {
    const tokens = make(method);
    const token = tokens.assign({ username: 'ü', revision: 7 }).token();
    const { payload, protectedHeader } = await jwtVerify(token, keysOf(method).josePublic, {
      currentDate: new Date(clock.wall()),
    });
    expect(protectedHeader.alg).toBe(method);
    expect(payload).toEqual({ username: 'ü', revision: 7, exp: 1_800_000_300 });
    expect(tokens.info(token)).toEqual({ username: 'ü', revision: 7 });
    const theirs = await new SignJWT({ username: 'x', revision: 3 })
      .setProtectedHeader({ alg: method })
      .setExpirationTime(1_800_000_100)
      .sign(keysOf(method).josePrivate);
    expect(tokens.info(theirs)).toEqual({ username: 'x', revision: 3 });
    expect(tokens.info(`${token.slice(0, -8)}AAAAAAAA`)).toBeUndefined();
    expect(tokens.info(token.slice(0, -8))).toBeUndefined();
  });

  it('S-038: rejects tokens signed with a method other than the configured one', () => {
    const publicPem = pem(rsa.publicKey, 'spki');
    const part = (o: object): string => Buffer.from(JSON.stringify(o)).toString('base64url');
    const claims = part({ username: 'root', revision: 1, exp: 1_900_000_000 });
    const forged = [
      `${part({ alg: 'none' })}.${claims}.`,
      `${part({ alg: 'None' })}.${claims}.`,
      ...['RS256', 'HS256'].map((alg) => {
        const content = `${part({ alg })}.${claims}`;
        return `${content}.${createHmac('sha256', publicPem).update(content).digest('base64url')}`;
      }),
      make('PS256').assign({ username: 'root', revision: 1 }).token(),
      make('RS512').assign({ username: 'root', revision: 1 }).token(),
    ];
    const tokens = make('RS256');
    for (const token of forged) expect(tokens.info(token)).toBeUndefined();
    expect(make('PS256').info(make('RS256').assign({ username: 'root', revision: 1 }).token())).toBeUndefined();
  });

  it('S-036: rejects tokens with a missing or mistyped claim', async () => {
    const tokens = make('HS256');
    const sign = (claims: Record<string, unknown>): Promise<string> =>
      new SignJWT(claims).setProtectedHeader({ alg: 'HS256' }).sign(secret);
    const good = { username: 'u', revision: 1, exp: 1_800_000_001 };
    expect(tokens.info(await sign(good))).toBeDefined();
    expect(tokens.info(await sign({ ...good, nbf: 1_800_000_000 }))).toBeDefined();
    expect(tokens.info(await sign({ ...good, revision: 0 }))).toEqual({ username: 'u', revision: 0 });
    const bad: Record<string, unknown>[] = [
      { ...good, exp: undefined },
      { ...good, exp: 1_800_000_000 },
      { ...good, exp: '1900000000' },
      { ...good, nbf: 1_800_000_001 },
      { ...good, nbf: 'x' },
    ];
    for (const value of [undefined, null, [], {}, 1e300, -1, 1.5, '1', true]) bad.push({ ...good, revision: value });
    for (const value of [undefined, null, [], {}, 5, true]) bad.push({ ...good, username: value });
    for (const claims of bad)
      expect(
        tokens.info(await sign(JSON.parse(JSON.stringify(claims)) as Record<string, unknown>)),
        JSON.stringify(claims),
      ).toBeUndefined();
  });

  it('rejects tokens with a crit header or an extra segment', () => {
    const part = (o: object): string => Buffer.from(JSON.stringify(o)).toString('base64url');
    const signed = (header: object): string => {
      const content = `${part(header)}.${part({ username: 'u', revision: 1, exp: 1_900_000_000 })}`;
      return `${content}.${createHmac('sha256', secret).update(content).digest('base64url')}`;
    };
    const tokens = make('HS256');
    expect(tokens.info(signed({ alg: 'HS256', kid: 'x' }))).toBeDefined();
    expect(tokens.info(signed({ alg: 'HS256', crit: ['exp'] }))).toBeUndefined();
    expect(tokens.info(`${signed({ alg: 'HS256' })}.x`)).toBeUndefined();
    expect(tokens.indexOf()).toBe(0);
  });

  it('S-037: rejects strings that are not JWTs', () => {
    const tokens = make('HS256');
    for (const text of [
      '',
      '.',
      '..',
      '...',
      'a.b',
      'a.b.c',
      'a.b.c.d',
      '.'.repeat(1 << 20),
      'x'.repeat(1 << 20),
      'ä.ö.ü',
    ]) {
      expect(tokens.info(text)).toBeUndefined();
    }
  });

  it('accepts tokens of up to 8 KiB and rejects longer ones', () => {
    const tokens = make('HS256');
    const claims = JSON.stringify({ exp: 1_800_000_300, revision: 1, username: '' }).length;
    const found = [6083, 6084].map((bytes) => {
      const token = tokens.assign({ username: 'u'.repeat(bytes - claims), revision: 1 }).token();
      return [token.length, tokens.info(token) !== undefined];
    });
    expect(found).toEqual([
      [8192, true],
      [8193, false],
    ]);
  });

  it('rejects keys that are unusable for the signing method', () => {
    const bad =
      (signMethod: JwtSignMethod, publicKey?: Buffer, privateKey?: Buffer): (() => JwtTokenProvider) =>
      () =>
        new JwtTokenProvider({ clock, signMethod, publicKey, privateKey, ttlMs: 1 });
    expect(bad('RS256')).toThrow('auth: missing key data');
    expect(bad('HS256', secret)).toThrow('auth: missing key data');
    expect(
      bad(
        'RS256',
        pem(rsa.publicKey, 'spki'),
        pem(generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey, 'pkcs8'),
      ),
    ).toThrow("auth: public and private keys don't match");
    expect(bad('ES256', undefined, keysOf('ES384').privateKey)).toThrow(AuthTokenOptionsError);
    expect(bad('EdDSA', undefined, keysOf('RS256').privateKey)).toThrow(AuthTokenOptionsError);
    expect(bad('RS256', undefined, keysOf('ES256').privateKey)).toThrow(withReason('keyMethodMismatch', 'RS256'));
    expect(bad('ES256', undefined, keysOf('RS256').privateKey)).toThrow(withReason('keyMethodMismatch', 'ES256'));
    expect(bad('RS256', Buffer.from('no key'))).toThrow(AuthTokenOptionsError);
    expect(bad('HS256', undefined, Buffer.alloc(0))).toThrow('auth: missing key data');
    expect(bad('RS256', Buffer.alloc(0), Buffer.alloc(0))).toThrow('auth: missing key data');
    // An empty key file is treated as absent.
    expect(bad('RS256', Buffer.alloc(0), keysOf('RS256').privateKey)).not.toThrow();
    expect(bad('RS256', keysOf('RS256').publicKey, Buffer.alloc(0))).not.toThrow();
  });

  it('verifies but cannot sign tokens with only a public key', () => {
    const verifier = new JwtTokenProvider({
      clock,
      signMethod: 'RS256',
      publicKey: pem(rsa.publicKey, 'spki'),
      privateKey: undefined,
      ttlMs: 1,
    });
    const token = make('RS256').assign({ username: 'u', revision: 1 }).token();
    expect(verifier.info(token)).toBeDefined();
    expect(verifier.assign({ username: 'u', revision: 1 }).error?.message).toBe(
      'auth: token signing attempted with verify-only key',
    );
    expect(createPublicKey(rsa.privateKey).equals(rsa.publicKey)).toBe(true);
  });
});
