/**
 * Reads lines from a terminal, with editing, history and completion. A process has one editor, so that lines typed
 * ahead in `shell` reach the prompt of `txn`, and vice versa.
 */
import { createInterface, type Interface } from 'node:readline';

/** Lines in the history. */
const historyLines = 1000;
/** Escape sequences that turn bracketed paste mode on and off, and that mark the start and end of pasted text. */
const bracketedPaste = { on: '\x1b[?2004h', off: '\x1b[?2004l', start: '\x1b[200~', end: '\x1b[201~' } as const;

export type LineEditorInput =
  | { readonly kind: 'line'; readonly text: string; readonly pasted: boolean }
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
  #state: 'released' | 'typing' | 'pasting' = 'released';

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

  /** Drops complete lines that were typed or pasted before their prompt. */
  discardTypedAhead(): void {
    this.#typedAhead = this.#typedAhead.filter(({ kind }) => kind !== 'line');
  }

  /** Releases the terminal, so that a command can read from it and Ctrl-C is a signal again. */
  release(): void {
    if (this.#state === 'released') return;
    this.#state = 'released';
    this.#setPasteMode(bracketedPaste.off);
    this.#readline?.pause();
    process.stdin.setRawMode(false);
  }

  /** Releases the terminal and forgets the history. */
  close(): void {
    this.release();
    this.#readline?.close();
    this.#typedAhead = [];
  }

  #setPasteMode(sequence: string): void {
    if (process.env['TERM'] !== 'dumb') process.stdout.write(sequence);
  }

  #take(): Interface {
    const isNew = this.#readline === undefined;
    const readline = (this.#readline ??= this.#open());
    if (this.#state === 'released') {
      this.#state = 'typing';
      if (!isNew) process.stdin.setRawMode(true);
      this.#setPasteMode(bracketedPaste.on);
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
    const onKey = (_text: unknown, key?: { readonly sequence?: string }): void => {
      if (key?.sequence === bracketedPaste.start) this.#state = 'pasting';
      if (key?.sequence === bracketedPaste.end && this.#state === 'pasting') this.#state = 'typing';
    };
    const { stdin } = process;
    stdin.on('keypress', onKey);
    readline.on('line', (text) => add({ kind: 'line', text, pasted: this.#state === 'pasting' }));
    readline.on('SIGINT', () => {
      readline.write(null, { ctrl: true, name: 'e' });
      readline.write(null, { ctrl: true, name: 'u' });
      add({ kind: 'interrupt' });
    });
    readline.on('close', () => {
      stdin.off('keypress', onKey);
      this.#readline = undefined;
      add({ kind: 'end' });
    });
    return readline;
  }
}

export const lineEditor = new LineEditor();
