import { expect, it } from 'vitest';
import { ErrorWithReason, reasonOf } from '../../../src/base/error-with-reason.ts';

const inner = new ErrorWithReason('inner', { reason: 'nameTaken' });

it('ErrorWithReason inherits the reason of its cause, unless it has its own', () => {
  expect(new ErrorWithReason('outer', { cause: inner })).toMatchObject({ reason: 'nameTaken', cause: inner });
  expect(new ErrorWithReason('outer', { cause: inner, reason: 'joinFailed' }).reason).toBe('joinFailed');
});

it("ErrorWithReason ignores the `reason` property of foreign errors, such as OpenSSL's", () => {
  const cause = Object.assign(new Error('x'), { reason: 'no start line' });
  expect(reasonOf(cause)).toBeUndefined();
  expect(new ErrorWithReason('outer', { cause }).reason).toBeUndefined();
});
