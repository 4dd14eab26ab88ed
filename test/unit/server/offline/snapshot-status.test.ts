// Tests the hash of `snapshot status` against a reference implementation, and how skipped corruption is reported.
import { expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { SkippedCorruptionReporter } from '../../../../src/server/offline/salvage.ts';
import { readSnapshotStatus } from '../../../../src/server/offline/snapshot-status.ts';
import { bucketNames } from '../../../../src/store/backend.ts';
import { BoltFormatError } from '../../../../src/store/bbolt/bolt-reader.ts';
import { encodeRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import type { Content } from '../../store/bbolt/harness.ts';
import {
  contentOfBackend,
  newDisk,
  openAt,
  restoreDefaults,
  sample,
  buildSnapshot,
  writeDiskFile,
  toolContext,
} from './harness.ts';

/** Computes the expected hash: a CRC-32C over each bucket's name, keys and values, in sorted order. */
function hashOf(content: Content): number {
  const parts: Uint8Array[] = [];
  for (const bucket of [...bucketNames, 'key' as const].sort()) {
    parts.push(utf8Bytes(bucket));
    if (bucket !== 'key') for (const entry of content.entries[bucket] ?? []) parts.push(...entry);
    else
      for (const row of content.rows)
        parts.push(encodeRevisionKey(row.main, row.sub), utf8Bytes(row.tombstone ? 't' : ''), row.value);
  }
  return crc32c(0, Buffer.concat(parts));
}

it('readSnapshotStatus hashes all buckets of a snapshot file or a data directory', async () => {
  const disk = newDisk();
  writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
  const tool = toolContext(disk);
  expect((await readSnapshotStatus(tool, '/s.db')).hash).toBe(hashOf(sample));
  await restoreSnapshot(tool, restoreDefaults);
  const backend = openAt(disk, '/out/member/snap/db.store');
  const content = contentOfBackend(backend);
  backend.abandon();
  expect((await readSnapshotStatus(tool, '/out')).hash).toBe(hashOf(content));
});

it('SkippedCorruptionReporter prints the first 100 distinct errors, then "and more"', () => {
  const lines: string[] = [];
  const salvage = new SkippedCorruptionReporter((line) => lines.push(line));
  const damage = (page: number): BoltFormatError => new BoltFormatError({ path: '/db', page, what: 'bad' });
  for (let round = 0; round < 2; round++) for (let page = 1; page <= 103; page++) salvage.leftOut(damage(page));
  expect(lines).toHaveLength(101);
  expect([lines[0], lines[1], lines[99], lines[100]]).toEqual([
    '/db: page 1: bad',
    '/db: page 2: bad',
    '/db: page 100: bad',
    'and more',
  ]);
  expect(salvage.count).toBe(103);
});
