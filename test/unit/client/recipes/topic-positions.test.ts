// Tests a Topic subscriber's stored position: where it starts, when it is committed, and resuming after a compaction.
import { beforeEach, describe, expect, it } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { Client } from '../../../../src/client/client.ts';
import { type Message, Topic } from '../../../../src/client/index.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

let script: ScriptedLayer<WatchRequest, WatchResponse>;
let abort: AbortController;
let news: AsyncGenerator<Message, void, void>;
let first: Promise<IteratorResult<Message, void>>;

const b = (text: string): Buffer => Buffer.from(text);
const answer = (message: MessageInit<WatchResponse>): void =>
  script.last.answer(WatchResponse.decode(WatchResponse.encode(message)));
const published = (...revisions: number[]): void =>
  answer({
    header: { revision: revisions.at(-1) },
    events: revisions.map((modRevision) => ({
      kv: { key: b('t/messages/x'), value: b(`at ${modRevision}`), modRevision },
    })),
  });
/** Waits until the given stream is opened, confirms its watch, and returns the watch's start revision. */
async function watched(stream: number): Promise<number | undefined> {
  await expect.poll(() => script.streams.length).toBe(stream);
  answer({ header: { revision: 40 }, created: true });
  return script.last.sent[0]?.createRequest?.startRevision;
}
const written = (revision: number): object => ({ succeeded: true, header: { revision } });

beforeEach(async () => {
  script = new ScriptedLayer();
  abort = new AbortController();
  // The subscriber reads its subscription, and its stored position, revision 5. Its next call claims that position.
  script.answers.push(
    { header: { revision: 9 }, kvs: [{ value: b('{"format":1,"createRevision":2}'), modRevision: 3 }] },
    { header: { revision: 9 }, kvs: [{ value: b('5'), createRevision: 2, modRevision: 6 }] },
    written(10),
  );
  news = new Topic(new Client(script.layer), 't').subscribe('s', { signal: abort.signal });
  first = news.next();
  expect(await watched(1)).toBe(6);
  expect(script.calls.map(({ method }) => method)).toEqual(['Range', 'Range', 'Txn']);
  expect(script.calls[2]?.request).toMatchObject({
    compare: [{ key: b('t/positions/s'), modRevision: 6 }],
    success: [{ requestPut: { key: b('t/positions/s'), value: b('5') } }],
  });
});

describe('a Topic subscriber', () => {
  it('commits its position on next(), and resumes from it after a compaction', async () => {
    published(12);
    expect((await first).value).toMatchObject({ text: 'at 12', revision: 12 });
    // Queue the member's responses to four requests: saving the position, rereading it, listing the messages after it
    // (one is left), and saving the next position.
    script.answers.push(
      written(13),
      { header: { revision: 30 }, kvs: [{ value: b('12'), modRevision: 13 }] },
      { header: { revision: 30 }, kvs: [{ value: b('kept'), modRevision: 20 }] },
      written(31),
    );
    const second = news.next();
    await expect.poll(() => script.calls.length).toBe(4);
    expect(script.calls[3]?.request).toMatchObject({
      compare: [{ modRevision: 10 }],
      success: [{ requestPut: { value: b('12') } }],
    });
    await new Promise((resolve) => setImmediate(resolve));
    answer({ canceled: true, compactRevision: 25 });
    expect((await second).value).toMatchObject({ text: 'kept', revision: 20 });
    expect(script.calls[5]?.request).toMatchObject({ minModRevision: 13, sortOrder: 1, sortTarget: 3 });
    const third = news.next();
    // The new watch starts after revision 30, at which the retained messages were read.
    expect(await watched(2)).toBe(31);
    expect(script.calls[6]?.request).toMatchObject({
      compare: [{ modRevision: 13 }],
      success: [{ requestPut: { value: b('20') } }],
    });
    published(33);
    expect((await third).value).toMatchObject({ text: 'at 33' });
    await news.return();
  });

  it('yields no buffered messages after its signal is aborted', async () => {
    published(12, 13);
    expect((await first).value).toMatchObject({ revision: 12 });
    script.answers.push(written(14));
    abort.abort();
    expect(await news.next()).toEqual({ done: true, value: undefined });
  });
});

it('Topic.subscribe rejects an empty or non-string subscriber name', () => {
  const topic = new Topic(new Client(script.layer), 't');
  for (const name of ['', undefined, 5]) expect(() => topic.subscribe(name as string)).toThrow(TypeError);
  return news.return();
});
