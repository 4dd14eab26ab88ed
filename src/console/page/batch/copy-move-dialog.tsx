/** Copies or renames a key, or all keys with a prefix. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { BatchPlan, JsonBytes, CopyMoveBatch } from '../../protocol.ts';
import { markBatchDialogClosed, formatBatchProgress, useBatchRunner } from './batch.ts';
import { toDisplayString } from '../bytes.ts';
import { KeyNameList, SkippedKeys } from './key-name-list.tsx';
import { MissingSeparatorWarning } from '../tree/missing-separator.tsx';
import { Dialog, Notice } from '../components.tsx';
import { useNavigationGuard } from '../route.ts';
import { callConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';

/** Maximum number of conflicting keys shown. */
const shownMax = 20;

export interface CopyMoveDialogProps {
  readonly what: 'copy' | 'move';
  readonly from: JsonBytes;
  /** Whether `from` is a single key, not a prefix. */
  readonly one: boolean;
  /** `to` is the new name or prefix; undefined if nothing was changed. */
  readonly onClose: (to: JsonBytes | undefined) => void;
}

export function CopyMoveDialog({ what, from, one, onClose }: CopyMoveDialogProps): JSX.Element {
  const { about, button, planned, halfway } = t.transfer[what];
  const [to, setTo] = useState(typeof from === 'string' ? from : '');
  const [plan, setPlan] = useState<BatchPlan & { readonly overwrite: boolean }>();
  const [error, setError] = useState('');
  const [planning, setPlanning] = useState(false);
  /** Whether the user is undoing the change. */
  const [returning, setReturning] = useState(false);
  const { id, state, error: failure, busy: writing, begun, run, stop } = useBatchRunner();
  const busy = planning || writing;
  const isOver = !writing && state?.end === true;
  const isHalfway = begun && !writing && !isOver;
  useNavigationGuard(() => begun && !isOver);
  // An interrupted batch can be finished or undone later.
  useEffect(() => () => markBatchDialogClosed(id), []);
  const batch = (overwrite: boolean): CopyMoveBatch => ({ what, from, to, one, overwrite });
  const carryOut = async ({ revision }: BatchPlan, overwrite: boolean, back = false): Promise<void> => {
    setReturning(back);
    const end = await run({ batch: batch(overwrite), revision, back });
    if (end?.end === true && end.lost === 0) onClose(back ? undefined : to);
  };
  /** Plans the change. A single key is copied immediately if there is no conflict. */
  const look = async (overwrite: boolean): Promise<void> => {
    setError('');
    setPlanning(true);
    // Overwrite only the keys that conflicted when the user was asked.
    const question = { ...batch(overwrite), asOf: overwrite ? plan?.revision : undefined };
    const found = await callConsoleApi('plan', question).finally(() => setPlanning(false));
    setPlan({ ...found, overwrite });
    if (found.conflicts === 0 && found.total === 0) setError(t.transfer.nothing);
    else if (one && found.conflicts === 0) await carryOut(found, overwrite);
  };
  const attempt = (step: Promise<void>): void => void step.catch((problem: Error) => setError(problem.message));
  const ready = plan !== undefined && plan.conflicts === 0 && plan.total > 0;
  const problem = error || failure;
  /** Whether a compaction has made it impossible to determine what was written. */
  const isForgotten = problem.includes('compacted');
  // Closing the dialog during the write would silently leave the batch half applied.
  const close = (): void => (writing ? stop() : onClose(returning || (state?.done ?? 0) === 0 ? undefined : to));
  const counted = returning ? t.remove.undoing(state?.done ?? 0) : t.batch.progress(state?.done ?? 0, plan?.total ?? 0);
  const progress = formatBatchProgress(state, counted);
  const next = !isHalfway ? button : returning ? t.transfer.goBack : t.transfer.goOn;
  return (
    <Dialog title={`${button}: ${toDisplayString(from)}`} onClose={close}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          attempt(ready ? carryOut(plan, plan.overwrite, returning) : look(false));
        }}
      >
        <p>{about}</p>
        <label>
          {one ? t.transfer.newName : t.transfer.newPrefix}
          <input
            class="mono"
            value={to}
            autoFocus
            autocomplete="off"
            spellcheck={false}
            disabled={isOver}
            // A disabled field would lose the focus.
            readOnly={busy || isHalfway}
            onInput={(event) => {
              setTo(event.currentTarget.value);
              setPlan(undefined);
            }}
          />
        </label>
        {!one && !begun && <MissingSeparatorWarning from={from} to={to} />}
        {ready && !one && !begun && (
          <>
            <p>{planned(plan.total)}</p>
            <KeyNameList keys={plan.keys} total={plan.total} />
          </>
        )}
        {plan !== undefined && plan.conflicts > 0 && (
          <>
            <Notice kind="bad">{t.transfer.conflicts(plan.conflicts)}</Notice>
            <KeyNameList keys={plan.inTheWay.slice(0, shownMax)} total={plan.conflicts} />
          </>
        )}
        {problem !== '' && <Notice kind="bad">{isForgotten ? t.batch.compacted : problem}</Notice>}
        {isHalfway && (
          <Notice kind="bad">
            {returning ? t.transfer.returned(state?.done ?? 0) : halfway(state?.done ?? 0, plan?.total ?? 0)}
          </Notice>
        )}
        <SkippedKeys state={state} text={returning ? t.transfer.notBack : t.transfer.left} />
        <footer>
          <button type="button" onClick={close}>
            {writing ? t.batch.stop : begun ? t.close : t.cancel}
          </button>
          {plan !== undefined && plan.conflicts > 0 && (
            <button type="button" class="danger" disabled={busy} onClick={() => attempt(look(true))}>
              {t.transfer.overwrite}
            </button>
          )}
          {isHalfway && !isForgotten && !returning && plan !== undefined && (
            <button type="button" onClick={() => attempt(carryOut(plan, plan.overwrite, true))}>
              {t.transfer.goBack}
            </button>
          )}
          {!isOver && !isForgotten && (
            <button type="submit" class="primary" disabled={busy || to === '' || to === from}>
              {planning ? t.edit.checking : writing ? progress : next}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}
