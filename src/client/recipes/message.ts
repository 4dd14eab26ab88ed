/** The messages of queues and topics. */
import { utf8Text } from '../../base/bytes.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/** A message from a queue or a topic. */
export class Message {
  /** The content as bytes. */
  readonly value: Uint8Array;
  /** The revision at which the message was written. It increases from message to message. */
  readonly revision: number;

  /** @internal */
  constructor(value: Uint8Array, revision: number) {
    this.value = value;
    this.revision = revision;
  }

  /** The content as text. */
  get text(): string {
    return utf8Text(this.value);
  }

  /**
   * Parses the content as JSON. `T` is not checked at run time.
   * @throws SyntaxError if the content is not valid JSON
   */
  json<T = unknown>(): T {
    checkArgumentCount(arguments, 0, 'message.json()');
    return JSON.parse(this.text) as T;
  }
}
