/** Reads etcd's store from a bbolt file: its rows and small buckets. */
import type { BackendView, BucketName, RevisionRow, RowScan } from '../backend.ts';
import { bucketNames } from '../backend.ts';
import { type BoltCursor, BoltFormatError, type BoltReader } from './bolt-reader.ts';
import {
  isRevisionKey,
  readRevisionKeyMain,
  readRevisionKeySub,
  revisionKeyBytes,
  tombstoneKeyBytes,
} from './revision-key.ts';

/** The highest main and sub revision that the revision log can store. */
const mainMax = 2 ** 48 - 1;
const subMax = 2 ** 32 - 2;

/** The content of a store in either format, for copies and hashes. */
export interface StoreContent extends Pick<BackendView, 'rows' | 'entries'> {
  /** The store's path, for messages. */
  readonly path: string;
  /** Like `entries`, but one at a time. */
  walk(bucket: BucketName): Iterable<[Uint8Array, Uint8Array]>;
}

export class BoltStore implements StoreContent {
  readonly reader: BoltReader;

  constructor(reader: BoltReader) {
    this.reader = reader;
  }

  get path(): string {
    return this.reader.path;
  }

  /** The buckets in the file that are not part of etcd's schema. They are ignored. */
  get unknownBuckets(): string[] {
    const known: readonly string[] = ['key', ...bucketNames];
    return this.reader.buckets.filter((name) => !known.includes(name));
  }

  /** @throws BoltFormatError  for an entry that is not a row */
  rows(): RowScan {
    return new BoltRows(this.reader);
  }

  entries(bucket: BucketName): [Uint8Array, Uint8Array][] {
    const list: [Uint8Array, Uint8Array][] = [];
    for (const entry of this.walk(bucket)) list.push(entry);
    return list;
  }

  *walk(bucket: BucketName): Generator<[Uint8Array, Uint8Array]> {
    const cursor = this.reader.cursor(bucket);
    if (cursor === undefined) return;
    while (cursor.next()) yield [cursor.key, cursor.value];
  }
}

class BoltRows implements RowScan {
  readonly #path: string;
  readonly #onCorruption: BoltReader['onCorruption'];
  readonly #cursor: ReturnType<BoltReader['cursor']>;
  #main = 1;
  #sub = 0;

  constructor(reader: BoltReader) {
    this.#path = reader.path;
    this.#onCorruption = reader.onCorruption;
    this.#cursor = reader.cursor('key');
  }

  next(): RevisionRow | undefined {
    const cursor = this.#cursor;
    while (cursor?.next() === true) {
      const row = this.#read(cursor);
      if (!(row instanceof BoltFormatError)) return row;
      if (this.#onCorruption === undefined) throw row;
      this.#onCorruption(row);
      cursor.reject();
    }
    return undefined;
  }

  /** The row at the cursor, or the reason why the entry is not one. */
  #read(cursor: BoltCursor): RevisionRow | BoltFormatError {
    const { bytes, keyAt, keyBytes, value } = cursor;
    if (!isRevisionKey(bytes, keyAt, keyBytes))
      return this.#error('invalidRevisionKey', `${Buffer.from(cursor.key).toString('hex')} is not a valid revision`);
    const main = readRevisionKeyMain(bytes, keyAt);
    const sub = readRevisionKeySub(bytes, keyAt);
    const tombstone = keyBytes === tombstoneKeyBytes;
    if (main < this.#main || main > mainMax || sub > subMax || (main === this.#main && sub <= this.#sub))
      return this.#error('revisionOutOfSequence', `revision ${main}.${sub} cannot follow ${this.#main}.${this.#sub}`);
    if (!isEncodedKeyValue(value, tombstone))
      return this.#error('invalidKeyValue', `revision ${main}.${sub} is not a valid key-value record`);
    // Only a leaf's first page has a header, so only the next key shows that a later page is corrupt.
    if (
      this.#onCorruption !== undefined &&
      cursor.endsBeforeKeyOnLaterPage &&
      !isRevisionKey(bytes, keyAt + keyBytes + value.length, revisionKeyBytes)
    )
      return this.#error('invalidKeyValue', `revision ${main}.${sub} ends on a corrupt page`);
    this.#main = main;
    this.#sub = sub;
    return { main, sub, tombstone, value };
  }

  close(): void {}

  #error(reason: string, what: string): BoltFormatError {
    return new BoltFormatError({ path: this.#path, what: `bucket key: ${what}`, reason });
  }
}

/**
 * Whether bytes are an `mvccpb.KeyValue` as etcd writes it: key, create_revision, mod_revision,
 * version, value and lease, in this order, and nothing else. A tombstone has only the key. An empty
 * row is valid, too: a restore with a revision bump leaves one.
 */
export function isEncodedKeyValue(b: Uint8Array, tombstone: boolean): boolean {
  let at = 0;
  let before = 0;
  while (at < b.length) {
    const tag = b[at++] as number;
    if (tag <= before) return false;
    before = tag;
    const lengthy = tag === 0x0a || (tag === 0x2a && !tombstone);
    if (!lengthy && (tombstone || (tag !== 0x10 && tag !== 0x18 && tag !== 0x20 && tag !== 0x30))) return false;
    const end = varintEnd(b, at);
    if (end < 0) return false;
    if (lengthy) {
      const length = varint(b, at, end);
      if (end + length > b.length || (tag === 0x0a && length === 0)) return false;
      at = end + length;
    } else at = end;
  }
  return b.length === 0 ? !tombstone : b[0] === 0x0a;
}

/** The offset after a varint; −1 if it is incomplete or longer than ten bytes. */
function varintEnd(b: Uint8Array, at: number): number {
  const stop = Math.min(at + 10, b.length);
  for (let i = at; i < stop; i++) if ((b[i] as number) < 128) return i + 1;
  return -1;
}

/** Reads the varint in [at, end). Exact up to 2^53, which is more than any length. */
function varint(b: Uint8Array, at: number, end: number): number {
  let value = 0;
  for (let i = end; i-- > at;) value = value * 128 + ((b[i] as number) & 127);
  return value;
}
