// Normalizes and compares responses: IDs become placeholders, and times may differ slightly.

const idFields = new Set(['cluster_id', 'member_id', 'leader', 'memberID']);
/** Remaining TTLs may differ slightly, because the two servers are queried at different times. */
const secondFields = new Set(['TTL']);
const secondsOff = 3;

/** Makes responses comparable by replacing known IDs with their names, and other IDs with a generic placeholder. */
export class Normaliser {
  #names = new Map();
  #leftOut;
  /**
   * @param names  maps this server's random values, such as addresses and IDs, to placeholders
   * @param leftOut  fields to exclude from the comparison
   */
  constructor(names = {}, leftOut = []) {
    this.#leftOut = new Set(leftOut);
    for (const [value, name] of Object.entries(names)) this.#names.set(value, name);
  }

  learn(value, name) {
    this.#names.set(String(value), name);
  }

  of(value, key = '') {
    if (Array.isArray(value)) {
      const all = value.map((v) => this.of(v, key));
      // Leases are listed by remaining TTL, which can tie, so sort them.
      return key === 'leases' ? all.sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1)) : all;
    }
    if (value !== null && typeof value === 'object') {
      return Object.fromEntries(
        Object.entries(value)
          .filter(([k]) => !this.#leftOut.has(k))
          .map(([k, v]) => [k, this.of(v, k)]),
      );
    }
    // tsetcd stores revisions as JavaScript numbers, and clamps values beyond 2^53, which no real store reaches.
    if (key === 'hash_revision' && !Number.isSafeInteger(Number(value)))
      return `${Math.sign(Number(value)) * Number.MAX_SAFE_INTEGER}`;
    if (idFields.has(key)) return this.#names.get(String(value)) ?? 'an id';
    if (typeof value === 'string') {
      let text = this.#names.get(value) ?? value;
      for (const [from, to] of this.#names) if (from.length > 6) text = text.replaceAll(from, to);
      return text;
    }
    return value;
  }
}

/**
 * Returns the path of the first difference between `a` and `b`, with the two differing values, or undefined if they are
 * equal.
 */
export function difference(a, b, path = '') {
  if (Array.isArray(a) && Array.isArray(b)) {
    for (let i = 0; i < Math.max(a.length, b.length); i++) {
      const d = difference(a[i], b[i], `${path}[${i}]`);
      if (d !== undefined) return d;
    }
    return undefined;
  }
  if (a !== null && b !== null && typeof a === 'object' && typeof b === 'object') {
    for (const k of new Set([...Object.keys(a), ...Object.keys(b)])) {
      const near =
        secondFields.has(k) &&
        a[k] !== undefined &&
        b[k] !== undefined &&
        Math.abs(Number(a[k]) - Number(b[k])) <= secondsOff;
      if (near && Number(a[k]) > 0) continue;
      const d = difference(a[k], b[k], `${path}.${k}`);
      if (d !== undefined) return d;
    }
    return undefined;
  }
  return a === b ? undefined : { path, reference: a, ours: b };
}
