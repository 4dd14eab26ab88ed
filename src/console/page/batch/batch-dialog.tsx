/** A dialog that applies exactly the plan that it shows, and reports the progress and the skipped keys. */
import type { ComponentChildren, JSX } from 'preact';
import type { BatchPlan, KeyBatchJobSummary, KeyBatchOperation } from '../../protocol.ts';
import { useNavigationGuard } from '../route.ts';
import { Dialog } from '../components.tsx';
import { Form, FormFooter } from '../controls.tsx';
import { t } from '../texts.ts';
import { findUndoableJob, formatBatchProgress, isFullSuccess, useBatchDialog } from './batch.ts';
import { JobOutcomeNotice } from './job-outcome.tsx';

export interface PlannedBatch {
  readonly batch: KeyBatchOperation;
  readonly plan: BatchPlan;
}

export interface BatchDialogProps {
  readonly title: string;
  readonly button: string;
  readonly wide?: boolean;
  readonly danger?: boolean;
  readonly disabled: boolean;
  readonly planned: PlannedBatch | undefined;
  /** What the button does while there is no plan. */
  readonly onPlan?: () => void;
  /** Renders the dialog's content. In the phase `begun`, keys may already have been changed. */
  readonly children: (phase: 'ready' | 'begun' | 'over') => ComponentChildren;
  /** `job` is undefined if nothing was written. */
  readonly onClose: (job: KeyBatchJobSummary | undefined) => void;
}

export function BatchDialog({ planned, onClose, ...props }: BatchDialogProps): JSX.Element {
  const { progress, busy, report, run, stop } = useBatchDialog();
  const begun = busy || (report !== undefined && report.job.state !== 'planned');
  // Block navigation once the batch has started, since closing its dialog would stop it halfway.
  useNavigationGuard(() => begun);
  const isOver = !busy && begun && report?.outcome.canFinish === false;
  const close = (): void => (busy ? stop() : onClose(findUndoableJob(report)));
  const submit = async (): Promise<void> => {
    if (planned === undefined) return props.onPlan?.();
    const next = await run({ batch: planned.batch, revision: planned.plan.revision });
    const wasStopped = !next.run.isComplete && next.run.error === undefined;
    if (wasStopped || isFullSuccess(next)) onClose(findUndoableJob(next));
  };
  const counted = formatBatchProgress(progress, t.batch.progress(progress?.done ?? 0, planned?.plan.total ?? 0));
  return (
    <Dialog title={props.title} wide={props.wide === true} onClose={close}>
      <Form onSubmit={submit}>
        {props.children(isOver ? 'over' : begun ? 'begun' : 'ready')}
        {!busy && <JobOutcomeNotice outcome={report?.outcome} />}
        <FormFooter
          close={busy ? t.batch.stop : begun ? t.close : t.cancel}
          onClose={close}
          submit={isOver ? undefined : busy ? counted : begun ? t.batch.resume : props.button}
          danger={props.danger}
          disabled={props.disabled || busy || planned?.plan.total === 0}
        />
      </Form>
    </Dialog>
  );
}
