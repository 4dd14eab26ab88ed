// Tests formatting requests for the log, which shows their structure and sizes but not their values.
import { expect, it } from 'vitest';
import { InternalRaftRequest, RequestOp } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { formatRequestKeys, formatRequestForLog } from '../../../../src/server/txn/request-text.ts';

const header = { ID: 7n, username: '', authRevision: 0 };
const text = (r: MessageInit<InternalRaftRequest>): string =>
  formatRequestForLog(InternalRaftRequest.decode(InternalRaftRequest.encode({ header, ...r } as never)));
const key = utf8Bytes('secret');

it.each([
  [{ put: { key, value: utf8Bytes('v') } }, 'header:<ID:7> put:<key_size:6 value_size:1 >'],
  [{ put: { key, value: utf8Bytes('v'), lease: 5n } }, 'header:<ID:7> put:<key_size:6 value_size:1 lease:5 >'],
  [{ header: { ...header, username: 'a' }, put: { key } }, 'header:<ID:7 username:"a"> put:<key_size:6 value_size:0 >'],
  [{ deleteRange: { key, rangeEnd: utf8Bytes('x') } }, 'header:{ID:7}  delete_range:{key_size:6 range_end_size:1}'],
  [
    {
      range: {
        key,
        rangeEnd: utf8Bytes('x'),
        limit: 5,
        revision: 4,
        serializable: true,
        keysOnly: true,
        countOnly: true,
      },
    },
    'header:{ID:7}  range:{key_size:6 range_end_size:1 limit:5 revision:4 serializable:true keys_only:true count_only:true}',
  ],
  [{ range: { key } }, 'header:{ID:7}  range:{key_size:6}'],
  [{ compaction: { revision: 3 } }, 'header:{ID:7}  compaction:{revision:3}'],
  [{ compaction: { revision: 3, physical: true } }, 'header:{ID:7}  compaction:{revision:3 physical:true}'],
  [{ leaseGrant: { TTL: 50, ID: 9n } }, 'header:{ID:7}  lease_grant:{TTL:50 ID:9}'],
  [{ leaseRevoke: { ID: 9n } }, 'header:{ID:7}  lease_revoke:{ID:9}'],
  [{ clusterVersionSet: { ver: '3.7.0' } }, 'header:{ID:7}  cluster_version_set:{}'],
  [
    {
      txn: {
        compare: [{ key }],
        success: [{ requestPut: { key } }, { requestRange: { key } }],
        failure: [{ requestDeleteRange: { key } }, { requestTxn: {} }],
      },
    },
    'header:<ID:7> txn:<compare:1 success:<request_put:<key_size:6 value_size:0 > request_range:{key_size:6}> failure:<request_delete_range:{key_size:6} request_txn:{}>>',
  ],
] as [MessageInit<InternalRaftRequest>, string][])(
  'formatRequestForLog shows structure and sizes but no content for %o',
  (request, expected) => {
    expect(text(request)).toBe(expected);
  },
);

it('formatRequestForLog abbreviates a txn of 128 operations', () => {
  const line = text({ txn: { success: Array.from({ length: 128 }, () => ({ requestPut: { key } })) } } as never);
  expect(line.length).toBeLessThan(1500);
  expect(line).toContain('and 112 more');
});

it('formatRequestForLog formats a legacy entry that has an ID but no header or body', () => {
  expect(formatRequestForLog(InternalRaftRequest.decode(InternalRaftRequest.encode({ ID: 9n })))).toBe(
    'header:{ID:9}  empty:{}',
  );
});

it('formatRequestForLog lists all operations of a txn that has 16', () => {
  const line = text({ txn: { success: Array.from({ length: 16 }, () => ({ requestPut: { key } })) } } as never);
  expect(line.match(/request_put/g)).toHaveLength(16);
  expect(line).not.toContain('more');
});

it('formatRequestKeys lists each key once, truncated to 256 bytes', () => {
  const key = utf8Bytes('a');
  const op = (more: object): RequestOp => ({ ...RequestOp.create(), ...more });
  expect(formatRequestKeys({ key, value: key })).toEqual(['a']);
  expect(formatRequestKeys({ key, rangeEnd: utf8Bytes('b') })).toEqual(['[a, b)']);
  expect(formatRequestKeys({ key, rangeEnd: Uint8Array.of(0) })).toEqual(['[a, ∞)']);
  expect(formatRequestKeys({ key: utf8Bytes('x'.repeat(300)) })).toEqual([`${'x'.repeat(256)}…`]);
  const success = [
    op({ requestPut: { key } }),
    op({ requestRange: { key } }),
    op({ requestTxn: { success: [op({ requestPut: { key: utf8Bytes('c') } })] } }),
  ];
  expect(
    formatRequestKeys({ compare: [], success, failure: [op({ requestDeleteRange: { key: utf8Bytes('d') } })] }),
  ).toEqual(['a', 'c', 'd']);
  expect(formatRequestKeys({})).toEqual([]);
});
