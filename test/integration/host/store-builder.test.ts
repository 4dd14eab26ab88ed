// Tests the worker threads that convert a bbolt file to a store, and that rebuild a missing index.
import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Worker } from 'node:worker_threads';
import { describe, expect, it } from 'vitest';
import { KeyValue } from '../../../src/api/gen/mvccpb.ts';
import { type Log, silentLog } from '../../../src/base/log.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import { createIndexBuilder, createStoreBuilder } from '../../../src/host/store-builder.ts';
import { buildBackend } from '../../../src/store/revlog/build-backend.ts';
import { defaultBackendOptions, openBackend } from '../../../src/store/revlog/log-backend.ts';
import { hasCheckpoint } from '../../../src/store/revlog/checkpoint/checkpoint.ts';
import { readSnapshotStatus } from '../../../src/server/offline/snapshot-status.ts';
import { scratch } from '../../support/member.ts';
import { sample, toolContext } from '../../unit/server/offline/harness.ts';
import { buildBoltFile } from '../../unit/store/bbolt/harness.ts';

const temp = scratch();

it.each([false, true])(
  'createStoreBuilder builds a complete store from a bbolt file (unsafeNoFsync: %s)',
  async (unsafeNoFsync) => {
    const [from, to] = [join(temp.dir, `file-${unsafeNoFsync}`), join(temp.dir, `store-${unsafeNoFsync}`)];
    writeFileSync(from, await buildBoltFile(sample));
    await createStoreBuilder({ unsafeNoFsync })(from, to);
    expect(await readSnapshotStatus(toolContext(new RealDisk()), to)).toMatchObject({
      revision: 6,
      totalKey: 3,
      version: '3.7.0',
    });
  },
);

it('createStoreBuilder rejects an invalid bbolt file and names it', async () => {
  const from = join(temp.dir, 'junk');
  writeFileSync(from, 'junk');
  await expect(createStoreBuilder({ unsafeNoFsync: false })(from, join(temp.dir, 'none'))).rejects.toMatchObject({
    code: 'store-build',
    message: expect.stringContaining(`${from}: `) as string,
  });
  expect(existsSync(from)).toBe(true);
});

describe('createIndexBuilder', () => {
  const make = async (name: string): Promise<string> => {
    const [from, to] = [join(temp.dir, `${name}.db`), join(temp.dir, name)];
    writeFileSync(from, await buildBoltFile(sample));
    await createStoreBuilder({ unsafeNoFsync: true })(from, to);
    rmSync(join(to, 'index.ckpt'));
    return to;
  };

  it('rebuilds a missing index and logs a warning', async () => {
    const dir = await make('without-index');
    const lines: unknown[] = [];
    const log: Log = { ...silentLog, warn: (_, fields) => void lines.push(fields?.['event']) };
    await createIndexBuilder({ unsafeNoFsync: false })(dir, log);
    expect(lines).toEqual(['rebuildingIndex']);
    expect(hasCheckpoint(new RealDisk(), dir)).toBe(true);
    expect(await readSnapshotStatus(toolContext(new RealDisk()), dir)).toMatchObject({ revision: 6, totalKey: 3 });
  });

  it('writes no index checkpoint when the store has corrupt records', async () => {
    const dir = await make('damaged');
    const segment = join(dir, readdirSync(dir).find((f) => f.endsWith('.seg')) ?? '');
    const bytes = readFileSync(segment);
    const at = bytes.indexOf('yyyy');
    bytes[at] = (bytes[at] ?? 0) ^ 1;
    writeFileSync(segment, bytes);
    await createIndexBuilder({ unsafeNoFsync: true })(dir, silentLog);
    expect(hasCheckpoint(new RealDisk(), dir)).toBe(false);
  });

  const fates = ['works', 'is ended', ...(existsSync('/dev/full') ? ['finds the disk full'] : [])];

  it.each(fates)('rebuilds the index of a large log with two threads when the second %s', async (fate) => {
    const [disk, clock, dir] = [new RealDisk(), new RealClock(), join(temp.dir, `long-${fates.indexOf(fate)}`)];
    const options = { ...defaultBackendOptions, disk, clock, log: silentLog, dir };
    const rows = 40_000;
    const builder = buildBackend({ ...options, segmentBytes: 64 * 1024 });
    for (let i = 0; i < rows; i++) {
      const value = KeyValue.encode({
        ...KeyValue.create(),
        key: Buffer.from(`key ${(i * 7919) % rows}`),
        value: Buffer.alloc(300),
        version: 1,
      });
      builder.addRow({ main: i + 2, sub: 0, tombstone: false, value });
    }
    await builder.finish();
    rmSync(join(dir, 'index.ckpt'));

    const threads: Worker[] = [];
    const started = (worker: Worker): void => {
      threads.push(worker);
      if (threads.length !== 2) return;
      if (fate === 'is ended') void worker.terminate();
      if (fate === 'finds the disk full') symlinkSync('/dev/full', join(dir, 'index-sort-from-2-0.tmp'));
    };
    const errors: unknown[] = [];
    const log: Log = { ...silentLog, warn: (_message, fields) => void errors.push(fields?.['error'] ?? []) };
    process.on('worker', started);
    try {
      await createIndexBuilder({ unsafeNoFsync: true })(dir, log);
    } finally {
      process.off('worker', started);
    }
    expect(threads).toHaveLength(2);
    expect(errors.flat()).toEqual(fate === 'finds the disk full' ? [expect.stringMatching(/ENOSPC|no space/)] : []);
    const backend = openBackend({ ...options, verify: true });
    expect(backend.countLatest({ key: Buffer.alloc(0), end: Buffer.alloc(0) })).toBe(rows);
    expect(readdirSync(dir).filter((name) => name.endsWith('.tmp'))).toEqual([]);
    await backend.close();
  });
});
