/** Deletes keys: lists them first, and deletes only those that have not changed since. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type {
  AccessRange,
  BatchProgressMessage,
  DeleteBatch,
  JobSummary,
  DisplayedKeyRevision,
} from '../../protocol.ts';
import { formatBatchProgress, useBatchRunner } from './batch.ts';
import { toDisplayString } from '../bytes.ts';
import { KeyNameList, SkippedKeys } from './key-name-list.tsx';
import { Dialog, Notice, usePolling } from '../components.tsx';
import { useNavigationGuard } from '../route.ts';
import { callConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';

/** To delete a prefix with more keys than this, the user has to type its name. */
const quickMax = 20;

export type UndoableDeletion = JobSummary & { readonly batch: DeleteBatch };

export interface DeleteKeysDialogProps {
  readonly ranges: readonly AccessRange[];
  /** The values that the page shows of these keys. Newer values are not deleted. */
  readonly seen?: readonly DisplayedKeyRevision[] | undefined;
  readonly onClose: (done: UndoableDeletion | undefined) => void;
}

export function DeleteKeysDialog({ ranges, seen, onClose }: DeleteKeysDialogProps): JSX.Element {
  const batch: DeleteBatch = { what: 'delete', ranges, seen };
  const { value: plan, error } = usePolling((signal) => callConsoleApi('plan', batch, signal), 0);
  const { id, state, error: failure, busy, begun, run } = useBatchRunner();
  // Without its dialog, a deletion would stop halfway, and nobody could undo it.
  useNavigationGuard(() => begun);
  const [typed, setTyped] = useState('');
  const total = plan?.total ?? 0;
  const word = total > quickMax ? (ranges.length === 1 ? toDisplayString(ranges[0]?.start ?? '') : String(total)) : '';
  const isOver = state?.end === true;
  const revision = plan?.revision ?? 0;
  const summarize = (last: BatchProgressMessage | undefined): UndoableDeletion => ({
    id,
    batch,
    revision,
    done: last?.done ?? 0,
    state: last?.end === true ? 'done' : 'interrupted',
  });
  const close = (): void => onClose(!begun || (isOver && state.done === 0) ? undefined : summarize(state));
  const remove = async (): Promise<void> => {
    const last = await run({ batch, revision });
    if (last?.lost === 0) onClose(summarize(last));
  };
  return (
    <Dialog title={t.remove.title} onClose={close}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void remove();
        }}
      >
        {plan !== undefined && !isOver && (
          <>
            <p>{t.remove.about(total)}</p>
            <KeyNameList keys={plan.keys} total={total} />
          </>
        )}
        {word !== '' && !isOver && (
          <label>
            {t.remove.type(word)}
            <input
              class="mono"
              autoFocus
              autocomplete="off"
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          </label>
        )}
        {error !== undefined && <Notice kind="bad">{error.message}</Notice>}
        {failure !== '' && <Notice kind="bad">{failure.includes('compacted') ? t.batch.compacted : failure}</Notice>}
        <SkippedKeys state={state} text={t.remove.left} />
        <footer>
          <button type="button" onClick={close}>
            {busy ? t.batch.stop : isOver ? t.close : t.cancel}
          </button>
          {!isOver && (
            <button type="submit" class="danger" disabled={busy || total === 0 || typed !== word}>
              {busy ? formatBatchProgress(state, t.batch.progress(state?.done ?? 0, total)) : t.tree.delete}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}
