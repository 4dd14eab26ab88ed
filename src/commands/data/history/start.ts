/** Decides where a cluster's history begins, by `--from-rev` and `--since`. */
import { isTsetcdMember, type RevisionTimeAndUser } from '../../../client/revision-metadata.ts';
import { parsePastTime } from '../../cli/flags/time-flag.ts';
import type { CommandInvocation } from '../../cli/invocation.ts';
import { findRevisionAtTime } from '../../kv/revision-at-time.ts';
import { CommandError, ExitCode } from '../../process/exit.ts';
import type { HistoryFlags } from './flags.ts';
import { OperationError } from '../../../base/operation-error.ts';

export interface HistoryStart {
  readonly revision: number;
  /** Set if no revision was found for `--since`, so that each change's time has to be compared with it. */
  readonly sinceMs?: number | undefined;
}

export const parseSince = ({ flags }: CommandInvocation<HistoryFlags>): number | undefined =>
  flags.given('since') ? parsePastTime(flags.string('since')).epochMs : undefined;

/** A change whose time is unknown is shown. Members record whole seconds. */
export const isSince = ({ sinceMs = 0 }: HistoryStart, written: RevisionTimeAndUser | undefined): boolean =>
  (written?.time?.getTime() ?? Infinity) + 1000 > sinceMs;

/** @param key  any key that the user may read @throws CommandError */
export async function findHistoryStart(inv: CommandInvocation<HistoryFlags>, key: Uint8Array): Promise<HistoryStart> {
  const revision = Math.max(1, inv.flags.int('from-rev'));
  if (!inv.flags.given('since')) return { revision };
  try {
    return { revision: Math.max(revision, 1 + (await findRevisionAtTime(inv, inv.flags.string('since'), false))) };
  } catch (error) {
    if (!(error instanceof OperationError)) throw error;
  }
  // The time may precede the oldest revision, or a proxy may be in between.
  const sinceMs = parseSince(inv);
  if (await isTsetcdMember(await inv.client(), key, { timeoutMs: inv.commandTimeoutMs })) return { revision, sinceMs };
  throw new CommandError(
    ExitCode.Error,
    'etcd records no times, so --since cannot be used: pass --from-rev or --limit, or read a continuous backup with --from',
    { reason: 'noRevisionTimes' },
  );
}
