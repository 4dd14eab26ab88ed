import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { checkSnapshotRestorable, type SnapshotCheckResult } from '../../../../src/server/offline/check-snapshot.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { randomBelow } from '../../store/bbolt/harness.ts';
import { newDisk, restoreDefaults, sample, buildSnapshot, writeDiskFile, toolContext } from './harness.ts';

function check(bytes: Uint8Array): Promise<SnapshotCheckResult> {
  const disk = newDisk();
  writeDiskFile(disk, '/s.db', bytes);
  return checkSnapshotRestorable(toolContext(disk), disk.open('/s.db', { write: false }));
}

describe('checkSnapshotRestorable', () => {
  it('returns the revision and row count of a snapshot', async () => {
    expect(await check(await buildSnapshot(sample))).toEqual({ revision: 6, rows: sample.rows.length });
    expect(await check(await buildSnapshot({ rows: [], entries: {} }))).toEqual({ revision: 0, rows: 0 });
  });

  it('rejects a truncated or modified snapshot', async () => {
    const whole = await buildSnapshot(sample);
    await expect(check(whole.subarray(0, -32))).rejects.toThrow('truncated');
    await expect(check(whole.subarray(0, -512))).rejects.toThrow('expected sha256');
    const altered = Buffer.from(whole);
    altered[9000] = (altered[9000] as number) ^ 1;
    await expect(check(altered)).rejects.toThrow('expected sha256');
  });

  // The bit is flipped before the digest is computed, as if the member's own database were corrupt.
  it('accepts a snapshot with a flipped bit exactly when it can be restored', async () => {
    const random = new SeededRandom(5);
    const database = (await buildSnapshot(sample)).subarray(0, -32);
    let passed = 0;
    const rounds = 40;
    const written = [...database.keys()].filter((at) => database[at] !== 0);
    for (let i = 0; i < rounds; i++) {
      const changed = Buffer.from(database);
      const at = written[randomBelow(random, written.length)] ?? 0;
      changed[at] = (changed[at] as number) ^ (1 << randomBelow(random, 8));
      const bytes = Buffer.concat([changed, createHash('sha256').update(changed).digest()]);
      const isValid = await check(bytes).then(
        () => true,
        () => false,
      );
      const disk = newDisk();
      writeDiskFile(disk, '/s.db', bytes);
      const restored = await restoreSnapshot(toolContext(disk), restoreDefaults).then(
        () => true,
        () => false,
      );
      expect(restored, `bit flipped in byte ${at}`).toBe(isValid);
      passed += Number(isValid);
    }
    expect(passed).toBeGreaterThan(0);
    expect(passed).toBeLessThan(rounds);
  });
});
