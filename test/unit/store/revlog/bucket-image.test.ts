// Tests bucket images: the copies of users, members and leases that are written to each new segment, so that older
// segments can drop them. A large image spans several segments, which are all needed until a newer image is complete.
import { expect, it } from 'vitest';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import type { Backend } from '../../../../src/store/backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle } from './harness.ts';

const dir = '/data/snap/db';
const sizes = { segmentBytes: 4096, verify: false };
const buckets = ['authUsers', 'lease', 'members'] as const;
const bytes = (text: string): Buffer => Buffer.from(text);
const content = (backend: Backend): string[] =>
  buckets.flatMap((b) => backend.entries(b).map(([key, value]) => `${b} ${String(key)} ${crc32c(0, value)}`));
const segments = (disk: MemoryDisk): string[] => disk.list(dir).filter((name) => name.endsWith('.seg'));

/** Returns the content recovered from the segments alone, as after a crash that lost the index. */
function fromSegments(disk: MemoryDisk, clock: FakeClock): string[] {
  const copy = new MemoryDisk(clock);
  copy.mkdir(dir, 0o700);
  for (const name of segments(disk)) {
    const from = disk.open(`${dir}/${name}`, { write: false });
    const all = Buffer.alloc(from.size());
    from.read(all, 0);
    copy.open(`${dir}/${name}`, { write: true, create: true }).write(all, 0);
  }
  const backend = open(copy, clock, sizes);
  const found = content(backend);
  backend.abandon();
  return found;
}

it('bucket data spanning several segments stays recoverable while they are rewritten', async () => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, sizes);
  let index = 0;
  // Each commit overwrites and compacts this key, so that every segment but the last has space to reclaim.
  const key = bytes('hot');
  const commit = async (): Promise<void> => {
    // Change the first users in every commit, so that recovering from an older copy of the bucket would give stale
    // values.
    for (let i = 0; i < 120; i += 9)
      backend.put('authUsers', bytes(String(i).padStart(4, '0')), Buffer.alloc(3800, index));
    const old = backend.latest(key);
    const main = ++index + 1;
    backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(4200), 0n), lease: 0n });
    if (old !== undefined) backend.kill(key, old);
    backend.setConsistentIndex(index, 1);
    await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  };
  for (let i = 0; i < 120; i++) {
    backend.put(
      i % 9 === 0 ? 'authUsers' : i % 2 === 0 ? 'lease' : 'members',
      bytes(String(i).padStart(4, '0')),
      Buffer.alloc(3800, i),
    );
    if (i % 9 === 8) await commit();
  }
  let names = '';
  let looks = 0;
  const idle = async (until: () => boolean): Promise<void> => {
    const expected = content(backend);
    // Allow a few idle clock steps, since pending promises may schedule more work.
    for (let quiet = 0; !until() && quiet < 3;) {
      quiet = clock.step() ? 0 : quiet + 1;
      for (let k = 0; k < 8; k++) await Promise.resolve();
      const now = segments(disk).join(' ');
      if (now === names) continue;
      names = now;
      looks++;
      expect(fromSegments(disk, clock), now).toEqual(expected);
    }
  };
  // Writing a full copy of the buckets to the log takes ten commits, and each segment rewrite makes one commit. Several
  // segments are therefore rewritten before the next copy is complete.
  for (const commits of [11, 13]) {
    for (let i = 0; i < commits; i++) await commit();
    await idle(() => false);
    let over = false;
    void backend.defragment().then(() => (over = true));
    await idle(() => over);
    expect(over).toBe(true);
  }
  expect(looks).toBeGreaterThan(20);
  backend.abandon();
});
