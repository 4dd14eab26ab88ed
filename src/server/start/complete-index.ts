/** Gives a store that arrived from the leader a complete index. */
import { isIndexNearlyComplete } from '../../store/revlog/checkpoint/index-copy.ts';
import { indexReceivedStore, type IndexReceivedStoreOptions } from './index-received-store.ts';

/**
 * Does nothing if the index came with the store and is not very large: the member adds the last rows when it
 * opens the store. Starting the thread for that would take longer than everything else that follows
 * the transfer.
 *
 * @throws like `indexReceivedStore`
 */
export async function ensureReceivedStoreIndex(dir: string, options: IndexReceivedStoreOptions): Promise<void> {
  if (!(await isIndexNearlyComplete(options.disk, dir, options.clock))) await indexReceivedStore(dir, options);
}
