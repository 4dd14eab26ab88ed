/** Walks the fields of a protobuf message that this member has encoded in several buffers, without joining them. */
import { emptyBytes } from '../../base/bytes.ts';
import { mustExist } from '../../base/invariant.ts';

export type MessageParts = readonly Uint8Array[];

const wireType = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const;

export const countPartBytes = (parts: MessageParts): number => parts.reduce((sum, { length }) => sum + length, 0);

export const joinParts = (parts: MessageParts): Uint8Array =>
  parts.length > 1 ? Buffer.concat(parts) : (parts[0] ?? emptyBytes);

export class FieldReader {
  /** The current field's tag, and the size of its value in bytes. */
  tag = 0;
  valueBytes = 0;
  readonly #parts: MessageParts;
  /** Where the current field's value begins. */
  #index = 0;
  #offset = 0;

  constructor(parts: MessageParts) {
    this.#parts = parts;
  }

  get number(): number {
    return this.tag >>> 3;
  }

  get isDelimited(): boolean {
    return (this.tag & 7) === wireType.delimited;
  }

  /** Advances to the next field. Returns false at the end of the message. */
  next(): boolean {
    this.#skip(this.valueBytes);
    this.valueBytes = 0;
    if (this.#index === this.#parts.length) return false;
    this.tag = this.#readVarint();
    const type = this.tag & 7;
    if (type === wireType.delimited) this.valueBytes = this.#readVarint();
    else if (type === wireType.varint) this.valueBytes = this.#measureVarint();
    else this.valueBytes = type === wireType.fixed64 ? 8 : 4;
    return true;
  }

  /** Returns the current field's value, as views of the message. */
  value(): Uint8Array[] {
    const views: Uint8Array[] = [];
    for (let index = this.#index, from = this.#offset, left = this.valueBytes; left > 0; index++, from = 0) {
      const view = this.#part(index).subarray(from, from + left);
      views.push(view);
      left -= view.length;
    }
    return views;
  }

  /** Returns a reader at the same field. */
  clone(): FieldReader {
    const copy = new FieldReader(this.#parts);
    [copy.tag, copy.valueBytes, copy.#index, copy.#offset] = [this.tag, this.valueBytes, this.#index, this.#offset];
    return copy;
  }

  #part(index: number): Uint8Array {
    return mustExist(this.#parts[index], 'an encoded message ends with a whole field');
  }

  #skip(bytes: number): void {
    this.#offset += bytes;
    for (let part; (part = this.#parts[this.#index]) !== undefined && this.#offset >= part.length; this.#index++)
      this.#offset -= part.length;
  }

  #readVarint(): number {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = this.#part(this.#index)[this.#offset] as number;
      this.#skip(1);
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  }

  #measureVarint(): number {
    const ahead = this.clone();
    let bytes = 1;
    for (; (ahead.#part(ahead.#index)[ahead.#offset] as number) >= 128; ahead.#skip(1)) bytes++;
    return bytes;
  }
}
