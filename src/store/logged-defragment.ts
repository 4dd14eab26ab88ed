/** Defragments the store, at startup or on request, and logs it as etcd does. */
import type { Clock } from '../base/clock.ts';
import { formatDuration } from '../base/duration.ts';
import { humanBytes } from '../base/text/human-bytes.ts';
import type { Log, LogFields } from '../base/log.ts';
import type { Backend } from './backend.ts';

/** @param path  the store's directory, for log messages */
export async function defragmentWithLogging(
  backend: Backend,
  { log, clock, path }: { readonly log: Log; readonly clock: Clock; readonly path: string },
): Promise<void> {
  const start = clock.mono();
  const { sizeBytes, sizeInUseBytes } = backend;
  log.info('defragmenting', { path, ...databaseSizeLogFields(backend) });
  await backend.defragment();
  log.info('finished defragmenting directory', {
    path,
    'current-db-size-bytes-diff': backend.sizeBytes - sizeBytes,
    ...databaseSizeLogFields(backend, { 'current-db-size-in-use-bytes-diff': backend.sizeInUseBytes - sizeInUseBytes }),
    took: formatDuration(clock.mono() - start),
  });
}

/**
 * The size of the store as log fields.
 * @param between  fields to insert between the total size and the size in use
 */
export function databaseSizeLogFields(
  backend: Pick<Backend, 'sizeBytes' | 'sizeInUseBytes'>,
  between: LogFields = {},
): LogFields {
  const { sizeBytes, sizeInUseBytes } = backend;
  return {
    'current-db-size-bytes': sizeBytes,
    'current-db-size': humanBytes(sizeBytes),
    ...between,
    'current-db-size-in-use-bytes': sizeInUseBytes,
    'current-db-size-in-use': humanBytes(sizeInUseBytes),
  };
}
