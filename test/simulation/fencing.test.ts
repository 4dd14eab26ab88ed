// Tests fencing, which keeps a member from serving if its data was wiped, copied, restored or forced into a new
// cluster.
// For a long run: `npm run sim -- --fencing --seeds 10000`.
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { run, repoRoot } from '../support/member.ts';

// Run the bundled simulator in a child process. Unbundled, the server's lazy imports would take real time, which the
// simulated clock cannot control.
it('every fencing scenario passes, and every row of the decision table is needed by one', async () => {
  const args = [join(repoRoot, 'scripts/test/sim.mjs'), '--fencing', '--rows'];
  const { code, stdout } = await run(process.execPath, args, { timeoutMs: 500_000 });
  expect(code, stdout).toBe(0);
}, 600_000);
