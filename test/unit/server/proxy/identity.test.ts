// Tests the caller identity that decides which clients of the proxy may share responses, watches and lease renewals.
import { expect, it } from 'vitest';
import { credentialsCacheKey, identityFromMetadata } from '../../../../src/server/proxy/identity.ts';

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

it('credentialsCacheKey depends on the credentials and ignores the require-leader flag', () => {
  expect(credentialsCacheKey(of({ hasleader: 'true' }))).toBe(credentialsCacheKey(of({})));
  expect(credentialsCacheKey(of({ token: 'ann', hasleader: 'true' }))).toBe(credentialsCacheKey(of({ token: 'ann' })));
  const all = [of({}), of({ token: 'a' }), of({ authorization: 'a' }), of({ token: 'a', authorization: 'a' })].map(
    credentialsCacheKey,
  );
  expect(new Set(all).size).toBe(4);
  expect(credentialsCacheKey(of({}))).toBe('');
});
