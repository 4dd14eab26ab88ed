// Tests trusting several CAs with the same name. Without key identifiers, OpenSSL tries only one of them, while Go
// tries each.
import { readFileSync } from 'node:fs';
import { once } from 'node:events';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { createCa, issueCertificate } from '../../../src/ops/certificates/issue.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { scratch } from '../../support/member.ts';

const temp = scratch();
const limits = {
  connectTimeoutMs: 20_000,
  keepaliveMs: 0,
  keepaliveTimeoutMs: 0,
  sendBytesMax: 99,
  receiveBytesMax: 99,
};
const read = (file: string): string => readFileSync(`${temp.dir}/${file}`, 'utf8');

beforeAll(async () => {
  const valid = { name: 'valid', days: 9, nowMs: Date.now(), force: false };
  const server = { ...valid, purpose: 'server', commonName: 'm', hosts: ['127.0.0.1'] } as const;
  for (const ca of ['first', 'second', 'untrusted']) {
    await createCa(`${temp.dir}/${ca}`, { ...valid, name: 'CA' });
    for (const change of [{}, { name: 'expired', nowMs: 1e12 }, { name: 'other-host', hosts: ['127.0.0.2'] }])
      await issueCertificate(`${temp.dir}/${ca}`, { ...server, ...change });
  }
});

it.each([
  ['first/valid', 'reached'],
  ['second/valid', 'reached'],
  ['untrusted/valid', 'unknown authority'],
  ['second/expired', 'has expired'],
  ['second/other-host', 'valid for 127.0.0.2'],
])('with two trusted CAs of one name, the certificate %s gives: %s', async (name, expected) => {
  const server = createSecureServer({ cert: read(`${name}.crt`), key: read(`${name}.key`) });
  const headers = { 'content-type': 'application/grpc', 'grpc-status': '12', 'grpc-message': 'reached' };
  server.on('stream', (stream) => stream.on('error', () => {}).respond(headers, { endStream: true }));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const tls = { ca: Buffer.from(`${read('first/ca.crt')}\n${read('second/ca.crt')}`) };
  const channel = connectHttp2(
    { text: name, address: `127.0.0.1:${(server.address() as AddressInfo).port}`, secure: true, unix: false },
    { ...limits, tls, failFast: true },
  );
  onTestFinished(() => {
    channel.close();
    server.close();
  });
  await expect(channel.unary(KV.range, {})).rejects.toThrow(expected);
});
