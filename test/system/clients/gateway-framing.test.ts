// Reads the JSON gateway's streams as published clients do, which decode each HTTP chunk or WebSocket frame as one message.
// The same tests run on etcd.
import { connect as connectTcp } from 'node:net';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { type MemberProcess, referenceProgram, startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import * as data from './large-data.ts';

interface Framing {
  readonly name: string;
  request(path: string, body: string): Buffer;
  /** Finds the first payload, unless its header is incomplete. The next header begins at `end`. */
  locate(bytes: Buffer): { from: number; to: number; end: number } | undefined;
}

const framings: readonly Framing[] = [
  {
    name: 'HTTP chunk',
    request: (path, body) =>
      Buffer.from(`POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`),
    locate(bytes) {
      const from = bytes.indexOf('\r\n') + 2;
      const to = from + Number(`0x${bytes.toString('latin1', 0, from - 2)}`);
      return from < 2 ? undefined : { from, to, end: to + 2 };
    },
  },
  {
    name: 'WebSocket frame',
    request: (path) =>
      Buffer.from(
        `GET ${path}?method=POST HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n` +
          'Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n',
      ),
    locate(bytes) {
      const from = { 126: 4, 127: 10 }[bytes[1]] ?? 2;
      if (bytes.length < from) return undefined;
      const to = from + (from === 2 ? bytes[1] : from === 4 ? bytes.readUInt16BE(2) : bytes.readUIntBE(4, 6));
      return { from, to, end: to };
    },
  },
];

describe.each(['tsetcd', ...(referenceProgram('etcd') ? ['etcd'] : [])] as const)('on %s', (kind) => {
  let member: MemberProcess;
  let writer: Client;
  beforeAll(async () => {
    member = await startSingleMember({ kind, args: ['--unsafe-no-fsync'] });
    writer = connect({ endpoints: member.endpoint });
    return () => writer.close();
  }, 120_000);

  /** Returns a function that waits for the next payload, and decodes it. */
  function openStream({ request, locate }: Framing, path: string, message: object) {
    const body = JSON.stringify(message);
    const socket = connectTcp(member.options.clientPort, '127.0.0.1');
    onTestFinished(() => void socket.destroy());
    socket.write(request(path, body));
    const payloads: string[] = [];
    let bytes = Buffer.alloc(0);
    let hasHead = false;
    socket.on('data', (more) => {
      bytes = Buffer.concat([bytes, more]);
      if (!hasHead) {
        if (!(hasHead = bytes.includes('\r\n\r\n'))) return;
        // A text frame, with a mask that changes nothing.
        if (bytes.toString().startsWith('HTTP/1.1 101'))
          socket.write(Buffer.concat([Buffer.of(0x81, 0x80 | body.length, 0, 0, 0, 0), Buffer.from(body)]));
        bytes = bytes.subarray(bytes.indexOf('\r\n\r\n') + 4);
      }
      for (let at; (at = locate(bytes)) && bytes.length >= at.end; bytes = bytes.subarray(at.end)) {
        const payload = bytes.toString('utf8', at.from, at.to);
        // etcd sends the line feed after a long message in a chunk of its own.
        if (payload.trim() !== '') payloads.push(payload);
      }
    });
    return async () => JSON.parse(await until('a message', () => payloads.shift())).result;
  }

  async function watch(framing: Framing, prefix: string, revision = 0) {
    const next = openStream(framing, '/v3/watch', {
      create_request: { key: btoa(`${prefix}/`), range_end: btoa(`${prefix}0`), start_revision: revision },
    });
    expect(await next()).toMatchObject({ created: true });
    return next;
  }
  const listKeys = ({ events }): string[] => events.map(({ kv }) => atob(kv.key));

  describe.each(framings)('one $name holds', { timeout: 120_000 }, (framing) => {
    it('a value of any size', async () => {
      const next = await watch(framing, 'value');
      // Near 48 KiB, the message outgrows the 64 KiB that tsetcd converts at a time.
      const nearLimit = Array.from({ length: 100 }, (_, i) => 48 * 1024 - 3 * i);
      for (const bytes of [1, 3000, ...nearLimit, 200_000, data.largeValueBytes, 1]) {
        await writer.put('value/k', Buffer.alloc(bytes));
        expect((await next()).events.map(({ kv }) => atob(kv.value).length)).toEqual([bytes]);
      }
    });

    it('the deletion of 5,000 keys', async () => {
      await data.putAll(writer, data.deletedKeys, 1);
      const next = await watch(framing, 'deletion');
      await writer.delete('deletion/', { prefix: true });
      expect(listKeys(await next())).toEqual(data.deletedKeys);
      await writer.put(data.deletedKeys[0], 'x');
      expect(listKeys(await next())).toEqual([data.deletedKeys[0]]);
    });

    it('1,000 revisions of history', async () => {
      const { revision, keys } = await data.writeHistory(writer);
      const next = await watch(framing, 'resumed', revision);
      expect(listKeys(await next())).toEqual(keys.slice(0, 1000));
      expect(listKeys(await next())).toEqual(keys.slice(1000));
    });

    it('only one message of a burst', async () => {
      const next = await watch(framing, 'burst');
      const keys = Array.from({ length: 200 }, (_, i) => `burst/${i}`);
      await Promise.all(keys.map((key) => writer.put(key, 'x')));
      const seen: string[] = [];
      while (seen.length < keys.length) seen.push(...listKeys(await next()));
      expect(seen.sort()).toEqual(keys.sort());
    });

    // Over a WebSocket, etcd never answers a stream that has a single request.
    const itUnlessUnanswered = it.skipIf(kind === 'etcd' && framing.name === 'WebSocket frame');

    itUnlessUnanswered("an election's large value", async () => {
      const [name, value] = [Buffer.from(framing.name), Buffer.alloc(data.largeValueBytes)];
      await writer.call(rpc.Election.campaign, { name, value, lease: (await writer.grantLease(600)).ID });
      const next = openStream(framing, '/v3/election/observe', { name: btoa(framing.name) });
      expect(atob((await next()).kv.value)).toHaveLength(data.largeValueBytes);
    });

    itUnlessUnanswered('each part of a snapshot', async () => {
      const next = openStream(framing, '/v3/maintenance/snapshot', {});
      const sha256Bytes = 32;
      let bytes = 0;
      while (bytes % 512 !== sha256Bytes) bytes += atob((await next()).blob).length;
      expect(bytes).toBeGreaterThan(sha256Bytes);
    });
  });

  it('a response to HTTP/1.0 has a large message without chunks', async () => {
    const { header } = await writer.put('plain/k', Buffer.alloc(data.largeValueBytes));
    const lines: Framing = {
      name: 'line',
      request: (path, body) => Buffer.from(`${framings[0].request(path, body)}`.replace('HTTP/1.1', 'HTTP/1.0')),
      locate: (bytes) => [bytes.indexOf('\n')].map((to) => (to < 0 ? undefined : { from: 0, to, end: to + 1 }))[0],
    };
    const next = await watch(lines, 'plain', header.revision);
    expect(listKeys(await next())).toEqual(['plain/k']);
  });
});
