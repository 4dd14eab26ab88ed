/** The modes of `make-mirror` that etcdctl lacks: `--sync`, `--promote` and `--demote`. */
import { KV } from '../../api/gen/methods.ts';
import type { Client } from '../../client/client.ts';
import { processClock } from '../../host/process-clock.ts';
import { serveJobMetrics } from '../../ops/job-metrics-server.ts';
import { promotedKey } from '../../ops/mirror/record.ts';
import { MirrorStatus } from '../../ops/mirror/status.ts';
import { SyncMirror, type SyncMirrorOptions } from '../../ops/mirror/sync-mirror.ts';
import { writeStderr } from '../process/output.ts';
import { createStopSignal } from '../process/signals.ts';

export async function runSyncMirror(
  options: Omit<SyncMirrorOptions, 'clock' | 'log' | 'status'>,
  metricsUrls: readonly string[],
): Promise<void> {
  const status = new MirrorStatus(processClock);
  const closeMetrics = await serveJobMetrics(metricsUrls, status);
  const log = (message: string): void => writeStderr(`make-mirror: ${message}\n`);
  await new SyncMirror({ ...options, clock: processClock, status, log }).run(createStopSignal()).finally(closeMetrics);
}

export async function setPromoted(cluster: Client, isPromoted: boolean, timeoutMs: number): Promise<void> {
  if (isPromoted) await cluster.call(KV.put, { key: promotedKey }, { timeoutMs });
  else await cluster.call(KV.deleteRange, { key: promotedKey }, { timeoutMs });
}
