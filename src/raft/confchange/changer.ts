/** Applies configuration changes. Each returns the new configuration, or the reason why the change was rejected. */
import {
  ConfChangeTransition,
  ConfChangeType,
  noMemberId,
  type ConfChangeSingle,
  type ConfChangeV2,
  type MemberId,
} from '../types.ts';
import { validateMembershipConfig, isJointConfig, type MembershipConfig } from './config.ts';

export type ConfChangeResult =
  | { readonly config: MembershipConfig; readonly refused: undefined }
  | { readonly config: undefined; readonly refused: string; readonly reason: string };

/** Whether a change is empty. An empty change is a request to leave the joint configuration. */
export function isLeaveJointChange(change: ConfChangeV2): boolean {
  return change.changes.length === 0 && change.transition === ConfChangeTransition.ConfChangeTransitionAuto;
}

/**
 * Whether a change needs a joint configuration: it contains several changes, or explicitly requests
 * one.
 */
export function isEnterJointChange(change: ConfChangeV2): boolean {
  return change.transition !== ConfChangeTransition.ConfChangeTransitionAuto || change.changes.length > 1;
}

export function applyChangeToConfig(config: MembershipConfig, change: ConfChangeV2): ConfChangeResult {
  if (isLeaveJointChange(change)) return leaveJoint(config);
  if (isEnterJointChange(change)) {
    return enterJoint(
      config,
      change.transition !== ConfChangeTransition.ConfChangeTransitionJointExplicit,
      change.changes,
    );
  }
  return applySimpleConfChange(config, change.changes);
}

/** Applies a change of at most one voter, without a joint configuration. */
export function applySimpleConfChange(
  config: MembershipConfig,
  changes: readonly ConfChangeSingle[],
): ConfChangeResult {
  if (changes.every((c) => c.nodeId === noMemberId)) return { config, refused: undefined };
  if (isJointConfig(config))
    return refusedResult('a simple change needs the joint configuration to be left first', 'simpleChangeWhileJoint');
  const next = toDraft(config);
  const problem = applyAll(next, changes);
  if (problem !== undefined) return problem;
  let differing = 0;
  for (const id of next.voters) if (!config.voters.has(id)) differing++;
  for (const id of config.voters) if (!next.voters.has(id)) differing++;
  if (differing > 1)
    return refusedResult('more than one voter changed without a joint configuration', 'multipleVotersChanged');
  return validatedResult(next);
}

/**
 * Enters a joint configuration: the current voters become the outgoing half, and the changes apply
 * to the incoming half.
 */
export function enterJoint(
  config: MembershipConfig,
  autoLeave: boolean,
  changes: readonly ConfChangeSingle[],
): ConfChangeResult {
  if (isJointConfig(config)) return refusedResult('already in a joint configuration', 'alreadyJoint');
  if (config.voters.size === 0)
    return refusedResult('a configuration without voters cannot become joint', 'jointWithoutVoters');
  const next = toDraft(config);
  next.votersOutgoing = new Set(config.voters);
  const problem = applyAll(next, changes);
  if (problem !== undefined) return problem;
  next.autoLeave = autoLeave;
  return validatedResult(next);
}

export function leaveJoint(config: MembershipConfig): ConfChangeResult {
  if (!isJointConfig(config)) return refusedResult('not in a joint configuration', 'notJoint');
  const next = toDraft(config);
  for (const id of next.learnersNext) next.learners.add(id);
  next.learnersNext.clear();
  next.votersOutgoing.clear();
  next.autoLeave = false;
  return validatedResult(next);
}

interface ConfigDraft {
  voters: Set<MemberId>;
  votersOutgoing: Set<MemberId>;
  learners: Set<MemberId>;
  learnersNext: Set<MemberId>;
  autoLeave: boolean;
}

function toDraft(config: MembershipConfig): ConfigDraft {
  return {
    voters: new Set(config.voters),
    votersOutgoing: new Set(config.votersOutgoing),
    learners: new Set(config.learners),
    learnersNext: new Set(config.learnersNext),
    autoLeave: config.autoLeave,
  };
}

/** @returns the refusal, if the changes cannot be applied */
function applyAll(draft: ConfigDraft, changes: readonly ConfChangeSingle[]): ConfChangeResult | undefined {
  for (const change of changes) {
    const id = change.nodeId;
    // A change that the application rejected arrives with member id 0, and is skipped.
    if (id === noMemberId) continue;
    switch (change.type) {
      case ConfChangeType.ConfChangeAddNode:
        draft.learners.delete(id);
        draft.learnersNext.delete(id);
        draft.voters.add(id);
        break;
      case ConfChangeType.ConfChangeAddLearnerNode:
        if (draft.learners.has(id)) break;
        remove(draft, id);
        // A voter of the outgoing half continues to vote there. It becomes a learner when the joint
        // configuration ends.
        if (draft.votersOutgoing.has(id)) draft.learnersNext.add(id);
        else draft.learners.add(id);
        break;
      case ConfChangeType.ConfChangeRemoveNode:
        remove(draft, id);
        break;
      case ConfChangeType.ConfChangeUpdateNode:
        break;
      default:
        return refusedResult(`unknown kind of change ${change.type}`, 'unknownChangeType');
    }
  }
  return draft.voters.size === 0 ? refusedResult('the change would leave no voter', 'noVoterLeft') : undefined;
}

function remove(draft: ConfigDraft, id: MemberId): void {
  draft.voters.delete(id);
  draft.learners.delete(id);
  draft.learnersNext.delete(id);
}

function validatedResult(config: MembershipConfig): ConfChangeResult {
  const problem = validateMembershipConfig(config);
  return problem === undefined ? { config, refused: undefined } : refusedResult(problem, 'invalidMembershipConfig');
}

function refusedResult(refused: string, reason: string): ConfChangeResult {
  return { config: undefined, refused, reason };
}
