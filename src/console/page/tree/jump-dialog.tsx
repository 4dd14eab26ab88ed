/** Asks for a key to jump to, in a folder that has too many keys to scroll through. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonBytes } from '../../protocol.ts';
import { Dialog } from '../components.tsx';
import { Field, Form, FormFooter } from '../controls.tsx';
import { t } from '../texts.ts';

export interface JumpToKeyDialogProps {
  /** The common prefix of the folder's keys. */
  readonly prefix: JsonBytes;
  readonly onClose: (key: string | undefined) => void;
}

export function JumpToKeyDialog({ prefix, onClose }: JumpToKeyDialogProps): JSX.Element {
  const [key, setKey] = useState(typeof prefix === 'string' ? prefix : '');
  // Accept a name relative to the folder, and prepend the folder's prefix.
  const jump = (): void => onClose(typeof prefix === 'string' && !key.startsWith(prefix) ? prefix + key : key);
  return (
    <Dialog title={t.tree.jump} onClose={() => onClose(undefined)}>
      <Form onSubmit={jump}>
        <Field label={t.tree.jumpTo} class="mono" autoFocus value={key} onInput={setKey} />
        <FormFooter close={t.cancel} onClose={() => onClose(undefined)} submit={t.tree.go} disabled={false} />
      </Form>
    </Dialog>
  );
}
