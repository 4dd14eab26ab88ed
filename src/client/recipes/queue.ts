/**
 * A first-in, first-out queue for several writers and readers. Its items are those of etcd's Go
 * recipe.
 */
import type { CallOptions } from '../../wire/channel.ts';
import type { Bytes } from '../arguments.ts';
import type { Client } from '../client.ts';
import { callOptionSchema, checkOptions } from '../known-options.ts';
import { createKeyIfAbsent, keyWithPrefix, uniqueTimestampName } from './keys.ts';
import { QueueConsumer } from './queue-consumer.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/**
 * A first-in, first-out queue for several writers and readers.
 *
 *   const queue = new Queue(client, 'mails');
 *   await queue.enqueue('to: a');
 *   const item = await queue.take(session); // waits for one
 *   await item.done(); // without it, the item comes back when the session ends
 */
export class Queue extends QueueConsumer {
  constructor(client: Client, name: Bytes) {
    checkArgumentCount(arguments, 2, 'new Queue(client, name)');
    super(client, name, 'MOD');
  }

  /** Adds an item at the end. */
  async enqueue(value: Bytes, options: CallOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 1, 'queue.enqueue(value, { timeoutMs })', callOptionSchema);
    while (
      (await createKeyIfAbsent(this.client, keyWithPrefix(this.prefix, uniqueTimestampName()), value, options)) ===
      undefined
    );
  }
}
