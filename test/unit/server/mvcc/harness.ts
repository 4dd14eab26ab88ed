/** An MVCC store on the in-memory ModelBackend, with shorthand methods for tests. */
import { emptyBytes, bytesToLatin1, prefixEnd, utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import type { KeyRange } from '../../../../src/store/backend.ts';
import { WatchableStore, type MvccStoreOptions } from '../../../../src/server/mvcc/store.ts';
import type { RangeQuery, RangeResult, WatchEvent, WatchOptions } from '../../../../src/server/mvcc/types.ts';
import type { WriteTxn } from '../../../../src/server/mvcc/write-txn.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { ModelBackend } from './model-backend.ts';

export interface Kv {
  readonly key: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: string;
  readonly lease: bigint;
}

export function decodeKv(bytes: Uint8Array): Kv {
  const kv = KeyValue.decode(bytes);
  return { ...kv, key: bytesToLatin1(kv.key), value: bytesToLatin1(kv.value) };
}

export const everything: KeyRange = { key: Buffer.of(0), end: emptyBytes };

export function bytes(text: string): Uint8Array {
  return Buffer.from(text, 'latin1');
}

export function keyRange(key: string, end?: string): KeyRange {
  return { key: bytes(key), end: end === undefined ? undefined : bytes(end) };
}

export function prefix(text: string): KeyRange {
  return { key: bytes(text), end: prefixEnd(bytes(text)) };
}

export function query(range: KeyRange, more: Partial<RangeQuery> = {}): RangeQuery {
  return { rev: 0, limit: 0, countOnly: false, ...range, ...more };
}

export function watchOptions(range: KeyRange, more: Partial<WatchOptions> = {}): WatchOptions {
  return { startRev: 0, filterPut: false, filterDelete: false, prevKv: false, ...range, ...more };
}

/** Formats a put as `key=value@mod` and a delete as `-key@mod`, with any previous value in parentheses. */
export function eventText(e: WatchEvent): string {
  const kv = decodeKv(e.kv);
  const previous = e.prevKv === undefined ? '' : `(${decodeKv(e.prevKv).value})`;
  return e.type === 'put'
    ? `${kv.key}=${kv.value}@${String(kv.modRevision)}${previous}`
    : `-${kv.key}@${String(kv.modRevision)}${previous}`;
}

export function rangeText(result: RangeResult): string[] {
  return result.kvs.map((b) => {
    const kv = decodeKv(b);
    return `${kv.key}=${kv.value} ${String(kv.createRevision)}/${String(kv.modRevision)}/${String(kv.version)}`;
  });
}

export class Harness {
  readonly clock: FakeClock;
  backend: ModelBackend;
  store: WatchableStore;
  readonly #options: Partial<MvccStoreOptions>;

  constructor(options: Partial<MvccStoreOptions> & { journal?: boolean } = {}) {
    this.clock = new FakeClock({ startMs: 1000 });
    this.#options = options;
    this.backend = new ModelBackend({ clock: this.clock, journal: options.journal ?? false });
    this.store = this.open();
  }

  open(): WatchableStore {
    return new WatchableStore({ log: silentLog, clock: this.clock, ...this.#options, backend: this.backend });
  }

  /** Simulates a power loss and a restart. */
  crash(): void {
    this.store.close();
    this.backend = this.backend.crash();
    this.store = this.open();
  }

  txn<T>(fn: (txn: WriteTxn) => T): T {
    const txn = this.store.write();
    try {
      return fn(txn);
    } finally {
      txn.end();
      this.backend.setConsistentIndex(this.backend.consistentIndex + 1, 1);
    }
  }

  put(key: string, value: string, lease = 0n): number {
    return this.txn((t) => t.put(bytes(key), utf8Bytes(value), lease));
  }

  delete(key: string, end?: string): { deleted: number; rev: number } {
    return this.txn((t) => t.deleteRange(keyRange(key, end)));
  }

  range(range: KeyRange, more: Partial<RangeQuery> = {}): RangeResult {
    return this.store.range(query(range, more));
  }

  /** Runs a compaction to completion. */
  compact(rev: number): void {
    let done = false;
    this.store.compact(rev, () => (done = true));
    this.backend.setConsistentIndex(this.backend.consistentIndex + 1, 1);
    this.clock.settle(() => done);
  }
}
