// Tests that `endpoint health` keeps printing the phrases by which install.sh recognizes an unusable member. These
// phrases must never be reworded, because old copies of install.sh stay in use after an upgrade.
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createSecureServer } from 'node:http2';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { errors, type Status } from '../../../src/api/status.ts';
import { type CertKeyPair, TestCA } from '../../support/certificates.ts';
import { command, freePorts, repoRoot, run, scratch } from '../../support/member.ts';
import { atTestEnd } from '../../support/teardown.ts';

const ca = new TestCA(scratch().dir);
const san = 'IP:127.0.0.1';
const valid = ca.issue('valid', { san });

/**
 * Starts a gRPC server that fails every call with `status`, or never responds if `status` is undefined. Returns its
 * address.
 */
async function serve({ cert, key }: CertKeyPair, status?: Status): Promise<string> {
  const server = createSecureServer({ cert: readFileSync(cert), key: readFileSync(key) });
  server.on('stream', (stream) => {
    stream.on('error', () => {}).resume();
    if (status === undefined) return;
    const headers = { 'content-type': 'application/grpc', 'grpc-status': status.code, 'grpc-message': status.message };
    stream.respond(headers, { endStream: true });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTestEnd(() => void server.close());
  return `127.0.0.1:${server.address().port}`;
}

/** With `isOffline`, the command runs in an empty network namespace, which has no routes and no DNS server. */
const failures = [
  { phrase: 'nothing is listening', address: async () => `127.0.0.1:${await freePorts(1)}` },
  { phrase: 'no answer from', address: () => serve(valid) },
  { phrase: 'no route to', address: () => '127.0.0.1:2379', isOffline: true },
  { phrase: 'cannot be resolved', address: () => 'member.invalid:2379', isOffline: true },
  { phrase: 'has expired', address: () => serve(ca.issue('expired', { san, days: -1 })) },
  { phrase: 'is for another name', address: () => serve(ca.issue('other', { san: 'DNS:other.test' })) },
  // These two cases need a long timeout, because the server's error is printed only if the client runs out of retries
  // first.
  { phrase: 'etcdserver: no leader', address: () => serve(valid, errors.noLeader), timeout: '50s' },
  { phrase: 'etcdserver: request timed out', address: () => serve(valid, errors.timeout), timeout: '50s' },
];

it.for(failures)('endpoint health prints $phrase', async ({ phrase, address, isOffline, timeout = '2s' }, { skip }) => {
  if (isOffline && spawnSync('unshare', ['--net', 'true']).status !== 0) skip('needs a network namespace');
  const [file, ...words] = [...(isOffline ? ['unshare', '--net'] : []), ...command, 'endpoint', 'health'];
  const flags = [`--endpoints=https://${await address()}`, `--command-timeout=${timeout}`, `--cacert=${ca.ca}`];
  const { stdout, stderr } = await run(file, [...words, ...flags]);
  expect(stdout + stderr).toContain(phrase);
});

it('every phrase that install.sh takes for an unusable member is tested', () => {
  const [body] = /^is_unusable\(\) \{[^}]+/m.exec(readFileSync(join(repoRoot, 'deploy/cluster/install.sh'), 'utf8'))!;
  expect([...body.matchAll(/\*'([^']+)'\*/g)].map(([, phrase]) => phrase)).toEqual(
    failures.map(({ phrase }) => phrase),
  );
});
