/** Limits log lines that a lasting fault would repeat with every retry. The first occurrence always passes. */

/** The shortest time between two lines with the same key, ms. */
const repeatMs = 10_000;
/** Maximum number of remembered keys. Above it, the oldest one is forgotten, and so passes again. */
const keysMax = 1024;
/** Longer keys are not remembered, since peers choose a part of them. */
const keyLengthMax = 4096;

export class RepeatLimiter {
  readonly #lines = new Map<string, { passedMs: number; omitted: number }>();

  /**
   * @param key  what distinguishes this line for an operator, such as the peer's host and the error
   * @returns undefined to omit the line; otherwise further fields for it, which count the omitted ones
   */
  admit(key: string, nowMs: number): { readonly 'omitted-repeats'?: number } | undefined {
    const line = this.#lines.get(key);
    if (line === undefined) {
      if (key.length > keyLengthMax) return {};
      if (this.#lines.size >= keysMax) this.#lines.delete(this.#lines.keys().next().value as string);
      this.#lines.set(key, { passedMs: nowMs, omitted: 0 });
      return {};
    }
    if (nowMs - line.passedMs < repeatMs) {
      line.omitted++;
      return undefined;
    }
    const { omitted } = line;
    line.passedMs = nowMs;
    line.omitted = 0;
    return omitted === 0 ? {} : { 'omitted-repeats': omitted };
  }
}
