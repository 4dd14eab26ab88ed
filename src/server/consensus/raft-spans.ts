/**
 * Creates trace spans for sampled writes between proposal and response: `raft` from the proposal to the commit, `wal`
 * for the local append and sync, and `apply`. Entries are recognized by their data, so raft and the WAL know nothing
 * about spans. This code runs only for sampled writes.
 */
import type { TraceSpan } from '../../base/trace.ts';
import type { Entry } from '../../raft/types.ts';

/** Maximum number of writes that are traced concurrently. Beyond it, a sampled write gets only the span of its RPC. */
const tracedWritesMax = 4096;
/** Entries are recognised by their last bytes, which contain the request's id. */
const tailBytes = 48;

interface TracedWrite {
  readonly work: TraceSpan;
  readonly raft: TraceSpan;
  committedMs: number;
}

export class RaftTraceSpans {
  readonly #open = new Map<string, TracedWrite>();

  get idle(): boolean {
    return this.#open.size === 0;
  }

  /** Call this when the entry goes to raft. */
  proposed(data: Uint8Array, work: TraceSpan): void {
    work.event('Send raft proposal');
    if (this.#open.size < tracedWritesMax)
      this.#open.set(keyOf(data), { work, raft: work.child('raft'), committedMs: 0 });
  }

  /**
   * Call this when entries go to the WAL. @returns a function to call when they are durable; undefined if none of them
   * is traced
   */
  saving(entries: readonly Entry[]): (() => void) | undefined {
    const spans: TraceSpan[] = [];
    for (const entry of entries) {
      const found = this.#open.get(keyOf(entry.Data));
      if (found !== undefined) spans.push(found.raft.child('wal', { entries: entries.length }));
    }
    if (spans.length === 0) return undefined;
    return () => {
      for (const span of spans) span.end();
    };
  }

  committed(entries: readonly Entry[], nowMs: number): void {
    for (const entry of entries) {
      const found = this.#open.get(keyOf(entry.Data));
      if (found === undefined) continue;
      found.committedMs = nowMs;
      found.raft.end(nowMs);
    }
  }

  /**
   * Call this when the entry was applied. The span begins at `startMs`, or at the commit if that
   * was later.
   */
  applied(data: Uint8Array, work: TraceSpan, startMs: number, endMs: number, index: number): void {
    const key = keyOf(data);
    const committedMs = this.#open.get(key)?.committedMs ?? 0;
    this.#open.delete(key);
    work.child('apply', { index }, Math.max(startMs, committedMs)).end(endMs);
    work.event('Receive raft result');
  }

  /** Call this when the entry will not be applied, or when no caller waits for it any more. */
  dropped(data: Uint8Array): void {
    this.#open.delete(keyOf(data));
  }
}

function keyOf(data: Uint8Array): string {
  const from = Math.max(0, data.length - tailBytes);
  return `${data.length} ${Buffer.from(data.buffer, data.byteOffset + from, data.length - from).latin1Slice()}`;
}
