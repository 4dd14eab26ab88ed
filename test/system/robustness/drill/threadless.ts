/** A disk and a password hasher without worker threads, since a drill starts several members per second. */
import type { DiskThread } from '../../../../src/base/disk.ts';
import { runPasswordJob } from '../../../../src/host/password-jobs.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import type { PasswordHasher } from '../../../../src/server/auth/password-hasher.ts';

/** Writes through Node's shared thread pool instead of a worker thread per member. */
export class ThreadlessDisk extends RealDisk {
  constructor() {
    super({ unsafeNoFsync: true });
  }

  override thread(name: string): DiskThread {
    return super.thread(name, false);
  }
}

/** Hashes on the main thread. At the minimum bcrypt cost, that takes only a millisecond or two. */
export const threadlessHasher: PasswordHasher = {
  hash(password, cost, done) {
    const { failure, hash } = runPasswordJob({ id: 0, kind: 'hash', password, cost });
    setImmediate(done, failure, hash);
  },
  compare(password, hash, done) {
    const { failure, matches } = runPasswordJob({ id: 0, kind: 'compare', password, hash });
    setImmediate(done, failure, matches);
  },
  close: () => undefined,
};
