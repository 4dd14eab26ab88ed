/** Bounds the memory for decoding a binary value, in which a map or a list may take a single byte. */
import { ProtoDecodeError } from '../api/proto-io.ts';

/** Each takes about 200 bytes. A value of the usual 1.5 MiB has more only if they average five bytes. */
export const decodedCollectionsMax = 300_000;
/** For the names and scalars of a value, and again for its indentation. Long names or deep nesting multiply its size. */
export const decodedCharsMax = 32 * 1024 * 1024;

export const tooLargeToDecodeError = (): ProtoDecodeError => new ProtoDecodeError('the value is too large to decode');

/** Counts the maps, lists and messages of one value. */
export class CollectionLimit {
  #count = 0;

  /** Returns its argument. @throws ProtoDecodeError if there are too many */
  admit<T extends object>(collection: T): T {
    if (++this.#count > decodedCollectionsMax) throw tooLargeToDecodeError();
    return collection;
  }
}
