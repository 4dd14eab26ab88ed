import { expect } from 'vitest';
import { mentioning } from '../../support/error-reason.ts';

/** Matches the `TypeError` for a wrong argument by the names, types and values that it mentions. */
export function typeError(...mentions: readonly (string | number)[]): Error {
  return expect.objectContaining({ name: 'TypeError', message: mentioning(...mentions) });
}
