/**
 * Holds the keys and values of a `View`, the in-memory copy of a prefix. A change takes two steps: `parse` may be
 * asynchronous and modifies nothing, then `apply` runs synchronously, so readers never see part of a revision.
 */
import { isUtf8 } from 'node:buffer';
import { copyBytes } from '../../base/bytes.ts';
import { InvalidValueError, isPromise, type ParseValue } from './parse.ts';

/** The change of one key in a view. */
export interface KeyChange<T> {
  /** The full key. */
  readonly key: string;
  /** The new value; undefined if the key was deleted. */
  readonly value: T | undefined;
  /** The previous value; undefined if the key is new. */
  readonly previous: T | undefined;
}

/** A parsed change to one key, ready to be applied to the view. `stored` is the raw value as a latin1 string. */
export type ViewKeyUpdate<T> =
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'put'; readonly key: string; readonly stored: string; readonly value: T }
  | { readonly kind: 'invalid'; readonly key: string; readonly stored: string; readonly error: InvalidValueError };

/**
 * A key as text. In a key that is not UTF-8, each byte above 127 becomes a lone surrogate, so that different keys stay
 * different.
 */
export function decodeKeyLossless(key: Buffer): string {
  if (isUtf8(key)) return key.toString();
  return key.toString('latin1').replace(/[\x80-\xff]/g, (c) => String.fromCharCode(0xdc00 + c.charCodeAt(0)));
}

export class ViewContents<T> {
  /** Every key of the prefix, with its value's bytes as latin1. */
  readonly stored = new Map<string, string>();
  /** The last valid value of each key that has had one. */
  readonly values = new Map<string, T>();
  readonly invalid = new Map<string, InvalidValueError>();
  readonly #parse: ParseValue<T>;
  #sorted: (readonly [string, T])[] | undefined;

  constructor(parse: ParseValue<T>) {
    this.#parse = parse;
  }

  /** The values, sorted by key. Later changes do not modify the returned array. */
  get sorted(): readonly (readonly [string, T])[] {
    return (this.#sorted ??= [...this.values].sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  /**
   * Parses a key's new value into an update. Returns undefined if the stored bytes are unchanged. Never throws or
   * rejects.
   */
  parse(key: string, bytes: Buffer): ViewKeyUpdate<T> | Promise<ViewKeyUpdate<T>> | undefined {
    const stored = bytes.toString('latin1');
    if (this.stored.get(key) === stored) return undefined;
    const valid = (value: T): ViewKeyUpdate<T> => ({ kind: 'put', key, stored, value });
    const invalid = (cause: unknown): ViewKeyUpdate<T> => ({
      kind: 'invalid',
      key,
      stored,
      error: new InvalidValueError(key, cause),
    });
    try {
      // The parsed value may keep the bytes.
      const value = this.#parse(bytes.toString(), key, copyBytes(bytes) as Buffer);
      return isPromise(value) ? value.then(valid, invalid) : valid(value);
    } catch (cause) {
      return invalid(cause);
    }
  }

  /** Applies parsed updates. Returns the changes that readers can see, and an error for each invalid value. */
  apply(updates: readonly ViewKeyUpdate<T>[]): {
    readonly changes: KeyChange<T>[];
    readonly rejected: InvalidValueError[];
  } {
    const changes: KeyChange<T>[] = [];
    const rejected: InvalidValueError[] = [];
    for (const update of updates) {
      const { key } = update;
      const previous = this.values.get(key);
      this.invalid.delete(key);
      if (update.kind === 'delete') {
        this.stored.delete(key);
        if (this.values.delete(key)) changes.push({ key, value: undefined, previous });
        continue;
      }
      this.stored.set(key, update.stored);
      if (update.kind === 'put') {
        this.values.set(key, update.value);
        changes.push({ key, value: update.value, previous });
      } else {
        this.invalid.set(key, update.error);
        rejected.push(update.error);
      }
    }
    if (changes.length > 0) this.#sorted = undefined;
    return { changes, rejected };
  }
}
