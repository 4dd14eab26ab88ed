/**
 * Finds the numbers that have the same path in two valid JSON texts. It reads both texts side by side, and builds
 * no paths, trees or strings, which would cost several times as much as `JSON.parse`.
 */

/** The bytes `[from, at)` of a JSON text. */
export interface JsonToken {
  readonly bytes: Buffer;
  readonly from: number;
  readonly at: number;
}

/** Called in the order of the updated text. The tokens are valid only during the call. */
type OnPair = (before: JsonToken, after: JsonToken) => void;

interface Visitor {
  readonly onPair: OnPair;
  /** May move both cursors past whole elements of the current array or object. */
  readonly skipElements?: ((before: Cursor, after: Cursor) => void) | undefined;
}

export const tokenText = ({ bytes, from, at }: JsonToken): string => bytes.toString('utf8', from, at);

function hasSameText(a: JsonToken, b: JsonToken): boolean {
  const length = a.at - a.from;
  for (let i = 0; i < length; i++) if (a.bytes[a.from + i] !== b.bytes[b.from + i]) return false;
  return length === b.at - b.from;
}

/** Deeper values are skipped, so that the stack cannot overflow. */
const depthMax = 2000;
/** Each level reads a changed element again, so only the upper ones try `skipElements`. */
const skipDepthMax = 6;
const space = 0x20;
const quote = 0x22;
const comma = 0x2c;
const minus = 0x2d;
const dot = 0x2e;
const zero = 0x30;
const colon = 0x3a;
const openArray = 0x5b;
const backslash = 0x5c;
const openObject = 0x7b;
const isClosing = (code: number): boolean => code === 0x5d || code === 0x7d;
const endsScalar = (code: number): boolean => code <= space || code === comma || isClosing(code);
const startsNumber = (code: number): boolean => code === minus || (code >= 0x30 && code <= 0x39);

export function pairNumbers(original: Buffer, updated: Buffer, onPair: OnPair): void {
  pairValues(new Cursor(original), new Cursor(updated), { onPair }, 0);
}

/** Returns `updated` with the original digits of each number whose value is the same. */
export function copyDigits(original: Buffer, updated: Buffer): string {
  const out = { bytes: Buffer.allocUnsafe(original.length + updated.length), length: 0 };
  const append = (bytes: Buffer, from: number, to: number): void => {
    // For such short pieces, a loop is faster than `copy`.
    for (let i = from; i < to; i++) out.bytes[out.length++] = bytes[i] as number;
  };
  let read = 0;
  const onPair: OnPair = (before, after) => {
    if (!hasSameValue(before, after)) return;
    append(updated, read, after.from);
    append(original, before.from, before.at);
    read = after.at;
  };
  const skipElements = (before: Cursor, after: Cursor): void => {
    append(updated, read, after.at);
    out.length = copyEqualElements(before, after, out.bytes, out.length);
    read = after.at;
  };
  pairValues(new Cursor(original), new Cursor(updated), { onPair, skipElements }, 0);
  append(updated, read, updated.length);
  return out.bytes.toString('utf8', 0, out.length);
}

export const hasSameValue = (before: JsonToken, after: JsonToken): boolean =>
  hasSameText(before, after) || Number(tokenText(before)) === Number(tokenText(after));

/**
 * The fast path: copies elements for as long as they differ only in white space, and in the `.0` that Python adds to whole
 * numbers. Moves the cursors past them, and returns the new length of the output.
 */
function copyEqualElements(before: Cursor, after: Cursor, out: Buffer, length: number): number {
  const old = before.bytes;
  const updated = after.bytes;
  let depth = 0;
  let isInString = false;
  let isEscaped = false;
  for (let i = before.at, j = after.at, to = length; depth >= 0; i++) {
    const code = old[i] as number;
    if (code !== updated[j]) {
      if (isInString) break;
      if (code <= space) continue;
      if (code !== dot || old[++i] !== zero || !endsScalar(old[i + 1] as number)) break;
      out[to++] = dot;
      out[to++] = zero;
      continue;
    }
    if (isInString) {
      isInString = isEscaped || code !== quote;
      isEscaped = !isEscaped && code === backslash;
    } else if (code === quote) isInString = true;
    else if (code === openArray || code === openObject) depth++;
    else if (code === comma ? depth === 0 : isClosing(code) && --depth < 0) {
      before.at = i;
      after.at = j;
      length = to;
    }
    out[to++] = code;
    j++;
  }
  return length;
}

/** Whether both arrays or objects have another element to pair. */
function findNextElement(before: Cursor, after: Cursor, visitor: Visitor, depth: number): boolean {
  if (depth <= skipDepthMax && before.hasMore() && after.hasMore()) visitor.skipElements?.(before, after);
  return before.hasMore() && after.hasMore();
}

function pairValues(before: Cursor, after: Cursor, visitor: Visitor, depth: number): void {
  const first = before.peek();
  const second = after.peek();
  if (startsNumber(first) && startsNumber(second)) {
    visitor.onPair(before.readScalar(), after.readScalar());
  } else if (first === second && (first === openArray || first === openObject) && depth < depthMax) {
    before.at++;
    after.at++;
    if (first === openObject) pairMembers(before, after, visitor, depth + 1);
    else while (findNextElement(before, after, visitor, depth)) pairValues(before, after, visitor, depth + 1);
    before.skip(1);
    after.skip(1);
  } else {
    before.skip(0);
    after.skip(0);
  }
}

function pairMembers(before: Cursor, after: Cursor, visitor: Visitor, depth: number): void {
  while (findNextElement(before, after, visitor, depth)) {
    if (!hasSameText(before.readScalar(), after.readScalar())) {
      before.at = before.from;
      after.at = after.from;
      return pairMembersByName(before, after, visitor, depth);
    }
    pairValues(before, after, visitor, depth);
  }
}

/** Pairs the remaining members of two objects whose names differ in order or spelling. */
function pairMembersByName(before: Cursor, after: Cursor, visitor: Visitor, depth: number): void {
  const offsets = new Map<string, number>();
  for (; before.hasMore(); before.skip(0)) offsets.set(before.readName(), before.at);
  const end = before.at;
  while (after.hasMore()) {
    const offset = offsets.get(after.readName());
    if (offset === undefined) after.skip(0);
    else {
      before.at = offset;
      pairValues(before, after, visitor, depth);
    }
  }
  before.at = end;
}

class Cursor implements JsonToken {
  readonly bytes: Buffer;
  from = 0;
  at = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** Moves past white space and separators, and returns the next byte. */
  peek(): number {
    let code = this.bytes[this.at] as number;
    while (code <= space || code === comma || code === colon) code = this.bytes[++this.at] as number;
    return code;
  }

  /** Whether the current array or object has another element. */
  hasMore(): boolean {
    return !isClosing(this.peek());
  }

  /** Makes the next string, number or literal the current token. */
  readScalar(): JsonToken {
    const { bytes, at } = this;
    let to = at + 1;
    if (bytes[at] === quote) {
      while (to < bytes.length && bytes[to] !== quote) to += bytes[to] === backslash ? 2 : 1;
      to++;
    } else while (to < bytes.length && !endsScalar(bytes[to] as number)) to++;
    this.from = at;
    this.at = to;
    return this;
  }

  readName(): string {
    const text = tokenText(this.readScalar());
    return text.includes('\\') ? (JSON.parse(text) as string) : text.slice(1, -1);
  }

  /** Skips one value at depth 0, or the rest of the current array or object at depth 1. */
  skip(depth: number): void {
    do {
      const code = this.peek();
      const step = code === openArray || code === openObject ? 1 : isClosing(code) ? -1 : 0;
      if (step === 0) this.readScalar();
      else this.at++;
      depth += step;
    } while (depth > 0 && this.at < this.bytes.length);
  }
}
