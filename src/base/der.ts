/** A strict DER parser, for one-byte tags and definite lengths. */

export interface DerValue {
  readonly tag: number;
  /** The position of the value's tag. */
  readonly start: number;
  /** Start and end of the content. */
  readonly from: number;
  readonly to: number;
}

/** The value at `at`, which must end at or before `end`; undefined when it is malformed. */
export function parseDerValue(der: Buffer, at: number, end: number): DerValue | undefined {
  const tag = der[at];
  const first = der[at + 1];
  if (tag === undefined || first === undefined || at + 2 > end || (tag & 0x1f) === 0x1f) return undefined;
  let from = at + 2;
  let length = first;
  if (first >= 0x80) {
    const n = first & 0x7f;
    if (n === 0 || n > 4 || from + n > end) return undefined;
    length = der.readUIntBE(from, n);
    from += n;
  }
  return from + length > end ? undefined : { tag, start: at, from, to: from + length };
}

/** All values inside another one; undefined when one is malformed. */
export function parseDerChildren(der: Buffer, parent: Pick<DerValue, 'from' | 'to'>): DerValue[] | undefined {
  const out: DerValue[] = [];
  for (let at = parent.from; at < parent.to;) {
    const value = parseDerValue(der, at, parent.to);
    if (value === undefined) return undefined;
    out.push(value);
    at = value.to;
  }
  return out;
}
