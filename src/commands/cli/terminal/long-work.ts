/**
 * Keeps a long command from being silent on a terminal. It shows the elapsed time while the command neither prints nor has
 * a progress line of its own, and says after Ctrl-C where the command stopped.
 */
import { fstatSync } from 'node:fs';
import { isatty } from 'node:tty';
import { formatDuration } from '../../../base/duration.ts';
import { readProcessEntry } from '../../../host/platform/process-table.ts';
import { isTerminalEchoOff } from '../../../host/platform/terminal.ts';
import type { ProgressIndicator } from '../../../ops/reporter.ts';
import { observeOutput, writeStderr } from '../../process/output.ts';
import { reportInterrupt } from '../../process/signals.ts';
import type { LongWork } from '../command-tree.ts';
import type { CommandInvocation, ProgressMonitor } from '../invocation.ts';
import { formatCommandPath } from '../spec.ts';
import { createProgressLine } from './progress.ts';

/** How long a command may be silent before the elapsed time appears, ms. */
const silenceMs = 1000;

/** Whether a progress line would erase the prompt or screen of the pipe's reader, or of the shell of a background job. */
const isTerminalInUse = (): boolean =>
  (!isatty(1) || readProcessEntry('self')?.isForeground !== true) && isTerminalEchoOff();

export class LongWorkMonitor implements ProgressMonitor {
  readonly #inv: CommandInvocation;
  readonly #work: LongWork;
  readonly #beganMs = performance.now();
  readonly #ownLines = new Set<ProgressIndicator>();
  readonly #stopObserving = observeOutput((fd, endsLine) => this.#onOutput(fd, endsLine));
  readonly #printsToFile = fstatSync(1).isFile();
  #silence: NodeJS.Timeout | undefined;
  #elapsedLine: ProgressIndicator | undefined;
  #stopReporting: (() => void) | undefined;
  #describeAmount: (() => string) | undefined;
  #isClosed = false;

  constructor(inv: CommandInvocation, work: LongWork) {
    this.#inv = inv;
    this.#work = work;
    this.#awaitSilence();
  }

  track(line: ProgressIndicator, unit: (n: number) => string): ProgressIndicator {
    if (this.#isClosed) return line;
    this.#hideElapsed();
    this.#handleInterrupt();
    this.#ownLines.add(line);
    return {
      ...line,
      update: (done, total) => {
        this.#describeAmount = () => `${unit(done)}${total > 0 ? ` of ${unit(total)}` : ''}`;
        line.update(done, total);
      },
      end: () => {
        line.end();
        this.#ownLines.delete(line);
        this.#describeAmount = undefined;
        this.#awaitSilence();
      },
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#hideElapsed();
    for (const line of this.#ownLines) line.end();
    this.#stopObserving();
    this.#stopReporting?.();
  }

  #onOutput(fd: number, endsLine: boolean): void {
    if (this.#ownLines.size > 0 || this.#work.startsOwnProgress === true || (fd === 1 && this.#printsToFile)) return;
    this.#hideElapsed();
    // The reader of a pipe, such as a pager, may now use the terminal.
    if (endsLine && isatty(fd)) this.#awaitSilence();
    // A handler cannot run during a long write, and does not apply to a prompt.
    this.#stopReporting?.();
    this.#stopReporting = undefined;
  }

  #awaitSilence(): void {
    if (this.#isClosed || this.#ownLines.size > 0 || this.#work.startsOwnProgress === true) return;
    this.#silence ??= setTimeout(() => void this.#showElapsed(), silenceMs).unref();
  }

  async #showElapsed(): Promise<void> {
    const silence = this.#silence;
    const label = formatCommandPath('', this.#inv.path).trim();
    this.#handleInterrupt();
    if (isTerminalInUse()) return void silence?.refresh();
    const line = await createProgressLine(this.#inv, label);
    if (this.#silence !== silence) return line.end();
    this.#elapsedLine = line;
    line.say(`${label}: working`);
  }

  #hideElapsed(): void {
    clearTimeout(this.#silence);
    this.#elapsedLine?.end();
    this.#silence = this.#elapsedLine = undefined;
  }

  #handleInterrupt(): void {
    this.#stopReporting ??= reportInterrupt(() => {
      const after = this.#describeAmount?.() ?? formatDuration(Math.round(performance.now() - this.#beganMs));
      this.close();
      writeStderr(`\nInterrupted after ${after}. ${this.#work.afterInterrupt}\n`);
    });
  }
}
