import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { AccessRange, DisplayedKeyRevision } from '../../protocol.ts';
import { KeyActionContext } from '../batch/key-actions.tsx';
import { startDownload } from '../api-client.ts';
import { t } from '../texts.ts';

export interface SelectionBarProps {
  readonly ranges: readonly AccessRange[];
  /** The count to show, if it differs from the number of ranges. */
  readonly count?: number;
  /** The revisions of these keys that the page shows. Keys modified since are not deleted. */
  readonly seen?: readonly DisplayedKeyRevision[];
  readonly onClear: () => void;
}

/** Shows the actions for the selected folders and keys. */
export function SelectionBar({ ranges, count = ranges.length, seen, onClear }: SelectionBarProps): JSX.Element {
  const { start, mayWrite } = useContext(KeyActionContext);
  return (
    <>
      <span role="status">{t.tree.selected(count)}</span>
      <span class="space" />
      <button type="button" onClick={() => void startDownload({ what: 'export', ranges })}>
        {t.tree.export}
      </button>
      {mayWrite && (
        <button type="button" class="danger" onClick={() => start({ what: 'delete', ranges, seen })}>
          {t.tree.delete}
        </button>
      )}
      <button type="button" onClick={onClear}>
        {t.tree.clear}
      </button>
    </>
  );
}
