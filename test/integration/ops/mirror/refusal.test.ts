// Tests whether the mirror refuses to sync in cases where normal changes and data loss look alike.
import { expect, it } from 'vitest';
import { decideRefusal, type Effect, type MirrorFacts } from '../../../../src/ops/mirror/refusal.ts';

const none = { created: 0, changed: 0, deleted: 0, unchanged: 0, advanced: 0, reverted: 0, unmirrored: 0 };
const firstRun = {
  isPromoted: false,
  isReversed: false,
  copyOf: 'nothing',
  isContinued: false,
  isForced: false,
  deletesMax: Infinity,
} as const;

it.each<[string, string | undefined, Partial<Effect>, Partial<MirrorFacts>?]>([
  [
    'a queue that was drained during an outage',
    'mirrorEmptySource',
    { deleted: 3 },
    { copyOf: 'source', isContinued: true },
  ],
  ['a busy prefix without a marker lease or history', 'mirrorSourceReset', { changed: 3 }, { copyOf: 'source' }],
  [
    'a restored source that has half of the keys',
    'mirrorSourceReset',
    { deleted: 5, unchanged: 5 },
    { copyOf: 'source' },
  ],
  ['a seeded standby whose keys were all replaced and compacted', 'mirrorNotACopy', { created: 9, deleted: 9 }],
  ['a first run with one unrelated key on each side', 'mirrorNotACopy', { created: 1, deleted: 1 }],
  ['a first run over four unrelated keys', 'mirrorNotACopy', { created: 500, deleted: 4 }],
  ['a first run over three unrelated keys', undefined, { created: 500, deleted: 3 }],
  ['a first run over three other values', undefined, { changed: 3 }],
  ['a seeded standby after a smoke test', undefined, { unchanged: 9, changed: 1, reverted: 1, deleted: 2 }],
  ['a seeded standby if both sides have changed', undefined, { unchanged: 9, changed: 5, reverted: 4, advanced: 1 }],
  ['a seeded standby if only it has changed', 'mirrorNotACopy', { unchanged: 9, changed: 4, reverted: 4 }],
  ['a first run over three newer values', 'mirrorNotACopy', { changed: 3, reverted: 3 }],
])('the refusal for %s is %s', (_, refusal, effect, facts = {}) => {
  expect(decideRefusal({ ...none, ...effect }, { ...firstRun, ...facts })).toBe(refusal);
});
