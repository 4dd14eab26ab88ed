/** The entry point of a thread that computes the SHA-256 of an open file, posts it, and exits. */
import { createHash } from 'node:crypto';
import { readSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import type { FileHashJob } from '../disk/hash-thread.ts';

/** Bytes read at a time. They stay in the CPU's cache until they are hashed. */
const blockBytes = 256 * 1024;

const { fd, bytes } = workerData as FileHashJob;
const hash = createHash('sha256');
const block = Buffer.allocUnsafeSlow(blockBytes);
for (let at = 0; at < bytes;) {
  const n = readSync(fd, block, 0, Math.min(blockBytes, bytes - at), at);
  if (n === 0) throw new RangeError('the file was truncated');
  hash.update(block.subarray(0, n));
  at += n;
}
parentPort?.postMessage(hash.digest('hex'));
