/**
 * A queue that returns the lowest priority number first, and equal priorities in order of arrival. Its keys are those
 * of etcd's Go recipe:
 *
 *   jobs/00005/0000000000000017    priority, sequence number
 *   __jobs/00005                   written with each item of that priority, so that two writers
 *                                  never get the same sequence number
 */
import { bytesToLatin1, utf8Bytes, utf8Text } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { compare, op } from '../txn.ts';
import type { Bytes } from '../arguments.ts';
import type { Client } from '../client.ts';
import { callOptionSchema, checkOptions } from '../known-options.ts';
import { keyWithPrefix, backOffAfterConflict, uniqueValue } from './keys.ts';
import { rethrowWithPrefixes } from './queue-claims.ts';
import { QueueConsumer } from './queue-consumer.ts';
import { runInTurn } from './turns.ts';
import { recoverLostResponse } from '../failover/outage.ts';
import { responseRevision } from '../revision.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

const priorityMax = 65_535;
const priorityDigits = 5;

const guardKey = (priorityPrefix: Uint8Array): Uint8Array => Buffer.concat([utf8Bytes('__'), priorityPrefix]);

/**
 * A distributed queue that returns the item with the lowest priority number first, and items of equal priority in order
 * of arrival.
 */
export class PriorityQueue extends QueueConsumer {
  constructor(client: Client, name: Bytes) {
    checkArgumentCount(arguments, 2, 'new PriorityQueue(client, name)');
    // A writer that has found the key of a returning item free must not overwrite it.
    super(client, name, 'KEY', (key) => [op.put(guardKey(key.subarray(0, this.prefix.length + priorityDigits)), '')]);
  }

  /**
   * Adds an item after those of the same priority. The user also needs permission for the prefix `__NAME/`.
   * @param priority  0 to 65535, lowest first
   * @throws TypeError for any other priority
   */
  async enqueue(value: Bytes, priority: number, options: CallOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 2, 'queue.enqueue(value, priority, { timeoutMs })', callOptionSchema);
    if (!Number.isInteger(priority) || priority < 0 || priority > priorityMax)
      throw new TypeError(`a priority is a whole number from 0 to ${priorityMax}, not ${String(priority)}`);
    const prefix = keyWithPrefix(this.prefix, String(priority).padStart(priorityDigits, '0'));
    const name = `enqueue ${bytesToLatin1(prefix)}`;
    for (let attempt = 0; ; attempt++) {
      const isStored = await runInTurn(this.client, name, options, (turn) => {
        turn.limit();
        return this.#tryEnqueue(value, prefix, options);
      }).catch((error: unknown) => rethrowWithPrefixes(error, this.prefix, guardKey(this.prefix)));
      if (isStored) return;
      await backOffAfterConflict(attempt, options);
    }
  }

  /** Returns false if another item of that priority was written meanwhile. */
  async #tryEnqueue(value: Bytes, prefix: Uint8Array, options: CallOptions): Promise<boolean> {
    const guard = guardKey(prefix);
    const found = await this.client
      .txn()
      .then(
        op.get(prefix, { prefix: true, keysOnly: true, sort: { by: 'KEY', order: 'DESCEND' }, limit: 1 }),
        op.get(guard),
      )
      .commit(options);
    const [last, written] = found.responses.map((r) => r.responseRange?.kvs[0]);
    const next = last === undefined ? 0 : Number(utf8Text(last.key.subarray(prefix.length + 1))) + 1;
    // An item that is taken keeps its number, and returns to its place. The guard's version counts all items so far.
    const number = Math.max(next || 0, written?.version ?? 0);
    const key = keyWithPrefix(prefix, `/${String(number).padStart(16, '0')}`);
    const mark = uniqueValue();
    const write = this.client
      .txn()
      .if(compare.modRevision(guard, '<', responseRevision(found) + 1))
      .then(op.put(guard, mark), op.put(key, value))
      .commit(options);
    const { succeeded } = await recoverLostResponse(write, options, async (call) => {
      // Another writer may have used the same number, so check who wrote the guard together with the item.
      const revision = (await this.client.getOne(key, call))?.createRevision;
      return (await this.client.getText(guard, { ...call, revision })) === mark && { succeeded: true };
    });
    return succeeded;
  }
}
