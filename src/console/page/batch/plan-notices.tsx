/** Shows a plan's warnings, and which keys it treats specially. */
import type { JSX } from 'preact';
import type { BatchPlan, PlanNote } from '../../protocol.ts';
import { Notice } from '../components.tsx';
import { t } from '../texts.ts';
import { KeyNameList } from './key-name-list.tsx';

export function PlanNotices({ notes = {}, warnings = [], leasedKeys }: Partial<BatchPlan>): JSX.Element {
  const texts = [
    ...warnings.map(t.warning),
    ...Object.entries(notes).map(([note, count]) => t.changes.notes[note as PlanNote](count)),
  ];
  return (
    <>
      {texts.map((text) => (
        <Notice key={text}>{text}</Notice>
      ))}
      {leasedKeys !== undefined && <KeyNameList keys={leasedKeys} total={notes.leased ?? 0} />}
    </>
  );
}
