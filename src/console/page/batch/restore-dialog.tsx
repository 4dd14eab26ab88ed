/** Restores the keys of a prefix to a time or a revision, as `tsetcd rollback` does. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatPrefix, parsePrefix } from '../../../base/text/prefix.ts';
import type { JsonBytes, RollbackBatch } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { toDisplayString } from '../bytes.ts';
import { Checkbox, Field } from '../controls.tsx';
import { t } from '../texts.ts';
import { PreviewDialog, type PreviewDialogProps } from './preview-dialog.tsx';

export interface RestoreDialogProps extends Pick<PreviewDialogProps, 'onClose'> {
  readonly prefix: JsonBytes;
  /** The revision that the user has chosen in a key's history. */
  readonly revision?: number;
}

export function RestoreDialog(props: RestoreDialogProps): JSX.Element {
  // The prefix is editable, since a prefix whose keys were all deleted has no menu in the tree.
  const [typed, setTyped] = useState<string>();
  const [includeLeased, setIncludeLeased] = useState(false);
  // Each of these fields clears the other.
  const [{ time, revision }, setTarget] = useState({ time: '', revision: String(props.revision ?? '') });
  const readBatch = async (): Promise<RollbackBatch> => {
    const prefix = typed === undefined ? props.prefix : parsePrefix(typed);
    if (revision !== '') return { what: 'rollback', prefix, includeLeased, to: Number(revision) };
    const ms = new Date(time).getTime();
    if (!(ms >= 0 && ms <= Date.now())) throw new Error(t.restore.noTarget);
    const found = await callConsoleApi('revisionAt', { second: Math.floor(ms / 1000), nowMs: Date.now() });
    return { what: 'rollback', prefix, includeLeased, to: found.revision };
  };
  return (
    <PreviewDialog title={t.restore.title} button={t.restore.button} readBatch={readBatch} onClose={props.onClose}>
      <p>{t.restore.about}</p>
      <Field
        label={t.restore.prefix}
        class="mono"
        autoFocus
        value={typed ?? (typeof props.prefix === 'string' ? formatPrefix(props.prefix) : toDisplayString(props.prefix))}
        readOnly={typeof props.prefix !== 'string'}
        onInput={setTyped}
      />
      <div class="bar">
        <Field
          label={t.restore.time}
          type="datetime-local"
          step={1}
          value={time}
          onInput={(text) => setTarget({ time: text, revision: '' })}
        />
        <Field
          label={t.restore.revision}
          type="number"
          min={1}
          value={revision}
          onInput={(text) => setTarget({ time: '', revision: text })}
        />
      </div>
      <Checkbox label={t.batch.includeLeased} checked={includeLeased} onChange={setIncludeLeased} />
    </PreviewDialog>
  );
}
