/** Decides whether a mirror may make its destination equal to the source. */
import { OperationError } from '../../base/operation-error.ts';

const force = 'Check the endpoints and prefixes; to overwrite the destination, run once with --force';
const messages = {
  mirrorPromoted:
    'the destination was promoted. Mirror it back first: after make-mirror --demote, a mirror discards all changes made there',
  mirrorLoop: 'the source and the destination are overlapping prefixes of the same cluster',
  mirrorReversed: 'the source is a standby of the destination. To reverse the direction, promote the source first',
  mirrorOtherSource: `the destination holds a copy of another cluster or prefix. ${force}`,
  mirrorEmptySource: `the source has no keys to mirror, but the destination has some. ${force}`,
  mirrorSourceReset: `the source's revision went back, and it has none of the destination's keys. ${force}`,
  tooManyDeletes: 'it would delete more keys than --max-deletes allows. Check the source, then raise the limit',
};
export type MirrorRefusal = keyof typeof messages;

export const refusalError = (reason: MirrorRefusal): OperationError =>
  new OperationError('failed', `the mirror has stopped, because ${messages[reason]}`, { reason });

export interface ClusterFacts {
  readonly isLoop: boolean;
  readonly isReversed: boolean;
  readonly isOtherSource: boolean;
}

export function decideByClusters(facts: ClusterFacts, isForced: boolean): MirrorRefusal | undefined {
  if (facts.isLoop) return 'mirrorLoop';
  if (facts.isReversed) return 'mirrorReversed';
  return facts.isOtherSource && !isForced ? 'mirrorOtherSource' : undefined;
}

/** The numbers of keys that only the source has, that both sides have, and that only the destination has. */
export interface KeyCounts {
  added: number;
  kept: number;
  deleted: number;
}

export function decideByKeys(
  { added, kept, deleted }: KeyCounts,
  context: { readonly hasGoneBack: boolean; readonly isForced: boolean; readonly deletesMax: number },
): MirrorRefusal | undefined {
  if (deleted > context.deletesMax) return 'tooManyDeletes';
  if (context.isForced || deleted === 0 || kept > 0) return undefined;
  if (added === 0) return 'mirrorEmptySource';
  // A cluster that was wiped and bootstrapped with the same flags has the same id.
  return context.hasGoneBack ? 'mirrorSourceReset' : undefined;
}
