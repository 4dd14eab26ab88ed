/** Compares the keys of two prefixes, as `tsetcd diff` does. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonBytes } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { toDisplayString } from '../bytes.ts';
import { Dialog, Notice, usePolling } from '../components.tsx';
import { t } from '../texts.ts';
import { KeyDiffs } from './key-diff-list.tsx';
import { PrefixField } from './prefix-field.tsx';

export function CompareDialog({ prefix, onClose }: { prefix: JsonBytes; onClose: () => void }): JSX.Element {
  const [other, setOther] = useState('');
  const [asked, setAsked] = useState({ right: '', round: 0 });
  return (
    <Dialog wide title={`${t.compare.button}: ${toDisplayString(prefix)}`} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          setAsked({ right: other, round: asked.round + 1 });
        }}
      >
        <PrefixField label={t.compare.other} value={other} onInput={setOther} />
        {asked.round > 0 && <Comparison key={asked.round} left={prefix} right={asked.right} />}
        <footer>
          <button type="button" onClick={onClose}>
            {t.close}
          </button>
          <button type="submit" class="primary" disabled={other === ''}>
            {t.compare.button}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

function Comparison({ left, right }: { left: JsonBytes; right: string }): JSX.Element {
  const { value, error } = usePolling((signal) => callConsoleApi('compare', { left, right }, signal), 0);
  if (error !== undefined) return <Notice kind="bad">{error.message}</Notice>;
  if (value === undefined) return <p class="quiet">{t.loading}</p>;
  const [first, second] = [toDisplayString(left), toDisplayString(right)];
  return (
    <div>
      <KeyDiffs
        diffs={value}
        labels={{ removed: t.compare.only(first), added: t.compare.only(second), changed: t.compare.different }}
      />
      <p class="quiet">{t.compare.legend(value.same, first, second)}</p>
    </div>
  );
}
