/** Restores the keys of a prefix to a time or a revision, as `tsetcd rollback` does. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonBytes, RollbackBatch } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';
import { PrefixField } from './prefix-field.tsx';
import { PreviewDialog, type PreviewDialogProps } from './preview-dialog.tsx';

export function RestoreDialog(props: { prefix: JsonBytes; onClose: PreviewDialogProps['onClose'] }): JSX.Element {
  // The prefix is editable, since a prefix whose keys were all deleted has no menu in the tree.
  const [prefix, setPrefix] = useState(props.prefix);
  // Each of these fields clears the other.
  const [{ time, revision }, setTarget] = useState({ time: '', revision: '' });
  const readBatch = async (): Promise<RollbackBatch> => {
    if (revision !== '') return { what: 'rollback', prefix, to: Number(revision) };
    const ms = new Date(time).getTime();
    if (!(ms >= 0 && ms <= Date.now())) throw new Error(t.restore.noTarget);
    const found = await callConsoleApi('revisionAt', { second: Math.floor(ms / 1000) });
    return { what: 'rollback', prefix, to: found.revision };
  };
  return (
    <PreviewDialog title={t.restore.title} button={t.restore.button} readBatch={readBatch} onClose={props.onClose}>
      <p>{t.restore.about}</p>
      <PrefixField label={t.restore.prefix} value={prefix} onInput={setPrefix} />
      <div class="bar">
        <label>
          {t.restore.time}
          <input
            type="datetime-local"
            step={1}
            value={time}
            onInput={(event) => setTarget({ time: event.currentTarget.value, revision: '' })}
          />
        </label>
        <label>
          {t.restore.revision}
          <input
            type="number"
            min={1}
            value={revision}
            onInput={(event) => setTarget({ time: '', revision: event.currentTarget.value })}
          />
        </label>
      </div>
    </PreviewDialog>
  );
}
