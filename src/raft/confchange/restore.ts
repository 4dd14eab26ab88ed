/** Converts the ConfState of a snapshot back to a configuration. */
import type { ConfState } from '../types.ts';
import type { ConfChangeResult } from './changer.ts';
import { validateMembershipConfig, type MembershipConfig } from './config.ts';

/** Refuses a ConfState that no sequence of changes could have created. */
export function configFromConfState(state: ConfState): ConfChangeResult {
  const config: MembershipConfig = {
    voters: new Set(state.voters),
    votersOutgoing: new Set(state.votersOutgoing),
    learners: new Set(state.learners),
    learnersNext: new Set(state.learnersNext),
    autoLeave: state.autoLeave,
  };
  const problem = validateMembershipConfig(config);
  return problem === undefined
    ? { config, refused: undefined }
    : { config: undefined, refused: problem, reason: 'invalidMembershipConfig' };
}
