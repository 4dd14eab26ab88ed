// Tests that clients read every gRPC message and then the status, however a proxy splits or merges the DATA frames.
import { constants, createServer, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { Client } from '../../../src/client/client.ts';
import type { Status } from '../../../src/api/status.ts';
import { utf8Bytes, utf8Text } from '../../../src/base/bytes.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { connectGrpcJs } from '../../../src/wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { channelOptions } from './fixture.ts';
import { message } from './raw-http2.ts';

let server: Http2Server | undefined;
afterEach(() => server?.close());

/** Starts an HTTP/2 server that handles each stream with `answer`, and returns its address. */
async function serve(answer: (stream: ServerHttp2Stream) => void): Promise<string> {
  const created = createServer();
  server = created;
  created.on('stream', (stream) => {
    stream.on('error', () => {});
    stream.resume();
    answer(stream);
  });
  await new Promise<void>((resolve) => created.listen(0, '127.0.0.1', resolve));
  return `127.0.0.1:${(created.address() as AddressInfo).port}`;
}

/** Reads a whole stream, pausing after every `pauseEvery` messages. A message delivered after the end is an error. */
function readAll(
  address: string,
  open: typeof connectHttp2,
  pauseEvery: number,
): Promise<{ keys: string[]; status: Status }> {
  const channel = open({ text: address, address, secure: false, unix: false }, channelOptions);
  const stream = channel.stream(KV.rangeStream);
  const keys: string[] = [];
  return new Promise((resolve, reject) => {
    let ended = false;
    stream.onMessage = (m) => {
      if (ended) reject(new Error('a message behind the end'));
      keys.push(utf8Text(m.rangeResponse?.kvs[0]?.key ?? new Uint8Array(0)));
      if (keys.length % pauseEvery !== 0) return;
      stream.pause();
      // Stay paused long enough for the rest of the response to arrive.
      setTimeout(() => stream.resume(), 5);
    };
    stream.onEnd = (status) => {
      ended = true;
      // Wait briefly, to catch any message that is wrongly delivered after the end.
      setTimeout(() => {
        channel.close();
        resolve({ keys, status });
      }, 5);
    };
    stream.send({ key: utf8Bytes('k') });
    stream.halfClose();
  });
}

const names = Array.from({ length: 12 }, (_, i) => `k${i}`);
const body = Buffer.concat(
  names.map((key) =>
    message(
      KV.rangeStream.response.encode({
        rangeResponse: { kvs: [{ key: utf8Bytes(key), value: utf8Bytes('v'.repeat(50)) }] },
      }),
    ),
  ),
);

function respond(stream: ServerHttp2Stream, last: () => void): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', last);
}

describe.each([
  ['http2', connectHttp2],
  ['grpc-js', connectGrpcJs],
])('the %s channel', (_kind, open) => {
  it('reassembles messages split at random across DATA frames, then reads the status', async () => {
    const r = new SeededRandom(5);
    const address = await serve((stream) => {
      respond(stream, () => stream.sendTrailers({ 'grpc-status': '0' }));
      for (let at = 0; at < body.length;) {
        const n = r.float() < 0.4 ? body.length : 1 + (r.u32() % 200);
        stream.write(body.subarray(at, at + n));
        at += n;
      }
      stream.end();
    });
    for (let i = 0; i < 30; i++) {
      const { keys, status } = await readAll(address, open, 1 + (i % 5));
      expect(status.code).toBe(0);
      expect(keys).toEqual(names);
    }
  });

  it('delivers the messages received before a stream reset', async () => {
    const address = await serve((stream) => {
      respond(stream, () => {});
      stream.write(body, () => setTimeout(() => stream.close(constants.NGHTTP2_INTERNAL_ERROR), 20));
    });
    const { keys, status } = await readAll(address, open, 100);
    expect(keys).toEqual(names);
    expect(status.code).not.toBe(0);
  });
});

describe('a client over either channel', () => {
  it.each([
    ['http2', connectHttp2],
    ['grpc-js', connectGrpcJs],
  ])('retries a write that the server refused without processing it (%s)', async (_kind, open) => {
    let streams = 0;
    const address = await serve((stream) => {
      const n = streams++;
      if (n === 0) stream.close(constants.NGHTTP2_REFUSED_STREAM);
      // GOAWAY names the previous stream as the last one processed, so this call is safe to retry.
      else if (n === 1) stream.session?.goaway(constants.NGHTTP2_NO_ERROR, (stream.id ?? 0) - 2);
      else {
        respond(stream, () => stream.sendTrailers({ 'grpc-status': '0' }));
        stream.end(message(new Uint8Array(0)));
      }
    });
    const client = new Client({ endpoints: [address], connect: open });
    await client.put('k', 'v', { timeoutMs: 5_000 });
    expect(streams).toBe(3);
    client.close();
  });

  it.each(['http_proxy', 'https_proxy'])('bypasses %s for a loopback address', async (name) => {
    const address = await serve((stream) => {
      respond(stream, () => stream.sendTrailers({ 'grpc-status': '0' }));
      stream.end(message(new Uint8Array(0)));
    });
    const before = process.env[name];
    // Nothing listens on this port, so the put would fail if it used the proxy.
    process.env[name] = 'http://127.0.0.1:1';
    const client = new Client({ endpoints: [address], connect: connectGrpcJs });
    try {
      await client.put('k', 'v', { timeoutMs: 5_000 });
    } finally {
      if (before === undefined) delete process.env[name];
      else process.env[name] = before;
      client.close();
    }
  });
});

describe('the http2 channel', () => {
  it('fails the call when the last message is truncated', async () => {
    const address = await serve((stream) => {
      respond(stream, () => stream.sendTrailers({ 'grpc-status': '0' }));
      stream.end(body.subarray(0, body.length - 1));
    });
    const { keys, status } = await readAll(address, connectHttp2, 3);
    expect(keys).toEqual(names.slice(0, -1));
    expect(status.code).not.toBe(0);
  });
});
