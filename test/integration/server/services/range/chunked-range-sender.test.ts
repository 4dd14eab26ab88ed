// Tests large Range responses, which are sent in chunks while the store is being read.
import { beforeEach, describe, expect, it } from 'vitest';
import { RangeRequest, RangeResponse } from '../../../../../src/api/gen/etcdserverpb.ts';
import { KV } from '../../../../../src/api/gen/methods.ts';
import { Code, type Status } from '../../../../../src/api/status.ts';
import { utf8Text, utf8Bytes } from '../../../../../src/base/bytes.ts';
import type { ConnectionLoad, UnaryCall } from '../../../../../src/wire/call.ts';
import { ServicesFixture } from '../../../../unit/server/services/raftless-member.ts';
import { sleep, until } from '../../../../support/wait.mjs';

const rows = 8000;
const everything = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l') };

class Call {
  readonly method = KV.range;
  readonly metadata = new Map();
  readonly peer = { address: 'test', commonName: undefined, viaGateway: false };
  readonly request: RangeRequest;
  readonly requestBytes: Uint8Array;
  readonly connectionLoad: ConnectionLoad = { largeReads: 0 };
  cancelled = false;
  onCancel: (() => void) | undefined = undefined;
  onDrain: (() => void) | undefined = undefined;
  /** Whether the client is reading. False simulates backpressure. */
  flows = true;
  /** The maximum response size. */
  bytesMax = Infinity;
  announced = -1;
  readonly sent: Uint8Array[] = [];
  bytes = 0;
  failed: Status | undefined;

  constructor(request: Partial<RangeRequest>) {
    this.request = { ...RangeRequest.create(), serializable: true, ...request };
    this.requestBytes = RangeRequest.encode(this.request);
  }

  replyBegin(bytes: number): boolean {
    this.announced = bytes;
    return bytes <= this.bytesMax;
  }

  replyPart(parts: readonly Uint8Array[]): boolean {
    for (const part of parts) this.bytes += part.length;
    this.sent.push(...parts);
    return this.flows || this.over;
  }

  replyEncoded(parts: readonly Uint8Array[]): void {
    this.announced = 0;
    this.replyPart(parts);
    this.announced = this.bytes;
  }

  fail(status: Status): void {
    this.failed = status;
  }

  get over(): boolean {
    return this.announced === this.bytes;
  }

  get answer(): RangeResponse {
    return RangeResponse.decode(Buffer.concat(this.sent));
  }
}

describe('a chunked Range response', { timeout: 60_000 }, () => {
  let services: ServicesFixture;
  beforeEach(async () => {
    services = new ServicesFixture();
    const puts = [];
    for (let i = 0; i < rows; i++) puts.push(services.put(`k${String(i).padStart(5, '0')}`, `${i} `.padEnd(300, 'v')));
    await Promise.all(puts);
  }, 60_000);

  function ask(request: Partial<RangeRequest>, flows = true, bytesMax = Infinity): Call {
    const call = new Call(request);
    call.flows = flows;
    call.bytesMax = bytesMax;
    services.table.unary.get(KV.range.path)?.handler(call as unknown as UnaryCall<unknown, unknown>);
    return call;
  }
  /** Starts a call that is blocked by backpressure after its first chunk. */
  async function parked(): Promise<Call> {
    const call = ask(everything, false);
    await until(() => call.bytes > 0);
    expect(call.over).toBe(false);
    return call;
  }
  /** Starts a compaction at the current revision. Returns a function that reports whether it has finished. */
  function compacted(): () => boolean {
    let done = false;
    services.member.kv.compact(services.member.kv.currentRev, () => (done = true));
    return () => done;
  }

  it('has the announced length and contains every key', async () => {
    const call = ask(everything);
    await until(() => call.over);
    const { answer } = call;
    expect(answer.kvs.map((kv) => utf8Text(kv.key))).toEqual(
      Array.from({ length: rows }, (_, i) => `k${String(i).padStart(5, '0')}`),
    );
    expect(answer.kvs.every((kv, i) => utf8Text(kv.value).startsWith(`${i} `))).toBe(true);
    expect([answer.count, answer.more, answer.header?.revision]).toEqual([rows, false, rows + 1]);
    expect(call.connectionLoad.largeReads).toBe(0);
    expect([call.onCancel, call.onDrain]).toEqual([undefined, undefined]);
    await until(compacted());
  });

  it.each([1, 3000, 4000, rows - 1, rows, rows + 1])('honours a limit of %d', async (limit) => {
    const call = ask({ ...everything, limit });
    await until(() => call.over);
    const { answer } = call;
    expect(answer.kvs.length).toBe(Math.min(limit, rows));
    expect(utf8Text(answer.kvs.at(-1)?.key ?? utf8Bytes(''))).toBe(
      `k${String(Math.min(limit, rows) - 1).padStart(5, '0')}`,
    );
    expect([answer.count, answer.more]).toEqual([rows, limit < rows]);
  });

  it('is paced by the client and does not include later writes', async () => {
    const call = await parked();
    let most = 0;
    for (let turn = 0; !call.over; turn++) {
      await services.put(`k${String(rows - 1 - (turn % 100)).padStart(5, '0')}`, 'written since');
      const before = call.bytes;
      // The sender must send nothing more until `onDrain` is called.
      await sleep(2);
      expect(call.bytes).toBe(before);
      call.onDrain?.();
      await until(() => call.bytes > before);
      most = Math.max(most, call.bytes - before);
    }
    expect(most).toBeLessThan(call.announced);
    expect(call.answer.kvs.some((kv) => utf8Text(kv.value) === 'written since')).toBe(false);
    expect(call.answer.kvs.length).toBe(rows);
  });

  it('does not block a compaction when the client is slow', async () => {
    const call = await parked();
    const values = call.bytes;
    for (let i = 0; i < 50; i++) await services.put(`k${String(rows - 1 - i).padStart(5, '0')}`, 'written since');
    const done = compacted();
    await until(done);
    expect(call.bytes).toBeGreaterThan(values);
    expect(call.over).toBe(true);
    expect(call.answer.kvs.some((kv) => utf8Text(kv.value) === 'written since')).toBe(false);
  });

  it('stops sending and releases its resources when cancelled', async () => {
    const call = await parked();
    expect(call.connectionLoad.largeReads).toBe(1);
    const before = call.bytes;
    call.cancelled = true;
    call.onCancel?.();
    expect(call.connectionLoad.largeReads).toBe(0);
    await services.put('k00000', 'written since');
    await until(compacted());
    expect(call.bytes).toBe(before);
  });

  it('fails with Unavailable when a snapshot replaces the store', async () => {
    const call = await parked();
    services.member.kv.restore();
    call.onDrain?.();
    await until(() => call.failed !== undefined);
    expect(call.failed?.code, 'clients ask again').toBe(Code.Unavailable);
    expect(call.over).toBe(false);
    expect(call.connectionLoad.largeReads).toBe(0);
  });

  it('sends nothing and releases its resources when it exceeds the size limit', async () => {
    const call = ask(everything, true, 1_500_000);
    await until(() => call.announced > 0);
    expect(call.sent).toEqual([]);
    expect(call.connectionLoad.largeReads).toBe(0);
    await services.put('k00000', 'written since');
    await until(compacted());
  });
});
