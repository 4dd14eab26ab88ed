/** Captures the stdout and stderr of CLI functions that a test calls directly. */
import fs from 'node:fs';
import { stubModule } from '../../support/stub-module.ts';

export interface CapturedOutput {
  /** The text written to stdout so far. */
  readonly out: string;
  readonly err: string;
  /** Stops capturing. */
  restore(): void;
}

export function captureOutput(): CapturedOutput {
  const texts = { 1: '', 2: '' };
  const { writeSync } = fs;
  const restore = stubModule(fs, {
    writeSync: ((fd: number, bytes: Uint8Array, from: number = 0, ...rest: number[]) => {
      if (fd !== 1 && fd !== 2) return writeSync(fd, bytes, from, ...rest);
      texts[fd] += Buffer.from(bytes.subarray(from)).toString();
      return bytes.length - from;
    }) as typeof writeSync,
  });
  return {
    get out() {
      return texts[1];
    },
    get err() {
      return texts[2];
    },
    restore,
  };
}
