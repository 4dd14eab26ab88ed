/** Deletes keys: lists them first, and deletes only those that have not changed since. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { AccessRange, DeleteBatch, DisplayedKeyRevision } from '../../protocol.ts';
import { BatchDialog, type BatchDialogProps } from './batch-dialog.tsx';
import { toDisplayString } from '../bytes.ts';
import { KeyNameList } from './key-name-list.tsx';
import { callConsoleApi } from '../api-client.ts';
import { Pending, usePolling } from '../components.tsx';
import { Field } from '../controls.tsx';
import { t } from '../texts.ts';
import { PlanNotices } from './plan-notices.tsx';

/** To delete a prefix with more keys than this, the user has to type its name. */
const quickMax = 20;

export interface DeleteKeysDialogProps {
  readonly ranges: readonly AccessRange[];
  /** The values that the page shows of these keys. Newer values are not deleted. */
  readonly seen?: readonly DisplayedKeyRevision[] | undefined;
  readonly onClose: BatchDialogProps['onClose'];
}

export function DeleteKeysDialog({ ranges, seen, onClose }: DeleteKeysDialogProps): JSX.Element {
  const batch: DeleteBatch = { what: 'delete', ranges, seen };
  const { value: plan, error } = usePolling((signal) => callConsoleApi('plan', batch, signal), 0);
  const [typed, setTyped] = useState('');
  const total = plan?.total ?? 0;
  const word = total > quickMax ? (ranges.length === 1 ? toDisplayString(ranges[0]?.start ?? '') : String(total)) : '';
  return (
    <BatchDialog
      title={t.remove.title}
      button={t.tree.delete}
      danger
      disabled={plan === undefined || typed !== word}
      planned={plan && { batch, plan }}
      skippedText={t.remove.left}
      onClose={onClose}
    >
      {(phase) =>
        plan === undefined ? (
          <Pending error={error} />
        ) : (
          phase !== 'over' && (
            <>
              <p>{plan.notes.deletesLock === total ? t.remove.final(total) : t.remove.about(total)}</p>
              <PlanNotices {...plan} />
              <KeyNameList keys={plan.keys} total={total} />
              {word !== '' && (
                <Field label={t.remove.type(word)} class="mono" autoFocus value={typed} onInput={setTyped} />
              )}
            </>
          )
        )
      }
    </BatchDialog>
  );
}
