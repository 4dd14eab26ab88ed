// Tests PeerStreamReader against a fake peer, when the stream goes silent or the reading process is paused.
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, LookupFunction } from 'node:net';
import { expect, it } from 'vitest';
import { MessageCodec } from '../../../../src/api/gen/raftpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import { createPeerStreamEncoder } from '../../../../src/server/peer/framing.ts';
import { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { PeerStreamReader, type PeerStreamReaderOptions } from '../../../../src/server/peer/stream-reader.ts';
import { until } from '../../../support/wait.mjs';

const readTimeoutMs = 1000;

/**
 * A clock that advances only while this process runs, so that a busy test machine does not look like a paused process.
 */
class RunningTime extends RealClock {
  #ms = 0;
  readonly #timer = setInterval(() => (this.#ms += 10), 10);

  override mono(): number {
    return this.#ms;
  }
  stop(): void {
    clearInterval(this.#timer);
  }
}

/** Creates a PeerStreamReader that dials `server`, without starting it. */
function readerOf(
  server: Server,
  options: Partial<PeerStreamReaderOptions>,
): { reader: PeerStreamReader; downs: string[]; close: () => void } {
  const { port } = server.address() as AddressInfo;
  const lookup: LookupFunction = (_host, _options, done) => done(null, '127.0.0.1', 4);
  const client = new PeerClient({ urls: [`http://127.0.0.1:${port}`], dialMs: 30_000, lookup });
  const downs: string[] = [];
  const reader = new PeerStreamReader({
    kind: 'message',
    own: { memberId: 1n, clusterId: 3n, serverVersion: '3.7.1', peerUrls: () => [] },
    peer: 2n,
    client,
    clock: new RealClock(),
    log: silentLog,
    readTimeoutMs,
    onMessage() {},
    onUp() {},
    onDown: (what, error) => downs.push(`${what}: ${error}`),
    onReceived() {},
    onRemoved() {},
    ...options,
  });
  const close = (): void => {
    reader.stop();
    client.close();
    server.closeAllConnections();
    server.close();
  };
  return { reader, downs, close };
}

it('PeerStreamReader keeps a silent stream open until its replacement is connected', async () => {
  const dials: { readonly answered: boolean; closed: boolean }[] = [];
  let answers = true;
  const server = createServer((_request, response) => {
    const dial = { answered: answers, closed: false };
    dials.push(dial);
    response.on('close', () => (dial.closed = true));
    if (!answers) return;
    response.writeHead(200, { 'X-Server-Version': '3.7.1' });
    response.flushHeaders();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const clock = new RunningTime();
  let ups = 0;
  const { reader, downs, close } = readerOf(server, { clock, onUp: () => ups++ });
  try {
    reader.start();
    await until('a stream', () => ups >= 1);
    answers = false;
    await until('a dial that nobody answers', () => dials.some((d) => !d.answered));
    expect(downs[0]).toBe('read stream Message: i/o timeout');
    const live = dials.findLast((d) => d.answered);
    // The old stream must stay open, or the peer would switch to another route for its messages.
    expect(live?.closed).toBe(false);
    await until(
      'another one',
      () => dials.filter((d) => !d.answered).length >= 2 && dials.some((d) => !d.answered && d.closed),
    );
    expect(live?.closed).toBe(false);
    const before = ups;
    answers = true;
    await until('the old stream to go', () => live?.closed === true);
    expect(ups).toBeGreaterThan(before);
  } finally {
    clock.stop();
    close();
  }
});

it('PeerStreamReader drops messages that were buffered while the process was paused', async () => {
  const streams: ServerResponse[] = [];
  const server = createServer((_request, response) => {
    streams.push(response);
    response.writeHead(200, { 'X-Server-Version': '3.7.1' });
    response.flushHeaders();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const encoder = createPeerStreamEncoder('message');
  const send = (term: number): void => {
    encoder.message({ ...MessageCodec.create(), type: MessageType.MsgHeartbeat, to: 1n, from: 2n, term });
    const stream = streams.at(-1);
    stream?.write(Buffer.concat(encoder.take()));
    // Flush now, instead of at the end of this event loop turn.
    stream?.socket?.uncork();
  };
  const terms: number[] = [];
  const { reader, downs, close } = readerOf(server, { onMessage: (m) => terms.push(m.term) });
  try {
    reader.start();
    await until('a stream', () => streams.length === 1);
    await until('a message', () => {
      send(1);
      return terms.includes(1);
    });
    downs.length = 0;
    const before = streams.length;
    send(2);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * readTimeoutMs);
    await until('another stream', () => streams.length > before);
    expect(downs[0]).toBe('read stream Message: i/o timeout');
    await until('what comes now', () => {
      send(3);
      return terms.includes(3);
    });
    expect(terms).not.toContain(2);
  } finally {
    close();
  }
});

it.each([404, 412, 503])('PeerStreamReader looks the peer up again after a refusal with status %i', async (status) => {
  const server = createServer((_request, response) => response.writeHead(status).end('another member'));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  let lookups = 0;
  const lookup: LookupFunction = (_host, { all }, done) => {
    lookups++;
    setImmediate(() => (all ? done(null, [{ address: '127.0.0.1', family: 4 }]) : done(null, '127.0.0.1', 4)));
  };
  const { port } = server.address() as AddressInfo;
  const client = new PeerClient({ urls: [`http://peer.test:${port}`], dialMs: 30_000, lookup });
  const { reader, downs, close } = readerOf(server, { client });
  try {
    reader.start();
    await until('three refusals', () => downs.length >= 3);
    expect(downs[2]).toContain('another member');
    expect(lookups).toBeGreaterThanOrEqual(downs.length);
  } finally {
    close();
    client.close();
  }
});
