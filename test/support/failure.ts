/** Reads the error of a failed command. */
import assert from 'node:assert/strict';
import type { Ran } from './member.ts';

/** Makes a command print its error as JSON, for `failureOf`. */
export const jsonErrors = '--error-format=json';

export interface Failure {
  readonly code: number | null;
  readonly reason: string | undefined;
  readonly message: string;
  readonly hint: string | undefined;
}

/** The error of a command that ran with `jsonErrors`. Compare it with `toEqual(exitsWith(…))`. */
export function failureOf({ code, stderr }: Ran): Failure {
  const line = stderr.split('\n').findLast((text) => text.startsWith('{"error":'));
  assert.ok(line !== undefined, `expected an error, but the command exited with status ${code}: ${stderr}`);
  const { error, reason, hint } = JSON.parse(line) as { error: string; reason?: string; hint?: string };
  return { code, reason, message: error, hint };
}
