import { beforeEach, expect, it, vi } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { open, settle } from './harness.ts';

const [role, other] = [Buffer.from('role'), Buffer.from('other')];
let clock: FakeClock;
let disk: MemoryDisk;
let backend: LogBackend;
const putLazily = (value: string, key = role) => backend.putLazily('authRoles', key, () => Buffer.from(value));
const text = (entries: Iterable<Uint8Array[]>) =>
  [...entries].map((entry) => entry.map((b) => Buffer.from(b)).join('='));

beforeEach(() => {
  clock = new FakeClock();
  disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  backend = open(disk, clock);
});

it('putLazily encodes only the last of a series of values, and the next commit contains it', async () => {
  const encode = vi.fn((value: number) => Buffer.from(String(value)));
  for (let i = 0; i < 10; i++) {
    backend.putLazily('authRoles', role, () => encode(i));
    backend.put('auth', other, Buffer.of(i));
  }
  await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  expect(encode.mock.calls).toEqual([[9]]);
  backend.abandon();
  expect(text(open(disk, clock).entries('authRoles'))).toEqual(['role=9']);
});

it('every read of the bucket sees the value of putLazily', () => {
  putLazily('1');
  expect(text([[role, backend.get('authRoles', role)]])).toEqual(['role=1']);
  putLazily('2');
  putLazily('3', other);
  expect(text(backend.entries('authRoles'))).toEqual(['other=3', 'role=2']);
  putLazily('4');
  expect(text(backend.entriesFrom('authRoles', role, 100).entries)).toEqual(['role=4']);
});

it('a later put or delete overrides putLazily', () => {
  putLazily('1');
  backend.put('authRoles', role, Buffer.from('2'));
  putLazily('3', other);
  backend.delete('authRoles', other);
  expect(text(backend.entries('authRoles'))).toEqual(['role=2']);
});

it('a view contains the value of an earlier putLazily, and not that of a later one', () => {
  putLazily('1');
  const view = backend.view();
  putLazily('2');
  expect(text(view.entries('authRoles'))).toEqual(['role=1']);
  view.release();
});
