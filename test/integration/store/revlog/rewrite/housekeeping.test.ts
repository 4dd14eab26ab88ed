import { closeSync, existsSync, fstatSync, openSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { silentLog } from '../../../../../src/base/log.ts';
import { RealDisk } from '../../../../../src/host/disk/real-disk.ts';
import { RealClock } from '../../../../../src/host/real-clock.ts';
import { defaultBackendOptions, openBackend } from '../../../../../src/store/revlog/log-backend.ts';
import { KeyValue } from '../../../../../src/api/gen/mvccpb.ts';
import { scratch } from '../../../../support/scratch.ts';
import { until } from '../../../../support/wait.mjs';

const MiB = 1024 * 1024;

it('a replaced segment stays whole for a program that has it open', async () => {
  const dir = join(scratch().dir, 'db.store');
  const disk = new RealDisk();
  const backend = openBackend({
    ...defaultBackendOptions,
    segmentBytes: MiB,
    disk,
    clock: new RealClock(),
    log: silentLog,
    dir,
  });
  const key = Buffer.from('key');
  const commit = () => new Promise<void>((resolve) => backend.commit(resolve));
  for (const [i, bytes] of [6 * MiB, 1, 1].entries()) {
    const main = i + 2;
    const kv = KeyValue.encode({
      key,
      value: Buffer.alloc(bytes),
      createRevision: 2,
      modRevision: main,
      version: i + 1,
    });
    backend.append({ main, sub: 0, tombstone: false, key, kv, lease: 0n });
    backend.setConsistentIndex(main, 1);
    await commit();
  }
  const path = join(dir, readdirSync(dir).find((name) => name.endsWith('.seg')) ?? '');
  const fd = openSync(path, 'r');
  const { size } = fstatSync(fd);

  backend.kill(key, { main: 2, sub: 0 });
  backend.setConsistentIndex(5, 1);
  await commit();
  await until('the removal', () => !existsSync(path) && backend.stats.bulkJobs === 0);

  expect(size).toBeGreaterThan(6 * MiB);
  expect(fstatSync(fd).size).toBe(size);
  closeSync(fd);
  await backend.close();
});
