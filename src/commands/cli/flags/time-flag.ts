/** Reads a point in the past from the command line. Every flag that takes a time uses this. */
import { badArgsError } from '../../process/exit.ts';
import { parseTime, type PointInTime, TimeParseError } from '../../../base/text/time.ts';

/** Clock differences up to this are considered normal, ms. */
export const clockSkewToleranceMs = 5000;

/** @throws CommandError for an invalid, ambiguous or future time */
export function parsePastTime(text: string): PointInTime {
  const nowMs = Date.now();
  let time: PointInTime;
  try {
    time = parseTime(text, nowMs);
  } catch (error) {
    throw error instanceof TimeParseError ? badArgsError(error.message) : error;
  }
  if (time.epochMs > nowMs + clockSkewToleranceMs)
    throw badArgsError(
      `${JSON.stringify(text)} is in the future: this machine's clock shows ${new Date(nowMs).toISOString()}`,
      'timeInFuture',
    );
  return time;
}
