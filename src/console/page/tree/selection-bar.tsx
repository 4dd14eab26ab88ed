import type { JSX } from 'preact';
import type { AccessRange, DisplayedKeyRevision } from '../../protocol.ts';
import type { KeyAction } from '../batch/key-actions.tsx';
import { startDownload } from '../api-client.ts';
import { t } from '../texts.ts';

export interface SelectionBarProps {
  readonly ranges: readonly AccessRange[];
  /** The count to show, if it differs from the number of ranges. */
  readonly count?: number;
  /** The revisions of these keys that the page shows. Keys modified since are not deleted. */
  readonly seen?: readonly DisplayedKeyRevision[];
  /** Undefined if the user may not change anything. */
  readonly onAction: ((action: KeyAction) => void) | undefined;
  readonly onClear: () => void;
}

/** Shows the actions for the selected folders and keys. */
export function SelectionBar({
  ranges,
  count = ranges.length,
  seen,
  onAction,
  onClear,
}: SelectionBarProps): JSX.Element {
  return (
    <>
      <span role="status">{t.tree.selected(count)}</span>
      <span class="space" />
      <button type="button" onClick={() => void startDownload({ what: 'export', ranges })}>
        {t.tree.export}
      </button>
      {onAction !== undefined && (
        <button type="button" class="danger" onClick={() => onAction({ what: 'delete', ranges, seen })}>
          {t.tree.delete}
        </button>
      )}
      <button type="button" onClick={onClear}>
        {t.tree.clear}
      </button>
    </>
  );
}
