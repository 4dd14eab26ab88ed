/**
 * Reads lines from a terminal, with editing, history and completion. A process has one editor, so that lines typed
 * ahead in `shell` reach the prompt of `txn`, and vice versa.
 */
import { createInterface, type Interface } from 'node:readline';

/** Lines in the history. */
const historyLines = 1000;
/** A paste counts as complete after this long without input, ms. Over a network, it arrives in parts. */
const pastePauseMs = 500;

export type LineEditorInput =
  | { readonly kind: 'line'; readonly text: string }
  /** `interrupt` is Ctrl-C, and `end` is Ctrl-D. */
  | { readonly kind: 'interrupt' | 'end' };

/** Finds the texts that may replace `word`, which is the end of the line. */
export type LineCompleter = (line: string) => Promise<{ readonly word: string; readonly choices: readonly string[] }>;

/**
 * Works around a readline problem: when several keystrokes arrive at once, as in a paste or over a slow connection,
 * readline turns completion off, and some versions then append text at the end of the line instead of at the cursor.
 */
function insertAtCursor(readline: Interface): void {
  let isEnabled = true;
  Object.defineProperty(readline, 'isCompletionEnabled', {
    get: () => isEnabled || readline.cursor < readline.line.length,
    set(value: boolean): void {
      isEnabled = value;
    },
  });
}

class LineEditor {
  #readline: Interface | undefined;
  #typedAhead: LineEditorInput[] = [];
  #wake: (() => void) | undefined;
  #complete: LineCompleter | undefined;
  #state: 'released' | 'typing' = 'released';

  /** Shows the prompt and waits for a line. The editor keeps the terminal until `release`. */
  async read(prompt: string, complete?: LineCompleter): Promise<LineEditorInput> {
    this.#complete = complete;
    // Ctrl-D may have closed the interface while typed-ahead lines are still queued.
    if (this.#readline !== undefined || this.#typedAhead.length === 0) {
      const readline = this.#take();
      readline.setPrompt(prompt);
      if (this.#typedAhead.length === 0) readline.prompt(true);
    }
    for (;;) {
      const input = this.#typedAhead.shift();
      if (input !== undefined) return input;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  /** Drops all text that was typed or pasted before its prompt, including the part that is still arriving. */
  async discardTypedAhead(): Promise<void> {
    this.#take().setPrompt('');
    await new Promise<void>((resolve) => {
      const extend = (): void => void timer.refresh();
      const timer = setTimeout(() => {
        process.stdin.off('keypress', extend);
        resolve();
      }, pastePauseMs);
      process.stdin.on('keypress', extend);
    });
    this.#clearLine();
    this.#typedAhead = this.#typedAhead.filter(({ kind }) => kind !== 'line');
  }

  /** Releases the terminal, so that a command can read from it and Ctrl-C is a signal again. */
  release(): void {
    if (this.#state === 'released') return;
    this.#state = 'released';
    this.#readline?.pause();
    process.stdin.setRawMode(false);
  }

  /** Releases the terminal and forgets the history. */
  close(): void {
    this.release();
    this.#readline?.close();
    this.#typedAhead = [];
  }

  #clearLine(): void {
    // On a dumb terminal, readline ignores the editing keys.
    if (this.#readline !== undefined) Object.assign(this.#readline, { line: '', cursor: 0 });
  }

  #take(): Interface {
    const isNew = this.#readline === undefined;
    const readline = (this.#readline ??= this.#open());
    if (this.#state === 'released') {
      this.#state = 'typing';
      if (!isNew) process.stdin.setRawMode(true);
      readline.resume();
    }
    return readline;
  }

  #open(): Interface {
    const readline = createInterface({
      input: process.stdin,
      output: process.stdout,
      terminal: true,
      historySize: historyLines,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: null, result: [string[], string]) => void) => {
        (this.#complete?.(line) ?? Promise.resolve({ word: '', choices: [] })).then(
          // Skip choices with control characters, since readline prints them unescaped.
          ({ word, choices }) => done(null, [choices.filter((choice) => !/\p{Cc}/u.test(choice)), word]),
          () => done(null, [[], '']),
        );
      },
    });
    insertAtCursor(readline);
    const add = (input: LineEditorInput): void => {
      this.#typedAhead.push(input);
      this.#wake?.();
    };
    readline.on('line', (text) => add({ kind: 'line', text }));
    readline.on('SIGINT', () => {
      this.#clearLine();
      add({ kind: 'interrupt' });
    });
    readline.on('close', () => {
      this.#readline = undefined;
      add({ kind: 'end' });
    });
    return readline;
  }
}

export const lineEditor = new LineEditor();
