import { expect, it } from 'vitest';
import { KV } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import { emptyBytes, utf8Bytes, utf8Text } from '../../../../src/base/bytes.ts';
import { DenialTable } from '../../../../src/server/observe/denial-table.ts';

const auth = { enabled: true, revision: 1, findOwnRoles: () => new Map(), checkRange: () => errors.permissionDenied };

function startTable() {
  const time = { nowMs: 0 };
  const table = new DenialTable({ mono: () => time.nowMs });
  const deny = (key: string, user = 'u') =>
    table.record(user, KV.range, [{ key: utf8Bytes(key), rangeEnd: emptyBytes, write: false }]);
  return { time, deny, report: () => table.report(auth as never).map((d) => ({ ...d, key: utf8Text(d.key) })) };
}

it('DenialTable keeps the last 100 distinct denials, and counts repetitions', () => {
  const { deny, report } = startTable();
  for (let i = 0; i < 500; i++) for (const key of [`k${i}`, 'again']) deny(key);
  expect(report()).toHaveLength(100);
  expect(report()[0]).toMatchObject({ key: 'again', count: 500 });
  expect(report()[99]).toMatchObject({ key: 'k401', count: 1 });
});

it('DenialTable forgets a denial an hour after its last occurrence', () => {
  const { time, deny, report } = startTable();
  deny('old');
  time.nowMs = 1;
  deny('new');
  time.nowMs = 3_600_000;
  expect(report()).toMatchObject([{ key: 'new', ageMs: 3_599_999 }]);
});

it('DenialTable truncates long keys and names', () => {
  const { deny, report } = startTable();
  deny('k'.repeat(5000), 'u'.repeat(5000));
  expect(report()).toMatchObject([{ key: 'k'.repeat(256), user: `${'u'.repeat(120)}…`, nameTruncated: true }]);
});

it('DenialTable ignores the probe of `endpoint health`', () => {
  const { deny, report } = startTable();
  deny('health');
  expect(report()).toEqual([]);
});
