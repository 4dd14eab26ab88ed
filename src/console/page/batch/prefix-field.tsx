import type { JSX } from 'preact';
import type { JsonBytes } from '../../protocol.ts';
import { toDisplayString } from '../bytes.ts';

/** An input field for a prefix. A binary prefix is read-only. */
export function PrefixField(props: { label: string; value: JsonBytes; onInput: (text: string) => void }): JSX.Element {
  const { label, value, onInput } = props;
  const shown = typeof value === 'string' ? { value } : { value: toDisplayString(value), readOnly: true };
  return (
    <label>
      {label}
      <input
        class="mono"
        autoFocus
        spellcheck={false}
        {...shown}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </label>
  );
}
