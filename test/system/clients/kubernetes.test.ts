// Runs a scaled-down Kubernetes control plane workload through clientv3. `npm run bench -- kubernetes` runs the full
// workload and compares with etcd.
import { expect, it } from 'vitest';
import { startSingleMember, referenceProgram, run } from '../../support/member.ts';

const kubeload = referenceProgram('kubeload');

it.skipIf(kubeload === undefined)(
  "every watcher converges on the store's state under a Kubernetes control plane workload",
  async () => {
    const member = await startSingleMember({ args: ['--watch-progress-notify-interval', '1s'] });
    try {
      const size = ['-pods', '500', '-watchers', '10', '-nodes', '20', '-compact', '500', '-timeout', '240s'];
      const r = await run(kubeload ?? '', ['-endpoints', member.endpoint, ...size], { timeoutMs: 280_000 });
      expect(r.code, r.stderr).toBe(0);
      const seen = JSON.parse(r.stdout) as Record<string, number>;
      expect(seen['lists']).toBeGreaterThanOrEqual(10);
      expect(seen['conflicts']).toBeGreaterThanOrEqual(150);
      expect(seen['compactions']).toBeGreaterThan(0);
      expect(seen['events']).toBeGreaterThan(10_000);
    } finally {
      await member.remove();
    }
  },
  300_000,
);
