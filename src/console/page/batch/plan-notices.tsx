/** Shows a plan's warnings, and which keys it treats specially. */
import { Fragment, type JSX } from 'preact';
import type { BatchPlan, PlanNote } from '../../protocol.ts';
import { Notice } from '../components.tsx';
import { t } from '../texts.ts';
import { KeyNameList } from './key-name-list.tsx';

export function PlanNotices({ notes = {}, warnings = [], leasedKeys, skippedKeys }: Partial<BatchPlan>): JSX.Element {
  return (
    <>
      {warnings.map(t.warning).map((text) => (
        <Notice key={text}>{text}</Notice>
      ))}
      {(Object.entries(notes) as [PlanNote, number][]).map(([note, count]) => {
        const keys = note === 'leased' ? leasedKeys : skippedKeys?.[note];
        return (
          <Fragment key={note}>
            <Notice>{t.changes.notes[note](count)}</Notice>
            {keys !== undefined && <KeyNameList keys={keys} total={count} />}
          </Fragment>
        );
      })}
    </>
  );
}
