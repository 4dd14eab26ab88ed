/** Decides what a reader that meets a corrupt row gets, and what the member does about the row. */
import type { CorruptRowReader } from '../mvcc/errors.ts';
import type { RowRepairState } from './row-repairer.ts';

export interface CorruptRowDecision {
  /** See `CorruptRowOutcome`. */
  readonly outcome: 'repairing' | 'unavailable' | 'fatal';
  readonly action?: 'log' | 'logUnlessObsolete' | 'raiseAlarm';
}

const wait: CorruptRowDecision = { outcome: 'repairing' };
const fail: CorruptRowDecision = { outcome: 'unavailable' };
const stop: CorruptRowDecision = { outcome: 'fatal' };
const alarm: CorruptRowDecision = { outcome: 'unavailable', action: 'raiseAlarm' };
const log: CorruptRowDecision = { outcome: 'unavailable', action: 'log' };
const logIfLive: CorruptRowDecision = { outcome: 'unavailable', action: 'logUnlessObsolete' };

const decisions: Record<CorruptRowReader, Record<'overdue' | 'lostInCluster' | 'lostAlone', CorruptRowDecision>> = {
  read: { overdue: wait, lostInCluster: fail, lostAlone: alarm },
  stream: { overdue: fail, lostInCluster: fail, lostAlone: alarm },
  apply: { overdue: wait, lostInCluster: stop, lostAlone: alarm },
  hash: { overdue: wait, lostInCluster: fail, lostAlone: log },
  inspection: { overdue: wait, lostInCluster: fail, lostAlone: log },
  compaction: { overdue: fail, lostInCluster: fail, lostAlone: logIfLive },
};

export function decideCorruptRow(facts: {
  readonly reader: CorruptRowReader;
  /** A row that the store is still examining counts as `fetching`. */
  readonly repair: RowRepairState;
  readonly hasPeers: boolean;
}): CorruptRowDecision {
  const { reader, repair, hasPeers } = facts;
  if (repair === 'fetching') return wait;
  return decisions[reader][repair === 'overdue' ? repair : hasPeers ? 'lostInCluster' : 'lostAlone'];
}
