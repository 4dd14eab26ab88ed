// Tests every place that dials TLS with two trusted CAs that have signed each other, as during a rotation. Node's own
// reading of such a chain never returns, so each dialler runs in a process of its own.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { TestCA } from '../../support/certificates.ts';
import { command, freePorts, MemberProcess, repoRoot, run, scratch } from '../../support/member.ts';
import { startProxy } from '../../support/proxy.ts';

const { dir } = scratch();
const [former, next] = [new TestCA(`${dir}/former`, 'former'), new TestCA(`${dir}/next`, 'next')];
const pair = former.issue('member', { san: 'IP:127.0.0.1' });
writeFileSync(`${dir}/extensions`, 'basicConstraints=critical,CA:TRUE\n');
const extensions = ['-clrext', '-extfile', `${dir}/extensions`];
const crossSign = (subject: TestCA, by: TestCA): Buffer =>
  execFileSync('openssl', [
    'x509',
    '-in',
    subject.ca,
    '-CA',
    by.ca,
    '-CAkey',
    `${by.dir}/ca.key`,
    '-set_serial',
    '7',
    ...extensions,
  ]);
const bundle = `${dir}/bundle.pem`;
writeFileSync(
  bundle,
  Buffer.concat([crossSign(next, former), crossSign(former, next), readFileSync(next.ca), readFileSync(former.ca)]),
);

const timeoutMs = 30_000;
const [file, ...leading] = command;
let members: MemberProcess[] = [];
let endpoint: string;

beforeAll(async () => {
  const ports = await freePorts(6);
  const url = (index: number): string => `https://127.0.0.1:${ports[index]}`;
  endpoint = url(2);
  members = [0, 3].map(
    (i) =>
      new MemberProcess({
        name: `m${i}`,
        dataDir: `${dir}/m${i}`,
        clientPort: ports[i],
        peerPort: ports[i + 1],
        initialCluster: `m0=${url(1)},m3=${url(4)}`,
        args: [
          ...['--listen-peer-urls', url(i + 1), '--initial-advertise-peer-urls', url(i + 1)],
          ...[
            '--listen-client-urls',
            `http://127.0.0.1:${ports[i]},${url(i + 2)}`,
            '--advertise-client-urls',
            url(i + 2),
          ],
          ...['--peer-cert-file', pair.cert, '--peer-key-file', pair.key, '--peer-trusted-ca-file', bundle],
          ...['--peer-client-cert-auth', '--cert-file', pair.cert, '--key-file', pair.key],
        ],
      }),
  );
  for (const member of members) member.spawn();
  for (const member of members) await member.ready({ timeoutMs });
});
afterAll(() => Promise.all(members.map((member) => member.stop('SIGKILL'))));

it.each([
  [['put', 'k', 'v'], 'OK'],
  [['endpoint', 'health', '--cluster'], 'is healthy'],
  [['doctor'], '2 members'],
])('the command %j ends', async (words, text) => {
  const result = await run(file, [...leading, '--endpoints', endpoint, '--cacert', bundle, ...words], { timeoutMs });
  expect(result.code).not.toBeNull();
  expect(result.stdout + result.stderr).toContain(text);
});

it.each(['grpc-js', 'builtin'])('the %s transport connects', async (transport) => {
  const script = `
    const [library, endpoints, ca, transport] = process.argv.slice(1);
    const client = require(library).connect({ endpoints, transport, tls: { ca: require('fs').readFileSync(ca) } });
    client.put('k', 'v').then(() => client.close());`;
  const words = ['-e', script, `${repoRoot}/dist/client.cjs`, endpoint, bundle, transport];
  expect(await run(process.execPath, words, { timeoutMs })).toMatchObject({ code: 0, stderr: '' });
});

it('the gRPC proxy reaches a member', async () => {
  const proxy = await startProxy('grpc-proxy', [endpoint], ['--cacert', bundle]);
  const client = connect({ endpoints: proxy.endpoint });
  onTestFinished(() => (client.close(), proxy.remove()));
  await client.put('proxied', 'v', { timeoutMs });
  expect(await client.getText('proxied')).toBe('v');
});

it('a backup command reaches S3', async () => {
  const server = createServer({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) }, (_request, response) =>
    response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>'),
  );
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const env = {
    AWS_ENDPOINT_URL: `https://127.0.0.1:${server.address().port}`,
    AWS_CA_BUNDLE: bundle,
    AWS_ACCESS_KEY_ID: 'id',
    AWS_SECRET_ACCESS_KEY: 'secret',
    AWS_REGION: 'us-east-1',
  };
  const { stderr } = await run(file, [...leading, 'backup', 'list', '--from', 's3://bucket/backups'], {
    env,
    timeoutMs,
  });
  expect(stderr).toContain('AccessDenied');
});
