// Tests mapping the store's revision errors to etcd's statuses. Any other error is rethrown.
import { expect, it } from 'vitest';
import { errors } from '../../../../src/api/status.ts';
import { revisionErrorStatus, readErrorStatusOrThrow } from '../../../../src/server/txn/revision-status.ts';

it.each([
  ['compacted', errors.compacted],
  ['future-revision', errors.futureRev],
  ['damaged-row', errors.damagedRow],
] as const)('revisionErrorStatus maps the store error %s to its gRPC status', (code, status) => {
  expect(revisionErrorStatus({ code } as never)).toBe(status);
  expect(readErrorStatusOrThrow(Object.assign(new Error('x'), { code }))).toBe(status);
});

it.each([
  new Error('a fault'),
  Object.assign(new Error('no such file'), { code: 'ENOENT' }),
  Object.assign(new Error('x'), { code: 'toString' }),
  undefined,
])('readErrorStatusOrThrow rethrows an unrelated error: %s', (error) => {
  let thrown: unknown = 'nothing';
  try {
    readErrorStatusOrThrow(error);
  } catch (e) {
    thrown = e;
  }
  expect(thrown).toBe(error);
});
