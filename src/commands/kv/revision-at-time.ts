/** Resolves a revision given as a number or as a time. */
import { fetchRevisionAtTime, toTimeQuery } from '../../bulk/revision-at-time.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { badArgsError } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { parsePastTime } from '../cli/flags/time-flag.ts';

/**
 * The newest revision at a given time. Prints to standard error the revision, when it was written, and how the time was
 * interpreted: 14:30 may mean yesterday, or another time zone.
 *
 * @param isTold  if false, prints nothing
 * @throws OperationError if no member has a record of that time
 */
export async function findRevisionAtTime(inv: CommandInvocation, time: string, isTold: boolean): Promise<number> {
  const query = toTimeQuery(parsePastTime(time), time);
  inv.readEnvironment();
  const { revision, written } = await fetchRevisionAtTime(await inv.clientOptions(), query);
  const suffix = written === undefined ? '' : `; it was written at ${written}`;
  if (isTold) writeStderr(`using revision ${revision}, the newest ${query.when}${suffix}\n`);
  return revision;
}

/** Parses a revision or a time. @throws CommandError */
export async function resolveRevisionOrTime(inv: CommandInvocation, text: string): Promise<number> {
  if (!/^\d+$/.test(text)) return findRevisionAtTime(inv, text, true);
  const revision = Number(text);
  if (revision < 1 || !Number.isSafeInteger(revision))
    throw badArgsError('a revision must be 1 or greater', 'invalidRevision');
  return revision;
}
