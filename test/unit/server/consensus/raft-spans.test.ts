// Tests the raft, WAL and apply spans of a traced write, and that no tracking state is left afterwards.
import { beforeEach, expect, it } from 'vitest';
import type { TraceSpan } from '../../../../src/base/trace.ts';
import type { Entry } from '../../../../src/raft/types.ts';
import { RaftTraceSpans } from '../../../../src/server/consensus/raft-spans.ts';

let reported: string[];
let spans: RaftTraceSpans;
const work: TraceSpan = {
  child: (name, attributes, startMs) => {
    reported.push(`${name} ${JSON.stringify(attributes ?? {})}${startMs === undefined ? '' : ` from ${startMs}`}`);
    return { ...work, end: (endMs) => void reported.push(`${name} ends${endMs === undefined ? '' : ` at ${endMs}`}`) };
  },
  event: (name) => void reported.push(name),
  end: () => undefined,
};
const entry = (data: string): Entry => ({ Type: 0, Term: 1, Index: 7, Data: Buffer.from(data) });
const take = (): string[] => reported.splice(0);

beforeEach(() => {
  reported = [];
  spans = new RaftTraceSpans();
});

it('RaftTraceSpans records raft, WAL and apply spans for a write', () => {
  expect(spans.idle).toBe(true);
  const [one, other] = [entry('one'), entry('other')];
  spans.proposed(one.Data, work);
  expect([spans.idle, take()]).toEqual([false, ['Send raft proposal', 'raft {}']]);
  expect(spans.saving([other])).toBeUndefined();
  const saved = spans.saving([other, entry('one')]);
  expect(take()).toEqual(['wal {"entries":2}']);
  saved?.();
  spans.committed([other, one], 20);
  expect(take()).toEqual(['wal ends', 'raft ends at 20']);
  spans.applied(one.Data, work, 15, 30, 7);
  expect([spans.idle, take()]).toEqual([
    true,
    ['apply {"index":7} from 20', 'apply ends at 30', 'Receive raft result'],
  ]);
});

it('RaftTraceSpans starts the apply span no earlier than the commit of a tracked write', () => {
  const { Data } = entry('one');
  spans.proposed(Data, work);
  spans.committed([entry('one')], 10);
  take();
  for (let i = 0; i < 2; i++) {
    spans.applied(Data, work, i, 30, 7);
    expect(take()[0]).toBe(`apply {"index":7} from ${i === 0 ? 10 : 1}`);
  }
});

it('RaftTraceSpans stops tracking a dropped proposal', () => {
  const { Data } = entry('one');
  spans.proposed(Data, work);
  spans.dropped(Data);
  expect(spans.idle).toBe(true);
});

it('RaftTraceSpans identifies an entry by its length and its last 48 bytes', () => {
  const tail = 'x'.repeat(48);
  spans.proposed(entry(`ab${tail}`).Data, work);
  const found = (data: string): boolean => spans.saving([entry(data)]) !== undefined;
  expect([`cd${tail}`, `b${tail}`, `abc${tail}`, `ab${tail.slice(1)}y`, `aby${tail.slice(1)}`].map(found)).toEqual([
    true,
    false,
    false,
    false,
    false,
  ]);
});

it('RaftTraceSpans tracks at most 4096 writes at a time', () => {
  for (let i = 0; i < 4097; i++) spans.proposed(entry(`${i}`).Data, work);
  expect(take().filter((line) => line.startsWith('raft'))).toHaveLength(4096);
});
