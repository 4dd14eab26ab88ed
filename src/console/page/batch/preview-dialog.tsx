/** A dialog that plans a change, shows its diff, and applies exactly that plan. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { KeyBatchOperation } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { ErrorNotice, useAction, useUnmountSignal } from '../components.tsx';
import { t } from '../texts.ts';
import { BatchDialog, type BatchDialogProps, type PlannedBatch } from './batch-dialog.tsx';
import { KeyDiffs } from './key-diff-list.tsx';
import { PlanNotices } from './plan-notices.tsx';

export interface PreviewDialogProps extends Pick<BatchDialogProps, 'title' | 'button' | 'onClose'> {
  /** The form fields. Editing any of them discards the preview. */
  readonly children: ComponentChildren;
  /** Reads the fields. @throws Error with a message for the user */
  readonly readBatch: () => Promise<KeyBatchOperation>;
}

export function PreviewDialog({ title, button, children, readBatch, onClose }: PreviewDialogProps): JSX.Element {
  const [planned, setPlanned] = useState<PlannedBatch>();
  const { isBusy, error, attempt } = useAction();
  const unmounted = useUnmountSignal();
  const makePlan = async (): Promise<void> => {
    const batch = await readBatch();
    setPlanned({ batch, plan: await callConsoleApi('plan', { ...batch, withDiff: true }, unmounted) });
  };
  const { diff, total, notes = {} } = planned?.plan ?? {};
  const isAllSkipped = total === 0 && Object.keys(notes).length > 0;
  return (
    <BatchDialog
      wide
      title={title}
      button={planned === undefined ? t.changes.preview : button}
      disabled={isBusy}
      planned={planned}
      onPlan={() => attempt(makePlan)}
      onClose={onClose}
    >
      {(phase) => (
        <>
          <fieldset class="fields" disabled={isBusy || phase !== 'ready'} onInput={() => setPlanned(undefined)}>
            {children}
          </fieldset>
          {planned?.batch.what === 'rollback' && <p>{t.restore.chosen(planned.batch.to)}</p>}
          <PlanNotices {...planned?.plan} />
          {isAllSkipped && <p role="status">{t.changes.onlySkipped}</p>}
          {diff !== undefined && !isAllSkipped && phase !== 'over' && (
            <KeyDiffs diffs={diff} labels={t.changes.planned} />
          )}
          <ErrorNotice error={error} compacted={t.restore.compacted} />
        </>
      )}
    </BatchDialog>
  );
}
