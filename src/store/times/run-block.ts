/**
 * Encodes runs: consecutive revisions that were written in the same second by the same user. A
 * block contains some thousand bytes of runs, and can be decoded without the others.
 *
 *     run   = first revision − that of the previous run   varint
 *             4 × zigzag(time − that of the previous run) + user   varint
 *     user  = 0 as in the previous run; 1 named earlier in this block, followed by its number
 *           (varint); 2 new, followed by length (varint) and UTF-8; 3 unknown
 *
 * Before the first run of a block, the revision is 0, the time 0, and the user '' with number 0.
 */
import { ProtoDecodeError, ProtoReader } from '../../api/proto-io.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { writeVarint } from '../../base/varint.ts';

/** Size at which a block is closed. A lookup decodes one block, with a few hundred runs, in 0.03 ms. */
export const revisionTimesBlockBytes = 2048;
/** Longest user name that is stored, in UTF-16 units. A longer one is truncated. */
const nameMax = 80;
/**
 * The maximum size of an encoded run: two varints of at most eight bytes each, a length, and a user name with at most
 * three bytes per UTF-16 unit.
 */
const runBytesMax = 18 + 3 * (nameMax + 1);

const userTag = { same: 0, named: 1, added: 2, unknown: 3 } as const;

export interface RevisionTimeRun {
  /** The run's first revision. The run ends just before the next run's first revision. */
  readonly first: number;
  /** Seconds since 1970; 0 if unknown. */
  readonly time: number;
  /** Empty if the request had no user; undefined if unknown. */
  readonly user: string | undefined;
}

export class TimeRunBlock {
  /** Sequence number of the block in its table. */
  readonly number: number;
  /** The first revision in the block. */
  readonly first: number;
  /** The earliest known time in the block, in seconds since 1970; Infinity if there is none. */
  oldest = Infinity;
  /** The latest known time in the block, in seconds since 1970; 0 if there is none. */
  newest = 0;
  #bytes = Buffer.allocUnsafeSlow(revisionTimesBlockBytes);
  #used = 0;
  #revision = 0;
  #time = 0;
  #user: string | undefined = '';
  readonly #names = new Map([['', 0]]);

  constructor(number: number, first: number) {
    this.number = number;
    this.first = first;
  }

  /** The block's encoded content so far. The block only grows, so bytes returned earlier never change. */
  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#used);
  }

  get isFull(): boolean {
    return this.#used + runBytesMax > revisionTimesBlockBytes;
  }

  add({ first, time, user }: RevisionTimeRun): void {
    const name = user === undefined || user.length <= nameMax ? user : `${user.slice(0, nameMax)}…`;
    const known = name === undefined ? undefined : this.#names.get(name);
    const kind =
      name === undefined
        ? userTag.unknown
        : name === this.#user
          ? userTag.same
          : known === undefined
            ? userTag.added
            : userTag.named;
    const change = time - this.#time;
    const out = this.#bytes;
    let at = writeVarint(out, this.#used, first - this.#revision);
    at = writeVarint(out, at, 4 * (change < 0 ? -2 * change - 1 : 2 * change) + kind);
    if (kind === userTag.named) at = writeVarint(out, at, known as number);
    else if (kind === userTag.added) {
      const text = utf8Bytes(name as string);
      at = writeVarint(out, at, text.length);
      out.set(text, at);
      at += text.length;
      this.#names.set(name as string, this.#names.size);
    }
    this.#used = at;
    this.#revision = first;
    this.#time = time;
    this.#user = name;
    if (time === 0) return;
    this.oldest = Math.min(this.oldest, time);
    this.newest = Math.max(this.newest, time);
  }

  /** Frees the memory that only `add` needs. */
  close(): void {
    this.#bytes = Buffer.from(this.bytes);
    this.#names.clear();
  }
}

/** Iterates over the runs of a block. */
export class TimeRunCursor implements RevisionTimeRun {
  first = 0;
  time = 0;
  user: string | undefined = '';
  readonly #reader: ProtoReader;
  readonly #end: number;
  readonly #names = [''];

  constructor(bytes: Uint8Array) {
    this.#reader = new ProtoReader(bytes);
    this.#end = bytes.length;
  }

  /**
   * Decodes the block's next entry into this cursor's fields.
   * @returns false at the end of the block
   * @throws ProtoDecodeError if the block is malformed
   */
  next(): boolean {
    const r = this.#reader;
    if (r.pos >= this.#end) return false;
    this.first += r.uint64();
    const head = r.uint64();
    const kind = head % 4;
    const change = (head - kind) / 4;
    this.time += change % 2 === 0 ? change / 2 : -(change + 1) / 2;
    if (kind === userTag.unknown) this.user = undefined;
    else if (kind === userTag.added) this.#names.push((this.user = r.string()));
    else if (kind === userTag.named) {
      this.user = this.#names[r.varint32()];
      if (this.user === undefined) throw new ProtoDecodeError('no such user in the block');
    }
    return true;
  }
}
