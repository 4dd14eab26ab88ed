// Tests that a view shows the metadata buckets as of its creation, while entries are added, changed and deleted.
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type BucketName } from '../../../../src/store/backend.ts';
import { bucketNameToNumber } from '../../../../src/store/bucket-numbers.ts';
import type { LogScan, LogSnapshot } from '../../../../src/store/revlog/recovery/log-scan.ts';
import { LogBackendView, type BucketEntrySource } from '../../../../src/store/revlog/log-view.ts';
import {
  encodeConfStateJson,
  decodeMetaIndex,
  encodeMetaIndex,
  parseConfStateJson,
} from '../../../../src/store/revlog/meta.ts';

const confState = {
  voters: [1n, 2n ** 64n - 1n],
  learners: [3n],
  votersOutgoing: [],
  learnersNext: [4n],
  autoLeave: true,
};
type Entry = [Uint8Array, Uint8Array];

/** A fake backend with only metadata buckets, which returns their entries two at a time. */
class Buckets implements BucketEntrySource {
  consistentIndex = 7;
  consistentTerm = 2;
  confState: BucketEntrySource['confState'] = confState;
  readonly content = new Map<BucketName, Map<string, string>>();
  readonly views: LogBackendView[] = [];

  entries(bucket: BucketName): Entry[] {
    return [...(this.content.get(bucket) ?? [])]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([k, v]) => [Buffer.from(k), Buffer.from(v)]);
  }
  entriesFrom(bucket: BucketName, from: Uint8Array): { entries: Entry[]; next: Uint8Array | undefined } {
    const rest = this.entries(bucket).filter(([k]) => Buffer.compare(k, from) >= 0);
    return { entries: rest.slice(0, 2), next: rest[2]?.[0] };
  }
  set(bucket: BucketName, key: string, value: string | undefined): void {
    const map = this.content.get(bucket) ?? new Map<string, string>();
    this.content.set(bucket, map);
    const former = map.get(key);
    for (const v of this.views)
      v.keepEntry(bucketNameToNumber(bucket), Buffer.from(key), former === undefined ? undefined : Buffer.from(former));
    if (value === undefined) map.delete(key);
    else map.set(key, value);
  }
}

function viewOf(backend: Buckets): {
  view: LogBackendView;
  held: { releases: number; gone: number; wasRead: boolean };
} {
  const held = { releases: 0, gone: 0, wasRead: false };
  const snapshot = {
    expired: false,
    set wasRead(on: boolean) {
      held.wasRead = on;
    },
    release: () => void held.releases++,
  } as unknown as LogSnapshot;
  const view = new LogBackendView(
    backend,
    () => ({}) as LogScan,
    snapshot,
    5,
    () => void held.gone++,
  );
  backend.views.push(view);
  return { view, held };
}
const plain = (list: readonly Entry[]): string[] =>
  list.map(([k, v]) => `${Buffer.from(k).toString()}=${Buffer.from(v).toString('latin1')}`);

function sliced(view: LogBackendView, bucket: BucketName): string[] {
  const out: string[] = [];
  for (let from: Uint8Array | undefined = Buffer.alloc(0); from !== undefined;) {
    const part = view.entriesFrom(bucket, from, 100);
    out.push(...plain(part.entries));
    from = part.next;
  }
  return out;
}

describe('LogBackendView', () => {
  it('returns bucket entries as of its creation, in full or paginated', () => {
    const random = new SeededRandom(2);
    const backend = new Buckets();
    const taken: { view: LogBackendView; expected: Record<string, string[]> }[] = [];
    const buckets = ['auth', 'lease', 'members'] as const;
    for (let i = 0; i < 400; i++) {
      const bucket = buckets[random.u32() % 3] as BucketName;
      backend.set(bucket, `k${random.u32() % 15}`, random.u32() % 3 === 0 ? undefined : String(i));
      if (i % 80 === 30)
        taken.push({
          view: viewOf(backend).view,
          expected: Object.fromEntries(buckets.map((b) => [b, plain(backend.entries(b))])),
        });
    }
    expect(taken).toHaveLength(5);
    for (const { view, expected } of taken)
      for (const bucket of buckets) {
        expect(plain(view.entries(bucket))).toEqual(expected[bucket]);
        expect(sliced(view, bucket)).toEqual(expected[bucket]);
      }
  });

  it('includes the raft position as of its creation in the meta bucket', () => {
    const backend = new Buckets();
    backend.set('meta', 'storageVersion', '3.6.0');
    backend.set('meta', 'a', '1');
    const { view, held } = viewOf(backend);
    backend.set('meta', 'a', '2');
    backend.set('meta', 'term', 'of no account');
    backend.consistentIndex = 9;
    backend.confState = undefined;
    const own = [
      'a=1',
      `confState=${encodeConfStateJson(confState).toString()}`,
      'consistent_index=\0\0\0\0\0\0\0\x07',
      'storageVersion=3.6.0',
      'term=\0\0\0\0\0\0\0\x02',
    ];
    expect(plain(view.entries('meta'))).toEqual(own);
    expect(held.wasRead).toBe(false);
    expect(sliced(view, 'meta')).toEqual(own);
    expect([held.wasRead, view.consistentIndex, view.consistentTerm, view.confState, view.rowCount]).toEqual([
      true,
      7,
      2,
      confState,
      5,
    ]);
    Object.assign(backend, { consistentIndex: 0, consistentTerm: 0 });
    expect(plain(viewOf(backend).view.entries('meta'))).toEqual(['a=2', 'storageVersion=3.6.0']);
  });

  it('is released only once and throws when used afterwards', () => {
    const { view, held } = viewOf(new Buckets());
    view.rows();
    expect(held.wasRead).toBe(true);
    view.release();
    view.release();
    expect(held).toMatchObject({ releases: 1, gone: 1 });
    for (const use of [
      () => view.rows(),
      () => view.entries('auth'),
      () => view.entriesFrom('auth', Buffer.alloc(0), 1),
    ])
      expect(use).toThrow('the view is held');
  });
});

it("ConfState JSON matches etcd's format and preserves 64-bit member IDs", () => {
  const text = '{"voters":[1,18446744073709551615],"learners":[3],"learners_next":[4],"auto_leave":true}';
  expect(encodeConfStateJson(confState).toString()).toBe(text);
  expect(parseConfStateJson(Buffer.from(text))).toEqual(confState);
  expect(
    parseConfStateJson(Buffer.from('{ "voters" : [ 5 , 6 ], "voters_outgoing":[7], "auto_leave" : false }')),
  ).toEqual({
    voters: [5n, 6n],
    learners: [],
    votersOutgoing: [7n],
    learnersNext: [],
    autoLeave: false,
  });
  expect(parseConfStateJson(Buffer.from('{"voters":[]}'))).toMatchObject({ voters: [], autoLeave: false });
  expect([encodeMetaIndex(2 ** 40).toString('hex'), decodeMetaIndex(encodeMetaIndex(2 ** 40))]).toEqual([
    '0000010000000000',
    2 ** 40,
  ]);
});
