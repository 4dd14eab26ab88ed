/** Says after Ctrl-C where a long command stopped, and how to continue. */
import { fstatSync } from 'node:fs';
import { formatDuration } from '../../../base/duration.ts';
import type { ProgressIndicator } from '../../../ops/reporter.ts';
import { isTerminal } from '../../process/caller.ts';
import { observeOutput, writeStderr } from '../../process/output.ts';
import { reportInterrupt } from '../../process/signals.ts';
import type { LongWork } from '../command-tree.ts';
import type { ProgressMonitor } from '../invocation.ts';

/** A command that counts no progress reports Ctrl-C only once it has been silent for this long, ms. */
const silenceMs = 1000;

export class LongWorkMonitor implements ProgressMonitor {
  readonly #work: LongWork;
  readonly #beganMs = performance.now();
  readonly #ownLines = new Set<ProgressIndicator>();
  readonly #stopObserving = observeOutput((fd, endsLine) => this.#onOutput(fd, endsLine));
  readonly #printsToFile = fstatSync(1).isFile();
  #silence: NodeJS.Timeout | undefined;
  #stopReporting: (() => void) | undefined;
  #describeAmount: (() => string) | undefined;
  #isClosed = false;

  constructor(work: LongWork) {
    this.#work = work;
    this.#awaitSilence();
  }

  track(line: ProgressIndicator, unit: (n: number) => string): ProgressIndicator {
    if (this.#isClosed) return line;
    this.#handleInterrupt();
    this.#ownLines.add(line);
    return {
      ...line,
      update: (done, total) => {
        this.#describeAmount = () => `${unit(done)}${total > 0 ? ` of ${unit(total)}` : ''}`;
        this.#handleInterrupt();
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
    for (const line of this.#ownLines) line.end();
    this.#stopObserving();
    this.#releaseInterrupt();
  }

  #onOutput(fd: number, endsLine: boolean): void {
    const isPrompt = fd === 2 && !endsLine;
    const isCounting = this.#ownLines.size > 0 || this.#work.startsOwnProgress === true;
    if (!isPrompt && (isCounting || (fd === 1 && this.#printsToFile))) return;
    // A handler cannot run during a long write or a synchronous child process, and does not apply to a prompt.
    this.#releaseInterrupt();
    // The reader of a pipe, such as a pager, may now use the terminal.
    if (endsLine && isTerminal(fd)) this.#awaitSilence();
  }

  #awaitSilence(): void {
    if (this.#isClosed || this.#ownLines.size > 0 || this.#work.startsOwnProgress === true) return;
    this.#silence ??= setTimeout(() => this.#handleInterrupt(), silenceMs).unref();
  }

  #releaseInterrupt(): void {
    clearTimeout(this.#silence);
    this.#stopReporting?.();
    this.#silence = this.#stopReporting = undefined;
  }

  #handleInterrupt(): void {
    if (this.#isClosed) return;
    this.#stopReporting ??= reportInterrupt(() => {
      const after = this.#describeAmount?.() ?? formatDuration(Math.round(performance.now() - this.#beganMs));
      this.close();
      writeStderr(`\nInterrupted after ${after}. ${this.#work.afterInterrupt}\n`);
    });
  }
}
