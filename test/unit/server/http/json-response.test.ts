// Tests sending large JSON gateway responses in chunks, with backpressure, and releasing them when the client
// disconnects.
import { expect, it } from 'vitest';
import { RangeResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import type { HttpResponse } from '../../../../src/wire/http.ts';
import { encodedToJsonChunks } from '../../../../src/server/http/encoded-json.ts';
import { ResponseMemoryBudget, ChunkedJsonWriter } from '../../../../src/server/http/json-response.ts';
import { messageToJson } from '../../../../src/server/http/proto-json.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const list = (rows: number): RangeResponse =>
  RangeResponse.decode(
    RangeResponse.encode({
      header: { clusterId: 5n, memberId: 7n, revision: 9, raftTerm: 2 },
      kvs: Array.from({ length: rows }, (_, i) => ({
        key: Buffer.from(`k${i}`),
        value: Buffer.alloc(1000, i),
        modRevision: i + 2,
      })),
      count: rows,
    }),
  );

class Client {
  readonly written: string[] = [];
  last: string | undefined;
  room = true;
  onDrain: (() => void) | undefined;
  head(): void {}
  write(text: string): boolean {
    this.written.push(text);
    return this.room;
  }
  /** @param text  the final chunk of the response */
  close(text: string): void {
    this.last = text;
  }
}

function answer(client: Client, clock: FakeClock, reply: RangeResponse) {
  let over = 0;
  const response = Object.assign(client, { end: (text: string) => client.close(text) }) as unknown as HttpResponse;
  const sending = new ChunkedJsonWriter(clock, response, {});
  sending.write(encodedToJsonChunks(RangeResponse, [RangeResponse.encode(reply)]), true, () => over++);
  return { sending, isOver: () => over === 1 };
}

it('ChunkedJsonWriter lets the event loop turn after a drain, which a fast client reports at once', () => {
  const client = Object.assign(new Client(), { room: false });
  const clock = new FakeClock();
  answer(client, clock, list(500));
  client.onDrain();
  expect(client.written).toHaveLength(1);
  clock.turn();
  expect(client.written).toHaveLength(2);
});

it('ChunkedJsonWriter sends a short response in a single write', () => {
  const client = new Client();
  const reply = list(2);
  const { isOver } = answer(client, new FakeClock(), reply);
  expect([client.written, client.last, isOver()]).toEqual([
    [],
    messageToJson('etcdserverpb.RangeResponse', reply),
    true,
  ]);
});

it('ChunkedJsonWriter waits for a slow client and stops if it disconnects', () => {
  const reply = list(500);
  for (const leaves of [false, true]) {
    const client = new Client();
    const clock = new FakeClock();
    client.room = false;
    const { sending, isOver } = answer(client, clock, reply);
    while (clock.step());
    expect([client.written.length, isOver()]).toEqual([1, false]);
    if (leaves) sending.cancel();
    client.room = true;
    client.onDrain?.();
    while (clock.step());
    expect(isOver()).toBe(true);
    if (leaves) expect([client.written.length, client.last]).toEqual([1, undefined]);
    else expect(client.written.join('') + String(client.last)).toBe(messageToJson('etcdserverpb.RangeResponse', reply));
  }
});

it('ResponseMemoryBudget is full only above its byte limit', () => {
  const held = new ResponseMemoryBudget(1000);
  held.bytes = 1000;
  expect(held.isFull).toBe(false);
  held.bytes++;
  expect(held.isFull).toBe(true);
});
