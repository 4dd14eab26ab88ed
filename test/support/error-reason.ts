/** Matchers for tsetcd's own errors. They check the `reason` code instead of the message's wording. */
import assert from 'node:assert/strict';
import { expect } from 'vitest';
import type { RunResult } from './member.ts';

/** Makes a command print its error as JSON, for `parseFailure`. */
export const jsonErrors = '--error-format=json';

export interface Failure {
  readonly code: number | null;
  readonly reason: string | undefined;
  readonly message: string;
  readonly hint: string | undefined;
}

/** Parses the error of a command that ran with `jsonErrors`. Check the result with `toEqual(exitsWith(…))`. */
export function parseFailure({ code, stderr }: RunResult): Failure {
  const line = stderr.split('\n').findLast((text) => text.startsWith('{"error":'));
  assert.ok(line !== undefined, `expected an error, but the command exited with status ${code}: ${stderr}`);
  const { error, reason, hint } = JSON.parse(line) as { error: string; reason?: string; hint?: string };
  return { code, reason, message: error, hint };
}

/**
 * Matches an error by its reason, as in `toThrow(withReason('nameTaken', 'm1'))`.
 * @param mentions  values that the message must contain: names, paths, numbers, flags, or a command to run
 */
export function withReason(reason: string, ...mentions: readonly (string | number)[]): Error {
  return expect.objectContaining({ reason, message: mentioning(...mentions) });
}

/** Matches a `Failure` by exit status and reason. For `mentions`, see `withReason`. */
export function exitsWith(code: number, reason: string, ...mentions: readonly (string | number)[]): Failure {
  return expect.objectContaining({ code, reason, message: mentioning(...mentions) });
}

/** Matches a text that contains all of these values, in any order. A number must not be part of a longer number. */
export function mentioning(...values: readonly (string | number)[]): string {
  const pattern = values
    .map((value) => (typeof value === 'number' ? `(?<!\\d)${value}(?!\\d)` : value.replace(/[^\w\s]/g, '\\$&')))
    .map((value) => `(?=.*${value})`)
    .join('');
  return expect.stringMatching(new RegExp(`^${pattern}`, 's'));
}
