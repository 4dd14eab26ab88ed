/**
 * The numbers of the small buckets on disk, in the log and in the index. They never change, and a
 * new bucket gets the next free number. A commit record has space for nine buckets, so a tenth one
 * requires a new log format (`revlog/format.ts`).
 */
import { invariant } from '../base/invariant.ts';
import type { BucketName } from './backend.ts';

const numbers = {
  alarm: 0,
  auth: 1,
  authRoles: 2,
  authUsers: 3,
  cluster: 4,
  lease: 5,
  members: 6,
  members_removed: 7,
  meta: 8,
} as const satisfies Record<BucketName, number>;

const names = new Map<number, BucketName>(
  Object.entries(numbers).map(([name, number]) => [number, name as BucketName]),
);

export function bucketNameToNumber(bucket: BucketName): number {
  const number = numbers[bucket] as number | undefined;
  invariant(number !== undefined, 'the bucket is known', { bucket });
  return number;
}

export function bucketNumberToName(number: number): BucketName {
  const name = names.get(number);
  invariant(name !== undefined, 'the bucket number is known', { number });
  return name;
}
