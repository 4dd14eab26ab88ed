/** Imports a file of keys. The server reads it, with the readers of `tsetcd import`. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { parsePrefix } from '../../../base/text/prefix.ts';
import { type ImportBatch, importFileBytesMax } from '../../protocol.ts';
import { formatByteSize, toBase64 } from '../bytes.ts';
import { Checkbox, Field } from '../controls.tsx';
import { t } from '../texts.ts';
import { PreviewDialog, type PreviewDialogProps } from './preview-dialog.tsx';

export function ImportDialog(props: { prefix: string; onClose: PreviewDialogProps['onClose'] }): JSX.Element {
  const [file, setFile] = useState<File>();
  const [prefix, setPrefix] = useState(props.prefix);
  const [overwrite, setOverwrite] = useState(false);
  const [includeLeased, setIncludeLeased] = useState(false);
  const [flatten, setFlatten] = useState(false);
  const readBatch = async (): Promise<ImportBatch> => {
    if (file === undefined) throw new Error(t.import.noFile);
    if (file.size > importFileBytesMax) throw new Error(t.import.tooLarge(formatByteSize(importFileBytesMax)));
    const content = { base64: toBase64(new Uint8Array(await file.arrayBuffer())) };
    // The prefix is optional, and the tree's own needs no check.
    const target = prefix === '' || prefix === props.prefix ? prefix : parsePrefix(prefix);
    return { what: 'import', name: file.name, content, prefix: target, overwrite, includeLeased, flatten };
  };
  return (
    <PreviewDialog title={t.import.title} button={t.import.button} readBatch={readBatch} onClose={props.onClose}>
      <label>
        {t.import.file}
        <input type="file" onInput={(event) => setFile(event.currentTarget.files?.[0])} />
      </label>
      <Field label={t.import.prefix} class="mono" autoFocus value={prefix} onInput={setPrefix} />
      <Checkbox label={t.import.overwrite} checked={overwrite} onChange={setOverwrite} />
      <Checkbox label={t.batch.includeLeased} checked={includeLeased} onChange={setIncludeLeased} />
      <Checkbox label={t.import.flatten} checked={flatten} onChange={setFlatten} />
    </PreviewDialog>
  );
}
