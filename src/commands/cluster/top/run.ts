/** Samples and shows the metrics, once or until the user quits. */
import { isUtf8 } from 'node:buffer';
import { utf8Text } from '../../../base/bytes.ts';
import type { Timer } from '../../../base/clock.ts';
import type { Watcher } from '../../../client/watcher.ts';
import type { CommandInvocation } from '../../cli/invocation.ts';
import { fetchOwnRanges } from '../../cli/own-ranges.ts';
import { isTerminal } from '../../process/caller.ts';
import { writeStdout } from '../../process/output.ts';
import { createStopSignal } from '../../process/signals.ts';
import { parseOptionalPrefix } from '../../cli/flags/prefix-argument.ts';
import { type HotKeyCount, HotKeyTracker } from '../../../ops/top/hot-keys.ts';
import { type ClusterLoad, ClusterLoadSampler } from '../../../ops/top/load-sampler.ts';
import { type DoctorConnectionArgs, formatRemedyCommand } from '../../../ops/doctor/remedy-command.ts';
import { TerminalScreen } from './screen.ts';
import { type HotKeysSummary, renderTopLines } from './view.ts';
import { sleep } from '../../../base/sleep.ts';
import { processClock } from '../../../host/process-clock.ts';
import { findHostAddresses } from '../../../wire/dial/host-lookup.ts';

/** Maximum number of keys and prefixes in a plain report. */
const shownMax = 20;
/** The list of most-changed keys covers this many sampling intervals, so that it does not change too quickly. */
const intervalsKept = 5;
/** Timeout of one probe, ms, so that an unreachable member does not delay the others. */
const probeTimeoutMsMax = 2_000;
const interrupted = 130;

export interface TopOptions {
  readonly intervalMs: number;
  readonly json: boolean;
  /** The connection flags, for the commands that `top` suggests. */
  readonly called: Pick<DoctorConnectionArgs, 'flags' | 'typed'>;
}

/** Counts the changes that watches deliver. */
class ChangeCounter {
  readonly #hot: HotKeyTracker;
  readonly #began: number[] = [performance.now()];
  #refused: string | undefined;

  constructor(watchers: readonly Watcher[], isGrouped: boolean) {
    this.#hot = new HotKeyTracker(intervalsKept, { isGrouped });
    if (watchers.length === 0) this.#refused = 'this user may read no keys';
    for (const watcher of watchers) {
      watcher.onBatch = ({ events }) => {
        for (const { kv } of events) if (kv !== undefined) this.#hot.changed(kv.key);
      };
      watcher.onEnd = (error) => (this.#refused ??= error?.message);
    }
  }

  seen(): HotKeysSummary {
    const seconds = Math.max(0.001, (performance.now() - (this.#began.at(-1) ?? 0)) / 1000);
    return { refused: this.#refused, seconds, keys: this.#hot.keys(shownMax), folders: this.#hot.folders(shownMax) };
  }

  next(): void {
    this.#hot.next();
    this.#began.unshift(performance.now());
    this.#began.length = Math.min(this.#began.length, intervalsKept);
  }
}

export async function runTop(
  inv: CommandInvocation<{ prefix: 'string'; once: 'bool' }>,
  options: TopOptions,
): Promise<number> {
  const client = await inv.client();
  const probeTimeoutMs = Math.min(probeTimeoutMsMax, Math.max(1, inv.commandTimeoutMs));
  const readings = new ClusterLoadSampler(
    { client: await inv.clientOptions(), probeTimeoutMs, lookup: findHostAddresses },
    client,
    processClock,
    (words) => formatRemedyCommand(inv.programName, words, { ...options.called, byVariable: false }, undefined),
  );
  try {
    await readings.next();
    const isGrouped = isTerminal(1) && !inv.flags.given('write-out');
    const prefix = parseOptionalPrefix(inv.flags.string('prefix'));
    const own = inv.flags.given('prefix') ? undefined : await fetchOwnRanges(inv);
    const watchers = own?.map(({ key, rangeEnd }) => client.watch(key, { end: rangeEnd }));
    const changing = new ChangeCounter(watchers ?? [client.watch(prefix, { prefix: true })], isGrouped);
    if (isTerminal(1) && !inv.flags.bool('once') && !options.json)
      return await runLiveView(readings, changing, options);
    await inv.scope.race(sleep(processClock, options.intervalMs));
    const shown = { load: await readings.next(), changes: changing.seen() };
    writeStdout(
      options.json
        ? `${formatJson(shown)}\n`
        : `${renderTopLines(shown, { rows: 2 * shownMax, columns: Infinity }).join('\n')}\n`,
    );
    return 0;
  } finally {
    readings.close();
  }
}

function runLiveView(
  readings: ClusterLoadSampler,
  changing: ChangeCounter,
  { intervalMs }: TopOptions,
): Promise<number> {
  return new Promise((resolve, reject) => {
    let shown: { load: ClusterLoad; changes: HotKeysSummary } | undefined;
    let paused = false;
    let timer: Timer | undefined;
    let over = false;
    const draw = (): void => {
      const keys = paused ? 'paused: p resumes, q quits' : `every ${intervalMs / 1000} s: p pauses, q quits`;
      const page = { rows: screen.rows - 1, columns: screen.columns };
      screen.draw([...(shown === undefined ? ['reading …'] : renderTopLines(shown, page)).slice(0, page.rows), keys]);
    };
    const finish = (done: () => void): void => {
      if (over) return;
      over = true;
      timer?.cancel();
      process.stdout.off('resize', draw);
      screen.close();
      done();
    };
    const screen = new TerminalScreen((key) => {
      if (key === 'q' || key === '\x03') finish(() => resolve(key === 'q' ? 0 : interrupted));
      else if (key === '\x1a') screen.suspend();
      else if (key === 'p') paused = !paused;
      if (!over) draw();
    });
    createStopSignal().addEventListener('abort', () => finish(() => resolve(interrupted)));
    process.stdout.on('resize', draw);
    const step = async (): Promise<void> => {
      const load = await readings.next();
      if (over) return;
      if (!paused) {
        shown = { load, changes: changing.seen() };
        draw();
      }
      changing.next();
      timer = processClock.after(intervalMs, again);
    };
    const again = (): void => void step().catch((error: unknown) => finish(() => reject(error as Error)));
    draw();
    timer = processClock.after(intervalMs, again);
  });
}

function formatJson({ load, changes }: { load: ClusterLoad; changes: HotKeysSummary }): string {
  const { refused, seconds, keys, folders } = changes;
  const hot = ({ name, changes: times }: HotKeyCount): object => ({
    name: utf8Text(name),
    ...(isUtf8(name) ? {} : { name_base64: Buffer.from(name).toString('base64') }),
    changesPerSecond: times / seconds,
  });
  return JSON.stringify({
    ...load,
    changes: refused === undefined ? { keys: keys.map(hot), prefixes: folders.map(hot) } : { refused },
  });
}
