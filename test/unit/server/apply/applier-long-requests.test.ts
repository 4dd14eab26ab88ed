// Tests that requests on many keys yield to the event loop, but remain atomic and give the same result.
// @module-tag windows-disk
import { describe, expect, it } from 'vitest';
import { InternalRaftRequest, TxnRequest, TxnResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { emptyBytes, bytesToLatin1 } from '../../../../src/base/bytes.ts';
import type { ApplyResult, RaftRequest } from '../../../../src/api/proposal.ts';
import type { TimeSliceBudget } from '../../../../src/base/slicing/time-slices.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';
import { MiniMember } from './mini-member.ts';

const keys = 500;
const name = (i: number): string => `k${String(i).padStart(4, '0')}`;
const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
const all = { key: bytes('k'), rangeEnd: bytes('l') };
const always: TimeSliceBudget = { isOver: () => true };

/** Creates a member with 500 keys attached to lease 5, plus one key that sorts before them and one after. */
function filled(): MiniMember {
  const m = new MiniMember({ backend: new ModelBackend({ journal: true }) });
  m.apply({ leaseGrant: { ID: 5n, TTL: 600 } });
  m.apply({ put: { key: bytes('a'), value: bytes('first') } });
  for (let i = 0; i < keys; i++) m.apply({ put: { key: bytes(name(i)), value: bytes(`v${i}`), lease: 5n } });
  m.apply({ put: { key: bytes('z'), value: bytes('last') } });
  m.backend.commit(() => {});
  return m;
}

function content(m: MiniMember): { count: number; keys: string } {
  const query = { key: bytes('a'), end: emptyBytes, rev: 0, limit: 0 };
  const rows = m.kv.range({ ...query, countOnly: false });
  expect(m.kv.range({ ...query, countOnly: true }).count).toBe(rows.count);
  expect(m.kv.range({ ...query, limit: 3, countOnly: false }).count).toBe(rows.count);
  return { count: rows.count, keys: rows.kvs.map((kv) => bytesToLatin1(kv)).join() };
}

/** Applies a request in time slices as the ready loop does, and lets the test inspect the state at each pause. */
function applyPausing(
  m: MiniMember,
  request: RaftRequest,
  atPause: () => void,
): { result: ApplyResult; pauses: number } {
  let pauses = 0;
  let result = m.applier.begin(
    InternalRaftRequest.decode(InternalRaftRequest.encode({ ...request, header: { ID: 1n } })),
    always,
  );
  while (result === undefined) {
    m.backend.openEntry();
    pauses++;
    atPause();
    result = m.applier.goOn();
  }
  m.backend.setConsistentIndex(++m.index, 2);
  return { result, pauses };
}

const requests: [string, RaftRequest][] = [
  ['a DeleteRange', { deleteRange: all }],
  ['a DeleteRange with prevKv', { deleteRange: { ...all, prevKv: true } }],
  ['an open-ended DeleteRange', { deleteRange: { key: bytes('k'), rangeEnd: Buffer.of(0) } }],
  ['a LeaseRevoke', { leaseRevoke: { ID: 5n } }],
  [
    'a txn',
    {
      txn: {
        compare: [{ key: all.key, rangeEnd: all.rangeEnd, target: 4, result: 0, lease: 5n }],
        success: [
          { requestPut: { key: bytes('m'), value: bytes('new') } },
          { requestRange: all },
          { requestRange: { ...all, limit: 200 } },
          { requestRange: { ...all, countOnly: true } },
          { requestTxn: { compare: [], success: [{ requestDeleteRange: { ...all, prevKv: true } }], failure: [] } },
          { requestRange: { key: bytes('a'), rangeEnd: Buffer.of(0), sortOrder: 2 } },
        ],
      },
    },
  ],
];

describe.each(requests)('applying %s over many keys', (_, request) => {
  it('yields, stays invisible until complete, and gives the same result as without yielding', () => {
    const whole = filled();
    const expected = whole.apply(request);
    expect(expected.error).toBeUndefined();

    const m = filled();
    const before = content(m);
    const rev = m.kv.currentRev;
    const { result, pauses } = applyPausing(m, request, () => {
      expect(m.kv.currentRev).toBe(rev);
      expect(content(m)).toEqual(before);
    });
    expect(pauses).toBeGreaterThan(5);
    expect(Buffer.concat(result.body).equals(Buffer.concat(expected.body))).toBe(true);
    expect(result.rev).toBe(expected.rev);
    expect(m.kv.currentRev).toBe(rev + 1);
    expect(content(m)).toEqual(content(whole));
    expect(content(m).count).toBeLessThan(keys);
  });

  it('leaves no partial changes after a power failure midway', () => {
    const m = filled();
    const before = content(m);
    let seen = 0;
    applyPausing(m, request, () => {
      m.backend.commit(() => {});
      if (++seen % 4 !== 0) return;
      const after = new MiniMember({ backend: m.backend.crash() });
      expect(content(after)).toEqual(before);
      expect(after.index).toBe(m.index);
    });
    expect(seen).toBeGreaterThan(5);
  });
});

describe('watchers during a large delete', () => {
  /** Watches all keys, and appends the number of events in each delivery to `into`. */
  const watch = (m: MiniMember, into: number[], prevKv = false): (() => void) => {
    const stream = m.kv.watchers.open((d) => {
      into.push(d.events.length);
      for (const e of d.events) {
        expect([e.type, e.modRev]).toEqual(['delete', m.kv.currentRev]);
        expect(e.prevKv !== undefined).toBe(prevKv);
      }
      return true;
    });
    stream.watch({ key: bytes('k'), end: bytes('l'), startRev: 0, filterPut: false, filterDelete: false, prevKv }, 0);
    return () => stream.close();
  };

  it('receive all events as one revision on completion, even if created midway', () => {
    const m = filled();
    const first: number[] = [];
    const second: number[] = [];
    const late: number[] = [];
    const gone: number[] = [];
    watch(m, first);
    watch(m, second, true);
    const close = watch(m, gone);
    let pauses = 0;
    applyPausing(m, { deleteRange: all }, () => {
      expect([first, second]).toEqual([[], []]);
      if (++pauses === 2) watch(m, late, true);
      if (pauses === 4) close();
    });
    m.clock.settle(() => late.length > 0);
    expect([first, second, late, gone]).toEqual([[keys], [keys], [keys], []]);
  });

  it('miss no events when the first watcher is created midway', () => {
    const m = filled();
    const late: number[] = [];
    applyPausing(m, { leaseRevoke: { ID: 5n } }, () => {
      if (m.kv.watchers.watcherCount === 0) watch(m, late);
    });
    m.clock.settle(() => late.length > 0);
    expect(late).toEqual([keys]);
  });
});

it('a read-only txn is served while a large write txn is paused', () => {
  const m = filled();
  const read = { success: [{ requestRange: { key: bytes('a') } }] };
  const answer = (): string =>
    bytesToLatin1(
      TxnResponse.decode(Buffer.concat(m.applier.readTxn(TxnRequest.decode(TxnRequest.encode(read))).body)).responses[0]
        ?.responseRange?.kvs[0]?.value ?? emptyBytes,
    );
  const { result } = applyPausing(m, { txn: { success: [{ requestRange: all }, { requestDeleteRange: all }] } }, () => {
    expect(answer()).toBe('first');
  });
  const [range, deleted] = TxnResponse.decode(Buffer.concat(result.body)).responses;
  expect(range?.responseRange?.kvs).toHaveLength(keys);
  expect(deleted?.responseDeleteRange?.deleted).toBe(keys);
});
