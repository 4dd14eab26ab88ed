/**
 * Decides whether the member may continue after a handler threw an error. The call has already been answered with
 * "internal error".
 *
 * The member must stop when shared state is broken: an invariant, the disk, or stored data (rules F-8, F-13). Any other
 * error is a bug in handling a single request. Raft and apply never run inside a handler (they start in a later event
 * loop turn), so no other state can be half updated, and clients must not be able to crash the member by repeating a
 * request.
 */
import { DiskError } from '../../base/disk.ts';
import { InvariantError } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import { StoreCorruptError } from '../../store/backend.ts';

export function createHandlerErrorCallback(log: Log, onFatal: (error: Error) => void): (error: unknown) => void {
  return (error) => {
    if (error instanceof InvariantError || error instanceof DiskError || error instanceof StoreCorruptError)
      onFatal(error);
    else
      log.error('a request failed because of a bug in tsetcd', {
        error,
        stack: error instanceof Error ? error.stack : undefined,
      });
  };
}
