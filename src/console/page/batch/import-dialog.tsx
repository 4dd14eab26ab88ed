/** Imports a file of keys. The server reads it, with the readers of `tsetcd import`. */
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { formatPrefix, parsePrefix } from '../../../base/text/prefix.ts';
import { type ImportBatch, importFileBytesMax } from '../../protocol.ts';
import { formatByteSize, toBase64 } from '../bytes.ts';
import { Checkbox, Field, Select } from '../controls.tsx';
import { t } from '../texts.ts';
import { BlankEndsNotice } from './blank-ends-notice.tsx';
import { PreviewDialog, type PreviewDialogProps } from './preview-dialog.tsx';

export function ImportDialog(props: { prefix: string; onClose: PreviewDialogProps['onClose'] }): JSX.Element {
  const picker = useRef<HTMLInputElement>(null);
  const [format, setFormat] = useState<keyof typeof t.import.formats>('');
  const [prefix, setPrefix] = useState(props.prefix && formatPrefix(props.prefix));
  const [overwrite, setOverwrite] = useState(false);
  const [includeLeased, setIncludeLeased] = useState(false);
  const [flatten, setFlatten] = useState(false);
  const readBatch = async (): Promise<ImportBatch> => {
    const file = picker.current?.files?.[0];
    if (file === undefined) throw new Error(t.import.noFile);
    if (file.size > importFileBytesMax) throw new Error(t.import.tooLarge(formatByteSize(importFileBytesMax)));
    // Browsers do not read a file that has changed since it was chosen.
    const bytes = await file.arrayBuffer().catch(() => {
      if (picker.current !== null) picker.current.value = '';
      throw new Error(t.import.changed);
    });
    const content = { base64: toBase64(new Uint8Array(bytes)) };
    return {
      what: 'import',
      name: file.name,
      content,
      prefix: prefix && parsePrefix(prefix),
      overwrite,
      includeLeased,
      flatten,
      format: format || undefined,
    };
  };
  return (
    <PreviewDialog title={t.import.title} button={t.import.button} readBatch={readBatch} onClose={props.onClose}>
      <label>
        {t.import.file}
        <input ref={picker} type="file" />
      </label>
      <Select label={t.import.format} labelAt="start" options={t.import.formats} value={format} onChange={setFormat} />
      <Field label={t.import.prefix} class="mono" autoFocus value={prefix} onInput={setPrefix} />
      <BlankEndsNotice name={prefix} />
      <Checkbox label={t.import.overwrite} checked={overwrite} onChange={setOverwrite} />
      <Checkbox label={t.batch.includeLeased} checked={includeLeased} onChange={setIncludeLeased} />
      <Checkbox label={t.import.flatten} checked={flatten} onChange={setFlatten} />
    </PreviewDialog>
  );
}
