// Tests the client's `transport` option, which selects grpc-js or the builtin transport.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { startMember } from '../../../src/server/embed.ts';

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
    expect(await captureHeaders({ transport, metadata: { 'X-Team': 7, unset: undefined } })).toMatchObject({
      'user-agent': expect.stringMatching(agent),
      'x-team': '7',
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

describe.each(['grpc-js', 'builtin'])('a program on the %s transport', (transport) => {
  /** Runs a script that never closes its client, and returns its output. */
  async function run(script) {
    const member = await startMember({ listen: true });
    onTestFinished(() => member.close());
    const source = `import { connect } from 'tsetcd';
      const client = connect(${JSON.stringify({ transport, endpoints: member.endpoints })});
      ${script}`;
    const args = ['--input-type=module', '-e', source];
    return (await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname, timeout: 30_000 })).stdout;
  }

  it('exits when its client is idle, also after a request that could not be encoded', async () => {
    const output = await run(`
      await client.put('key', 'value');
      await client.put('key', 'other', { lease: '694d7a' }).catch(() => console.log('rejected'));
      console.log(await client.getText('key'));`);
    expect(output).toBe('rejected\nvalue\n');
  });

  it('loses no response or event when the listener of another watch throws', async () => {
    const output = await run(`
      process.on('uncaughtException', () => {}).once('uncaughtException', (error) => console.log(error.message));
      const [faulty, watcher] = [client.watch('key'), client.watch('key')];
      faulty.onBatch = () => { throw new Error('thrown'); };
      await watcher.ready;
      await Promise.all(Array.from({ length: 80 }, () => client.put('key', 'value')));
      let count = 0;
      for await (const { events } of watcher) if ((count += events.length) === 80) break;
      faulty.cancel();
      console.log(String(count));`);
    expect(output).toBe('thrown\n80\n');
  });
});
