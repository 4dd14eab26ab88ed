/**
 * Reads lines from a terminal, with editing, history and completion. A process has one editor, so that lines typed
 * ahead in `shell` reach the prompt of `txn`, and vice versa.
 *
 * Readline edits and draws the line, but gets its keys from here. Its own completion cannot add quotes, it has no history
 * search, and its Ctrl-Z stops only one process of a job.
 */
import { createInterface, type Interface } from 'node:readline';
import { PassThrough } from 'node:stream';
import { refreshTerminalSize, suspendJob } from '../../../host/platform/signals.ts';
import { HistorySearch } from './history-search.ts';
import { isControlKey, Keyboard, type Keystroke } from './keyboard.ts';
import { completeLine, type EditedLine, formatChoices, type WordChoices } from './line-completion.ts';

export const historyLinesMax = 1000;

export type LineEditorInput =
  | { readonly kind: 'line'; readonly text: string }
  /** `interrupt` is Ctrl-C, and `end` is Ctrl-D. */
  | { readonly kind: 'interrupt' | 'end' };

/** Finds the choices for the last word of the text before the cursor. */
export type LineCompleter = (text: string) => Promise<WordChoices | undefined>;

interface PromptOptions {
  readonly prompt: string;
  /** Newest first. */
  readonly history: readonly string[];
  readonly complete: LineCompleter | undefined;
}

/** The editing of one line. */
class Prompt {
  readonly #keyboard: Keyboard;
  readonly #options: PromptOptions;
  readonly #readline: Interface;
  /** On a dumb terminal, readline can only append. */
  readonly #canRedraw = process.env['TERM'] !== 'dumb';

  constructor(keyboard: Keyboard, options: PromptOptions) {
    this.#keyboard = keyboard;
    this.#options = options;
    this.#readline = createInterface({
      input: new PassThrough(),
      output: process.stdout,
      terminal: true,
      prompt: options.prompt,
      history: [...options.history],
      historySize: historyLinesMax,
    });
  }

  async read(): Promise<LineEditorInput> {
    process.on('SIGCONT', this.#resume);
    try {
      this.#readline.prompt();
      for (;;) {
        const input = await this.#handle(await this.#keyboard.next());
        if (input !== undefined) return input;
      }
    } finally {
      process.off('SIGCONT', this.#resume);
      this.#readline.close();
    }
  }

  async #handle(key: Keystroke): Promise<LineEditorInput | undefined> {
    const readline = this.#readline;
    const text = readline.line;
    if (key === null || (isControlKey(key, 'd') && text === '')) return { kind: 'end' };
    if (typeof key === 'string') readline.write(key);
    else if (isControlKey(key, 'c')) {
      this.#moveToEnd();
      return { kind: 'interrupt' };
    } else if (key.name === 'return' || key.name === 'enter') {
      readline.write(null, { name: 'return' });
      return { kind: 'line', text };
    } else if (isControlKey(key, 'z')) this.#suspend();
    else if (isControlKey(key, 'r') && this.#canRedraw) return this.#search();
    else if (key.name === 'tab' && this.#canRedraw) await this.#complete();
    else readline.write(key.name === 'tab' ? '\t' : null, key);
    return undefined;
  }

  async #search(): Promise<LineEditorInput | undefined> {
    const { line, cursor } = this.#readline;
    const search = new HistorySearch(this.#options.history, { line, cursor });
    let key: Keystroke;
    do this.#show(search.found, search.prompt);
    while (search.handle((key = await this.#keyboard.next())));
    this.#show(isControlKey(key, 'g') ? search.original : search.found);
    return this.#handle(key);
  }

  async #complete(): Promise<void> {
    const { line, cursor } = this.#readline;
    const found = await this.#options.complete?.(line.slice(0, cursor)).catch(() => undefined);
    if (found === undefined) return;
    const completed = completeLine({ line, cursor }, found);
    if (completed !== undefined) this.#show(completed);
    else if (found.choices.length > 1) {
      this.#moveToEnd();
      process.stdout.write(`\n${formatChoices(found, process.stdout.columns || 80)}`);
      this.#showAgain({ line, cursor });
    }
  }

  #suspend(): void {
    this.#moveToEnd();
    this.#keyboard.release();
    suspendJob();
    // Without job control, the process neither stops nor gets SIGCONT.
    this.#keyboard.take();
  }

  readonly #resume = (): void => {
    this.#keyboard.retake();
    this.#showAgain(this.#readline);
    refreshTerminalSize();
  };

  #moveToEnd(): void {
    this.#readline.write(null, { name: 'end' });
  }

  #show({ line, cursor }: EditedLine, prompt = this.#options.prompt): void {
    Object.assign(this.#readline, { line, cursor });
    this.#readline.setPrompt(prompt);
    this.#readline.prompt(true);
  }

  /** Draws the line below other output. Readline first moves up by the rows of a wrapped line. */
  #showAgain(edited: EditedLine): void {
    process.stdout.write('\n'.repeat(this.#readline.getCursorPos().rows));
    this.#show(edited);
    if (!this.#canRedraw) process.stdout.write(edited.line);
  }
}

class LineEditor {
  #keyboard: Keyboard | undefined;
  /** Newest first. */
  #history: string[] = [];

  /** Shows the prompt and waits for a line. The editor keeps the terminal until `release`. */
  async read(prompt: string, complete?: LineCompleter): Promise<LineEditorInput> {
    const input = await new Prompt(this.#take(), { prompt, history: this.#history, complete }).read();
    if (input.kind === 'line' && input.text.trim() !== '') this.remember([input.text]);
    return input;
  }

  /** Adds lines to the history, oldest first. */
  remember(lines: readonly string[]): void {
    this.#history = [...new Set([...lines.toReversed(), ...this.#history])].slice(0, historyLinesMax);
  }

  hasTypedAhead(): Promise<boolean> {
    return this.#take().hasWaitingKeys();
  }

  /** Drops all text that was typed or pasted before its prompt, including the part that is still arriving. */
  discardTypedAhead(): Promise<void> {
    return this.#take().discard();
  }

  /** Releases the terminal, so that a command can read from it and Ctrl-C is a signal again. */
  release(): void {
    this.#keyboard?.release();
  }

  /** Releases the terminal and forgets the history. */
  close(): void {
    this.#keyboard?.close();
    this.#keyboard = undefined;
    this.#history = [];
  }

  #take(): Keyboard {
    this.#keyboard ??= new Keyboard();
    this.#keyboard.take();
    return this.#keyboard;
  }
}

export const lineEditor = new LineEditor();
