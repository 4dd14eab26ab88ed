import { once } from 'node:events';
import { createServer } from 'node:http2';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';

afterEach(() => vi.unstubAllEnvs());

/** Returns the headers that a server receives for a call. */
async function captureHeaders(options) {
  let received;
  const server = createServer().on('stream', (stream, headers) => {
    received = headers;
    stream.on('error', () => {});
    stream.respond({ 'content-type': 'application/grpc', 'grpc-status': '5' }, { endStream: true });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect({ ...options, endpoints: `127.0.0.1:${server.address().port}` });
  onTestFinished(() => {
    client.close();
    server.close();
  });
  await expect(client.get('key')).rejects.toMatchObject({ code: 5 });
  return received;
}

describe('the transport option', () => {
  it.each([
    [undefined, /grpc-node-js/],
    ['grpc-js', /grpc-node-js/],
    ['builtin', /^tsetcd$/],
  ])('%s sends its own user agent, and metadata names in lower case', async (transport, agent) => {
    expect(await captureHeaders({ transport, metadata: { 'X-Team': 'a' } })).toMatchObject({
      'user-agent': expect.stringMatching(agent),
      'x-team': 'a',
    });
  });

  it.each(['grpc-js', 'builtin'])('%s rejects an unusable certificate before it connects', (transport) => {
    const pem = '-----BEGIN CERTIFICATE-----';
    expect(() => connect({ transport, tls: { cert: pem, key: pem } })).toThrow();
  });

  it('rejects an unknown name, and a channel factory beside it', () => {
    expect(() => connect({ transport: 'toString' })).toThrow('grpc-js, builtin');
    expect(() => connect({ transport: 'builtin', connect() {} })).toThrow('not both');
  });

  it.each(['https_proxy', 'grpc_proxy', 'GRPC_SSL_CIPHER_SUITES'])('builtin rejects %s', (name) => {
    vi.stubEnv(name, 'set');
    expect(() => connect({ transport: 'builtin', endpoints: 'https://etcd.invalid' })).toThrow(name);
  });

  it('builtin rejects an endpoint that needs a gRPC name resolver', () => {
    expect(() => connect({ transport: 'builtin', endpoints: 'dns:///etcd.invalid:2379' })).toThrow('resolvers');
  });

  it('builtin accepts endpoints to which the proxy does not apply', () => {
    vi.stubEnv('https_proxy', 'set').stubEnv('no_proxy', '.invalid');
    const endpoints = 'etcd.invalid,localhost,unix:///etcd.sock';
    expect(() => connect({ transport: 'builtin', endpoints }).close()).not.toThrow();
  });
});
