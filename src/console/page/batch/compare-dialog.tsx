/** Compares the keys of two prefixes, as `tsetcd diff` does. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { parsePrefix } from '../../../base/text/prefix.ts';
import type { JsonBytes } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { toDisplayString } from '../bytes.ts';
import { Dialog, Loaded } from '../components.tsx';
import { Field, Form, FormFooter } from '../controls.tsx';
import { t } from '../texts.ts';
import { KeyDiffs } from './key-diff-list.tsx';

export function CompareDialog({ prefix, onClose }: { prefix: JsonBytes; onClose: () => void }): JSX.Element {
  const [other, setOther] = useState('');
  const [requested, setRequested] = useState({ right: '', round: 0 });
  return (
    <Dialog wide title={`${t.compare.button}: ${toDisplayString(prefix)}`} onClose={onClose}>
      <Form
        onSubmit={() =>
          setRequested({ right: parsePrefix(other, { allowsOpenEnd: true }), round: requested.round + 1 })
        }
      >
        <Field class="mono" autoFocus label={t.compare.other} value={other} onInput={setOther} />
        {requested.round > 0 && <Comparison key={requested.round} left={prefix} right={requested.right} />}
        <FormFooter close={t.close} onClose={onClose} submit={t.compare.button} disabled={other === ''} />
      </Form>
    </Dialog>
  );
}

function Comparison({ left, right }: { left: JsonBytes; right: string }): JSX.Element {
  const [first, second] = [toDisplayString(left), toDisplayString(right)];
  const labels = { removed: t.compare.only(first), added: t.compare.only(second), changed: t.compare.different };
  return (
    <Loaded load={(signal) => callConsoleApi('compare', { left, right }, signal)}>
      {(value) => (
        <div>
          <KeyDiffs diffs={value} labels={labels} prefixes={[first, second]} />
          <p class="quiet">{t.compare.legend(value.same, first, second)}</p>
        </div>
      )}
    </Loaded>
  );
}
