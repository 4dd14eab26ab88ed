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

export const tokenText = ({ bytes, from, at }: JsonToken): string => bytes.toString('utf8', from, at);

/** The number of bytes that follow `start` in `token`; negative if `token` begins otherwise. */
export function measureSuffix(token: JsonToken, start: JsonToken): number {
  const length = start.at - start.from;
  for (let i = 0; i < length; i++) if (token.bytes[token.from + i] !== start.bytes[start.from + i]) return -1;
  return token.at - token.from - length;
}

/** Deeper values are skipped, so that the stack cannot overflow. */
const depthMax = 2000;
const space = 0x20;
const quote = 0x22;
const comma = 0x2c;
const minus = 0x2d;
const colon = 0x3a;
const openArray = 0x5b;
const backslash = 0x5c;
const openObject = 0x7b;
const isClosing = (code: number): boolean => code === 0x5d || code === 0x7d;
const endsScalar = (code: number): boolean => code <= space || code === comma || isClosing(code);
const startsNumber = (code: number): boolean => code === minus || (code >= 0x30 && code <= 0x39);

export function pairNumbers(original: Buffer, updated: Buffer, onPair: OnPair): void {
  pairValues(new Cursor(original), new Cursor(updated), onPair, 0);
}

function pairValues(before: Cursor, after: Cursor, onPair: OnPair, depth: number): void {
  const first = before.peek();
  const second = after.peek();
  if (startsNumber(first) && startsNumber(second)) {
    onPair(before.readScalar(), after.readScalar());
  } else if (first === second && (first === openArray || first === openObject) && depth < depthMax) {
    before.at++;
    after.at++;
    if (first === openObject) pairMembers(before, after, onPair, depth + 1);
    else while (before.hasMore() && after.hasMore()) pairValues(before, after, onPair, depth + 1);
    before.skip(1);
    after.skip(1);
  } else {
    before.skip(0);
    after.skip(0);
  }
}

function pairMembers(before: Cursor, after: Cursor, onPair: OnPair, depth: number): void {
  while (before.hasMore() && after.hasMore()) {
    if (measureSuffix(before.readScalar(), after.readScalar()) !== 0) {
      before.at = before.from;
      after.at = after.from;
      return pairMembersByName(before, after, onPair, depth);
    }
    pairValues(before, after, onPair, depth);
  }
}

/** Pairs the remaining members of two objects whose names differ in order or spelling. */
function pairMembersByName(before: Cursor, after: Cursor, onPair: OnPair, depth: number): void {
  const offsets = new Map<string, number>();
  for (; before.hasMore(); before.skip(0)) offsets.set(before.readName(), before.at);
  const end = before.at;
  while (after.hasMore()) {
    const offset = offsets.get(after.readName());
    if (offset === undefined) after.skip(0);
    else {
      before.at = offset;
      pairValues(before, after, onPair, depth);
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
