/**
 * Identifies a plan, so that a command can carry out the plan of an earlier dry run, or nothing. The first half of an ID
 * stands for the goal, and the second for the changes that lead there. A plan that has been applied leaves no changes,
 * so its goal alone shows that it is the reviewed one.
 */
import { createHash } from 'node:crypto';
import { KV } from '../api/gen/methods.ts';
import { utf8Bytes } from '../base/bytes.ts';
import type { KeySelection } from './key-selection.ts';
import type { PlannedChange } from './planned-change.ts';

/** 32 bits for each half: the ID guards against accidents, and people copy it. */
const halfDigits = 8;

export interface PlanGoal {
  readonly namespace: Uint8Array;
  /** Sorted by key. */
  readonly wanted: readonly Record<'key' | 'value', Uint8Array>[];
  /** Sorted. */
  readonly pruned: KeySelection;
  readonly includeLeased: boolean;
}

export const isPlanId = (text: string): boolean => text.length === 2 * halfDigits && /^[0-9a-f]+$/.test(text);

/** Covers the goal, and each change's guards and operations. Stored keys that the plan leaves alone do not count. */
export const computePlanId = (goal: PlanGoal, batches: Iterable<readonly PlannedChange[]>): string =>
  hashParts(encodeGoal(goal)) + hashParts(encodeChanges(batches));

export const haveSameGoal = (id: string, other: string): boolean => id.startsWith(other.slice(0, halfDigits));

function* encodeGoal({ namespace, wanted, pruned, includeLeased }: PlanGoal): Generator<Uint8Array, void> {
  const { prefixes, except } = pruned;
  yield* [utf8Bytes(`${prefixes.length} ${except.length} ${includeLeased}`), namespace, ...prefixes, ...except];
  for (const { key, value } of wanted) yield* [key, value];
}

function* encodeChanges(batches: Iterable<readonly PlannedChange[]>): Generator<Uint8Array, void> {
  for (const batch of batches)
    for (const { compare, operations } of batch) yield KV.txn.request.encode({ compare, success: operations });
}

function hashParts(parts: Iterable<Uint8Array>): string {
  const hash = createHash('sha256');
  for (const bytes of parts) hash.update(`${bytes.length}:`).update(bytes);
  return hash.digest('hex').slice(0, halfDigits);
}
