/**
 * Shows progress (amount, percentage and rate) on standard error. Shows nothing without a terminal, or when invoked as
 * etcdctl or etcdutl.
 */
import { fstatSync } from 'node:fs';
import { humanBytes } from '../../../base/text/human-bytes.ts';
import { formatDuration } from '../../../base/duration.ts';
import { escapeTextForTerminal } from '../../../base/text/quote.ts';
import { readProcessEntry } from '../../../host/platform/process-table.ts';
import { isTerminal } from '../../process/caller.ts';
import { shouldUseColor } from './colors.ts';
import type { CommandInvocation } from '../invocation.ts';
import type { ProgressIndicator } from '../../../ops/reporter.ts';
import { observeOutput } from '../../process/output.ts';
import { pluralizeCount } from '../../../base/text/plural.ts';

/** Interval of updates, ms. */
const drawMs = 100;
/** Progress appears only after this delay, ms, so that short operations show none. */
const showAfterMs = 300;

const silent: ProgressIndicator = { shown: false, update: () => undefined, say: () => undefined, end: () => undefined };

export const formatKeyCount = (n: number): string => pluralizeCount(Math.round(n), 'key');

interface ProgressOptions {
  /** For work that is usually brief: the delay begins at the first count, so that a mere wait for a member shows nothing. */
  readonly waitsForCount?: boolean;
}

/** Starts a progress line on standard error. @param unit  formats an amount for display; by default as bytes */
export async function startProgressIndicator(
  inv: CommandInvocation,
  label: string,
  unit: (n: number) => string = humanBytes,
  options: ProgressOptions = {},
): Promise<ProgressIndicator> {
  const line = await createProgressLine(inv, label, unit, options);
  return inv.progressMonitor?.track(line, unit) ?? line;
}

/** Whether a line could erase the question of a pipe's reader, or end up in JSON that is captured through the terminal. */
function isTerminalShared(inv: CommandInvocation): boolean {
  if (isTerminal(1)) return inv.printsJson;
  const output = fstatSync(1);
  return output.isFIFO() || output.isSocket();
}

async function createProgressLine(
  inv: CommandInvocation,
  label: string,
  unit: (n: number) => string,
  { waitsForCount = false }: ProgressOptions,
): Promise<ProgressIndicator> {
  const { env } = inv.program;
  // Some programs create a terminal without a size. The progress line cannot be redrawn there, and
  // would be printed again and again.
  if (
    !inv.isTsetcd ||
    !isTerminal(2) ||
    env['TERM'] === 'dumb' ||
    env['CI'] !== undefined ||
    !(process.stderr.columns > 0)
  )
    return silent;
  if (isTerminalShared(inv)) return silent;
  const { default: ora } = await import('ora');
  // Do not read the terminal's input: it may be meant for the next command.
  const spinner = ora({
    text: escapeTextForTerminal(label),
    stream: process.stderr,
    discardStdin: false,
    // A hidden cursor would stay hidden after Ctrl-Z.
    hideCursor: false,
    color: shouldUseColor(inv) ? 'cyan' : false,
  });
  const began = performance.now();
  let drawn = -Infinity;
  let delayBeganMs = waitsForCount ? undefined : began;
  let saying = '';
  /** Whether the cursor is behind a prompt or other unfinished line, which a redraw would erase. */
  let isLineInUse = false;
  const stopObserving = observeOutput((fd, endsLine) => {
    if (!isTerminal(fd)) return;
    isLineInUse = !endsLine;
    if (spinner.isSpinning) spinner.stop();
  });
  const show = (): void => {
    if (isLineInUse) return;
    // The shell of a background job shows its prompt.
    if (isTerminal(2) && readProcessEntry('self')?.isBackground === true)
      return void (spinner.isSpinning && spinner.stop());
    // Draw here, since no timer runs during synchronous work.
    if (spinner.isSpinning) spinner.render();
    else spinner.start();
  };
  const draw = (text: string): void => {
    spinner.text = escapeTextForTerminal(text);
    delayBeganMs ??= performance.now();
    if (performance.now() - delayBeganMs >= showAfterMs) show();
  };
  const due = (): boolean => {
    const now = performance.now();
    if (now - drawn < drawMs) return false;
    drawn = now;
    return true;
  };
  const graceTimer = waitsForCount ? undefined : setTimeout(show, showAfterMs);
  const clock = setInterval(() => {
    if (saying !== '') draw(`${saying}, ${formatDuration(Math.round((performance.now() - began) / 100) * 100)}`);
  }, drawMs);
  clock.unref();
  return {
    shown: true,
    update(done, total) {
      if (!due()) return;
      const rate = done / Math.max(0.001, (performance.now() - began) / 1000);
      draw(
        `${label}: ${unit(done)}${total > 0 ? ` of ${unit(total)} (${Math.floor((done / total) * 100)} %)` : ''}, ${unit(rate)}/s`,
      );
    },
    say(text) {
      saying = text;
      draw(text);
    },
    end() {
      clearTimeout(graceTimer);
      clearInterval(clock);
      stopObserving();
      // A late update must not draw the line again.
      isLineInUse = true;
      if (spinner.isSpinning) spinner.stop();
    },
  };
}
