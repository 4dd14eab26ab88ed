// Tests GrpcMessageReader's memory use and message size limit.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { GrpcMessageReader } from '../../../src/wire/message-reader.ts';
import { message } from '../../conformance/wire/raw-http2.ts';

it('GrpcMessageReader accepts a message at the size limit and rejects one byte more', () => {
  const reader = new GrpcMessageReader();
  const body = Buffer.from('0123456789');
  reader.push(message(body));
  expect([reader.next(10), reader.tooLarge, Buffer.from(reader.body).toString()]).toEqual([true, false, '0123456789']);
  reader.push(message(body));
  expect([reader.next(9), reader.tooLarge, reader.length]).toEqual([true, true, 10]);
});

it('GrpcMessageReader reports the compression flag and accepts an empty message', () => {
  const reader = new GrpcMessageReader();
  const flagged = message(Buffer.from('a'));
  flagged[0] = 1;
  reader.push(Buffer.concat([flagged, message(new Uint8Array(0))]));
  expect([reader.next(10), reader.flag, reader.length]).toEqual([true, 1, 1]);
  expect([reader.next(10), reader.flag, reader.body.length, reader.heldBytes]).toEqual([true, 0, 0, 0]);
  expect(reader.next(10)).toBe(false);
});

it('GrpcMessageReader.heldBytes counts the length prefix and all unread bytes', () => {
  const reader = new GrpcMessageReader();
  reader.push(new Uint8Array(0));
  expect([reader.next(100), reader.heldBytes]).toEqual([false, 0]);
  const bytes = Buffer.concat([message(Buffer.alloc(20)), message(Buffer.alloc(20))]);
  reader.push(bytes.subarray(0, 15));
  expect([reader.next(100), reader.heldBytes]).toEqual([false, 15]);
  reader.push(bytes.subarray(15, 40));
  expect(reader.heldBytes).toBe(40);
  expect([reader.next(100), reader.heldBytes]).toEqual([true, 15]);
  expect([reader.next(100), reader.heldBytes]).toEqual([false, 15]);
});

describe('GrpcMessageReader memory use', () => {
  let taken: number[];
  beforeEach(() => {
    taken = [];
    const allocate = Buffer.allocUnsafeSlow.bind(Buffer);
    vi.spyOn(Buffer, 'allocUnsafeSlow').mockImplementation((size) => {
      taken.push(size);
      return allocate(size);
    });
  });
  afterEach(() => void vi.restoreAllMocks());
  const sum = (): number => taken.reduce((a, b) => a + b, 0);

  it('grows with the bytes received, not with the announced length', () => {
    const reader = new GrpcMessageReader();
    const piece = Buffer.alloc(2_000);
    const head = Buffer.alloc(5);
    head.writeUInt32BE(1_000_000_000, 1);
    reader.push(Buffer.concat([head, Buffer.alloc(10)]));
    expect(reader.next(2 ** 31)).toBe(false);
    expect(sum()).toBeLessThanOrEqual(4_096);
    for (let i = 0; i < 500; i++) {
      reader.push(piece);
      expect(reader.next(2 ** 31)).toBe(false);
    }
    // The buffer doubles each time, so all allocations add up to at most four times the bytes received.
    expect(sum()).toBeLessThanOrEqual(4 * 1_000_000);
    expect(taken.length).toBeLessThan(20);
  });

  it('is zero for a message in one chunk, and the message size for a split one', () => {
    const reader = new GrpcMessageReader();
    reader.push(message(Buffer.alloc(50_000)));
    expect([reader.next(100_000), taken]).toEqual([true, []]);
    const bytes = message(Buffer.alloc(50_000, 'x'));
    for (const part of [bytes.subarray(0, 100), bytes.subarray(100)]) reader.push(part);
    expect([reader.next(100_000), taken.at(-1)]).toEqual([true, 50_000]);
    expect(Buffer.from(reader.body).equals(bytes.subarray(5))).toBe(true);
  });

  it('is one buffer for a message that arrives in whole frames', () => {
    const bytes = message(Buffer.alloc(200_000, 7));
    const reader = new GrpcMessageReader();
    let isComplete = false;
    for (let at = 0; at < bytes.length; at += 16_384) {
      reader.push(Uint8Array.from(bytes.subarray(at, at + 16_384)));
      isComplete = reader.next(Infinity);
    }
    expect([isComplete, Buffer.compare(reader.body, bytes.subarray(5)), taken]).toEqual([true, 0, [200_000]]);
  });

  it('takes at most two buffers for a message that arrives byte by byte', () => {
    const reader = new GrpcMessageReader();
    const bytes = message(Buffer.from(Array.from({ length: 10_000 }, (_, i) => i & 255)));
    for (const byte of bytes) reader.push(Buffer.of(byte));
    expect(taken.length).toBeLessThanOrEqual(2);
    expect(taken.length).toBeGreaterThan(0);
    expect([reader.next(10_000), Buffer.from(reader.body).equals(bytes.subarray(5))]).toEqual([true, true]);
  });

  it('does not retain a large chunk for a partial length prefix at its end', () => {
    const reader = new GrpcMessageReader();
    const large = Buffer.concat([message(Buffer.alloc(5_000)), Buffer.of(0, 0, 0)]);
    reader.push(large);
    expect([reader.next(10_000), reader.next(10_000), taken]).toEqual([true, false, [3]]);
    // Without new data, another read makes no further copy.
    expect([reader.next(10_000), taken]).toEqual([false, [3]]);
    reader.push(Buffer.of(0, 1, 7));
    expect([reader.next(10_000), [...reader.body]]).toEqual([true, [7]]);
  });
});
