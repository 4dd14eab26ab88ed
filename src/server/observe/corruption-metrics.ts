/** Metrics about corrupt records in the store, and about the scrub that looks for them. */
import type { MetricsRegistry } from '../../base/metrics.ts';

export function registerCorruptionMetrics(
  registry: MetricsRegistry,
  store: { readonly backend: { readonly unrepairedRows: number }; readonly repairedRows: number },
  scrub: { readonly completedAtMs: number },
): void {
  registry.read(
    'tsetcd_store_unrepaired_records',
    'gauge',
    'Records that are still needed, and known to be corrupt on the disk.',
    () => store.backend.unrepairedRows,
  );
  registry.read(
    'tsetcd_store_repaired_records_total',
    'counter',
    'Corrupt records that were replaced by intact copies. A replay from the WAL at the start counts as one.',
    () => store.repairedRows,
  );
  registry.read(
    'tsetcd_store_scrub_completed_timestamp_seconds',
    'gauge',
    'When the scrub last finished reading all segments of the store; 0 if it has not since the start.',
    () => Math.floor(scrub.completedAtMs / 1000),
  );
}
