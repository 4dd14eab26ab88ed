/** Deletes keys: lists them first, and deletes only those that have not changed since. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { AccessRange, BatchPlan, DeleteBatch, DisplayedKeyRevision } from '../../protocol.ts';
import { BatchDialog, type BatchDialogProps } from './batch-dialog.tsx';
import { toDisplayString } from '../bytes.ts';
import { KeyNameList } from './key-name-list.tsx';
import { callConsoleApi } from '../api-client.ts';
import { Pending, usePolling } from '../components.tsx';
import { Checkbox, Field } from '../controls.tsx';
import { t } from '../texts.ts';
import { PlanNotices } from './plan-notices.tsx';

/** To delete a prefix with more keys than this, the user has to type its name. */
const quickMax = 20;

export interface DeleteKeysDialogProps {
  readonly ranges: readonly AccessRange[];
  /** See `DeleteBatch`. */
  readonly one?: boolean;
  /** The values that the page shows of these keys. Newer values are not deleted. */
  readonly seen?: readonly DisplayedKeyRevision[] | undefined;
  readonly onClose: BatchDialogProps['onClose'];
}

export function DeleteKeysDialog({ ranges, one, seen, onClose }: DeleteKeysDialogProps): JSX.Element {
  const [includeLeased, setIncludeLeased] = useState(false);
  const batch: DeleteBatch = { what: 'delete', ranges, one, seen, includeLeased };
  const load = async (signal: AbortSignal): Promise<{ batch: DeleteBatch; plan: BatchPlan }> => ({
    batch,
    plan: await callConsoleApi('plan', batch, signal),
  });
  const { value, error } = usePolling(load, 0, String(includeLeased));
  const planned = value?.batch.includeLeased === includeLeased ? value : undefined;
  const plan = planned?.plan;
  const hasLeased = includeLeased || plan === undefined ? value !== undefined : plan.notes.leased !== undefined;
  const [typed, setTyped] = useState('');
  const total = plan?.total ?? 0;
  const word = total > quickMax ? (ranges.length === 1 ? toDisplayString(ranges[0]?.start ?? '') : String(total)) : '';
  return (
    <BatchDialog
      title={t.remove.title}
      button={t.tree.delete}
      danger
      disabled={plan === undefined || typed !== word}
      planned={planned}
      onClose={onClose}
    >
      {(phase) =>
        phase !== 'over' && (
          <>
            {hasLeased && (
              <fieldset class="fields" disabled={phase !== 'ready'}>
                <Checkbox label={t.batch.includeLeased} checked={includeLeased} onChange={setIncludeLeased} />
              </fieldset>
            )}
            {plan === undefined ? (
              <Pending error={error} />
            ) : (
              <>
                <p>{(plan.notes.deletesLock ?? 0) === total ? t.remove.final(total) : t.remove.about(total)}</p>
                {total > 0 && <KeyNameList keys={plan.keys} total={total} />}
                <PlanNotices {...plan} />
                {word !== '' && (
                  <Field label={t.remove.type(word)} class="mono" autoFocus value={typed} onInput={setTyped} />
                )}
              </>
            )}
          </>
        )
      }
    </BatchDialog>
  );
}
