// Tests the caller identity that decides which clients of the proxy may share responses, watches and lease renewals.
import { expect, it } from 'vitest';
import { hasToken, identityFromMetadata } from '../../../../src/server/proxy/identity.ts';

const of = (metadata: Readonly<Record<string, string | Uint8Array>>): ReturnType<typeof identityFromMetadata> =>
  identityFromMetadata(new Map(Object.entries(metadata).map(([name, value]) => [name, [value]])));

it('identityFromMetadata uses only the credentials and the require-leader flag', () => {
  const nobody = of({ 'user-agent': 'x', token: '', 'authorization-bin': Uint8Array.of(1) });
  expect(nobody).toEqual({ key: '', metadata: {}, requireLeader: false });
  const ann = of({ token: 'ann', hasleader: 'true', other: 'x' });
  expect(ann).toMatchObject({ metadata: { token: 'ann', hasleader: 'true' }, requireLeader: true });
  expect(ann.key).toBe(of({ hasleader: 'true', token: 'ann' }).key);
  expect(of({ hasleader: 'false' }).requireLeader).toBe(false);
  const keys = [ann, of({ token: 'ann' }), of({ authorization: 'ann' }), of({ token: 'bob' }), nobody].map(
    (i) => i.key,
  );
  expect(new Set(keys).size).toBe(5);
});

it('hasToken finds a token under either name, and ignores the require-leader flag', () => {
  expect(hasToken(of({ token: 'ann' }))).toBe(true);
  expect(hasToken(of({ authorization: 'ann' }))).toBe(true);
  expect(hasToken(of({ hasleader: 'true' }))).toBe(false);
});
