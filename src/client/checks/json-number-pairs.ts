/**
 * Finds the numbers that have the same path in two valid JSON texts. It reads both texts side by side, and builds
 * neither paths nor trees, which would cost several times as much as `JSON.parse`.
 */

/** Receives the two spellings, and the offset of the second. Offsets ascend. */
type OnPair = (before: string, after: string, offset: number) => void;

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
const startsNumber = (code: number): boolean => code === minus || (code >= 0x30 && code <= 0x39);

export function pairNumbers(original: string, updated: string, onPair: OnPair): void {
  // A byte order mark counts as white space here.
  pairValues(new Cursor(original.trimStart()), new Cursor(updated), onPair, 0);
}

function pairValues(before: Cursor, after: Cursor, onPair: OnPair, depth: number): void {
  const first = before.peek();
  const second = after.peek();
  if (startsNumber(first) && startsNumber(second)) {
    const offset = after.at;
    onPair(before.readScalar(), after.readScalar(), offset);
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
    const beforeAt = before.at;
    const afterAt = after.at;
    if (before.readScalar() !== after.readScalar()) {
      before.at = beforeAt;
      after.at = afterAt;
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

class Cursor {
  at = 0;
  readonly #text: string;

  constructor(text: string) {
    this.#text = text;
  }

  /** Moves past white space and separators, and returns the code of the next character. */
  peek(): number {
    let code = this.#text.charCodeAt(this.at);
    while (code <= space || code === comma || code === colon) code = this.#text.charCodeAt(++this.at);
    return code;
  }

  /** Whether the current array or object has another element. */
  hasMore(): boolean {
    return !isClosing(this.peek());
  }

  /** Reads the text of a string, number or literal. */
  readScalar(): string {
    const text = this.#text;
    const from = this.at;
    let to = from + 1;
    let code = text.charCodeAt(to);
    if (text.charCodeAt(from) === quote) {
      while (code !== quote && to < text.length) code = text.charCodeAt((to += code === backslash ? 2 : 1));
      to++;
    } else while (code > space && code !== comma && !isClosing(code)) code = text.charCodeAt(++to);
    this.at = to;
    return text.slice(from, to);
  }

  readName(): string {
    const text = this.readScalar();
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
    } while (depth > 0 && this.at < this.#text.length);
  }
}
