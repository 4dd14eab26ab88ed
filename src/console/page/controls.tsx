/** Form controls. Each reports its new value rather than the DOM event. */
import type { ComponentChildren, FormHTMLAttributes, InputHTMLAttributes, JSX } from 'preact';

export function Form({
  onSubmit,
  ...attributes
}: Omit<FormHTMLAttributes, 'onSubmit'> & { onSubmit: () => unknown }): JSX.Element {
  const submit = (event: Event): void => {
    event.preventDefault();
    onSubmit();
  };
  return <form {...attributes} onSubmit={submit} />;
}

type InputProps = Omit<InputHTMLAttributes, 'onInput' | 'role' | 'list' | 'type'> & {
  readonly type?: 'search' | 'password' | 'number' | 'datetime-local';
  readonly onInput: (text: string) => void;
};

/** A text input without spell checking or autocomplete, since names and keys are not prose. */
export function Input({ onInput, ...attributes }: InputProps): JSX.Element {
  const all = { autocomplete: 'off', spellcheck: false, ...attributes } as InputHTMLAttributes;
  return <input {...all} onInput={(event) => onInput(event.currentTarget.value)} />;
}

/** An input below its label. */
export function Field({ label, ...input }: InputProps & { readonly label: string }): JSX.Element {
  return (
    <label>
      {label}
      <Input {...input} />
    </label>
  );
}

export interface SelectProps<T extends string> {
  readonly label: string;
  /** Where the label is. By default, it is above the list. */
  readonly labelAt?: 'start' | 'hidden';
  /** The options: a list of values, or a map from each value to its label. */
  readonly options: readonly T[] | Readonly<Partial<Record<T, string>>>;
  readonly value: T;
  readonly onChange: (value: T) => void;
}

export function Select<T extends string>({ label, labelAt, options, value, onChange }: SelectProps<T>): JSX.Element {
  const entries = Array.isArray(options) ? options.map((one: T) => [one, one]) : Object.entries(options);
  const select = (
    <select
      aria-label={labelAt === 'hidden' ? label : undefined}
      value={value}
      onChange={(event) => onChange(event.currentTarget.value as T)}
    >
      {/* Set `value` explicitly. Otherwise the browser reports the text with collapsed whitespace, a different name. */}
      {entries.map(([id, text]) => (
        <option key={id} value={id}>
          {text}
        </option>
      ))}
    </select>
  );
  if (labelAt === 'hidden') return select;
  return (
    <label class={labelAt === 'start' ? 'inline' : ''}>
      {label} {select}
    </label>
  );
}

export function Checkbox(props: { label: string; checked: boolean; onChange: (on: boolean) => void }): JSX.Element {
  return (
    <label class="inline">
      <input type="checkbox" checked={props.checked} onInput={(event) => props.onChange(event.currentTarget.checked)} />
      {props.label}
    </label>
  );
}

/** The buttons at the end of a dialog's form. Without `submit`, the form can only be closed. */
export function FormFooter(props: {
  close: string;
  onClose: () => void;
  submit: string | undefined;
  danger?: boolean | undefined;
  disabled: boolean;
  /** Additional buttons, shown between the close and submit buttons. */
  children?: ComponentChildren;
}): JSX.Element {
  return (
    <footer>
      <button type="button" onClick={props.onClose}>
        {props.close}
      </button>
      {props.children}
      {props.submit !== undefined && (
        <button type="submit" class={props.danger === true ? 'danger' : 'primary'} disabled={props.disabled}>
          {props.submit}
        </button>
      )}
    </footer>
  );
}
