// Sends the same random calls to etcd and tsetcd and compares the responses, also while tsetcd members are killed.
// For a longer run, set TSETCD_FULL=1 TSETCD_SEED=5.
// @module-tag long
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { referenceProgram, run, repoRoot } from '../../support/member.ts';

const script = join(repoRoot, 'test/system/etcd/differential.mjs');
const calls = process.env['TSETCD_FULL'] === '1' ? '20000' : undefined;
const seed = process.env['TSETCD_SEED'] ?? '7';
/** Allow 100 ms per call, which is about what a busy machine needs when members are being restarted. */
const timeoutMs = 150_000 + 100 * Number(calls ?? 0);

describe.skipIf(referenceProgram('etcd') === undefined)('tsetcd compared with etcd', () => {
  it.each([
    ['data', '300'],
    ['lives', '250'],
    ['cluster', '250'],
    ['auth', '200'],
    ['session', '120'],
    ['gateway', '250'],
  ])(
    'returns the same responses to random calls of the "%s" workload',
    async (kind, steps) => {
      const { code, stdout, stderr } = await run(
        process.execPath,
        [script, '--seed', seed, '--steps', calls ?? steps, '--only', kind],
        {
          timeoutMs,
        },
      );
      expect(`${stdout}${stderr}`).toContain(' 0 differences');
      expect(code).toBe(0);
    },
    timeoutMs + 10_000,
  );
});
