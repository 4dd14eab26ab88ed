/**
 * A simple array-based backend. The MVCC tests run on it, and the real storage engine is compared with it.
 *
 * With `journal`, it also models power loss: it records every change, a commit marks the changes as durable, and
 * `crash` returns the backend that a restart would find.
 */
import { framedRowBytes, type RangeRowCollector } from '../../../../src/store/range-row-collector.ts';
import { versionBatchMax, type VersionList } from '../../../../src/store/version-list.ts';
import { compareBytes, copyBytes, latin1ToBytes, bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import { invariant } from '../../../../src/base/invariant.ts';
import type { ConfState } from '../../../../src/raft/types.ts';
import type {
  Backend,
  BackendView,
  BucketName,
  VersionCursorOptions,
  KeyRange,
  KeyVersion,
  NewestVersion,
  Revision,
  RevisionRow,
  RowScan,
  StoredVersion,
  VersionCursor,
  KeyIndexPosition,
  BucketValueVisitor,
} from '../../../../src/store/backend.ts';

interface ModelRow extends RevisionRow {
  readonly keyText: string;
  dead: boolean;
  readonly position: number;
}

interface ModelKey {
  readonly text: string;
  readonly key: Uint8Array;
  readonly versions: ModelRow[];
  lease: bigint;
}

type Change = (b: ModelBackend) => void;

export interface ModelBackendOptions {
  /** With a clock, each commit takes `commitMs`. Without one, commits complete immediately. */
  readonly clock?: Clock;
  readonly commitMs?: () => number;
  readonly journal?: boolean;
}

export class ModelBackend implements Backend {
  readonly singleUpTo = 0;
  consistentIndex = 0;
  consistentTerm = 0;
  confState: ConfState | undefined;
  durableIndex = 0;
  commits = 0;
  openScans = 0;
  /** The number of row reads, for tests that limit the work done. */
  reads = 0;
  cursorSteps = 0;
  scanned = 0;
  readonly #options: ModelBackendOptions;
  #keys: ModelKey[] = [];
  readonly #byText = new Map<string, ModelKey>();
  readonly #rows: ModelRow[] = [];
  #rowBytes = 0;
  readonly #buckets = new Map<BucketName, Map<string, Uint8Array>>();
  readonly #leases = new Map<bigint, Set<string>>();
  readonly #journal: Change[] = [];
  #durable = 0;
  /** The length of `#journal` when the consistent index was last set. */
  #atIndex = 0;
  /** While a raft entry is partly applied, the length that `#journal` had before that entry. */
  #whole: number | undefined;
  #live = 0;
  /** Incremented when the set of keys changes, so that open cursors seek again. */
  #generation = 0;

  constructor(options: ModelBackendOptions = {}) {
    this.#options = options;
  }

  get lastMain(): number {
    for (let i = this.#rows.length - 1; i >= 0; i--) {
      const row = this.#rows[i];
      if (row !== undefined && !row.dead) return row.main;
    }
    return 1;
  }

  get rowCount(): number {
    return this.#rows.reduce((n, row) => n + (row.dead ? 0 : 1), 0);
  }

  /**
   * Returns a key's newest version with `version` and `createRevision` set to 0, so that each put must read them from
   * the previous record. The real backend takes them from its index, and must give the same result.
   */
  latest(key: Uint8Array): NewestVersion | undefined {
    const newest = this.#byText.get(bytesToLatin1(key))?.versions.at(-1);
    return newest === undefined ? undefined : { ...newest, version: 0, createRevision: 0 };
  }

  visible(key: Uint8Array, rev: number): StoredVersion | undefined {
    const entry = this.#byText.get(bytesToLatin1(key));
    return entry === undefined ? undefined : visibleOf(entry, rev);
  }

  versionsUpTo(
    rev: number,
    place: KeyIndexPosition | undefined,
    max: number,
    found: KeyVersion[],
  ): KeyIndexPosition | undefined {
    const from = place === undefined ? '' : bytesToLatin1(place.key);
    const isPassed = (v: ModelRow): boolean =>
      place !== undefined && v.keyText === from && (v.main - place.main || v.sub - place.sub) > 0;
    let left = max;
    for (const { key, versions } of this.#keys.slice(this.#lowerBound(from)))
      for (const version of versions.filter((v) => !isPassed(v)).reverse()) {
        if (left-- === 0) return { key, main: version.main, sub: version.sub };
        if (version.main <= rev) found.push({ key, version });
      }
    return undefined;
  }

  /** Iterates over the keys in `range` at `rev`. With `pauses`, the cursor pauses at every third key that it skips. */
  cursor(range: KeyRange, rev: number, { pauses = false }: VersionCursorOptions = {}): VersionCursor {
    const start = bytesToLatin1(range.key);
    const end = range.end === undefined ? start + '\0' : bytesToLatin1(range.end);
    const unbounded = range.end !== undefined && end === '';
    const state = { at: start, done: false, index: -1, generation: -1, passed: 0, isPaused: false };
    const backend = this;
    let current: ModelKey | undefined;
    let version: StoredVersion | undefined;
    const step = (): ModelKey | undefined => {
      if (state.generation !== backend.#generation) {
        state.generation = backend.#generation;
        state.index = backend.#lowerBound(state.at);
      }
      const entry = backend.#keys[state.index];
      if (entry === undefined) return undefined;
      if (!unbounded && entry.text >= end) return undefined;
      state.index++;
      state.at = entry.text + '\0';
      return entry;
    };
    return {
      fill(list: VersionList, max: number): void {
        list.count = 0;
        while (list.count < Math.min(max, versionBatchMax) && this.next()) {
          const { main, sub, position } = this.version;
          list.add(main, sub, position, (backend.#rows[position] as ModelRow).value.length);
        }
      },
      get isPaused(): boolean {
        return state.isPaused;
      },
      get pausedAt(): Uint8Array | undefined {
        return state.isPaused ? latin1ToBytes(state.at) : undefined;
      },
      next(): boolean {
        for (state.isPaused = false; ;) {
          const entry = state.done ? undefined : step();
          if (entry === undefined) {
            state.done = true;
            return false;
          }
          backend.cursorSteps++;
          version = visibleOf(entry, rev);
          if (version !== undefined) {
            current = entry;
            return true;
          }
          if (!pauses || ++state.passed % 3 > 0) continue;
          state.isPaused = true;
          return false;
        }
      },
      get key(): Uint8Array {
        invariant(current !== undefined, 'the cursor stands on a key');
        return current.key;
      },
      get version(): StoredVersion {
        invariant(version !== undefined, 'the cursor stands on a key');
        return version;
      },
    };
  }

  countLatest(range: KeyRange): number {
    if (range.end === undefined) return this.visible(range.key, Infinity) === undefined ? 0 : 1;
    if (range.key.length <= 1 && (range.key[0] ?? 0) === 0 && range.end.length === 0) return this.#live;
    let n = 0;
    const end = bytesToLatin1(range.end);
    for (let i = this.#lowerBound(bytesToLatin1(range.key)); i < this.#keys.length; i++) {
      const entry = this.#keys[i];
      if (entry === undefined || (end !== '' && entry.text >= end)) break;
      if (entry.versions.at(-1)?.tombstone === false) n++;
    }
    return n;
  }

  gather(list: VersionList, from: number, into: RangeRowCollector, bytesMax: number): number {
    const mark = into.bytes + bytesMax;
    let i = from;
    for (; i < list.count && into.bytes <= mark; i++) {
      const row = this.read(listed(list, i));
      into.add(row, 0, row.length);
    }
    return i;
  }
  measure(list: VersionList, from: number): number {
    let sum = 0;
    for (let i = from; i < list.count; i++) sum += framedRowBytes(list.size[i] as number);
    return sum;
  }
  read(version: StoredVersion): Uint8Array {
    this.reads++;
    const row = this.#rows[version.position];
    invariant(
      row !== undefined && !row.dead && row.main === version.main && row.sub === version.sub,
      'a version read is alive',
      {
        version,
      },
    );
    return row.value;
  }

  append(row: {
    readonly main: number;
    readonly sub: number;
    readonly tombstone: boolean;
    readonly key: Uint8Array;
    readonly kv: Uint8Array;
    readonly lease: bigint;
  }): void {
    const last = this.#rows.at(-1);
    invariant(
      last === undefined || last.main < row.main || (last.main === row.main && last.sub < row.sub),
      'revisions go up',
      { row },
    );
    const text = bytesToLatin1(row.key);
    const kv = copyBytes(row.kv);
    this.#log((b) => {
      b.append({ ...row, kv, key: latin1ToBytes(text) });
    });
    let entry = this.#byText.get(text);
    if (entry === undefined) {
      entry = { text, key: copyBytes(row.key), versions: [], lease: 0n };
      this.#byText.set(text, entry);
      if ((this.#keys.at(-1)?.text ?? '') < text) this.#keys.push(entry);
      else this.#keys.splice(this.#lowerBound(text), 0, entry);
      this.#generation++;
    }
    const wasLive = entry.versions.at(-1)?.tombstone === false;
    const { main, sub, tombstone } = row;
    const stored: ModelRow = {
      main,
      sub,
      tombstone,
      value: kv,
      keyText: text,
      dead: false,
      position: this.#rows.length,
    };
    this.#rows.push(stored);
    this.#rowBytes += stored.value.length + 17;
    entry.versions.push(stored);
    this.#live += (tombstone ? 0 : 1) - (wasLive ? 1 : 0);
    if (entry.lease !== row.lease) {
      if (entry.lease !== 0n) this.#leases.get(entry.lease)?.delete(text);
      if (row.lease !== 0n) {
        const keys = this.#leases.get(row.lease) ?? new Set();
        this.#leases.set(row.lease, keys.add(text));
      }
      entry.lease = row.lease;
    }
  }

  leaseKeys(lease: bigint, max?: number, from: Uint8Array = new Uint8Array(0)): Uint8Array[] {
    const first = bytesToLatin1(from);
    const keys = [...(this.#leases.get(lease) ?? [])].filter((key) => key >= first);
    return keys.sort().slice(0, max).map(latin1ToBytes);
  }

  leaseOf(key: Uint8Array): bigint {
    return this.#byText.get(bytesToLatin1(key))?.lease ?? 0n;
  }

  scan(from: number, to: number): RowScan {
    const rows = this.#rows.filter((row) => !row.dead && row.main >= from && row.main < to);
    let at = 0;
    let open = true;
    this.openScans++;
    return {
      next: () => {
        invariant(open, 'a closed scan is not read');
        this.scanned++;
        return rows[at++];
      },
      close: () => {
        if (open) this.openScans--;
        open = false;
      },
    };
  }

  kill(key: Uint8Array, revision: Revision): void {
    const text = bytesToLatin1(key);
    const { main, sub } = revision;
    this.#log((b) => {
      b.kill(latin1ToBytes(text), { main, sub });
    });
    const entry = this.#byText.get(text);
    invariant(entry !== undefined, 'a killed key is known', { text, main, sub });
    const i = entry.versions.findIndex((v) => v.main === main && v.sub === sub);
    const row = entry.versions[i];
    invariant(row !== undefined, 'a killed version is known', { text, main, sub });
    invariant(row.tombstone || i < entry.versions.length - 1, 'a live version is not killed', { text, main, sub });
    row.dead = true;
    entry.versions.splice(i, 1);
    if (entry.versions.length > 0) return;
    this.#byText.delete(text);
    this.#keys.splice(this.#lowerBound(text), 1);
    this.#generation++;
  }

  killOlder(key: Uint8Array, { main, sub }: Revision): number {
    const versions = this.#byText.get(bytesToLatin1(key))?.versions ?? [];
    const at = versions.findIndex((v) => v.main === main && v.sub === sub);
    invariant(at >= 0, 'the superseding version is known', { main, sub });
    const older = versions.slice(0, at);
    const killed = older.slice(older.findLastIndex((v) => v.tombstone) + 1);
    for (const version of killed) this.kill(key, version);
    return killed.length;
  }

  get(bucket: BucketName, key: Uint8Array): Uint8Array | undefined {
    return this.#buckets.get(bucket)?.get(bytesToLatin1(key));
  }

  putLazily(bucket: BucketName, key: Uint8Array, encode: () => Uint8Array): void {
    this.put(bucket, key, encode());
  }

  put(bucket: BucketName, key: Uint8Array, value: Uint8Array): void {
    const entries = this.#buckets.get(bucket) ?? new Map<string, Uint8Array>();
    const text = bytesToLatin1(key);
    this.#log((b) => {
      b.put(bucket, latin1ToBytes(text), value);
    });
    this.#buckets.set(bucket, entries.set(text, value));
  }

  delete(bucket: BucketName, key: Uint8Array): void {
    const text = bytesToLatin1(key);
    this.#log((b) => {
      b.delete(bucket, latin1ToBytes(text));
    });
    this.#buckets.get(bucket)?.delete(text);
  }

  eachValue(
    bucket: Exclude<BucketName, 'meta'>,
    from: Uint8Array,
    max: number,
    show: BucketValueVisitor,
  ): Uint8Array | undefined {
    const all = this.entries(bucket).filter(([key]) => compareBytes(key, from) >= 0);
    for (const [, value] of all.slice(0, max)) show(value, 0, value.length);
    return all[max]?.[0];
  }
  entries(bucket: BucketName): [Uint8Array, Uint8Array][] {
    const all = [...(this.#buckets.get(bucket) ?? [])].map(([k, v]): [Uint8Array, Uint8Array] => [latin1ToBytes(k), v]);
    return all.sort(([a], [b]) => compareBytes(a, b));
  }

  openEntry(): void {
    // While a raft entry is partly applied, a commit covers only the changes of earlier entries.
    this.#whole ??= this.#atIndex;
  }

  setConsistentIndex(index: number, term: number): void {
    this.#whole = undefined;
    this.#log((b) => {
      b.setConsistentIndex(index, term);
    });
    this.consistentIndex = index;
    this.consistentTerm = term;
    this.#atIndex = this.#journal.length;
  }

  setConfState(confState: ConfState): void {
    this.#log((b) => {
      b.setConfState(confState);
    });
    this.confState = confState;
  }

  /** Set this to simulate a slow disk. The test must then call the callbacks in `waiting`. */
  isBehind = false;
  isBusy = false;
  readonly waiting: (() => void)[] = [];
  onCaughtUp(callback: () => void): void {
    this.waiting.push(callback);
  }

  commit(done: () => void): void {
    const upTo = this.#whole ?? this.#journal.length;
    const index = this.consistentIndex;
    const finish = (): void => {
      this.commits++;
      this.#durable = Math.max(this.#durable, upTo);
      this.durableIndex = Math.max(this.durableIndex, index);
      done();
    };
    const { clock, commitMs } = this.#options;
    if (clock === undefined) finish();
    else clock.after(commitMs?.() ?? 1, finish);
  }

  /** Returns the backend as it would be after a power loss, with only the durable changes. */
  crash(options: ModelBackendOptions = this.#options): ModelBackend {
    invariant(this.#options.journal === true, 'a backend that can crash keeps a journal');
    const after = new ModelBackend(options);
    for (const change of this.#journal.slice(0, this.#durable)) change(after);
    after.#durable = after.#journal.length;
    after.durableIndex = after.consistentIndex;
    return after;
  }

  /** Returns a copy of the current state, as a snapshot would contain it. */
  copy(options: ModelBackendOptions = this.#options): ModelBackend {
    invariant(this.#options.journal === true, 'a backend that can be copied keeps a journal');
    const after = new ModelBackend(options);
    for (const change of this.#journal) change(after);
    after.#durable = after.#journal.length;
    return after;
  }

  view(): BackendView {
    const rows = this.#rows.filter((row) => !row.dead);
    const buckets = new Map([...this.#buckets.keys()].map((name) => [name, this.entries(name)] as const));
    const { consistentIndex, consistentTerm, confState } = this;
    const number = (n: number): Uint8Array => {
      const b = Buffer.alloc(8);
      b.writeBigUInt64BE(BigInt(n));
      return b;
    };
    const meta = [...(buckets.get('meta') ?? [])];
    meta.push([utf8Bytes('consistent_index'), number(consistentIndex)], [utf8Bytes('term'), number(consistentTerm)]);
    buckets.set(
      'meta',
      meta.sort(([a], [b]) => compareBytes(a, b)),
    );
    return {
      consistentIndex,
      consistentTerm,
      confState,
      rowCount: rows.length,
      rows() {
        let at = 0;
        return { next: () => rows[at++], close: () => undefined };
      },
      entries: (bucket) => buckets.get(bucket) ?? [],
      release: () => undefined,
    };
  }

  defragment(): Promise<void> {
    return Promise.resolve();
  }

  get openReads(): number {
    return 0;
  }

  get sizeBytes(): number {
    return this.#rowBytes;
  }

  get sizeInUseBytes(): number {
    return this.sizeBytes;
  }

  get diskBytes(): number {
    return this.sizeBytes;
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  #log(change: Change): void {
    if (this.#options.journal === true) this.#journal.push(change);
  }

  #lowerBound(text: string): number {
    let lo = 0;
    let hi = this.#keys.length;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      if ((this.#keys[mid]?.text ?? '') < text) lo = mid + 1;
      else hi = mid;
    }
    return lo;
  }
}

function visibleOf(entry: ModelKey, rev: number): ModelRow | undefined {
  const { versions } = entry;
  for (let i = versions.length - 1; i >= 0; i--) {
    const version = versions[i];
    if (version !== undefined && version.main <= rev) return version.tombstone ? undefined : version;
  }
  return undefined;
}

function listed(list: VersionList, i: number): StoredVersion {
  return {
    main: list.main[i] as number,
    sub: list.sub[i] as number,
    tombstone: false,
    position: list.position[i] as number,
  };
}
