/** A dialog that applies exactly the plan that it shows, and reports the progress and the skipped keys. */
import type { ComponentChildren, JSX } from 'preact';
import type { BatchPlan, BatchProgressMessage, KeyBatchJobSummary, KeyBatchOperation } from '../../protocol.ts';
import { useNavigationGuard } from '../route.ts';
import { Dialog, ErrorNotice } from '../components.tsx';
import { Form, FormFooter } from '../controls.tsx';
import { t } from '../texts.ts';
import { formatBatchProgress, useBatchRunner } from './batch.ts';
import { SkippedKeys } from './key-name-list.tsx';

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
  readonly skippedText: (keys: number) => string;
  /** Renders the dialog's content. In the phase `begun`, keys may already have been changed. */
  readonly children: (phase: 'ready' | 'begun' | 'over') => ComponentChildren;
  /** `job` is undefined if nothing was written. */
  readonly onClose: (job: KeyBatchJobSummary | undefined) => void;
}

export function BatchDialog({ planned, onClose, ...props }: BatchDialogProps): JSX.Element {
  const { id, state, error, busy, begun, run } = useBatchRunner();
  // Block navigation once the batch has started, since closing its dialog would stop it halfway.
  useNavigationGuard(() => begun);
  const isOver = state?.end === true;
  const summarize = (last: BatchProgressMessage | undefined): KeyBatchJobSummary | undefined => {
    const { done = 0, end = false } = last ?? {};
    if (planned === undefined || (end && done === 0)) return undefined;
    return { id, batch: planned.batch, revision: planned.plan.revision, done, state: end ? 'done' : 'interrupted' };
  };
  const close = (): void => onClose(begun ? summarize(state) : undefined);
  const submit = async (): Promise<void> => {
    if (planned === undefined) return props.onPlan?.();
    const last = await run({ batch: planned.batch, revision: planned.plan.revision });
    if (last?.lost === 0) onClose(summarize(last));
  };
  const progress = formatBatchProgress(state, t.batch.progress(state?.done ?? 0, planned?.plan.total ?? 0));
  return (
    <Dialog title={props.title} wide={props.wide === true} onClose={close}>
      <Form onSubmit={submit}>
        {props.children(isOver ? 'over' : begun ? 'begun' : 'ready')}
        <ErrorNotice error={error} compacted={t.batch.compacted} />
        <SkippedKeys state={state} text={props.skippedText} />
        <FormFooter
          close={busy ? t.batch.stop : isOver ? t.close : t.cancel}
          onClose={close}
          submit={isOver ? undefined : busy ? progress : props.button}
          danger={props.danger}
          disabled={props.disabled || busy || planned?.plan.total === 0}
        />
      </Form>
    </Dialog>
  );
}
