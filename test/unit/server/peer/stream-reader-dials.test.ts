// Tests how PeerStreamReader dials a stream, handles each response, and cleans up when the stream ends.
import { EventEmitter, once } from 'node:events';
import type { ClientRequest } from 'node:http';
import { PassThrough } from 'node:stream';
import { beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import { createPeerStreamEncoder } from '../../../../src/server/peer/framing.ts';
import type { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { PeerStreamReader } from '../../../../src/server/peer/stream-reader.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

/** A fake HTTP request, to which the test supplies the response. */
class Dial extends EventEmitter {
  readonly options: {
    readonly method: string;
    readonly path: string;
    readonly headers: Readonly<Record<string, string>>;
  };
  destroyed = false;
  ended = false;

  constructor(options: Dial['options']) {
    super();
    this.options = options;
  }
  destroy(): void {
    this.destroyed = true;
  }
  end(): void {
    this.ended = true;
    if (connects) this.emit('socket');
  }
  answer(
    statusCode: number,
    headers: Readonly<Record<string, string>> = { 'x-server-version': '3.7.1' },
  ): EventEmitter {
    const response = Object.assign(new EventEmitter(), {
      statusCode,
      headers,
      socket: this,
      setEncoding: () => undefined,
    });
    this.emit('response', response);
    return response;
  }
}

const url = 'http://b:1';
/** Whether a dial connects at once. */
let connects: boolean;
let clock: FakeClock;
let dials: Dial[];
let reported: string[];
/** The errors that were logged as warnings. */
let warnings: unknown[];
let messages: Message[];
let received: number;
let refuses: Error | undefined;
let reader: PeerStreamReader;

beforeEach(() => {
  clock = new FakeClock();
  [dials, reported, warnings, messages, received, refuses, connects] = [[], [], [], [], 0, undefined, true];
  const open = (to: string, options: Dial['options']): ClientRequest => {
    expect(to).toBe(url);
    if (refuses !== undefined) throw refuses;
    const dial = new Dial(options);
    dials.push(dial);
    return dial as unknown as ClientRequest;
  };
  reader = new PeerStreamReader({
    kind: 'message',
    own: { memberId: 0x1an, clusterId: 0x9cn, serverVersion: '3.7.1', peerUrls: () => ['http://a:1'] },
    peer: 0x2bn,
    client: { url, open, failed: (failed: string) => reported.push(`failed ${failed}`) } as unknown as PeerClient,
    clock,
    log: { ...silentLog, warn: (_message, fields) => void warnings.push(fields?.['error']) },
    readTimeoutMs: 5000,
    onMessage: (m) => messages.push(m),
    onUp: () => reported.push('up'),
    onDown: (what, error) => reported.push(`${what}: ${error}`),
    onReceived: (bytes) => (received += bytes),
    onRemoved: () => reported.push('removed'),
  });
  reader.start();
});

const last = (): Dial => dials.at(-1) as Dial;
const runTo = (ms: number): void => {
  while (clock.step(ms - clock.now));
  clock.now = ms;
};
const framed = (index: number): Uint8Array => {
  const encoder = createPeerStreamEncoder('message');
  encoder.message({ ...newRaftMessage(MessageType.MsgAppResp, 0x1an), from: 0x2bn, index });
  return Buffer.concat(encoder.take());
};
const dialling = 'dial 2b on stream Message';
const lost = (what: string): string[] => [`failed ${url}`, what];

it('PeerStreamReader sends the sender, receiver and cluster IDs when dialling', () => {
  expect(last().options).toMatchObject({ method: 'GET', path: '/raft/stream/message/1a' });
  expect(last().options.headers).toMatchObject({ 'X-Server-From': '1a', 'X-Raft-To': '2b', 'X-Etcd-Cluster-ID': '9c' });
  expect([last().ended, reported]).toEqual([true, []]);
});

it('PeerStreamReader delivers messages and redials when the peer ends the stream', () => {
  const stream = last().answer(200);
  expect(reported).toEqual(['up']);
  const bytes = framed(7);
  runTo(1000);
  stream.emit('data', bytes);
  expect([messages.map((m) => m.index), received]).toEqual([[7], bytes.length]);
  stream.emit('end');
  expect(reported).toEqual(['up', ...lost('read stream Message: EOF')]);
  expect([dials.length, last().destroyed]).toEqual([1, true]);
  // The previous dial was long enough ago that the rate limit does not delay this one.
  runTo(1000);
  expect(dials).toHaveLength(2);
  // Late events from the old stream are ignored.
  stream.emit('data', framed(8));
  stream.emit('aborted');
  dials[0]?.emit('error', new Error('late'));
  expect([messages.length, reported.length, dials.length]).toEqual([1, 3, 2]);
});

it.each<[string, (dial: Dial, stream: EventEmitter) => unknown, string]>([
  ['is aborted', (_, stream) => stream.emit('aborted'), 'unexpected EOF'],
  ['fails', (_, stream) => stream.emit('error', new Error('ECONNRESET')), 'ECONNRESET'],
  ['has a request error', (dial) => dial.emit('error', new Error('EPIPE')), 'EPIPE'],
  [
    'contains invalid data',
    (_, stream) => stream.emit('data', Buffer.alloc(16, 255)),
    'a record of 18446744073709552000 bytes is above the limit of 536870912',
  ],
])('PeerStreamReader reports a read error when the stream %s', (_, end, error) => {
  end(last(), last().answer(200));
  expect(reported).toEqual(['up', ...lost(`read stream Message: ${error}`)]);
});

it('PeerStreamReader dials at most ten times per second', () => {
  for (let i = 1; i <= 3; i++) {
    last().emit('error', new Error('away'));
    runTo(i * 100 - 1);
    expect(dials).toHaveLength(i);
    runTo(i * 100);
    expect(dials).toHaveLength(i + 1);
  }
  // A failure that raises two events is reported once.
  expect(reported).toEqual(Array.from({ length: 3 }, () => lost(`${dialling}: away`)).flat());
});

it('PeerStreamReader does not apply the read timeout while it is still connecting', () => {
  connects = false;
  last().emit('error', new Error('away'));
  runTo(100);
  runTo(9000);
  expect([dials.length, reported.length]).toEqual([2, 2]);
  last().emit('socket');
  runTo(13_000);
  last().answer(200);
  expect([dials.length, reported.at(-1)]).toEqual([2, 'up']);
});

it('PeerStreamReader reports a failure and retries when dialling throws', () => {
  last().emit('error', new Error('away'));
  refuses = new Error('Invalid URL');
  runTo(100);
  expect(reported.slice(2)).toEqual(lost(`${dialling}: Invalid URL`));
  refuses = undefined;
  runTo(200);
  expect(dials).toHaveLength(2);
  last().answer(200);
  expect(reported.at(-1)).toBe('up');
});

describe('PeerStreamReader dial', () => {
  it.each([
    [410, 'gone', 'the member has been permanently removed from the cluster'],
    [412, ' cluster ID mismatch\n', 'cluster ID mismatch'],
    [404, 'error sender not found\n', 'error sender not found'],
    [404, '', 'could not find the member'],
    [500, 'x\n', 'unhandled error "x" (status 500)'],
  ])('fails on status %i with body %j', (status, text, error) => {
    const response = last().answer(status);
    response.emit('data', text);
    expect(reported).toEqual([]);
    response.emit('end');
    expect(reported).toEqual([...(status === 410 ? ['removed'] : []), ...lost(`${dialling}: ${error}`)]);
  });

  it('reads about 1 KiB of an error body and handles a reset while reading it', () => {
    const response = last().answer(404);
    for (const part of ['a'.repeat(1023), 'bb', 'cc']) response.emit('data', part);
    response.emit('end');
    expect(reported[1]).toBe(`${dialling}: ${'a'.repeat(1023)}bb`);
    runTo(100);
    last().answer(404).emit('error', new Error('ECONNRESET'));
    expect(reported[3]).toBe(`${dialling}: ECONNRESET`);
  });

  it.each([{}, { 'x-server-version': '2.0.9' }])(
    'fails when the peer version does not support streams (%j)',
    (headers) => {
      last().answer(200, headers);
      expect(reported).toEqual(lost(`${dialling}: stream type is unsupported by the peer`));
    },
  );

  it('times out without a response and ignores a late one', () => {
    runTo(5000);
    expect(reported).toEqual([]);
    runTo(6250);
    expect(reported).toEqual(lost(`${dialling}: i/o timeout`));
    expect(dials.map((d) => d.destroyed)).toEqual([true, false]);
    dials[0]?.answer(200);
    expect(reported).toHaveLength(2);
  });
});

describe('PeerStreamReader after a read timeout', () => {
  let silent: EventEmitter;
  beforeEach(() => {
    silent = last().answer(200);
    runTo(5000);
    expect(dials).toHaveLength(1);
    runTo(6250);
    expect(reported).toEqual(['up', ...lost('read stream Message: i/o timeout')]);
    expect(dials.map((d) => d.destroyed)).toEqual([false, false]);
  });

  it('keeps reading the old stream and does not report its end as another failure', () => {
    silent.emit('data', framed(3));
    expect(messages.map((m) => m.index)).toEqual([3]);
    const before = reported.length;
    silent.emit('end');
    expect([reported.length, dials.map((d) => d.destroyed)]).toEqual([before, [true, false]]);
    silent.emit('data', framed(4));
    expect(messages).toHaveLength(1);
  });

  it('closes the old stream once a new one is established', () => {
    last().answer(200);
    expect([dials.map((d) => d.destroyed), reported.at(-1)]).toEqual([[true, false], 'up']);
    reader.stop();
    expect(clock.step()).toBe(false);
  });

  it('closes the old stream after a minute', () => {
    const first = dials[0] as Dial;
    runTo(60_249);
    expect(first.destroyed).toBe(false);
    runTo(60_250);
    expect(first.destroyed).toBe(true);
  });

  it('closes both the old stream and the new dial when stopped', () => {
    reader.stop();
    expect([dials.map((d) => d.destroyed), clock.step()]).toEqual([[true, true], false]);
  });
});

it.each([
  [5000, 1],
  [5001, 0],
])('PeerStreamReader drops buffered data after a pause above 5 s (%i ms: %i delivered)', (ms, count) => {
  const stream = last().answer(200);
  clock.now += ms;
  stream.emit('data', framed(1));
  expect([messages.length, last().destroyed]).toEqual([count, count === 0]);
});

it('PeerStreamReader restarts the read timeout when response headers arrive', () => {
  runTo(4000);
  const stream = last().answer(200);
  runTo(8000);
  stream.emit('data', framed(1));
  runTo(12_000);
  expect([messages.length, reported, dials.length]).toEqual([1, ['up'], 1]);
});

it('PeerStreamReader keeps a stream open while data arrives within the timeout', () => {
  const stream = last().answer(200);
  for (let ms = 4000; ms <= 40_000; ms += 4000) {
    runTo(ms);
    stream.emit('data', framed(ms));
  }
  expect([messages.length, reported]).toEqual([10, ['up']]);
});

describe('PeerStreamReader.stop', () => {
  it('closes the stream without reporting an error or redialling', () => {
    const stream = last().answer(200);
    reader.stop();
    stream.emit('aborted');
    expect([last().destroyed, reported, clock.step(), dials.length]).toEqual([true, ['up'], false, 1]);
  });

  it('cancels a scheduled redial', () => {
    last().emit('error', new Error('away'));
    reader.stop();
    expect([clock.step(), dials.length]).toEqual([false, 1]);
    reader.start();
    expect(dials).toHaveLength(1);
  });
});

it("PeerStreamReader does not apply an ended stream's timeout to the next stream", () => {
  last().answer(200).emit('end');
  runTo(100);
  const stream = last().answer(200);
  for (let ms = 4000; ms <= 20_000; ms += 4000) {
    runTo(ms);
    stream.emit('data', framed(ms));
  }
  expect([dials.length, reported]).toEqual([2, ['up', ...lost('read stream Message: EOF'), 'up']]);
});

it('PeerStreamReader closes a stream that timed out while the process was paused', () => {
  last().answer(200);
  clock.now = 7000;
  clock.step();
  expect([last().destroyed, reported]).toEqual([true, ['up', ...lost('read stream Message: i/o timeout')]]);
});

it('PeerStreamReader logs a repeated error once, and again after a successful connection', () => {
  for (const [i, error] of ['away', 'away', 'gone', 'away'].entries()) {
    last().emit('error', new Error(error));
    runTo(100 * (i + 1));
  }
  expect(warnings).toEqual(['away', 'gone']);
  last().answer(200).emit('error', new Error('away'));
  expect(warnings).toHaveLength(3);
});

it('PeerStreamReader decodes an error body that is split inside a UTF-8 character', async () => {
  const response = Object.assign(new PassThrough(), { socket: last(), statusCode: 404, headers: {} });
  last().emit('response', response);
  const ended = once(response, 'end');
  const bytes = Buffer.from('für');
  response.write(bytes.subarray(0, 2));
  response.end(bytes.subarray(2));
  await ended;
  expect(reported).toEqual(lost(`${dialling}: für`));
});
