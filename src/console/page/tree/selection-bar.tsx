import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { AccessRange, DisplayedKeyRevision, JsonBytes } from '../../protocol.ts';
import { KeyActionContext } from '../batch/key-actions.tsx';
import { startDownload } from '../api-client.ts';
import { t } from '../texts.ts';

export interface SelectionBarProps {
  readonly ranges: readonly AccessRange[];
  /** The prefix of the table that the keys were selected in. An export records it. */
  readonly prefix?: JsonBytes;
  /** The count to show, if it differs from the number of ranges. */
  readonly count?: number;
  /** The revisions of these keys that the page shows. Keys modified since are not deleted. */
  readonly seen?: readonly DisplayedKeyRevision[];
  readonly onClear: () => void;
}

/** Shows the actions for the selected folders and keys. */
export function SelectionBar({ ranges, prefix, count = ranges.length, seen, onClear }: SelectionBarProps): JSX.Element {
  const { start, mayWrite } = useContext(KeyActionContext);
  return (
    <>
      <span role="status">{t.tree.selected(count)}</span>
      <button type="button" class="link" onClick={onClear}>
        {t.tree.deselect}
      </button>
      <span class="space" />
      <button type="button" onClick={() => void startDownload({ what: 'export', ranges, prefix })}>
        {t.tree.export}
      </button>
      {mayWrite && (
        <button type="button" class="danger" onClick={() => start({ what: 'delete', ranges, seen })}>
          {t.tree.delete}
        </button>
      )}
    </>
  );
}
