/** The log of a command that runs unattended. */
import type { Clock } from '../base/clock.ts';

/** A lasting problem is logged again after this time, ms. */
const repeatMs = 60_000;
/** The number of different problems that are remembered. */
const problemsMax = 1000;

export class Reporter {
  readonly #write: (line: string) => void;
  readonly #clock: Pick<Clock, 'mono'>;
  readonly #loggedAtMs = new Map<string, number>();

  constructor(write: (line: string) => void, clock: Pick<Clock, 'mono'>) {
    this.#write = write;
    this.#clock = clock;
  }

  /** Logs a change of state. Any problem after it counts as new. */
  info(text: string): void {
    this.#loggedAtMs.clear();
    this.#write(text);
  }

  /** Logs a problem, unless it was logged recently. */
  warn(text: string, cause?: unknown): void {
    // A failure to connect to several addresses has only a code.
    const why = cause instanceof Error ? `: ${cause.message || (cause as NodeJS.ErrnoException).code}` : '';
    const line = `warning: ${text}${why}`;
    const nowMs = this.#clock.mono();
    if (nowMs - (this.#loggedAtMs.get(line) ?? -Infinity) < repeatMs) return;
    if (this.#loggedAtMs.size >= problemsMax) this.#loggedAtMs.clear();
    this.#loggedAtMs.set(line, nowMs);
    this.#write(line);
  }
}
