/** Redraws a full-screen page on the terminal, and reports keystrokes. */
import { writeControlSequences } from '../../process/output.ts';
import { escapeTextForTerminal } from '../../../base/text/quote.ts';
import { refreshTerminalSize, suspendJob } from '../../../host/platform/signals.ts';
import { openTerminalInput } from '../../../host/platform/terminal.ts';

const escape = '\x1b[';
/**
 * Switches to the alternate screen, hides the cursor and turns off line wrapping. Truncating long lines is left to the
 * terminal, since it knows the width of each character.
 */
const begin = `${escape}?1049h${escape}?25l${escape}?7l`;
const end = `${escape}?7h${escape}?25h${escape}?1049l`;

export class TerminalScreen {
  readonly #input = openTerminalInput();

  constructor(typed: (key: string) => void) {
    this.#input.setRawMode(true);
    this.#input.on('data', (data: Buffer) => {
      for (const key of data.toString('latin1')) typed(key);
    });
    this.#input.on('error', () => typed('q'));
    writeControlSequences(1, begin);
  }

  get rows(): number {
    return process.stdout.rows > 0 ? process.stdout.rows : 24;
  }

  get columns(): number {
    return process.stdout.columns > 0 ? process.stdout.columns : 80;
  }

  /** Writes the page at once, without clearing the screen first, to avoid flickering. */
  draw(lines: readonly string[]): void {
    const shown = lines.slice(0, this.rows).map((line) => `${escapeTextForTerminal(line)}${escape}K`);
    writeControlSequences(1, `${escape}H${shown.join('\r\n')}${escape}J`);
  }

  /** Does what Ctrl-Z does outside raw mode. Returns when the job continues. */
  suspend(): void {
    this.#input.setRawMode(false);
    writeControlSequences(1, end);
    suspendJob();
    this.#input.setRawMode(true);
    writeControlSequences(1, begin);
    refreshTerminalSize();
  }

  close(): void {
    this.#input.setRawMode(false);
    this.#input.destroy();
    writeControlSequences(1, end);
  }
}
