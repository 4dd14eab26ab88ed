// Tests that a console authenticated by a token or certificate shows only the keys that its user may read.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { Auth } from '../../../src/api/gen/methods.ts';
import type { ClusterAccess } from '../../../src/console/access.ts';
import { userFromTokenOrCert } from '../../../src/client/certified-user.ts';
import { resolveUserPermissions } from '../../../src/console/methods/permissions.ts';
import { TestCA } from '../../support/certificates.ts';
import { scratch } from '../../support/scratch.ts';
import { openConsole } from './console-client.ts';

const jwt = (claims: object): string =>
  ['{"alg":"RS256"}', JSON.stringify(claims), 'signature']
    .map((part) => Buffer.from(part).toString('base64url'))
    .join('.');

it("userFromTokenOrCert prefers the JWT's user name to the certificate's common name", () => {
  const { cert } = new TestCA(scratch().dir).issue('ann');
  const tls = { cert: readFileSync(cert) };
  expect(userFromTokenOrCert({ tls })).toBe('ann');
  expect(userFromTokenOrCert({ token: jwt({ username: 'ben', exp: 1 }), tls })).toBe('ben');
  expect(userFromTokenOrCert({ token: 'simple.7' })).toBe('');
  expect(userFromTokenOrCert({})).toBe('');
});

it('resolveUserPermissions gives a token or certificate user the permissions of their roles', async () => {
  const consoleClient = await openConsole();
  const { client } = consoleClient.member;
  try {
    const own = { start: 'own/', end: 'own0' };
    await consoleClient.params('administer', {
      what: 'add-user',
      name: 'ann',
      password: 'pass',
      permission: { type: 'read', range: own },
    });
    await consoleClient.params('administer', { what: 'add-user', name: 'root', password: 'pass' });
    await consoleClient.params('administer', { what: 'switch', on: true });
    const { token } = await client.call(Auth.authenticate, { name: 'ann', password: 'pass' });
    const access = (certified: string): ClusterAccess => ({
      ...consoleClient.access,
      certified,
      client: new Client({ ...consoleClient.access.network, token }),
    });
    const { signal } = new AbortController();
    expect(await resolveUserPermissions(access('ann'), signal)).toEqual({
      user: 'ann',
      needsLogin: false,
      admin: false,
      roots: [own],
      writable: [],
    });
    expect(await resolveUserPermissions(consoleClient.access, signal)).toMatchObject({ needsLogin: true });
  } finally {
    await consoleClient.close();
  }
});
