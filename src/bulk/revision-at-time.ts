/** Finds the revision that was current at a time. Members record when revisions were written. */
import { setTimeout as pause } from 'node:timers/promises';
import { inferRevisionBumps } from '../api/revision-bump.ts';
import { OperationError } from '../base/operation-error.ts';
import { clockSkewToleranceMs, type PointInTime } from '../base/text/time.ts';
import { type ClientOptions, parseEndpoint } from '../client/options.ts';
import type { ChannelTls } from '../wire/client/channel-options.ts';

/** Once one member has returned a revision, the others have this long to respond, ms. */
const otherMembersWaitMs = 1000;

export interface TimeQuery {
  /** The query sent to a member: `ago=600`, or `at=` with seconds since 1970. Members record times in whole seconds. */
  readonly query: string;
  /** The time as it was interpreted. It is shown to the user, who may have meant another day or time zone. */
  readonly when: string;
  /** How far the user's clock is ahead of this process's, ms. Set if the time comes from a browser. */
  readonly userClockAheadMs?: number | undefined;
}

/** @param text  the time as the user wrote it */
export function toTimeQuery({ epochMs, agoMs }: Pick<PointInTime, 'epochMs' | 'agoMs'>, text = ''): TimeQuery {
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
  /** How far the member's clock is ahead of the user's, ms. Skew up to `clockSkewToleranceMs` counts as 0. */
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
  { query, userClockAheadMs = 0 }: TimeQuery,
): Promise<RevisionAtResult | Error | undefined> {
  const { address, secure, unix } = parseEndpoint(endpoint, tls !== undefined);
  if (unix) return undefined;
  const { httpGetText } = await import('../wire/client/fetch-text.ts');
  const readUserClock = (): number => Date.now() + userClockAheadMs;
  const requestedMs = readUserClock();
  let text: string;
  try {
    text = await httpGetText(`${secure ? 'https' : 'http'}://${address}/revision?${query}`, tls);
  } catch (error) {
    return error as Error;
  }
  try {
    const answer: unknown = JSON.parse(text);
    const { revision, written, since, inDoubt, candidates, isApart, isBehind, now } =
      answer as Partial<RevisionAtResult> & {
        readonly now?: string;
      };
    if (typeof revision !== 'number' || typeof since !== 'string' || typeof now !== 'string') return undefined;
    const nowMs = Date.parse(now);
    const isNear = nowMs >= requestedMs - clockSkewToleranceMs && nowMs <= readUserClock() + clockSkewToleranceMs;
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
  time: TimeQuery,
): Promise<(RevisionAtResult | Error | undefined)[]> {
  const pending = endpoints.map((endpoint) => queryMember(endpoint, tls, time));
  const named = pending.map(async (one) => {
    const answer = await one;
    if (
      answer === undefined ||
      answer instanceof Error ||
      answer.revision === 0 ||
      !isClockReliable(answer, time.query)
    )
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
 * Asks the members for the newest revision at a given time, and when it was written, if they know.
 * @throws OperationError if no member has a record of that time, or if clocks differ too much to tell
 */
export async function fetchRevisionAtTime(
  { endpoints, tls }: Pick<ClientOptions, 'endpoints' | 'tls'>,
  time: TimeQuery,
): Promise<{ readonly revision: number; readonly written: string | undefined }> {
  const { query, when } = time;
  const all = await queryAllMembers(endpoints, tls, time);
  const answers = all.filter((a): a is RevisionAtResult => a !== undefined && !(a instanceof Error));
  const sound = answers.filter((a) => isClockReliable(a, query));
  const known = Math.max(0, ...sound.map((a) => a.revision));
  if (known > 0) {
    const written = sound.find((a) => a.revision === known && a.written !== undefined)?.written;
    return { revision: known, written };
  }
  const [other] = answers;
  // The console has no field for a relative time.
  const remedy = time.userClockAheadMs === undefined ? 'give a relative time, such as 10m' : 'correct the clocks';
  if (other !== undefined && sound.length === 0)
    throw new OperationError(
      'failed',
      `the clocks of the members are ${Math.round(Math.abs(other.aheadMs) / 1000)} seconds ${other.aheadMs > 0 ? 'ahead of' : 'behind'} this machine's: ${remedy}, or give a revision`,
    );
  if (answers.length > 0 && answers.every((a) => a.isBehind))
    throw new OperationError(
      'failed',
      'no reachable member has a leader, so the revision at that time cannot be determined: add the other members to --endpoints, try again when there is a leader, or give a revision',
      { reason: 'noLeader' },
    );
  if (answers.some((a) => a.isApart))
    throw new OperationError(
      'failed',
      "the revision at that time cannot be determined, because the members' clocks differ: correct the clocks, add the other members to --endpoints, or give a revision instead",
      { reason: 'memberClocksDiffer' },
    );
  const bounds = sound.find((a) => a.candidates !== undefined)?.candidates;
  const [earliest = 0, latest = 0] = bounds ?? [];
  if (inferRevisionBumps(earliest, latest) > 0)
    throw new OperationError(
      'failed',
      `the cluster was recovered around that time, which compacted its history: read revision ${earliest} from a backup, with --from=LOCATION in \`backup show\` or \`rollback\``,
      { reason: 'revisionTimeAmbiguous' },
    );
  const candidates = bounds?.join(' to ');
  if (answers.some((a) => a.inDoubt))
    throw new OperationError(
      'failed',
      `the revision at that time cannot be determined, because a clock was changed or times are missing: give a revision instead${candidates === undefined ? '' : `; the candidates are revisions ${candidates}`}`,
      { reason: 'revisionTimeAmbiguous' },
    );
  const silent = endpoints.filter((_, i) => all[i] instanceof Error);
  if (answers.length === 0 && silent.length > 0)
    throw new OperationError(
      'failed',
      `no member reported the revision at that time; no answer from ${silent.join(', ')}: ${(all.find((a) => a instanceof Error) as Error).message}`,
      { reason: 'revisionTimeUnanswered' },
    );
  const [first] = answers.map((a) => a.since).sort();
  throw new OperationError(
    'failed',
    first === undefined
      ? 'no endpoint reports revision times; only tsetcd members do. The times are not available through a gRPC proxy, a Unix socket or a port without HTTP (see --listen-client-http-urls). Give a revision instead, or pass the client URLs of the members with --endpoints'
      : `the time given is ${when.replace('at ', '')}, but the members have recorded times only since ${first}: give a revision instead`,
    { reason: first === undefined ? 'noRevisionTimes' : 'timeNotRecorded' },
  );
}
