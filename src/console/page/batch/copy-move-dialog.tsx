/** Copies or renames a key, or all keys with a prefix. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { parsePrefix } from '../../../base/text/prefix.ts';
import { type BatchPlan, type JsonBytes, type CopyMoveBatch, type KeyBatchJobSummary } from '../../protocol.ts';
import { findUndoableJob, formatBatchProgress, isFullSuccess, useBatchDialog } from './batch.ts';
import { spellPrefix, toDisplayString } from '../bytes.ts';
import { JobOutcomeNotice } from './job-outcome.tsx';
import { KeyNameList } from './key-name-list.tsx';
import { useNavigationGuard } from '../route.ts';
import { callConsoleApi } from '../api-client.ts';
import { Dialog, dropFocus, ErrorNotice, Notice, useAction } from '../components.tsx';
import { Checkbox, Field, Form, FormFooter } from '../controls.tsx';
import { t } from '../texts.ts';
import { BlankEndsNotice } from './blank-ends-notice.tsx';
import { PlanNotices } from './plan-notices.tsx';

/** Maximum number of conflicting keys shown. */
const shownMax = 20;

export interface CopyMoveDialogProps {
  readonly what: 'copy' | 'move';
  readonly from: JsonBytes;
  /** Whether `from` is a single key, not a prefix. */
  readonly one: boolean;
  /** `job` is undefined if nothing was changed. */
  readonly onClose: (job: KeyBatchJobSummary | undefined) => void;
}

export function CopyMoveDialog({ what, from, one, onClose }: CopyMoveDialogProps): JSX.Element {
  const { about, button, planned } = t.transfer[what];
  const source = one ? from : spellPrefix(from);
  const [to, setTo] = useState(typeof source === 'string' ? source : '');
  const [includeLeased, setIncludeLeased] = useState(false);
  const [plan, setPlan] = useState<BatchPlan & { readonly overwrite: boolean }>();
  const { isBusy: planning, error, attempt } = useAction();
  /** Whether the user is undoing the change. */
  const [returning, setReturning] = useState(false);
  const { progress, busy: writing, report, run, stop } = useBatchDialog();
  const busy = planning || writing;
  const begun = writing || (report !== undefined && report.job.state !== 'planned');
  const isOver = !writing && report?.run.isComplete === true;
  const isHalfway = begun && !writing && !isOver;
  useNavigationGuard(() => begun && !isOver);
  /** @throws OperationError for a prefix that is not complete */
  const readTarget = (): string => (one ? to : parsePrefix(to));
  const batch = (overwrite: boolean): CopyMoveBatch => ({
    what,
    from,
    to: readTarget(),
    one,
    overwrite,
    includeLeased,
  });
  const carryOut = async ({ revision }: BatchPlan, overwrite: boolean, back = false): Promise<void> => {
    setReturning(back);
    const next = await run({ batch: batch(overwrite), revision, back });
    if (isFullSuccess(next)) onClose(findUndoableJob(next));
  };
  /** Plans the change. A single key is copied immediately if there is no conflict and nothing to note. */
  const planBatch = async (overwrite: boolean): Promise<void> => {
    // Overwrite only the keys that conflicted when the user was asked.
    const question = { ...batch(overwrite), asOf: overwrite ? plan?.revision : undefined };
    const found = await callConsoleApi('plan', question);
    setPlan({ ...found, overwrite });
    // A second Enter must not confirm a note that the user has not read.
    if (Object.keys(found.notes).length > 0) return dropFocus();
    if (found.conflicts === 0 && found.total === 0) throw new Error(t.transfer.nothing);
    if (one && found.conflicts === 0) void carryOut(found, overwrite);
  };
  const ready = plan !== undefined && plan.conflicts === 0 && plan.total > 0;
  // Closing the dialog during the write would silently leave the batch half applied.
  const close = (): void => (writing ? stop() : onClose(findUndoableJob(report)));
  const done = progress?.done ?? 0;
  const counted = formatBatchProgress(
    progress,
    returning ? t.remove.undoing(done) : t.batch.progress(done, plan?.total ?? 0),
  );
  const canGoOn = !begun || (isHalfway && (returning || report?.outcome.canFinish === true));
  const next = !isHalfway ? button : returning ? t.remove.undo : t.batch.resume;
  return (
    <Dialog title={`${button}: ${toDisplayString(source)}`} onClose={close}>
      <Form onSubmit={() => (ready ? carryOut(plan, plan.overwrite, returning) : attempt(() => planBatch(false)))}>
        <p>{about}</p>
        <Field
          label={one ? t.transfer.newName : t.transfer.newPrefix}
          class="mono"
          value={to}
          autoFocus
          disabled={isOver}
          // Use `readOnly` rather than `disabled`, since a disabled field loses the focus.
          readOnly={busy || isHalfway}
          onInput={(text) => {
            setTo(text);
            setPlan(undefined);
          }}
        />
        {!begun && <BlankEndsNotice name={to} />}
        <fieldset class="fields" disabled={busy || begun} onInput={() => setPlan(undefined)}>
          <Checkbox label={t.batch.includeLeased} checked={includeLeased} onChange={setIncludeLeased} />
        </fieldset>
        {!begun && <PlanNotices {...plan} />}
        {ready && !one && !begun && (
          <>
            {plan.overwritten !== undefined && <Notice>{t.transfer.overwrites(plan.overwritten.count)}</Notice>}
            <p>{planned(plan.total)}</p>
            <KeyNameList keys={plan.keys} total={plan.total} overwritten={plan.overwritten?.keys} />
          </>
        )}
        {plan !== undefined && plan.conflicts > 0 && (
          <>
            <Notice kind="bad">
              {plan.leasedConflicts === undefined
                ? t.transfer.conflicts(plan.conflicts)
                : t.transfer.leasedConflicts(plan.leasedConflicts)}
            </Notice>
            <KeyNameList keys={plan.inTheWay.slice(0, shownMax)} total={plan.conflicts} />
          </>
        )}
        <ErrorNotice error={error} compacted={t.batch.compacted} />
        {!busy && plan !== undefined && <JobOutcomeNotice outcome={report?.outcome} />}
        <FormFooter
          close={writing ? t.batch.stop : begun ? t.close : t.cancel}
          onClose={close}
          submit={planning ? t.edit.checking : writing ? counted : canGoOn ? next : undefined}
          disabled={busy || to === '' || to === source}
        >
          {plan !== undefined && plan.conflicts > 0 && plan.leasedConflicts === undefined && (
            <button type="button" class="danger" disabled={busy} onClick={() => attempt(() => planBatch(true))}>
              {t.transfer.overwrite}
            </button>
          )}
          {isHalfway && !returning && plan !== undefined && (
            <button type="button" onClick={() => void carryOut(plan, plan.overwrite, true)}>
              {t.remove.undo}
            </button>
          )}
        </FormFooter>
      </Form>
    </Dialog>
  );
}
