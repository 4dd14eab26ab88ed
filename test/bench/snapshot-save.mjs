// `npm run bench -- snapshot-save`: etcdctl saves a snapshot of one member with 400,000 values of 1 kB. The file goes to
// tmpfs, so that the time is not that of the disk.
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { bench, etcdctl } from './loads.mjs';

const putsPerTxn = 100;

/** @param count  scales an operation count down for quick runs */
export const snapshotSave = (count) => ({
  rounds: 5,
  setup(cluster) {
    const total = count(400_000 / putsPerTxn);
    const sizes = ['--key-size=16', '--val-size=1000', `--key-space-size=${total * putsPerTxn}`];
    return bench(cluster, total, 'txn-put', '--clients=8', `--total=${total}`, `--txn-ops=${putsPerTxn}`, ...sizes);
  },
  async run(cluster) {
    const dir = mkdtempSync('/dev/shm/tsetcd-bench-');
    try {
      const [startMs, cpuBefore] = [performance.now(), cluster.cpu()];
      await etcdctl(cluster, 'snapshot', 'save', join(dir, 'snapshot.db'));
      const seconds = (performance.now() - startMs) / 1000;
      const fileMB = statSync(join(dir, 'snapshot.db')).size / 1e6;
      return { rate: 1 / seconds, cpuSeconds: cluster.cpu() - cpuBefore, fileMB };
    } finally {
      rmSync(dir, { recursive: true });
    }
  },
});
