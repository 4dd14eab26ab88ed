// Tests a member's JSON gateway: chunked bodies, error responses and WebSockets.
import { createHash, randomBytes } from 'node:crypto';
import http from 'node:http';
import net from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { type EmbeddedMember, startMember } from '../../../../src/server/embed.ts';
import { sleep } from '../../../support/wait.mjs';

describe('JSON gateway', () => {
  let member: EmbeddedMember;
  let port: number;
  beforeAll(async () => {
    member = await startMember({ listen: true });
    port = Number(new URL(member.endpoints[0]!).port);
  });
  afterAll(() => member.close());

  const post = (path: string, pieces: readonly string[], headers: Record<string, string> = {}) =>
    new Promise<{ status: number | undefined; text: string }>((resolve, reject) => {
      const request = http.request(
        { host: '127.0.0.1', port, method: 'POST', path, headers, agent: false },
        (response) => {
          let text = '';
          response.setEncoding('utf8').on('data', (d: string) => (text += d));
          response.on('end', () => resolve({ status: response.statusCode, text }));
        },
      );
      request.on('error', reject);
      void (async () => {
        for (const piece of pieces) {
          request.write(piece);
          await sleep(5);
        }
        request.end();
      })();
    });

  it('parses several stream requests from one body split into arbitrary chunks', async () => {
    await post('/v3/lease/grant', ['{"ID":"7","TTL":"60"}']);
    const body = ['{"I', 'D":"7"}{"ID"', ':"8"}', '\n\n{"ID":7}'];
    const { status, text } = await post('/v3/lease/keepalive', body);
    const lines = text
      .trim()
      .split('\n')
      .map((l) => (JSON.parse(l) as { result: { ID: string; TTL?: string } }).result);
    expect([status, lines.map((l) => [l.ID, l.TTL])]).toEqual([
      200,
      [
        ['7', '60'],
        ['8', undefined],
        ['7', '60'],
      ],
    ]);
  });

  it("sends a streaming call's error as a JSON line, even if it is the only line", async () => {
    const steps: readonly (readonly [string, object])[] = [
      ['user/add', { name: 'root', options: { no_password: true } }],
      ['user/grant', { user: 'root', role: 'root' }],
      ['enable', {}],
    ];
    const guarded = await startMember({ listen: true });
    const url = guarded.endpoints[0]!;
    const ask = (path: string, body: object): Promise<Response> =>
      fetch(`${url}${path}`, { method: 'POST', body: JSON.stringify(body) });
    try {
      for (const [path, body] of steps) expect((await ask(`/v3/auth/${path}`, body)).status).toBe(200);
      const refusal = '{"code":3,"message":"etcdserver: user name is empty"}';
      for (const path of ['/v3/maintenance/snapshot', '/v3/lease/keepalive']) {
        const answer = await ask(path, {});
        expect([answer.status, await answer.text()]).toEqual([400, `{"error":${refusal}}\n`]);
      }
      expect(await (await ask('/v3/kv/range', { key: 'YQ==' })).text()).toBe(refusal);
    } finally {
      await guarded.close();
    }
  });

  it('answers malformed requests with 400, and ends a stream at malformed input', async () => {
    expect(await post('/v3/election/observe', ['{"x"'])).toEqual({
      status: 400,
      text: '{"code":3,"message":"unexpected EOF"}',
    });
    expect(await post('/v3/kv/range', ['{"key":"YQ=="}'], { 'grpc-timeout': 'zz' })).toEqual({
      status: 400,
      text: '{"code":3,"message":"invalid grpc-timeout: zz"}',
    });
    const lines = await new Promise<string[]>((resolve, reject) => {
      const request = http.request(
        { host: '127.0.0.1', port, method: 'POST', path: '/v3/lease/keepalive', agent: false },
        (response) => {
          let text = '';
          response.setEncoding('utf8').on('data', (d: string) => {
            text += d;
            if (!request.writableEnded && text.includes('result')) request.end('{"ID":"x"}');
          });
          response.on('end', () => resolve(text.trim().split('\n')));
        },
      );
      request.on('error', reject);
      request.write('{"ID":"7"}');
    });
    expect(lines[0]).toContain('"result"');
    // The stream ends at the malformed input, so there is no second line.
    expect(lines).toHaveLength(1);
    expect((await post('/v3/kv/put', ['\xff'])).status).toBe(400);
  });

  it('rejects an oversized request with 429 and ResourceExhausted', async () => {
    const value = Buffer.alloc(2_200_000, 1).toString('base64');
    const { status, text } = await post('/v3/kv/put', [`{"key":"YQ==","value":"${value}"}`]);
    expect([status, (JSON.parse(text) as { code: number }).code]).toEqual([429, 8]);
  });

  it('sends a large range over WebSocket as one message', async () => {
    await Promise.all(Array.from({ length: 30 }, (_, i) => member.client.put(`large/${i}`, 'v'.repeat(100_000))));
    const socket = new WebSocket(`ws://127.0.0.1:${port}/v3/kv/range`);
    const messages: string[] = [];
    socket.onopen = () => socket.send(JSON.stringify({ key: btoa('large/'), range_end: btoa('large0') }));
    socket.onmessage = ({ data }) => messages.push(data);
    await new Promise((resolve) => (socket.onclose = resolve));
    expect(messages.length).toBe(1);
    expect(JSON.parse(messages[0]!).kvs).toHaveLength(30);
  });

  it('serves streaming and unary calls over WebSocket', async () => {
    const watch = await WebSocketClient.open(port, '/v3/watch');
    watch.send('{"create_request":{"key":"d3M="}}');
    expect(await watch.next()).toMatchObject({ result: { created: true } });
    watch.send('{"create_req', false);
    watch.send('uest":{"key":"d3My"}}', true, 0);
    expect(await watch.next()).toMatchObject({ result: { created: true, watch_id: '1' } });
    await member.client.put('ws', 'x'.repeat(70_000));
    expect(await watch.next()).toMatchObject({ result: { events: [{ kv: { key: 'd3M=' } }] } });
    watch.frame(9, Buffer.from('hi'), true);
    expect(await watch.pong()).toBe('hi');

    const put = await WebSocketClient.open(port, '/v3/kv/put');
    put.send('{"key":"d3M="}');
    expect(await put.next()).toMatchObject({ header: {} });
    await put.closed;
    watch.close();
    await watch.closed;

    const silent = await WebSocketClient.open(port, '/v3/watch');
    silent.send('{"create_request":{"key":"d3M="}}');
    expect(await silent.next()).toMatchObject({ result: { created: true } });
    // If the client half-closes without a close frame, the member closes its side too.
    silent.leave();
    await silent.closed;

    const bad = await WebSocketClient.open(port, '/v3/kv/put');
    bad.frame(1, Buffer.from('{}'), true, false);
    await bad.closed;
    expect(await WebSocketClient.refused(port, '/nope')).toContain('404');
    expect(await WebSocketClient.refused(port, '/v3/watch', 8)).toContain('400');

    // A unary call ignores a second request on the same WebSocket.
    const twice = await WebSocketClient.open(port, '/v3/kv/put');
    const before = (await member.client.get('ws2')).header!.revision;
    twice.send('{"key":"d3My"}');
    twice.send('{"key":"d3My"}');
    await twice.closed;
    expect((await member.client.get('ws2')).header!.revision).toBe(before + 1);
  });
});

/** A minimal WebSocket client. */
class WebSocketClient {
  readonly closed: Promise<void>;
  readonly #socket: net.Socket;
  readonly #messages: string[] = [];
  readonly #fragments: string[] = [];
  readonly #pongs: string[] = [];
  #input: Buffer = Buffer.alloc(0);

  private constructor(socket: net.Socket) {
    this.#socket = socket;
    this.closed = new Promise((resolve) => socket.on('close', () => resolve()));
    socket.on('data', (d: Buffer) => this.#read(d));
    socket.on('end', () => socket.end());
  }

  static #hello(
    port: number,
    path: string,
    key: string,
    version = 13,
  ): Promise<{ socket: net.Socket; head: string; rest: Buffer }> {
    return new Promise((resolve, reject) => {
      const socket = net.connect(port, '127.0.0.1');
      socket.on('error', reject);
      socket.write(
        `GET ${path} HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: ${version}\r\nSec-WebSocket-Key: ${key}\r\n\r\n`,
      );
      let input = Buffer.alloc(0);
      const read = (d: Buffer): void => {
        input = Buffer.concat([input, d]);
        const end = input.indexOf('\r\n\r\n');
        if (end < 0) return;
        socket.off('data', read);
        resolve({ socket, head: input.subarray(0, end).toString(), rest: input.subarray(end + 4) });
      };
      socket.on('data', read);
    });
  }

  static async open(port: number, path: string): Promise<WebSocketClient> {
    const key = randomBytes(16).toString('base64');
    const { socket, head, rest } = await this.#hello(port, path, key);
    const accept = createHash('sha1').update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest('base64');
    expect(head).toContain('101');
    expect(head).toContain(accept);
    const client = new WebSocketClient(socket);
    client.#read(rest);
    return client;
  }

  /** Sends an upgrade request that must be refused. Returns the response head once the member has disconnected. */
  static async refused(port: number, path: string, version = 13): Promise<string> {
    const { socket, head } = await this.#hello(port, path, 'AAAAAAAAAAAAAAAAAAAAAA==', version);
    await new Promise((resolve) => socket.resume().on('end', resolve));
    socket.destroy();
    return head;
  }

  #read(d: Buffer): void {
    this.#input = Buffer.concat([this.#input, d]);
    for (;;) {
      const input = this.#input;
      if (input.length < 2) return;
      let length = input.readUInt8(1);
      let at = 2;
      if (length === 126) [length, at] = [input.length < 4 ? Infinity : input.readUInt16BE(2), 4];
      else if (length === 127) [length, at] = [input.length < 10 ? Infinity : Number(input.readBigUInt64BE(2)), 10];
      if (input.length < at + length) return;
      const payload = input.subarray(at, at + length).toString();
      const kind = input.readUInt8(0) & 15;
      if (kind <= 1) this.#fragments.push(payload);
      if (kind <= 1 && input.readUInt8(0) >= 128) this.#messages.push(this.#fragments.splice(0).join(''));
      if (kind === 10) this.#pongs.push(payload);
      this.#input = input.subarray(at + length);
    }
  }

  frame(kind: number, payload: Buffer, fin: boolean, masked = true): void {
    const mask = masked ? randomBytes(4) : Buffer.alloc(0);
    const head = Buffer.from([(fin ? 128 : 0) | kind, (masked ? 128 : 0) | payload.length]);
    const body = masked ? Buffer.from(payload.map((b, i) => b ^ mask[i & 3]!)) : payload;
    this.#socket.write(Buffer.concat([head, mask, body]));
  }

  send(text: string, fin = true, kind = 1): void {
    this.frame(kind, Buffer.from(text), fin);
  }

  close(): void {
    this.frame(8, Buffer.from([3, 232]), true);
  }

  leave(): void {
    this.#socket.end();
  }

  async #take(list: string[]): Promise<string> {
    for (let i = 0; list.length === 0; i++) {
      if (i > 2000) throw new Error('no message');
      await sleep(5);
    }
    return list.shift()!;
  }

  async next(): Promise<unknown> {
    return JSON.parse(await this.#take(this.#messages)) as unknown;
  }

  pong(): Promise<string> {
    return this.#take(this.#pongs);
  }
}
