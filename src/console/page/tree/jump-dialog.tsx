/** Asks for a key to jump to, in a folder that has too many keys to scroll through. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonBytes } from '../../protocol.ts';
import { Dialog } from '../components.tsx';
import { t } from '../texts.ts';

export interface JumpToKeyDialogProps {
  /** The common prefix of the folder's keys. */
  readonly prefix: JsonBytes;
  readonly onClose: (key: string | undefined) => void;
}

export function JumpToKeyDialog({ prefix, onClose }: JumpToKeyDialogProps): JSX.Element {
  const [key, setKey] = useState(typeof prefix === 'string' ? prefix : '');
  return (
    <Dialog title={t.tree.jump} onClose={() => onClose(undefined)}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          // The name within the folder is enough.
          onClose(typeof prefix === 'string' && !key.startsWith(prefix) ? prefix + key : key);
        }}
      >
        <label>
          {t.tree.jumpTo}
          <input
            class="mono"
            autoFocus
            autocomplete="off"
            spellcheck={false}
            value={key}
            onInput={(event) => setKey(event.currentTarget.value)}
          />
        </label>
        <footer>
          <button type="submit" class="primary">
            {t.tree.go}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
