/** Removes the line end that editors add to the last line when they save a file. */
import { asBuffer } from '../base/bytes.ts';

const [lineFeed, carriageReturn] = [10, 13];

/**
 * Returns `saved` without its final newline if the original (`before`) had none. If the original was empty, only a
 * single line loses it: that may be a password, while several lines are a file.
 */
export function stripAddedFinalNewline(before: Uint8Array, saved: Uint8Array): Uint8Array {
  if (before.at(-1) === lineFeed || saved.at(-1) !== lineFeed) return saved;
  if (before.length === 0)
    return saved.indexOf(lineFeed) < saved.length - 1
      ? saved
      : saved.subarray(0, saved.at(-2) === carriageReturn ? -2 : -1);
  const isDos =
    saved.at(-2) === carriageReturn && before.at(-1) !== carriageReturn && asBuffer(before).includes('\r\n');
  return saved.subarray(0, isDos ? -2 : -1);
}
