/** Finds the stored items of a list that its file no longer has. Without a prune, they would remain in effect. */
import { KV } from '../api/gen/methods.ts';
import { bytesToLatin1, latin1ToBytes } from '../base/bytes.ts';
import { OperationError } from '../base/operation-error.ts';
import { quoteIfUnprintable } from '../base/text/quote.ts';
import { findListName } from './formats/layers.ts';
import type { FileKeyValue } from './formats/records.ts';
import { addLeases } from './key-leases.ts';
import { findSkipReason } from './skipped-keys.ts';
import { findEtcdErrorName, type RpcCaller, TxnSplitter, toOptionalCaller } from './txn-splitter.ts';

/** How many lists an error names. */
const listedMax = 20;
/** How many keys are read beyond those that a list should have. */
const extraKeysMax = 100;

export interface LeftoverOptions {
  /** Whether another part of the plan writes or deletes a key. */
  readonly isHandled?: (key: Uint8Array) => boolean;
  /** By default the newest. */
  readonly revision?: number;
}

export class ListLeftovers {
  /** The keys of each list in the files, by the list's prefix. */
  readonly #lists = new Map<string, Set<string>>();

  /** @param entry  with its name in the cluster */
  add(entry: Pick<FileKeyValue, 'key' | 'nesting'>): void {
    // Removing the last item of a YAML list leaves a null.
    if (entry.nesting?.listSuffixBytes === undefined && entry.nesting?.empty !== 'null') return;
    const key = bytesToLatin1(entry.key);
    const name = findListName(entry) ?? key;
    const prefix = name === '' ? '' : `${name}/`;
    this.#lists.set(prefix, (this.#lists.get(prefix) ?? new Set<string>()).add(key));
  }

  /**
   * Lists that the user may not read as a range are skipped.
   * @throws OperationError if a list has leftovers
   */
  async check(caller: RpcCaller, { isHandled = () => false, revision = 0 }: LeftoverOptions = {}): Promise<void> {
    const messages: string[] = [];
    await new TxnSplitter().each([...this.#lists], async (lists) => {
      if (messages.length >= listedMax) return;
      // The colon follows the digits in byte order.
      const success = lists.map(([prefix, { size }]) => ({
        requestRange: {
          key: latin1ToBytes(`${prefix}0`),
          rangeEnd: latin1ToBytes(`${prefix}:`),
          keysOnly: true,
          revision,
          limit: size + extraKeysMax,
        },
      }));
      const found = await toOptionalCaller(caller)
        .call(KV.txn, { success })
        .catch((error: unknown) => {
          if (findEtcdErrorName(error) !== 'permissionDenied') throw error;
        });
      for (const [i, [prefix, keys]] of lists.entries()) {
        const isLeftOver = (name: string): boolean => !keys.has(name) && /^\d+(\/|$)/.test(name.slice(prefix.length));
        const kvs = found?.responses[i]?.responseRange?.kvs ?? [];
        const left = await addLeases(
          caller,
          kvs,
          ({ key }) => isLeftOver(bytesToLatin1(key)) && !isHandled(key),
          revision,
        );
        // A prune would not delete these either.
        const [first, second] = left.filter(
          (kv) => findSkipReason({ key: kv.key, stored: [kv] }, { prefix: undefined }) === undefined,
        );
        if (first !== undefined)
          messages.push(
            `${quoteIfUnprintable(first.key)} is no longer in its list, but would stay${second === undefined ? '' : ', as would further keys of that list'}; delete leftover items first, or use \`apply --prune\``,
          );
      }
    });
    if (messages.length > 0)
      throw new OperationError('usage', `nothing was written: ${messages.slice(0, listedMax).join('\n')}`, {
        reason: 'leftoverListItems',
      });
  }
}
