/** Resolves a revision given as a number or as a time. Members record when revisions were written. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ChannelTls } from '../../wire/channel-options.ts';
import { parseEndpoint } from '../../client/options.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { parsePastTime, clockSkewToleranceMs } from '../cli/flags/time-flag.ts';

/** Once one member has returned a revision, the others have this long to respond, ms. */
const otherMembersWaitMs = 1000;

interface TimeQuery {
  /** The query sent to a member: `ago=600`, or `at=` with seconds since 1970. Members record times in whole seconds. */
  readonly query: string;
  /** The time as it was interpreted. It is shown to the user, who may have meant another day or time zone. */
  readonly when: string;
}

/** @throws CommandError */
function parseTimeQuery(text: string): TimeQuery {
  const { epochMs, agoMs } = parsePastTime(text);
  if (agoMs !== undefined)
    return { query: `ago=${Math.round(agoMs) / 1000}`, when: `${text.replace(/^-| ago$/g, '')} ago` };
  const second = Math.floor(epochMs / 1000);
  return { query: `at=${Math.max(0, second)}`, when: `at ${new Date(second * 1000).toISOString()}` };
}

interface RevisionAtResult {
  readonly revision: number;
  /** When `revision` was written, if the member knows. */
  readonly written?: string | undefined;
  /** The start of the period for which the member has recorded times. */
  readonly since: string;
  /** Set if the member should have a record of the requested time, but cannot tell which revision was current then. */
  readonly inDoubt?: boolean;
  /** With `inDoubt`: the first and the last revision that may have been current. */
  readonly candidates?: readonly number[] | undefined;
  /** The member's clock disagrees with most other members' clocks. */
  readonly isApart?: boolean;
  /** The member could not catch up with the others. */
  readonly isBehind?: boolean;
  /** How far the member's clock is ahead of the local one, ms. Skew up to `clockSkewToleranceMs` counts as 0. */
  readonly aheadMs: number;
}

/**
 * Asks one member which revision was current at a given time.
 *
 * @returns the error if the member does not respond; undefined if it runs etcd, which does not record times
 */
async function queryMember(
  endpoint: string,
  tls: ChannelTls | undefined,
  question: string,
): Promise<RevisionAtResult | Error | undefined> {
  const { address, secure, unix } = parseEndpoint(endpoint, tls !== undefined);
  if (unix) return undefined;
  const { httpGetText } = await import('../../wire/fetch-text.ts');
  const requestedMs = Date.now();
  let text: string;
  try {
    text = await httpGetText(`${secure ? 'https' : 'http'}://${address}/revision?${question}`, tls);
  } catch (error) {
    return error as Error;
  }
  try {
    const answer: unknown = JSON.parse(text);
    const { revision, written, since, inDoubt, candidates, isApart, isBehind, now } =
      answer as Partial<RevisionAtResult> & {
        readonly now?: string;
      };
    if (typeof revision !== 'number' || typeof since !== 'string') return undefined;
    // Members that run an earlier release do not report their current time, so assume that their clock matches ours.
    const nowMs = now === undefined ? requestedMs : Date.parse(now);
    const isNear = nowMs >= requestedMs - clockSkewToleranceMs && nowMs <= Date.now() + clockSkewToleranceMs;
    return {
      revision,
      written: /^[\d:.TZ-]+$/.exec(written ?? '')?.[0],
      since,
      inDoubt: inDoubt === true,
      candidates: Array.isArray(candidates) ? candidates.slice(0, 2).map(Number) : undefined,
      isApart: isApart === true,
      isBehind: isBehind === true,
      aheadMs: isNear ? 0 : nowMs - requestedMs,
    };
  } catch {
    return undefined;
  }
}

/**
 * Runs `queryMember` for all members in parallel. Once one has returned a revision, the others have
 * `otherMembersWaitMs` to respond; a member that takes longer gets the result undefined.
 */
function queryAllMembers(
  endpoints: readonly string[],
  tls: ChannelTls | undefined,
  query: string,
): Promise<(RevisionAtResult | Error | undefined)[]> {
  const pending = endpoints.map((endpoint) => queryMember(endpoint, tls, query));
  const named = pending.map(async (one) => {
    const answer = await one;
    if (answer === undefined || answer instanceof Error || answer.revision === 0 || !isClockReliable(answer, query))
      throw new Error('no revision');
  });
  const late = Promise.any(named).then(
    () => pause(otherMembersWaitMs, undefined, { ref: false }),
    () => undefined,
  );
  return Promise.all(pending.map((one) => Promise.race([one, late])));
}

/**
 * Whether the member's clock is accurate enough for this query. Clock skew affects an absolute time, but not a relative
 * one (`ago`).
 */
const isClockReliable = ({ aheadMs }: RevisionAtResult, query: string): boolean =>
  query.startsWith('ago') || aheadMs === 0;

/**
 * The newest revision at a given time. Prints to standard error the revision, when it was written, and how the time was
 * interpreted: 14:30 may mean yesterday, or another time zone.
 *
 * @param isTold  if false, prints nothing
 * @throws CommandError if no member has a record of that time
 */
export async function findRevisionAtTime(inv: CommandInvocation, time: string, isTold: boolean): Promise<number> {
  const { query, when } = parseTimeQuery(time);
  inv.readEnvironment();
  const { endpoints, tls } = await inv.clientOptions();
  const all = await queryAllMembers(endpoints, tls, query);
  const answers = all.filter((a): a is RevisionAtResult => a !== undefined && !(a instanceof Error));
  const sound = answers.filter((a) => isClockReliable(a, query));
  const known = Math.max(0, ...sound.map((a) => a.revision));
  if (known > 0) {
    const written = sound.find((a) => a.revision === known && a.written !== undefined)?.written;
    const suffix = written === undefined ? '' : `; it was written at ${written}`;
    if (isTold) writeStderr(`using revision ${known}, the newest ${when}${suffix}\n`);
    return known;
  }
  const [other] = answers;
  if (other !== undefined && sound.length === 0)
    throw new CommandError(
      ExitCode.Error,
      `the clocks of the members are ${Math.round(Math.abs(other.aheadMs) / 1000)} seconds ${other.aheadMs > 0 ? 'ahead of' : 'behind'} this machine's: give a relative time, such as 10m, or give a revision`,
    );
  if (answers.length > 0 && answers.every((a) => a.isBehind))
    throw new CommandError(
      ExitCode.Error,
      'no reachable member has a leader, so the revision at that time cannot be determined: add the other members to --endpoints, try again when there is a leader, or give a revision',
      { reason: 'noLeader' },
    );
  if (answers.some((a) => a.isApart))
    throw new CommandError(
      ExitCode.Error,
      "the revision at that time cannot be determined, because the members' clocks differ: correct the clocks, add the other members to --endpoints, or give a revision instead",
      { reason: 'memberClocksDiffer' },
    );
  const candidates = sound.find((a) => a.candidates !== undefined)?.candidates?.join(' to ');
  if (answers.some((a) => a.inDoubt))
    throw new CommandError(
      ExitCode.Error,
      `the revision at that time cannot be determined, because a clock was changed or times are missing: give a revision instead${candidates === undefined ? '' : `; the candidates are revisions ${candidates}`}`,
      { reason: 'revisionTimeAmbiguous' },
    );
  const silent = endpoints.filter((_, i) => all[i] instanceof Error);
  if (answers.length === 0 && silent.length > 0)
    throw new CommandError(
      ExitCode.Error,
      `no member reported the revision at that time; no answer from ${silent.join(', ')}: ${(all.find((a) => a instanceof Error) as Error).message}`,
      { reason: 'revisionTimeUnanswered' },
    );
  const [first] = answers.map((a) => a.since).sort();
  throw new CommandError(
    ExitCode.Error,
    first === undefined
      ? 'no endpoint reports revision times; only tsetcd members do. The times are not available through a gRPC proxy, a Unix socket or a port without HTTP (see --listen-client-http-urls). Give a revision instead, or pass the client URLs of the members with --endpoints'
      : `the time given is ${when.replace('at ', '')}, but the members have recorded times only since ${first}: give a revision instead`,
    { reason: first === undefined ? 'noRevisionTimes' : 'timeNotRecorded' },
  );
}

/** Parses a revision or a time. @throws CommandError */
export async function resolveRevisionOrTime(inv: CommandInvocation, text: string): Promise<number> {
  if (!/^\d+$/.test(text)) return findRevisionAtTime(inv, text, true);
  const revision = Number(text);
  if (revision < 1 || !Number.isSafeInteger(revision))
    throw badArgsError('a revision must be 1 or greater', 'invalidRevision');
  return revision;
}
