/** A dialog that plans a change, shows its diff, and applies exactly that plan. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { BatchPlan, JobSummary, KeyBatchOperation, PlanNote } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { Dialog, Notice, useUnmountSignal } from '../components.tsx';
import { useNavigationGuard } from '../route.ts';
import { t } from '../texts.ts';
import { formatBatchProgress, useBatchRunner } from './batch.ts';
import { KeyDiffs } from './key-diff-list.tsx';
import { SkippedKeys } from './key-name-list.tsx';

export interface PreviewDialogProps {
  readonly title: string;
  readonly button: string;
  /** The form fields. Editing any of them discards the preview. */
  readonly children: ComponentChildren;
  /** Reads the fields. @throws Error with a message for the user */
  readonly readBatch: () => Promise<KeyBatchOperation>;
  /** `job` is undefined if nothing was written. */
  readonly onClose: (job: JobSummary | undefined) => void;
}

export function PreviewDialog({ title, button, children, readBatch, onClose }: PreviewDialogProps): JSX.Element {
  const [preview, setPreview] = useState<{ readonly batch: KeyBatchOperation; readonly plan: BatchPlan }>();
  const [isPlanning, setPlanning] = useState(false);
  const [error, setError] = useState('');
  const { id, state, error: failure, busy, begun, run } = useBatchRunner();
  const gone = useUnmountSignal();
  useNavigationGuard(() => begun);
  useEffect(() => setError(failure.includes('compacted') ? t.batch.compacted : failure), [failure]);
  const isOver = state?.end === true;
  const close = (): void => {
    if (preview === undefined || !begun || (isOver && state.done === 0)) return onClose(undefined);
    const { batch, plan } = preview;
    onClose({ id, batch, revision: plan.revision, done: state?.done ?? 0, state: isOver ? 'done' : 'interrupted' });
  };
  // Close the dialog after the last progress line, unless keys were skipped.
  useEffect(() => void (isOver && state.lost === 0 && close()), [isOver]);
  const makePlan = async (): Promise<void> => {
    setError('');
    setPlanning(true);
    try {
      const batch = await readBatch();
      setPreview({ batch, plan: await callConsoleApi('plan', { ...batch, withDiff: true }, gone) });
    } catch (problem) {
      const { message } = problem as Error;
      setError(message.includes('compacted') ? t.restore.compacted : message);
    }
    setPlanning(false);
  };
  const plan = preview?.plan;
  return (
    <Dialog wide title={title} onClose={close}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void (preview === undefined ? makePlan() : run({ batch: preview.batch, revision: preview.plan.revision }));
        }}
      >
        <fieldset class="fields" disabled={isPlanning || begun} onInput={() => setPreview(undefined)}>
          {children}
        </fieldset>
        {preview?.batch.what === 'rollback' && <p>{t.restore.chosen(preview.batch.to)}</p>}
        {Object.entries(plan?.notes ?? {}).map(([note, count]) => (
          <Notice key={note}>{t.changes.notes[note as PlanNote](count)}</Notice>
        ))}
        {plan?.diff !== undefined && !isOver && <KeyDiffs diffs={plan.diff} labels={t.changes.planned} />}
        {error !== '' && <Notice kind="bad">{error}</Notice>}
        <SkippedKeys state={state} text={t.transfer.left} />
        <footer>
          <button type="button" onClick={close}>
            {busy ? t.batch.stop : begun ? t.close : t.cancel}
          </button>
          {!isOver && (
            <button type="submit" class="primary" disabled={isPlanning || busy || plan?.total === 0}>
              {plan === undefined
                ? t.changes.preview
                : busy
                  ? formatBatchProgress(state, t.batch.progress(state?.done ?? 0, plan.total))
                  : button}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}
