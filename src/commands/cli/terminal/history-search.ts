/** Ctrl-R: an incremental search through earlier lines. */
import { isControlKey, type Keystroke } from './keyboard.ts';
import type { EditedLine } from './line-completion.ts';

export class HistorySearch {
  readonly #history: readonly string[];
  /** The line before the search. */
  readonly original: EditedLine;
  /** The latest match. */
  found: EditedLine;
  #text = '';
  #index = -1;
  #hasFailed = false;

  /** @param history  newest first */
  constructor(history: readonly string[], original: EditedLine) {
    this.#history = history;
    this.found = this.original = original;
  }

  get prompt(): string {
    return `(${this.#hasFailed ? 'failed ' : ''}reverse-i-search)'${this.#text}': `;
  }

  /** Returns false for a key that ends the search. */
  handle(key: Keystroke): boolean {
    if (typeof key === 'string') this.#search(this.#text + key, this.#index);
    else if (key?.name === 'backspace') this.#search(this.#text.replace(/.$/su, ''), 0);
    else if (isControlKey(key, 'r')) this.#search(this.#text, this.#index + 1);
    else return false;
    return true;
  }

  #search(text: string, from: number): void {
    this.#text = text;
    const index = this.#history.findIndex((line, i) => i >= from && line.includes(text));
    const line = this.#history[index];
    this.#hasFailed = line === undefined;
    if (line === undefined) return;
    this.#index = index;
    this.found = { line, cursor: line.indexOf(text) };
  }
}
