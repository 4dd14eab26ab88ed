/** Reads integers and booleans like Go's strconv. */

/** Matches an underscore between two digits, or between a base prefix such as `0x` and the first digit. */
const separator = /(?<=[\da-f]|^0[xbo])_(?=[\da-f])/gi;

/**
 * Parses an unsigned integer; undefined if the text is not one. With base 0, a prefix selects the base: `0x`, `0b`,
 * `0o` or `0`.
 */
export function parseGoUint(text: string, base = 0): bigint | undefined {
  if (base === 16) return /^[\da-f]+$/i.test(text) ? BigInt(`0x${text}`) : undefined;
  if (base === 10) return /^\d+$/.test(text) ? BigInt(text) : undefined;
  // Reject `0_b1`: removing the underscore would turn it into the valid binary literal `0b1`.
  if (/^0_b/i.test(text)) return undefined;
  const plain = text.replace(separator, '');
  if (/^(?:0x[\da-f]+|0b[01]+|0o[0-7]+|0|[1-9]\d*)$/i.test(plain)) return BigInt(plain);
  return /^0[0-7]+$/.test(plain) ? BigInt(`0o${plain}`) : undefined;
}

/** Like `parseGoUint`, with an optional sign. */
export function parseGoInt(text: string, base = 0): bigint | undefined {
  const value = parseGoUint(text.replace(/^[+-]/, ''), base);
  return value !== undefined && text.startsWith('-') ? -value : value;
}

export function parseGoBool(text: string): boolean | undefined {
  if (/^(1|t|T|true|TRUE|True)$/.test(text)) return true;
  return /^(0|f|F|false|FALSE|False)$/.test(text) ? false : undefined;
}

/** Clamps counts and sizes to the safe integer range. The maximum means "no limit". */
export function clampToSafeInteger(n: number): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, n));
}
