/** Completes the index of a store received from the leader. */
import { isIndexNearlyComplete } from '../../store/revlog/checkpoint/index-copy.ts';
import { indexReceivedStore, type IndexReceivedStoreOptions } from './index-received-store.ts';

/**
 * Completes or builds the key index of a received store. Does nothing if the store came with an almost complete index:
 * the member indexes the remaining rows when it opens the store, which is faster than starting a thread.
 *
 * @throws like `indexReceivedStore`
 */
export async function ensureReceivedStoreIndex(dir: string, options: IndexReceivedStoreOptions): Promise<void> {
  if (!(await isIndexNearlyComplete(options.disk, dir, options.clock))) await indexReceivedStore(dir, options);
}
