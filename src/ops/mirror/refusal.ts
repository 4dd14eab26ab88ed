/** Decides whether a mirror may make its destination equal to the source, from what that would do. */
import { OperationError } from '../../base/operation-error.ts';

/** A first mirror may replace this many keys without any evidence, such as those of a smoke test. */
const strayKeysMax = 3;

const force =
  'Check the endpoints, their order and the prefixes. If the source has lost data, --promote the destination; to overwrite the destination, run once with --force';
const messages = {
  mirrorPromoted:
    'the destination was promoted. Mirror it back first: after make-mirror --demote, a mirror discards all changes made there',
  mirrorLoop: 'the source and the destination are overlapping prefixes of the same cluster',
  mirrorReversed: 'the source is a standby of the destination. To reverse the direction, promote the source first',
  mirrorOtherSource: `the destination holds a copy of another cluster or prefix. ${force}`,
  mirrorEmptySource: `the source has no keys to mirror, but the destination has some. ${force}`,
  mirrorSourceReset: `most of the copy would be lost, and the source may have been wiped or restored. ${force}`,
  mirrorNotACopy: `the destination would lose most of its keys or its latest writes, and they are not known to come from the source. ${force}`,
  tooManyDeletes: 'it would delete more keys than --max-deletes allows. Check the source, then raise the limit',
};
export type MirrorRefusal = keyof typeof messages;

export const explainRefusal = (reason: MirrorRefusal): string => messages[reason];

export const refusalError = (reason: MirrorRefusal, details: readonly string[] = []): OperationError =>
  new OperationError('failed', [`the mirror has stopped, because ${messages[reason]}`, ...details].join('\n  '), {
    reason,
  });

/** What a comparison would do to the destination, in keys. */
export interface Effect {
  created: number;
  changed: number;
  deleted: number;
  unchanged: number;
  /** The changed keys that have the same create revision on both sides, and a later or an earlier version at the source. */
  advanced: number;
  reverted: number;
}

export interface MirrorFacts {
  readonly isPromoted: boolean;
  readonly isReversed: boolean;
  /** The origin of the destination's keys, according to its records. */
  readonly copyOf: 'nothing' | 'source' | 'other';
  /** Whether the source is known to continue the history that was copied. Cluster ids and revisions do not prove it. */
  readonly isContinued: boolean;
  readonly isForced: boolean;
  readonly deletesMax: number;
}

export const losesMost = ({ changed, deleted, unchanged }: Effect): boolean => changed + deleted > unchanged;

export function decideRefusal(effect: Effect, facts: MirrorFacts): MirrorRefusal | undefined {
  const { created, changed, deleted, unchanged, advanced, reverted } = effect;
  if (facts.isPromoted) return 'mirrorPromoted';
  if (facts.isReversed) return 'mirrorReversed';
  if (facts.copyOf === 'other' && !facts.isForced) return 'mirrorOtherSource';
  if (deleted > facts.deletesMax) return 'tooManyDeletes';
  if (facts.isForced) return undefined;
  // With swapped arguments, a standby that was restored from a backup would undo all writes since that backup.
  const isOlderCopy = facts.copyOf === 'nothing' && reverted > 0 && advanced === 0;
  if (isOlderCopy && changed + deleted > strayKeysMax) return 'mirrorNotACopy';
  if (!losesMost(effect)) return undefined;
  if (created + changed + unchanged === 0) return 'mirrorEmptySource';
  if (facts.isContinued) return undefined;
  if (facts.copyOf === 'source') return 'mirrorSourceReset';
  // A destination that was restored from a backup of the source has earlier versions of the same keys.
  const isSeeded = !losesMost({ ...effect, changed: changed - advanced, unchanged: unchanged + advanced });
  const hasOnlyStrayKeys = changed + deleted <= strayKeysMax && (deleted === 0 || created > deleted);
  return reverted === 0 && (isSeeded || hasOnlyStrayKeys) ? undefined : 'mirrorNotACopy';
}
