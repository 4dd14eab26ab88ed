/**
 * Counts the work that this process does for keys in each turn of the event loop, and its largest buffer. Each unit of
 * work also advances the clocks, so that time slices end after the same work on any machine.
 */
import { ProtoReader, ProtoWriter } from '../../../src/api/proto-io.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { WatchStream } from '../../../src/server/mvcc/watcher.ts';
import { KeyRangeCursor } from '../../../src/store/index/cursors.ts';
import { IndexBTree } from '../../../src/store/index/tree.ts';
import { RangeRowCollector } from '../../../src/store/range-row-collector.ts';
import { LogBackend } from '../../../src/store/revlog/log-backend.ts';
import { LogSegmentFile } from '../../../src/store/revlog/log-file.ts';

const unitMs = 0.005;

export class WorkCounter {
  #units = 0;
  #largestBytes = 0;
  readonly #originals: [object, string, unknown][] = [];

  constructor() {
    const count = (result: unknown): unknown => (this.#units++, result);
    const measure = (buffer: Buffer): Buffer => (
      (this.#largestBytes = Math.max(this.#largestBytes, buffer.length)),
      buffer
    );
    this.#wrap(ProtoReader.prototype, ['bytes'], count);
    this.#wrap(ProtoWriter.prototype, ['bytes'], count);
    this.#wrap(IndexBTree.prototype, ['seek', 'key'], count);
    this.#wrap(KeyRangeCursor.prototype, ['next'], count);
    this.#wrap(LogBackend.prototype, ['read'], count);
    // Scans and rewrites ask this of each row.
    this.#wrap(LogSegmentFile.prototype, ['mayHold'], count);
    this.#wrap(RangeRowCollector.prototype, ['add'], count);
    this.#wrap(RangeRowCollector.prototype, ['addFramed'], (_, [, rows]) => void (this.#units += rows));
    this.#wrap(WatchStream.prototype, ['watch'], count);
    this.#wrap(Buffer, ['concat', 'alloc', 'allocUnsafe', 'allocUnsafeSlow', 'from'], measure);
    this.#wrap(RealClock.prototype, ['mono'], (ms: number) => ms + this.#units * unitMs);
  }

  #wrap(owner: object, names: string[], observe): void {
    for (const name of names) {
      const original = owner[name];
      this.#originals.push([owner, name, original]);
      owner[name] = function (...args) {
        return observe(original.apply(this, args), args);
      };
    }
  }

  async measure(work: () => Promise<unknown>): Promise<{ units: number; unitsPerTurn: number; bufferBytes: number }> {
    let [unitsPerTurn, counted, isRunning] = [0, this.#units, true];
    const endTurn = (): void => {
      unitsPerTurn = Math.max(unitsPerTurn, this.#units - counted);
      counted = this.#units;
      if (isRunning) setImmediate(endTurn);
    };
    const before = this.#units;
    this.#largestBytes = 0;
    endTurn();
    await work().finally(() => (isRunning = false));
    endTurn();
    return { units: this.#units - before, unitsPerTurn, bufferBytes: this.#largestBytes };
  }

  close(): void {
    for (const [owner, name, original] of this.#originals) owner[name] = original;
  }
}
