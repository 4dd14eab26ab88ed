// Emptied, copied, restored and forced members. `npm run sim -- --fencing --seeds 10000` is the long form.
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { run, repoRoot } from '../support/member.ts';

// In the bundle, since a start loads some modules only when it needs them, which takes real time here.
it('every fencing scenario passes, and every row of the decision table is needed by one', async () => {
  const args = [join(repoRoot, 'scripts/test/sim.mjs'), '--fencing', '--rows'];
  const { code, stdout } = await run(process.execPath, args, { timeoutMs: 500_000 });
  expect(code, stdout).toBe(0);
}, 600_000);
