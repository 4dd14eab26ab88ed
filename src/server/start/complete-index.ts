/** Completes the index of a store received from the leader. */
import { isIndexNearlyComplete } from '../../store/revlog/checkpoint/index-copy.ts';
import { indexReceivedStore, type IndexReceivedStoreOptions } from './index-received-store.ts';

/**
 * Does nothing if the index came with the store and is not very large: the member indexes the last rows when it opens
 * the store. Starting a thread for that would take longer than all other steps after the transfer.
 *
 * @throws like `indexReceivedStore`
 */
export async function ensureReceivedStoreIndex(dir: string, options: IndexReceivedStoreOptions): Promise<void> {
  if (!(await isIndexNearlyComplete(options.disk, dir, options.clock))) await indexReceivedStore(dir, options);
}
