/**
 * Reads a WAL starting at a snapshot, and validates its records. The checksum of a frame does not cover the record
 * type, so the content is checked against its type and its position in the log.
 */
import { emptyBytes, equalBytes } from '../../base/bytes.ts';
import type { Disk, DiskFile } from '../../base/disk.ts';
import { ProtoDecodeError, ProtoReader } from '../../api/proto-io.ts';
import { Snapshot as SnapshotRecord } from '../../api/gen/walpb.ts';
import { ConfStateCodec } from '../../api/gen/raftpb.ts';
import type { ConfState, Entry, HardState } from '../../raft/types.ts';
import { WalError } from './errors.ts';
import { parseWalSegmentName, walFrameHeaderBytes, WalRecordType, type WalSegmentName } from './format.ts';
import { WalSegmentReader } from './segment-reader.ts';

/** A snapshot that the log has recorded. `confState` is unset at index 0, and in records of etcd 3.4. */
export interface WalSnapshot {
  readonly index: number;
  readonly term: number;
  readonly confState?: ConfState | undefined;
}

export interface WalReplayResult {
  readonly metadata: Uint8Array;
  /** The last hard state; all zero when the log has none. */
  readonly hardState: HardState;
  /** Contiguous, from the start snapshot's index + 1. Their data are views of buffers that are never changed. */
  readonly entries: Entry[];
  /** All snapshot records that were read, in the order of the log. */
  readonly snapshots: WalSnapshot[];
  /** Index of the last entry; without entries, the index of the start snapshot. */
  readonly lastIndex: number;
  /** Where a torn tail begins; undefined when the last record is complete. */
  readonly torn: { readonly path: string; readonly offset: number } | undefined;
}

export interface WalSegmentHandle extends WalSegmentName {
  readonly path: string;
  readonly file: DiskFile;
}

/** What one pass over the log has read, and where it began and ended. */
export interface WalReplay {
  readonly start: WalSnapshot;
  readonly result: WalReplayResult;
  readonly paths: readonly string[];
  /** The position in the last segment at which to append. */
  readonly tail: Pick<WalSegmentReader, 'offset' | 'count' | 'crc' | 'lostLengths'>;
}

/** The names of all segments, oldest first. Ignores other files. */
export function listWalSegments(disk: Pick<Disk, 'list'>, dir: string): WalSegmentName[] {
  const segments: WalSegmentName[] = [];
  for (const name of disk.list(dir)) {
    const segment = parseWalSegmentName(name);
    if (segment !== undefined) segments.push(segment);
  }
  // Segment names have a fixed length, so sorting them as text also sorts them by number.
  return segments;
}

/**
 * The segments to read for a snapshot at `index`, beginning with the last one that starts at or
 * below it. @throws WalError
 */
export function walSegmentsFromIndex(disk: Disk, dir: string, index: number): WalSegmentName[] {
  const all = listWalSegments(disk, dir);
  let first = all.length - 1;
  while (first >= 0 && (all[first] as WalSegmentName).index > index) first--;
  if (first < 0) throw new WalError('segment-not-found', `no segment contains index ${index}`, { path: dir });
  const wanted = all.slice(first);
  for (let i = 1; i < wanted.length; i++) {
    const segment = wanted[i] as WalSegmentName;
    if (segment.sequence !== (wanted[i - 1] as WalSegmentName).sequence + 1)
      throw new WalError('gap', `segments before ${segment.name} are missing`, { path: dir });
  }
  return wanted;
}

/** Reads opened segments, up to a torn tail of the last one. */
export function replayWal(segments: readonly WalSegmentHandle[], start: WalSnapshot): WalReplay {
  const log = new WalContentCollector(start);
  let crc = 0;
  let tail: WalSegmentReader | undefined;
  let torn: WalReplayResult['torn'];
  for (const [i, segment] of segments.entries()) {
    const reader = new WalSegmentReader(segment.file, { crc, isLast: i === segments.length - 1 });
    tail = reader;
    for (;;) {
      const offset = reader.offset;
      const outcome = reader.next();
      if (outcome === 'torn') torn = { path: segment.path, offset };
      if (outcome !== 'record') break;
      consumeRecord(log, reader, segment.path, offset);
    }
    // A segment gets its final name only when its header (the first two records) is durable, so a missing header is
    // corruption.
    if (reader.count < 2) throw reader.corrupt('walHeaderMissing');
    crc = reader.crc;
  }
  if (tail === undefined || log.metadata === undefined)
    throw new WalError('segment-not-found', 'no segment', { path: '' });
  return { start, result: { ...log.result(), torn }, paths: segments.map(({ path }) => path), tail };
}

/**
 * Whether `replayWal(segments, start)` would repeat an earlier replay. That one held no locks, so an etcd that was still
 * shutting down may have written since. An intact log changes only by new records at its end, or by new segments.
 */
export function isReplayCurrent(
  earlier: WalReplay,
  segments: readonly WalSegmentHandle[],
  start: WalSnapshot,
): boolean {
  if (earlier.start.index !== start.index || earlier.start.term !== start.term) return false;
  if (earlier.result.torn !== undefined || earlier.tail.lostLengths.length > 0) return false;
  const last = segments.at(-1);
  if (last === undefined || last.path !== earlier.paths.at(-1)) return false;
  const nextLengthField = new Uint8Array(walFrameHeaderBytes);
  last.file.read(nextLengthField, earlier.tail.offset);
  return nextLengthField.every((byte) => byte === 0);
}

function consumeRecord(log: WalContentCollector, reader: WalSegmentReader, path: string, offset: number): void {
  try {
    if (reader.count <= 2) {
      const wanted = reader.count === 1 ? WalRecordType.crc : WalRecordType.metadata;
      if (reader.type !== wanted)
        throw new MisplacedRecordError('the segment does not begin with a crc record and a metadata record');
    }
    log.take(reader);
  } catch (error) {
    const location = { path, offset, record: reader.count - 1 };
    if (error instanceof MisplacedRecordError)
      throw new WalError(error.code, error.message, location, { cause: error });
    if (error instanceof ProtoDecodeError)
      throw new WalError('corrupt', `a record cannot be decoded: ${error.message}`, location, { cause: error });
    throw error;
  }
}

/** A record that is invalid at its position in the log. */
class MisplacedRecordError extends Error {
  readonly code: 'corrupt' | 'gap' | 'metadata-conflict' | 'snapshot-mismatch';

  constructor(what: string, code: 'corrupt' | 'gap' | 'metadata-conflict' | 'snapshot-mismatch' = 'corrupt') {
    super(what);
    this.code = code;
  }
}

/** Takes the records one after another, and collects their content. */
class WalContentCollector {
  readonly #start: WalSnapshot;
  metadata: Uint8Array | undefined;
  #hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  readonly #entries: Entry[] = [];
  readonly #snapshots: WalSnapshot[] = [];
  /** First index of each term in the entries read so far, including those before the start snapshot. */
  readonly #terms: { readonly index: number; readonly term: number }[] = [];
  #lastSeenIndex = 0;
  /**
   * Index of the newest snapshot whose index and term match an entry of this log. Entries up to it are committed, since
   * a snapshot includes only committed entries.
   */
  #committedBySnapshot = 0;

  constructor(start: WalSnapshot) {
    this.#start = start;
  }

  take(record: RecordData): void {
    switch (record.type) {
      case WalRecordType.entry:
        this.#entry(decodeWalEntry(record));
        return;
      case WalRecordType.state:
        this.#state(decodeWalHardState(record));
        return;
      case WalRecordType.snapshot:
        this.#snapshot(decodeWalSnapshot(record));
        return;
      case WalRecordType.metadata: {
        const data = record.buffer.subarray(record.from, record.to);
        if (this.metadata === undefined) this.metadata = data.slice();
        else if (!equalBytes(this.metadata, data))
          throw new MisplacedRecordError('segments have different metadata', 'metadata-conflict');
        return;
      }
    }
  }

  #entry(entry: Entry): void {
    this.#recordTerm(entry);
    const at = entry.Index - this.#start.index - 1;
    if (at < 0) return;
    const entries = this.#entries;
    if (at > entries.length)
      throw new MisplacedRecordError(`entry ${entry.Index} follows entry ${this.#start.index + entries.length}`, 'gap');
    if (at !== 0 && entry.Term < (entries[at - 1] as Entry).Term)
      throw new MisplacedRecordError(`entry ${entry.Index} has an older term than the one before it`);
    if (at < entries.length) {
      // Entries of a new leader replace uncommitted ones.
      const replaced = entries[at] as Entry;
      if (entry.Index <= this.#hardState.commit && replaced.Term !== entry.Term)
        throw new MisplacedRecordError(`entry ${entry.Index} replaces a committed one`);
      entries.length = at;
    }
    entries.push(entry);
  }

  #recordTerm({ Index: index, Term: term }: Entry): void {
    const terms = this.#terms;
    let last = terms[terms.length - 1];
    while (last !== undefined && last.index >= index) {
      terms.pop();
      last = terms[terms.length - 1];
    }
    if (last?.term !== term) terms.push({ index, term });
    this.#lastSeenIndex = index;
  }

  /** Term of the newest entry at `index`; 0 if there is no such entry. */
  #termAt(index: number): number {
    if (index > this.#lastSeenIndex) return 0;
    return this.#terms.findLast((t) => t.index <= index)?.term ?? 0;
  }

  #state(state: HardState): void {
    // A hard state is written after the entries of its batch, so no entry read so far can have a higher term.
    const last = this.#entries[this.#entries.length - 1];
    if (last !== undefined && last.Term > state.term)
      throw new MisplacedRecordError(`the hard state has a lower term than entry ${last.Index}`);
    this.#hardState = state;
  }

  #snapshot(snapshot: WalSnapshot): void {
    if (snapshot.index === this.#start.index && snapshot.term !== this.#start.term)
      throw new MisplacedRecordError(
        `the log records snapshot ${snapshot.index} with term ${snapshot.term}, which differs from the term of the snapshot being loaded`,
        'snapshot-mismatch',
      );
    this.#snapshots.push(snapshot);
    if (snapshot.index !== 0 && this.#termAt(snapshot.index) === snapshot.term)
      this.#committedBySnapshot = Math.max(this.#committedBySnapshot, snapshot.index);
    this.#dropSupersededEntries(snapshot);
  }

  /**
   * Removes the entries after a received snapshot, which replaces the whole log. If the entry at the snapshot's index
   * has the snapshot's term, the snapshot was made from this log, and the entries after it are valid. Otherwise they
   * come from a divergent history, and must not become the end of the log: the leader may have entries of the same term
   * at other indexes, which would break log matching.
   */
  #dropSupersededEntries({ index, term }: WalSnapshot): void {
    const entries = this.#entries;
    const behind = index - this.#start.index;
    if (behind < 0 || behind >= entries.length) return;
    if (this.#termAt(index) !== term) entries.length = behind;
  }

  result(): Omit<WalReplayResult, 'torn'> {
    const { term, vote, commit } = this.#hardState;
    return {
      metadata: this.metadata as Uint8Array,
      // Raise the commit index to the newest snapshot of this log. The saved commit index may be behind the snapshot,
      // since a hard state in which only the commit index changed is not synced.
      hardState: { term, vote, commit: Math.max(commit, this.#committedBySnapshot) },
      entries: this.#entries,
      snapshots: this.#snapshots,
      lastIndex: this.#start.index + this.#entries.length,
    };
  }
}

/** A record's type and data, `buffer[from, to)`. */
interface RecordData {
  readonly type: number;
  readonly buffer: Uint8Array;
  readonly from: number;
  readonly to: number;
}

/**
 * Accepts only the fields 1 type (optional), 2 term, 3 index and 4 data (optional), in this order.
 */
export function decodeWalEntry(record: RecordData): Entry {
  const r = recordReader(record);
  let type = 0;
  if (r.buf[r.pos] === 0x08) {
    r.pos++;
    type = r.varint32();
  }
  const term = readRequiredField(r, 0x10);
  const index = readRequiredField(r, 0x18);
  let bytes: Uint8Array = emptyBytes;
  if (r.pos < record.to) {
    if (r.buf[r.pos] !== 0x22) throw new MisplacedRecordError('an entry has unknown fields');
    r.pos++;
    bytes = r.bytes();
  }
  expectRecordEnd(r, record);
  if (type > 2 || !isValidTermOrIndex(term) || !isValidTermOrIndex(index))
    throw new MisplacedRecordError('an entry has impossible values');
  // A ConfChange always has content. A ConfChangeV2 may be empty, to leave a joint configuration.
  if (type === 1 && bytes.length === 0) throw new MisplacedRecordError('a configuration change is empty');
  return { Type: type, Term: term, Index: index, Data: bytes };
}

/** Requires the fields 1 term, 2 vote and 3 commit. */
export function decodeWalHardState(record: RecordData): HardState {
  const r = recordReader(record);
  const term = readRequiredField(r, 0x08);
  if (r.buf[r.pos] !== 0x10) throw new MisplacedRecordError('a record lacks a field');
  r.pos++;
  const vote = r.bigUint64();
  const commit = readRequiredField(r, 0x18);
  expectRecordEnd(r, record);
  if (term === Number.MAX_SAFE_INTEGER || commit === Number.MAX_SAFE_INTEGER)
    throw new MisplacedRecordError('a hard state has impossible values');
  return { term, vote, commit };
}

/** Reads the fields 1 index, 2 term and 3 conf_state (optional). */
export function decodeWalSnapshot(record: RecordData): WalSnapshot {
  const r = recordReader(record);
  const index = readRequiredField(r, 0x08);
  const term = readRequiredField(r, 0x10);
  let confState: ConfState | undefined;
  if (r.pos < record.to) {
    if (r.buf[r.pos] !== 0x1a) throw new MisplacedRecordError('a snapshot record has unknown fields');
    r.pos++;
    confState = ConfStateCodec.read(r, r.messageEnd());
  }
  expectRecordEnd(r, record);
  if (index !== 0 && (!isValidTermOrIndex(index) || !isValidTermOrIndex(term)))
    throw new MisplacedRecordError('a snapshot record has impossible values');
  return { index, term, confState };
}

function recordReader(record: RecordData): ProtoReader {
  const r = new ProtoReader(record.buffer);
  r.pos = record.from;
  return r;
}

function expectRecordEnd(r: ProtoReader, record: RecordData): void {
  if (r.pos !== record.to) throw new MisplacedRecordError('a record has unknown fields');
}

/** Reads a required number and its tag. */
function readRequiredField(r: ProtoReader, tag: number): number {
  if (r.buf[r.pos] !== tag) throw new MisplacedRecordError('a record lacks a field');
  r.pos++;
  return r.uint64();
}

/**
 * Whether a number can be a term or an index: they begin at 1, and never reach the largest safe
 * integer.
 */
function isValidTermOrIndex(v: number): boolean {
  return v >= 1 && v < Number.MAX_SAFE_INTEGER;
}

export function encodeWalSnapshot(snapshot: WalSnapshot): Uint8Array {
  return SnapshotRecord.encode({ index: snapshot.index, term: snapshot.term, confState: snapshot.confState });
}

/** Opens segments for reading only, without locks: for offline tools. The caller closes them. */
export function openWalSegmentsReadOnly(disk: Disk, dir: string, names: readonly WalSegmentName[]): WalSegmentHandle[] {
  const opened: WalSegmentHandle[] = [];
  try {
    for (const name of names) {
      const path = `${dir}/${name.name}`;
      opened.push({ ...name, path, file: disk.open(path, { write: false }) });
    }
    return opened;
  } catch (error) {
    for (const o of opened) o.file.close();
    throw error;
  }
}

/**
 * @throws WalError  if the log has no record of the snapshot from which it was read. The empty start snapshot (index 0)
 * is always valid.
 */
export function checkWalStartSnapshot(result: WalReplayResult, start: WalSnapshot, dir: string): void {
  if (!result.snapshots.some((s) => s.index === start.index && s.term === start.term))
    throw new WalError('snapshot-not-found', `no record of snapshot ${start.index} at term ${start.term}`, {
      path: dir,
    });
  // The snapshot record was written, but the member crashed before it saved the commit index that makes the snapshot
  // valid (rule D-8).
  if (result.hardState.commit < start.index)
    throw new WalError(
      'snapshot-not-found',
      `snapshot ${start.index} is above the commit index ${result.hardState.commit}`,
      { path: dir },
    );
}

/**
 * Reads a log for offline tools, without changes or locks. Ignores a torn tail.
 * @throws WalError
 */
export function readWal(disk: Disk, dir: string, start: WalSnapshot): WalReplayResult {
  return replayWalReadOnly(disk, dir, start).result;
}

/** Like `readWal`, with a result that `WAL.open` can reuse. @throws WalError, DiskError */
export function replayWalReadOnly(disk: Disk, dir: string, start: WalSnapshot): WalReplay {
  const segments = openWalSegmentsReadOnly(disk, dir, walSegmentsFromIndex(disk, dir, start.index));
  try {
    const replay = replayWal(segments, start);
    checkWalStartSnapshot(replay.result, start, dir);
    return replay;
  } finally {
    for (const s of segments) s.file.close();
  }
}
