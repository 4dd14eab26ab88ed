import { expect, it } from 'vitest';
import { guardDisk } from '../../../../src/server/start/guarded-disk.ts';

it.each([
  { urgent: true, code: undefined },
  { urgent: false, code: 'ESTALE' },
  { urgent: undefined, code: 'ESTALE' },
])("guardDisk refuses a thread's removal unless it is the WAL's (urgent: $urgent)", ({ urgent, code }) => {
  const disk = { thread: () => ({ submit: (_ops, done) => done(undefined, 0) }) };
  const guarded = guardDisk(disk, { mayChange: () => false, mayRead: () => false });
  const codes: unknown[] = [];
  guarded.thread('name', urgent).submit([{ kind: 'unlink', path: 'file' }], (error) => codes.push(error?.code));
  expect(codes).toEqual([code]);
});
