// Tests the history checker with valid histories, and with histories that each contain one violation.
import { describe, expect, it } from 'vitest';
import { checkHistory, type Operation, type Revision } from './checker.ts';

const log: Revision[] = [
  { revision: 2, events: [{ key: 'a', value: 'v1', createRevision: 2, version: 1 }] },
  { revision: 3, events: [{ key: 'b', value: 'v2', createRevision: 3, version: 1 }] },
  { revision: 4, events: [{ key: 'a', value: 'v3', createRevision: 2, version: 2 }] },
  { revision: 5, events: [{ key: 'b', value: undefined, createRevision: 0, version: 0 }] },
];
const put = (
  key: string,
  value: string,
  revision: number,
  began: number,
  more: Partial<Operation> = {},
): Operation => ({
  kind: 'write',
  changes: [{ key, value }],
  outcome: 'ok',
  revision,
  began,
  ended: began + 1,
  ...more,
});
const remove = (key: string, revision: number, began: number, more: Partial<Operation> = {}): Operation => ({
  ...put(key, '', revision, began),
  changes: [{ key, value: undefined }],
  deleted: true,
  ...more,
});
const get = (
  key: string,
  revision: number,
  began: number,
  pairs: Operation['pairs'],
  more: Partial<Operation> = {},
): Operation => ({
  kind: 'read',
  changes: [],
  range: { key, end: undefined },
  outcome: 'ok',
  revision,
  began,
  ended: began + 1,
  ...(pairs === undefined ? {} : { pairs }),
  ...more,
});
const a3 = { key: 'a', value: 'v3', createRevision: 2, modRevision: 4, version: 2 };
const a1 = { key: 'a', value: 'v1', createRevision: 2, modRevision: 2, version: 1 };
/** Four valid operations, at times 10, 20, 30 and 40. */
const validHistory = (): Operation[] => [
  put('a', 'v1', 2, 10),
  put('b', 'v2', 3, 20),
  put('a', 'v3', 4, 30),
  remove('b', 5, 40),
];
const others = (...more: Operation[]): Operation[] => [...validHistory(), ...more];
const without = (i: number, ...more: Operation[]): Operation[] =>
  [...validHistory().filter((_, n) => n !== i), ...more].sort((x, y) => x.began - y.began);

describe('history checker on valid histories', () => {
  it.each<[string, Operation[], Revision[]?]>([
    ['acknowledged writes that match the log', validHistory()],
    [
      'reads that match the state at their revision',
      others(get('a', 4, 41, [a3]), get('b', 5, 50, []), get('b', 5, 50, [])),
    ],
    ['a read concurrent with a write', others(get('a', 3, 29.5, [a1]))],
    ['a stale serializable read', others(get('a', 2, 60, [a1], { kind: 'serializable' }))],
    [
      'an unacknowledged write that was applied later',
      without(2, put('a', 'v3', 0, 5, { outcome: 'unknown', ended: Infinity })),
    ],
    [
      'an unacknowledged write that was never applied',
      others(put('a', 'v9', 0, 5, { outcome: 'unknown', ended: Infinity })),
    ],
    ['an unacknowledged delete', without(3, remove('b', 0, 5, { outcome: 'unknown', ended: Infinity }))],
    ['a delete of a missing key', others(remove('c', 5, 60, { deleted: false }))],
    [
      'writes by clients outside the history',
      validHistory(),
      [...log, { revision: 6, events: [{ key: 'other', value: 'x', createRevision: 6, version: 1 }] }],
    ],
    [
      'a txn whose comparison succeeded',
      without(2, put('a', 'v3', 4, 30, { kind: 'cas', expects: { key: 'a', modRevision: 2 }, succeeded: true })),
    ],
    [
      'a txn whose comparison failed',
      others(put('a', 'v9', 5, 60, { kind: 'cas', expects: { key: 'a', modRevision: 2 }, succeeded: false })),
    ],
  ])('accepts %s', (_name, operations, there = log) => {
    expect(checkHistory(operations, there, (key) => key === 'other')).toEqual([]);
  });
});

describe('history checker on invalid histories', () => {
  it.each<[string, RegExp, Operation[], Revision[]?]>([
    [
      'an acknowledged write that is lost',
      /of "c" .* is not in the log at its revision, but nowhere/,
      others(put('c', 'v9', 6, 60)),
    ],
    [
      'a write applied at another revision than acknowledged',
      /of "a" .* is not in the log at its revision, but at 4/,
      without(2, put('a', 'v3', 5, 30)),
    ],
    [
      'a rejected write that was applied',
      /of "a" .* was not done and is in the log at 4/,
      without(2, put('a', 'v3', 0, 30, { outcome: 'refused' })),
    ],
    ['a change that nobody asked for', /nobody asked for revision 4/, without(2)],
    ['a delete that nobody asked for', /nobody asked for revision 5/, without(3)],
    [
      'a write done twice',
      /the value v3 was written at 4 and 6/,
      validHistory(),
      [...log, { revision: 6, events: [{ key: 'a', value: 'v3', createRevision: 2, version: 3 }] }],
    ],
    ['a stale read', /is stale: 5 had been told before it began/, others(get('a', 2, 60, [a1]))],
    ['a read of a state that never existed', /read .*"v1".* where there was .*"v3"/, others(get('a', 5, 60, [a1]))],
    ['a read that misses a key', /read \[\] where there was .*"v3"/, others(get('a', 5, 60, []))],
    [
      'a write ordered before one that was acknowledged earlier',
      /value v1.* took place at 2, after 3 had been told/,
      [put('b', 'v2', 3, 10), put('a', 'v1', 2, 20), put('a', 'v3', 4, 30), remove('b', 5, 40)],
    ],
    [
      'an unacknowledged write applied before it was sent',
      /unknown, value v1.* took place at 2, after 4 had been told/,
      without(0, put('a', 'v1', 0, 35, { outcome: 'unknown', ended: Infinity })),
    ],
    [
      'a write that was read before it was asked for',
      /took place at 3, after 4 had been told/,
      others(get('a', 4, 15, [a3])),
    ],
    [
      'a txn that succeeded despite a false comparison',
      /expected a of 3, met 2 and succeeded/,
      without(2, put('a', 'v3', 4, 30, { kind: 'cas', expects: { key: 'a', modRevision: 3 }, succeeded: true })),
    ],
    [
      'a txn that failed despite a true comparison',
      /expected a of 4, met 4 and failed/,
      others(put('a', 'v9', 5, 60, { kind: 'cas', expects: { key: 'a', modRevision: 4 }, succeeded: false })),
    ],
    [
      'a partly applied transaction',
      /was done in parts/,
      without(1, {
        ...put('b', 'v2', 3, 20),
        changes: [
          { key: 'b', value: 'v2' },
          { key: 'c', value: 'v9' },
        ],
      }),
    ],
    ['a gap in the revisions', /the log goes from 2 to 4/, validHistory(), log.filter((r) => r.revision !== 3)],
    [
      'a wrong version',
      /has create revision 2 and version 1, not 2 and 2/,
      validHistory(),
      log.map((r) => (r.revision === 4 ? { ...r, events: r.events.map((e) => ({ ...e, version: 1 })) } : r)),
    ],
    [
      'a revision that is not in the log',
      /has a revision that is not in the log, which ends at 5/,
      others(get('a', 9, 60, [a3])),
    ],
  ])('detects %s', (_name, rule, operations, there = log) => {
    // Check only the first violation, since it may cause further ones.
    expect(checkHistory(operations, there, (key) => key === 'other')[0]).toMatch(rule);
  });
});
