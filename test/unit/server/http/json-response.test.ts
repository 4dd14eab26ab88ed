// Tests sending large JSON gateway responses in chunks, with backpressure, and releasing them when the client
// disconnects.
import { describe, expect, it } from 'vitest';
import { RangeResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { CooperativeScheduler } from '../../../../src/base/slicing/cooperative-scheduler.ts';
import type { HttpResponse } from '../../../../src/wire/http/http.ts';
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

describe('ChunkedJsonWriter.writeLine', () => {
  const piece = 'é'.repeat(64 * 1024);
  /** Converting each piece takes a millisecond. */
  function startLines(...pieceCounts: number[]) {
    const clock = new FakeClock();
    let spentMs = 0;
    const costly = { mono: () => spentMs, defer: (run: () => void) => clock.defer(run) };
    const turns = new CooperativeScheduler(costly);
    const lines = pieceCounts.map((count) => {
      const client = Object.assign(new Client(), {
        room: false,
        announced: [] as number[],
        beginLine: (bytes: number) => client.announced.push(bytes),
      });
      function* format(): Generator<string> {
        for (let i = 0; i < count; i++, spentMs++) yield piece;
        yield '\n';
      }
      const writer = new ChunkedJsonWriter(costly, client, {});
      writer.writeLine({ format, turns }, () => undefined);
      return { client, writer };
    });
    return { clock, lines, spentMs: () => spentMs };
  }

  it('announces the bytes of a long line, and sends it no faster than the client reads', () => {
    const { clock, lines } = startLines(100);
    const [{ client, writer }] = lines;
    while (clock.step());
    expect(client).toMatchObject({ announced: [100 * Buffer.byteLength(piece) + 1], written: { length: 1 } });
    client.room = true;
    client.onDrain();
    while (clock.step());
    expect(client.written.join('') === `${piece.repeat(100)}\n`).toBe(true);
    expect(writer.isBusy).toBe(false);
  });

  it('sends a short line at once', () => {
    expect(startLines(0).lines[0].client).toMatchObject({ announced: [1], written: ['\n'] });
  });

  it("measures in time slices, and a huge line does not hold up another stream's", () => {
    const { clock, lines, spentMs } = startLines(1000, 2);
    while (lines[1].client.written.length === 0) {
      const beforeMs = spentMs();
      clock.turn();
      expect(spentMs() - beforeMs).toBeLessThan(5);
    }
    expect(lines[0].client.announced).toEqual([]);
  });

  it('does not make a line just above one chunk wait until many lines of a megabyte are measured', () => {
    const { clock, lines } = startLines(...Array<number>(20).fill(10), 1);
    while (lines[20].client.written.length === 0) clock.turn();
    expect(lines.filter(({ client }) => client.announced.length > 0)).toHaveLength(1);
  });

  it('stops measuring when the client disconnects', () => {
    const { clock, lines, spentMs } = startLines(1000);
    lines[0].writer.cancel();
    while (clock.step());
    expect(spentMs()).toBeLessThan(5);
    expect(lines[0].client).toMatchObject({ announced: [], written: [] });
  });
});

it('ResponseMemoryBudget is full only above its byte limit', () => {
  const held = new ResponseMemoryBudget(1000);
  held.bytes = 1000;
  expect(held.isFull).toBe(false);
  held.bytes++;
  expect(held.isFull).toBe(true);
});
