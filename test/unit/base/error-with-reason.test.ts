import { expect, it } from 'vitest';
import { ErrorWithReason, reasonOf } from '../../../src/base/error-with-reason.ts';

const inner = new ErrorWithReason('inner', { reason: 'nameTaken' });

it('takes the reason of its cause, unless it has its own', () => {
  expect(new ErrorWithReason('outer', { cause: inner })).toMatchObject({ reason: 'nameTaken', cause: inner });
  expect(new ErrorWithReason('outer', { cause: inner, reason: 'joinFailed' }).reason).toBe('joinFailed');
});

it('ignores the `reason` of other errors, which is a sentence in those of OpenSSL', () => {
  const cause = Object.assign(new Error('x'), { reason: 'no start line' });
  expect(reasonOf(cause)).toBeUndefined();
  expect(new ErrorWithReason('outer', { cause }).reason).toBeUndefined();
});
