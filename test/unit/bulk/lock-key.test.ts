import { expect, it } from 'vitest';
import { utf8Bytes, utf8Text } from '../../../src/base/bytes.ts';
import { classifyLockKey, countLockHolders, parseLeftoverName } from '../../../src/bulk/lock-key.ts';
import { isInQueue } from '../../../src/bulk/locks/inspect-queue.ts';

const id = '694d81417acd4754';
const lease = BigInt(`0x${id}`);
const permit = (limit: string): string => `job/permit-0123456789abcdef${limit}/${id}`;
const [reader, writer] = ['read', 'write'].map((kind) => `job/${kind}/1790000000000000000`);

it.each([
  { key: `job/${id}`, lease, value: '', note: 'lock' },
  { key: `job/${id}`, lease, value: 'host', note: 'maybeLock' },
  { key: `job/${id}`, lease, value: '{"Op":0,"Addr":"h:1"}', note: undefined },
  { key: `job/${id}`, lease: 0n, value: '', note: undefined },
  { key: `job/${lease}`, lease, value: '', note: undefined },
  { key: 'workers/1', lease: 1n, value: '', note: 'maybeLock' },
  { key: 'workers/fff', lease: 0xfffn, value: '', note: 'maybeLock' },
  { key: 'workers/1000', lease: 0x1000n, value: '', note: 'lock' },
])('classifyLockKey gives $note for $key with lease $lease and value $value', ({ key, lease, value, note }) => {
  expect(classifyLockKey({ key: utf8Bytes(key), lease, value: utf8Bytes(value) })).toBe(note);
});

it.each([
  [`job/${id}`, 'job'],
  [permit('2'), 'job'],
  [writer, 'job'],
  ['job/1790000000000', undefined],
  ['job/a45e60c1d2e3', undefined],
  ['job/f94d81417acd4754', undefined],
])('parseLeftoverName reads %s as %s', (key, name) => {
  const found = parseLeftoverName(utf8Bytes(key));
  expect(found && utf8Text(found)).toBe(name);
});

it.each([
  [`job/${id}`, lease, true],
  [`job/${id}`, 0n, true],
  [`job/${id}`, 1n, false],
  [`job/nightly/${id}`, lease, false],
  [`job/nightly/${id}`, 0n, false],
  ['job/42', 0n, false],
])('isInQueue of the lock `job`: %s with lease %s is %s', (key, lease, isOwn) => {
  expect(isInQueue(utf8Bytes('job'), { key: utf8Bytes(key), lease })).toBe(isOwn);
});

it.each([
  [['job/a', 'job/b'], 1],
  [[permit('2'), permit('2'), permit('2')], 2],
  [['job/a', permit('2'), permit('2')], 1],
  [[permit('2'), permit('3'), permit('3')], 2],
  [[permit('a'), permit('2'), permit('a')], 2],
  [[permit('3'), permit('4'), permit('4')], 3],
  [[permit('2'), 'job/a'], 1],
  [[permit('3'), permit('3'), permit('2')], 2],
  [[permit('2'), permit(''), permit('')], 2],
  [[permit('0'), permit('0')], 0],
  [[permit(''), permit('')], 2],
  [[reader, reader, writer, reader], 2],
  [[writer, reader], 1],
])('countLockHolders of %j is %s', (queue, count) => {
  expect(countLockHolders(queue.map((key) => utf8Bytes(key)))).toBe(count);
});
