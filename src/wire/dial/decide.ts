/** Decides the next step of a race of attempts to connect. README.md states the rules. */

/** How long an attempt may take up to the server's first SETTINGS, ms, as in grpc-go. */
const attemptMsMin = 20_000;
/** The head start of an attempt over the one at the next address, ms (RFC 8305 §5). */
const headStartMs = 250;
/** The pause between two lookups of a name, ms. */
export const lookupIntervalMs = 1000;
/** Longer than a caller pauses before it waits again, ms. */
const unwantedMsMax = 500;

export interface RaceSettings {
  readonly connectTimeoutMs: number;
  /** Ends pending TCP connects soon after the last caller has left. Node cannot exit while one is pending. */
  readonly endsUnwantedTcp: boolean;
}

export interface AttemptFacts {
  readonly address: string;
  readonly beganMs: number;
  readonly isTcpPending: boolean;
}

export interface RaceFacts<A extends AttemptFacts> {
  readonly nowMs: number;
  /** The attempts under way, oldest first. */
  readonly attempts: readonly A[];
  /** Whether the latest lookup has found an address that is still to be tried. */
  readonly hasUntried: boolean;
  /** When the latest lookup ended; undefined while it is pending. */
  readonly lookedUpMs: number | undefined;
  /** Since when no caller waits; undefined while one does. */
  readonly unwantedSinceMs: number | undefined;
}

export type RaceStep<A> =
  | { readonly kind: 'end'; readonly attempt: A }
  | { readonly kind: 'start' | 'look-up' | 'fail' }
  | { readonly kind: 'wait'; readonly untilMs: number };

export function decideRaceStep<A extends AttemptFacts>(facts: RaceFacts<A>, settings: RaceSettings): RaceStep<A> {
  const { nowMs, attempts, hasUntried, lookedUpMs, unwantedSinceMs } = facts;
  const steps = attempts.map((attempt): [number, RaceStep<A>] => [
    findEndMs(attempt, unwantedSinceMs, settings),
    { kind: 'end', attempt },
  ]);
  if (hasUntried) steps.push([(attempts.at(-1)?.beganMs ?? -Infinity) + headStartMs, { kind: 'start' }]);
  else if (lookedUpMs !== undefined && attempts.length === 0) return { kind: 'fail' };
  else if (lookedUpMs !== undefined && unwantedSinceMs === undefined)
    steps.push([lookedUpMs + lookupIntervalMs, { kind: 'look-up' }]);
  const due = steps.find(([dueMs]) => dueMs <= nowMs);
  return due?.[1] ?? { kind: 'wait', untilMs: Math.min(...steps.map(([dueMs]) => dueMs)) };
}

function findEndMs(attempt: AttemptFacts, unwantedSinceMs: number | undefined, settings: RaceSettings): number {
  const { beganMs, isTcpPending } = attempt;
  const limitMs = beganMs + Math.max(attemptMsMin, settings.connectTimeoutMs);
  if (!settings.endsUnwantedTcp || !isTcpPending || unwantedSinceMs === undefined) return limitMs;
  return Math.min(limitMs, Math.max(beganMs, unwantedSinceMs) + unwantedMsMax);
}

/** Whether an address that a lookup has found gets an attempt: it does unless it has one that has not stalled. */
export function needsAttempt(
  address: string,
  { nowMs, attempts }: Pick<RaceFacts<AttemptFacts>, 'nowMs' | 'attempts'>,
  { connectTimeoutMs }: RaceSettings,
): boolean {
  const stalledMs = Math.min(connectTimeoutMs, attemptMsMin);
  return attempts.every((attempt) => attempt.address !== address || nowMs - attempt.beganMs >= stalledMs);
}
