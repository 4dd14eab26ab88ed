// Tests the sending end of a peer stream: batching, aborting a stalled stream, and reporting failures.
import { beforeEach, describe, expect, it } from 'vitest';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import { createPeerStreamDecoder } from '../../../../src/server/peer/framing.ts';
import { PeerStreamWriter } from '../../../../src/server/peer/stream-writer.ts';
import type { HttpResponse } from '../../../../src/wire/http/http.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

class Response {
  bufferedBytes = 0;
  aborted = false;
  readonly writes: Uint8Array[] = [];
  write(bytes: Uint8Array): boolean {
    this.writes.push(bytes);
    return true;
  }
  abort(): void {
    this.aborted = true;
  }
}

let clock: FakeClock;
let reported: string[];
let sent: number[];
let writer: PeerStreamWriter;
let response: Response;
const asHttp = (r: Response): HttpResponse => r as unknown as HttpResponse;

beforeEach(() => {
  clock = new FakeClock();
  [reported, sent] = [[], []];
  writer = new PeerStreamWriter({
    kind: 'message',
    clock,
    writeTimeoutMs: 5000,
    onUp: () => reported.push('up'),
    onDown: (error) => reported.push(error),
    onSent: (bytes) => sent.push(bytes),
  });
  response = new Response();
});

const message = (index = 1): Message => ({ ...newRaftMessage(MessageType.MsgAppResp, 2n), from: 1n, index });
/** Returns the indexes of the messages in one write, ignoring heartbeats. */
const indexesIn = (bytes: Uint8Array | undefined): number[] => {
  const found: number[] = [];
  if (bytes !== undefined)
    createPeerStreamDecoder('message', { local: 2n, remote: 1n }).push(Buffer.from(bytes), (m) => found.push(m.index));
  return found;
};

it('PeerStreamWriter rejects messages while detached and sends a heartbeat on attach', () => {
  expect([writer.attached, writer.send(message())]).toEqual([false, false]);
  writer.flush();
  writer.heartbeat();
  writer.close('nothing');
  expect(reported).toEqual([]);
  writer.attach(asHttp(response));
  expect([writer.attached, reported, response.writes.length]).toEqual([true, ['up'], 1]);
});

it('PeerStreamWriter batches messages into one write per flush', () => {
  writer.attach(asHttp(response));
  for (const index of [5, 6]) expect(writer.send(message(index))).toBe(true);
  expect(response.writes).toHaveLength(1);
  writer.flush();
  writer.flush();
  expect(response.writes).toHaveLength(2);
  expect(indexesIn(response.writes[1])).toEqual([5, 6]);
  expect(sent).toEqual(response.writes.map((bytes) => bytes.length));
});

it('PeerStreamWriter sends heartbeats unless a failpoint drops them', () => {
  const heartbeat = (index: number): Message => ({ ...newRaftMessage(MessageType.MsgHeartbeat, 2n), from: 1n, index });
  writer.attach(asHttp(response));
  expect(writer.send(heartbeat(8))).toBe(true);
  writer.flush();
  expect(indexesIn(response.writes[1])).toEqual([8]);
  setFailpoints({
    hit: (name) => (name === 'raftDropHeartbeat' ? '' : undefined),
    pass: (_name, next) => next(undefined),
  });
  try {
    expect([writer.send(heartbeat(9)), writer.send(message(10))]).toEqual([true, true]);
    writer.heartbeat();
    expect(response.writes).toHaveLength(2);
    writer.flush();
    expect(indexesIn(response.writes[2])).toEqual([10]);
  } finally {
    setFailpoints(undefined);
  }
});

describe('PeerStreamWriter with a slow peer', () => {
  const limit = 32 * 1024 * 1024;
  beforeEach(() => writer.attach(asHttp(response)));

  it('rejects messages while more than 32 MiB are buffered', () => {
    response.bufferedBytes = limit;
    expect(writer.send(message())).toBe(true);
    expect(writer.send(message())).toBe(false);
    response.bufferedBytes = limit - 1000;
    expect(writer.send(message())).toBe(true);
  });

  it('aborts the stream when nothing drains within the write timeout', () => {
    const beatAt = (ms: number, buffered: number): void => {
      clock.now = ms;
      response.bufferedBytes = buffered;
      writer.heartbeat();
    };
    beatAt(1000, 100);
    // The buffer has shrunk, so the peer is still reading.
    beatAt(4000, 50);
    const unsent = (): number => response.bufferedBytes + (sent.at(-1) ?? 0);
    beatAt(9000, unsent());
    expect(response.aborted).toBe(false);
    beatAt(9001, unsent());
    expect([response.aborted, writer.attached, reported]).toEqual([true, false, ['up', 'i/o timeout']]);
  });

  it('keeps the stream when only the last write is buffered at each check, as with TLS', () => {
    for (let index = 1; index <= 10; index++) {
      clock.now += 1700;
      writer.send(message(index));
      writer.flush();
      response.bufferedBytes = sent.at(-1) ?? 0;
      writer.heartbeat();
    }
    expect(response.aborted).toBe(false);
  });

  it('keeps an idle stream whose buffer is empty', () => {
    clock.now = 100_000;
    writer.heartbeat();
    expect([response.aborted, response.writes.length]).toEqual([false, 2]);
  });
});

it('PeerStreamWriter replaces an old stream with a new one and ignores the old one closing', () => {
  writer.attach(asHttp(response));
  const newer = new Response();
  clock.now = 100_000;
  writer.attach(asHttp(newer));
  expect(response.aborted).toBe(true);
  writer.detach(asHttp(response), 'closed');
  expect([writer.attached, reported]).toEqual([true, ['up', 'up']]);
  writer.detach(asHttp(newer), 'closed');
  expect([writer.attached, reported.at(-1), newer.aborted]).toEqual([false, 'closed', false]);
});

it('PeerStreamWriter restarts the write timeout for a newly attached stream', () => {
  const newer = new Response();
  newer.bufferedBytes = 100;
  clock.now = 100_000;
  writer.attach(asHttp(newer));
  expect([writer.attached, newer.aborted, reported]).toEqual([true, false, ['up']]);
});

it('PeerStreamWriter keeps a stream open while 20 MB drain at 2 Mbit/s', () => {
  // Like a Node socket, this fake reports no progress until everything written has been sent.
  response.write = (bytes) => (response.bufferedBytes += bytes.length) < 16_384;
  writer.attach(asHttp(response));
  const entries = [{ Type: 0, Term: 1, Index: 1, Data: new Uint8Array(1_000_000) }];
  for (let i = 0; i < 20; i++) writer.send({ ...message(), entries });
  writer.flush();
  let deliveredBytes = 0;
  for (let sentBytes = 250_000; deliveredBytes < 20e6 && writer.attached; sentBytes += 250_000) {
    clock.now += 1000;
    if (sentBytes >= deliveredBytes + response.bufferedBytes) {
      deliveredBytes += response.bufferedBytes;
      response.bufferedBytes = 0;
      asHttp(response).onDrain?.();
    }
    writer.heartbeat();
  }
  expect(reported).toEqual(['up']);
});

it('PeerStreamWriter waits a minute for a blocked socket while the inbound streams work', () => {
  response.write = (bytes) => (response.bufferedBytes += bytes.length) < 16_384;
  writer.attach(asHttp(response));
  for (; writer.attached; writer.heartbeat(true)) clock.now += 1000;
  expect(clock.now).toBe(61_000);
});
