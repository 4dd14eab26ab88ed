/** The keys that are typed at a prompt. Those that arrive before their prompt wait here. */
import { emitKeypressEvents, type Key } from 'node:readline';
import { Queue } from '../../../base/queue.ts';

/** A key with a function, a run of text, or the end of the input. */
export type Keystroke = Key | string | null;

/** With more waiting keystrokes, the terminal is not read. */
const queuedMax = 10_000;
/** A paste counts as complete after this long without input, ms. Over a network, it arrives in parts. */
const pastePauseMs = 500;
/** How long it may take to read the keys that the terminal has buffered while a command ran, ms. */
const bufferedInputMs = 20;
/** So many keys in one read are a part of a paste, even without the terminal's markers. */
const pastedKeysMin = 256;
/** A line feed this soon after a carriage return belongs to the same line end, ms. */
const crlfDelayMs = 100;

export class Keyboard {
  readonly #input = process.stdin;
  readonly #queue = new Queue<Keystroke>();
  /** The keys of the current read. */
  readonly #arrived: Key[] = [];
  #isPasting = false;
  #isTaken = false;
  #returnAtMs = -Infinity;
  #wake: (() => void) | undefined;

  constructor() {
    emitKeypressEvents(this.#input);
    this.#input.on('keypress', this.#onKey).on('end', this.#onEnd);
  }

  /** Puts the terminal in raw mode. */
  take(): void {
    if (!this.#isTaken) this.#input.setRawMode(true);
    this.#isTaken = true;
  }

  /** Lets a command read from the terminal, and makes Ctrl-C a signal again. */
  release(): void {
    this.#input.pause();
    if (this.#isTaken) this.#input.setRawMode(false);
    this.#isTaken = false;
  }

  close(): void {
    this.release();
    this.#input.off('keypress', this.#onKey).off('end', this.#onEnd);
  }

  /** Makes reads continue after the process was stopped, since the shell has changed the terminal's mode meanwhile. */
  retake(): void {
    this.release();
    this.take();
    this.#input.resume();
  }

  async next(): Promise<Keystroke> {
    while (this.#queue.length === 0 && !this.#input.readableEnded) await this.#waitForInput();
    return this.#queue.shift() ?? null;
  }

  /** Whether keys were typed or pasted before their prompt. */
  async hasWaitingKeys(): Promise<boolean> {
    // A password prompt may have read the key that woke this turn of the event loop. Reading it again could block.
    await new Promise((resolve) => setImmediate(resolve));
    if (this.#queue.length === 0) await this.#waitForInput(bufferedInputMs);
    return this.#queue.length > 0 || this.#isPasting;
  }

  /** Drops the waiting keys and those that are still arriving, except for a cancellation. */
  async discard(): Promise<void> {
    let cancellation: Keystroke | undefined;
    do {
      for (let key = this.#queue.shift(); key !== undefined; key = this.#queue.shift())
        if (isControlKey(key, 'c') || isControlKey(key, 'd')) cancellation ??= key;
      await this.#waitForInput(pastePauseMs);
    } while (this.#queue.length > 0);
    if (cancellation !== undefined) this.#queue.push(cancellation);
  }

  async #waitForInput(timeoutMs?: number): Promise<void> {
    this.#input.resume();
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      // On a busy machine, the timer is due before the terminal has been polled.
      if (timeoutMs !== undefined) timer = setTimeout(() => setImmediate(resolve), timeoutMs);
    });
    clearTimeout(timer);
  }

  readonly #onEnd = (): void => this.#wake?.();

  readonly #onKey = (_text: string | undefined, key: Key): void => {
    if (this.#arrived.push(key) === 1) queueMicrotask(() => this.#enqueue(this.#arrived.splice(0)));
  };

  #enqueue(keys: readonly Key[]): void {
    // A Tab that arrives together with the text after it was pasted.
    const typedFrom = keys.length >= pastedKeysMin ? keys.length : keys.findLastIndex(({ name }) => name !== 'tab');
    let text = '';
    for (const [i, key] of keys.entries()) {
      const { name, sequence = '' } = key;
      const isCrlf = name === 'enter' && performance.now() - this.#returnAtMs < crlfDelayMs;
      this.#returnAtMs = name === 'return' ? performance.now() : -Infinity;
      if (name === 'paste-start' || name === 'paste-end') this.#isPasting = name === 'paste-start';
      else if (sequence === '\t' ? this.#isPasting || i < typedFrom : !/\p{Cc}/u.test(sequence)) text += sequence;
      else if (!isCrlf) {
        if (text !== '') this.#queue.push(text);
        text = '';
        this.#queue.push(key);
      }
    }
    if (text !== '') this.#queue.push(text);
    if (this.#queue.length > queuedMax) this.#input.pause();
    if (this.#queue.length > 0) this.#wake?.();
  }
}

export const isControlKey = (key: Keystroke, name: string): boolean =>
  typeof key === 'object' && key?.ctrl === true && key.name === name;
