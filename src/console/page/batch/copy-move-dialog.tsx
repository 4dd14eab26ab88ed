/** Copies or renames a key, or all keys with a prefix. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { parsePrefix } from '../../../base/text/prefix.ts';
import { type BatchPlan, type JsonBytes, type CopyMoveBatch, type KeyBatchJobSummary } from '../../protocol.ts';
import { markBatchDialogClosed, formatBatchProgress, useBatchRunner } from './batch.ts';
import { spellPrefix, toDisplayString } from '../bytes.ts';
import { KeyNameList, SkippedKeys } from './key-name-list.tsx';
import { isCompactedError } from '../request-error.ts';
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
  /** `to` is the new name or prefix; undefined if nothing was changed. `job` is set once the change is complete. */
  readonly onClose: (to: JsonBytes | undefined, job?: KeyBatchJobSummary) => void;
}

export function CopyMoveDialog({ what, from, one, onClose }: CopyMoveDialogProps): JSX.Element {
  const { about, button, planned, halfway } = t.transfer[what];
  const source = one ? from : spellPrefix(from);
  const [to, setTo] = useState(typeof source === 'string' ? source : '');
  const [includeLeased, setIncludeLeased] = useState(false);
  const [plan, setPlan] = useState<BatchPlan & { readonly overwrite: boolean }>();
  const { isBusy: planning, error, attempt } = useAction();
  /** Whether the user is undoing the change. */
  const [returning, setReturning] = useState(false);
  const { id, state, error: failure, busy: writing, begun, run, stop } = useBatchRunner();
  const busy = planning || writing;
  const isOver = !writing && state?.end === true;
  const isHalfway = begun && !writing && !isOver;
  useNavigationGuard(() => begun && !isOver);
  // An interrupted batch can be finished or undone later.
  useEffect(() => () => markBatchDialogClosed(id), []);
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
    const confirmed = batch(overwrite);
    setReturning(back);
    const end = await run({ batch: confirmed, revision, back });
    if (end?.end !== true || end.lost > 0) return;
    if (back) onClose(undefined);
    else onClose(confirmed.to, { id, batch: confirmed, revision, state: 'done', done: end.done });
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
  const problem = error ?? failure;
  /** Whether a compaction has made it impossible to determine what was written. */
  const isForgotten = isCompactedError(problem);
  // Closing the dialog during the write would silently leave the batch half applied.
  const close = (): void =>
    writing ? stop() : onClose(returning || (state?.done ?? 0) === 0 ? undefined : readTarget());
  const counted = returning ? t.remove.undoing(state?.done ?? 0) : t.batch.progress(state?.done ?? 0, plan?.total ?? 0);
  const progress = formatBatchProgress(state, counted);
  const next = !isHalfway ? button : returning ? t.transfer.goBack : t.transfer.goOn;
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
        <ErrorNotice error={problem} compacted={t.batch.compacted} />
        {isHalfway && (
          <Notice kind="bad">
            {returning ? t.transfer.returned(state?.done ?? 0) : halfway(state?.done ?? 0, plan?.total ?? 0)}
          </Notice>
        )}
        <SkippedKeys state={state} text={returning ? t.transfer.notBack : t.transfer.left} />
        <FormFooter
          close={writing ? t.batch.stop : begun ? t.close : t.cancel}
          onClose={close}
          submit={isOver || isForgotten ? undefined : planning ? t.edit.checking : writing ? progress : next}
          disabled={busy || to === '' || to === source}
        >
          {plan !== undefined && plan.conflicts > 0 && plan.leasedConflicts === undefined && (
            <button type="button" class="danger" disabled={busy} onClick={() => attempt(() => planBatch(true))}>
              {t.transfer.overwrite}
            </button>
          )}
          {isHalfway && !isForgotten && !returning && plan !== undefined && (
            <button type="button" onClick={() => void carryOut(plan, plan.overwrite, true)}>
              {t.transfer.goBack}
            </button>
          )}
        </FormFooter>
      </Form>
    </Dialog>
  );
}
