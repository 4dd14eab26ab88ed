// Tests when an unreadable range of the log may have held a change of users, and which revisions it may have held.
import { expect, it } from 'vitest';
import type { BucketName } from '../../../../../src/store/backend.ts';
import { bucketNameToNumber } from '../../../../../src/store/bucket-numbers.ts';
import { encodeBucketChange } from '../../../../../src/store/revlog/format.ts';
import { LogLosses } from '../../../../../src/store/revlog/recovery/log-losses.ts';

const before = { consistentIndex: 10, lastMain: 5 };
const zeros = Buffer.alloc(4096);

function afterLosing(bytes: Buffer, next = { consistentIndex: 14, lastMain: 8 }): LogLosses {
  const losses = new LogLosses();
  losses.lost(bytes);
  losses.commit(before, next);
  return losses;
}

it.each<[BucketName, boolean]>([
  ['authUsers', true],
  ['auth', true],
  ['lease', false],
])('LogLosses recognizes a change of %s, whichever bit of it is flipped', (bucket, isAuth) => {
  const record = encodeBucketChange(bucketNameToNumber(bucket), Buffer.from('key'), Buffer.from('value'));
  for (let at = 0; at < record.length; at++) {
    const flipped = Buffer.from(record);
    flipped[at] = (flipped[at] as number) ^ (1 << (at % 8));
    expect(afterLosing(flipped), `byte ${at}`).toMatchObject({ mayLackAuthChange: isAuth, revisionMax: 0 });
  }
});

it('LogLosses rules out a change of users only if every entry between two commits made a revision', () => {
  expect(afterLosing(zeros)).toMatchObject({ mayLackAuthChange: true, revisionMax: 8 });
  const keysOnly = afterLosing(zeros, { consistentIndex: 14, lastMain: 9 });
  expect(keysOnly).toMatchObject({ mayLackAuthChange: false, revisionMax: 9 });
});

it('LogLosses trusts users again after an image that began after the loss', () => {
  const losses = afterLosing(zeros);
  losses.image({ first: false, last: true });
  expect(losses.mayLackAuthChange).toBe(true);
  losses.image({ first: true, last: true });
  expect(losses.mayLackAuthChange).toBe(false);
});
