// Tests that each TLS setting of a member admits one client and rejects another, since Node or Bun could silently
// ignore a setting.
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type ConnectionOptions } from 'node:tls';
import { expect, it } from 'vitest';
import { type CertKeyPair, TestCA } from '../../support/certificates.ts';
import { freePorts, isCompiled, scratch, startSingleMember } from '../../support/member.ts';
import { atTestEnd } from '../../support/teardown.ts';

const temp = scratch();
const ca = new TestCA(join(temp.dir, 'ca'));
const intermediate = new TestCA(join(temp.dir, 'intermediate'), 'intermediate', ca);
const san = 'IP:127.0.0.1';
const [alice, bob, first, renewed] = ['alice', 'bob', 'first', 'renewed'].map((name) =>
  ca.issue(name, { san: `${san},DNS:${name}.test` }),
);
const stranger = new TestCA(join(temp.dir, 'other'), 'other').issue('alice', { san });
const crl = ca.revoke(bob, { cert: intermediate.ca, key: '' }).pem;
const as = ({ cert, key }: CertKeyPair, ...chain: string[]): ConnectionOptions => ({
  cert: [cert, ...chain].map((file) => readFileSync(file, 'utf8')).join(''),
  key: readFileSync(key),
});
const viaIntermediate = as(intermediate.issue('carol', { san }), intermediate.ca);

/** Sends an HTTPS request. The result's `outcome` is 'served', 'closed' or a TLS error code. */
function request(port: number, options: ConnectionOptions) {
  return new Promise<{ outcome: string; server?: string; session?: Buffer; isResumed?: boolean }>((resolve) => {
    const result = { outcome: 'closed' };
    const socket = connect({ host: '127.0.0.1', port, ca: readFileSync(ca.ca), ...as(alice), ...options }, () => {
      Object.assign(result, { server: socket.getPeerCertificate().subject?.CN, isResumed: socket.isSessionReused() });
      socket.write('GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n');
    });
    socket.on('session', (session) => Object.assign(result, { session }));
    socket.on('data', () => (result.outcome = 'served'));
    socket.on('error', (error) => result.outcome === 'served' || (result.outcome = error.code));
    socket.on('close', () => resolve(result));
  });
}

/** Starts a member with an additional mutual TLS port. `side` selects whether it is a client port or a peer port. */
async function startMember(side: string, flags: readonly string[]) {
  const [clientPort, peerPort, port] = await freePorts(3);
  const [cert, key] = ['pem', 'key'].map((extension) => join(temp.dir, `${port}.${extension}`));
  const install = (pair: CertKeyPair): void => {
    copyFileSync(pair.cert, cert);
    copyFileSync(pair.key, key);
  };
  install(first);
  const tls = [`cert-file=${cert}`, `key-file=${key}`, `trusted-ca-file=${ca.ca}`, 'client-cert-auth'];
  const args = [
    `--listen-${side}-urls=http://127.0.0.1:${side === 'peer' ? peerPort : clientPort},https://127.0.0.1:${port}`,
    ...tls.map((flag) => `--${side === 'peer' ? 'peer-' : ''}${flag}`),
    ...flags,
  ];
  atTestEnd((await startSingleMember({ clientPort, peerPort, args })).remove);
  return { port, install };
}

const tls12 = (suite: string): ConnectionOptions => ({ maxVersion: 'TLSv1.2', ciphers: `ECDHE-ECDSA-${suite}` });
const anonymous = { cert: undefined, key: undefined };

const rows = ['client', 'peer'].flatMap((side) =>
  [
    {
      setting: 'client certificates and the default versions and suites',
      flags: [],
      admitted: [as(bob), viaIntermediate, tls12('AES256-GCM-SHA384')],
      rejected: [
        anonymous,
        { ...anonymous, maxVersion: 'TLSv1.2' },
        as(stranger),
        as(ca.issue('expired', { san, days: -1 })),
        as(ca.issue('server-only', { san, usage: 'serverAuth' })),
        tls12('AES128-SHA'),
        { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'ALL:@SECLEVEL=0' },
      ],
    },
    { setting: 'allowed host names', flags: [`--${side}-cert-allowed-hostname=alice.test`], rejected: [as(bob)] },
    { setting: 'revocation', flags: [`--${side}-crl-file=${crl}`], rejected: [as(bob), viaIntermediate] },
    { setting: 'the minimum version', flags: ['--tls-min-version=TLS1.3'], rejected: [{ maxVersion: 'TLSv1.2' }] },
    { setting: 'the maximum version', flags: ['--tls-max-version=TLS1.2'], rejected: [{ minVersion: 'TLSv1.3' }] },
    {
      setting: 'cipher suites',
      flags: ['--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA'],
      admitted: [tls12('AES128-GCM-SHA256'), tls12('AES128-SHA')],
      rejected: [tls12('AES256-GCM-SHA384'), tls12('CHACHA20-POLY1305')],
    },
  ].map((row) => ({ ...row, side })),
);

it.each([
  ...rows,
  { side: 'peer', setting: 'allowed common names', flags: ['--peer-cert-allowed-cn=alice'], rejected: [as(bob)] },
  {
    side: 'peer',
    setting: 'a list without suites for TLS 1.2',
    flags: ['--cipher-suites=TLS_AES_128_GCM_SHA256'],
    rejected: [{ maxVersion: 'TLSv1.2' }],
  },
])('the $side port enforces $setting, also after a reload', async ({ side, flags, admitted = [], rejected }) => {
  const { port, install } = await startMember(side, flags);
  for (const server of ['first', 'renewed']) {
    for (const client of [{}, ...admitted])
      expect(await request(port, client)).toMatchObject({ outcome: 'served', server });
    for (const [i, client] of rejected.entries())
      expect((await request(port, client)).outcome, `client ${i}, ${server} certificate`).not.toBe('served');
    install(renewed);
  }
});

it.each(['TLSv1.2', 'TLSv1.3'])('a %s session cannot be resumed to skip the certificate check', async (maxVersion) => {
  const { port } = await startMember('client', []);
  const { outcome, session } = await request(port, { maxVersion });
  expect(outcome).toBe('served');
  expect((await request(port, { ...anonymous, maxVersion, session })).outcome).not.toBe('served');
});

it('a client without a certificate receives the alert with every TLS 1.3 suite', async () => {
  const { port } = await startMember('client', []);
  for (const ciphers of ['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256'])
    expect((await request(port, { ...anonymous, ciphers })).outcome, ciphers).toContain('ALERT_CERTIFICATE_REQUIRED');
});

it.runIf(isCompiled())('a cipher suite that the compiled executable lacks stops the start', async () => {
  const flags = ['--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA256'];
  await expect(startMember('client', flags)).rejects.toThrow(
    /ended at start \(1\).*lacks the cipher suite AES128-SHA256/s,
  );
});
