/** Edits a key: validates the text, shows the diff, and writes only if the key was not modified concurrently. */
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { JsonBytes, JsonKeyValue } from '../../protocol.ts';
import { toDisplayString } from '../bytes.ts';
import type { TextEditor } from '../editor.ts';
import { findJsonSyntaxError, guessTextLanguage, intendedLanguage, type TextLanguage } from './value-layout.ts';
import { type KeyExpiry, KeyExpiryFields, parseKeyExpiry } from './key-expiry-fields.tsx';
import { useNavigationGuard } from '../route.ts';
import { WriteReview } from './write-review.tsx';
import { type EditableText, toEditableText } from './editable-text.ts';
import { hasConflictMarkers, mergeTexts } from './text-merge.ts';
import { TextField } from './text-field.tsx';
import { Dialog, Notice } from '../components.tsx';
import { Field, Form, FormFooter, Select } from '../controls.tsx';
import { t } from '../texts.ts';
import { findYamlSyntaxError } from './yaml-check.ts';

export interface EditDialogProps {
  /** The key-value pair to edit; undefined when creating a key. */
  readonly pair: JsonKeyValue | undefined;
  /** The initial text of a new key's name. */
  readonly prefix?: string;
  /** The initial value of a new key, copied from another key. */
  readonly value?: string;
  readonly hidden: boolean;
  /** Once set, the dialog stays only if it has unsaved text. */
  readonly closesIfUnchanged: boolean;
  readonly onClose: (saved: JsonBytes | undefined) => void;
}

export function EditDialog({
  pair,
  prefix = '',
  value = '',
  hidden,
  closesIfUnchanged,
  onClose,
}: EditDialogProps): JSX.Element {
  /** The version that the edited text is based on. After a merge, this is the other writer's version. */
  const [base, setBase] = useState(pair);
  /** The number of conflicts of the last merge. */
  const [conflicts, setConflicts] = useState<number>();
  /** Whether another client has written the key, and the user has not merged that change yet. */
  const [isOutdated, setOutdated] = useState(false);
  const original = typeof base?.value === 'string' ? base.value : value;
  const [language, setLanguage] = useState<TextLanguage>(() => guessTextLanguage(original));
  /** The user has chosen the language. */
  const [isChosen, setChosen] = useState(false);
  const [form, setForm] = useState(() => toEditableText(original, language));
  const [name, setName] = useState(prefix);
  const [life, setLife] = useState<KeyExpiry>({ kind: 'ever', text: '' });
  const [reviewed, setReviewed] = useState<string>();
  const [error, setError] = useState('');
  const [leaving, setLeaving] = useState(false);
  const [mayBeStored, setSent] = useState(false);
  const editor = useRef<TextEditor>(null);
  /** Aborts the running check. */
  const [checking, setChecking] = useState<AbortController>();
  useEffect(() => () => checking?.abort(), [checking]);
  const key = pair?.key ?? name;

  const review = async (): Promise<void> => {
    if (key === '') throw new Error(t.edit.noName);
    const stop = new AbortController();
    setChecking(stop);
    let text: string;
    try {
      // The user may keep typing while a long text is validated.
      do {
        text = editor.current?.text ?? '';
        if ((conflicts ?? 0) > 0 && hasConflictMarkers(text)) throw new Error(t.edit.markers);
        const isGuessed = !isChosen && language === 'text';
        const checked = isGuessed ? intendedLanguage(key, text) : language;
        const problem = await syntaxError(text, checked, stop.signal);
        if (problem === undefined) continue;
        // Ignore syntax errors if the original text had errors too. It may only resemble YAML or JSON, like a list of
        // notes.
        const lookedAlike = !isChosen && original !== '' && (!isGuessed || intendedLanguage(key, original) === checked);
        if (lookedAlike && (await syntaxError(form.text, checked, stop.signal)) !== undefined) continue;
        if (isGuessed) speak(checked);
        throw new Error(t.edit.invalid(t.edit.checks[checked], problem));
      } while (text !== (editor.current?.text ?? ''));
    } finally {
      setChecking((now) => (now === stop ? undefined : now));
    }
    stop.signal.throwIfAborted();
    const stored = editor.current?.changed === true || base !== pair ? form.stored(text) : original;
    if (pair !== undefined && stored === original) throw new Error(t.edit.same);
    parseKeyExpiry(life);
    setReviewed(stored);
  };
  const speak = (next: TextLanguage): void => {
    setChecking(undefined);
    const changed = toEditableText(form.stored(editor.current?.text ?? ''), next);
    setLanguage(next);
    setChosen(true);
    setForm(changed);
    editor.current?.replace(changed.text, next);
  };
  const merge = (theirs: JsonKeyValue): void => {
    const layOut = (text: JsonBytes | undefined): EditableText =>
      toEditableText(typeof text === 'string' ? text : '', language);
    const next = layOut(theirs.value);
    const merged = mergeTexts({ base: layOut(original).text, mine: layOut(reviewed).text, theirs: next.text });
    editor.current?.replace(merged.text, language);
    setForm(next);
    setBase(theirs);
    setConflicts(merged.conflicts);
    setOutdated(false);
    setReviewed(undefined);
  };
  const hasUnsavedText = (): boolean => editor.current?.changed === true || name !== prefix;
  useLayoutEffect(() => {
    if (closesIfUnchanged && !hasUnsavedText()) onClose(undefined);
  }, [closesIfUnchanged, hidden]);
  const mustStay = (): boolean => {
    const isChanged = hasUnsavedText();
    if (isChanged) setLeaving(true);
    return isChanged;
  };
  useNavigationGuard(mustStay);
  const leave = (): void => {
    if (!mustStay()) onClose(undefined);
  };
  return (
    <Dialog
      wide
      hidden={hidden}
      title={pair === undefined ? t.edit.newTitle : `${t.edit.title}: ${toDisplayString(pair.key)}`}
      onClose={leave}
    >
      {leaving && (
        <div class="notice bad bar" role="alert">
          {mayBeStored ? t.edit.sent : t.edit.unsaved}
          <span class="space" />
          <button type="button" autoFocus onClick={() => setLeaving(false)}>
            {t.edit.back}
          </button>
          <button type="button" class="danger" onClick={() => onClose(undefined)}>
            {mayBeStored ? t.close : t.edit.discard}
          </button>
        </div>
      )}
      {reviewed !== undefined && (
        <WriteReview
          name={key}
          seen={base}
          stale={isOutdated}
          onMerge={pair === undefined ? undefined : merge}
          value={reviewed}
          life={pair === undefined ? parseKeyExpiry(life) : undefined}
          onBack={(hadConflict) => {
            setOutdated(isOutdated || hadConflict);
            setReviewed(undefined);
          }}
          onSent={setSent}
          onDone={() => onClose(key)}
        />
      )}
      <Form
        hidden={reviewed !== undefined}
        onSubmit={() => {
          setError('');
          review().catch((problem: Error) => problem.name !== 'AbortError' && setError(problem.message));
        }}
      >
        {pair === undefined && <Field label={t.edit.name} class="mono" autoFocus value={name} onInput={setName} />}
        {conflicts !== undefined && (
          <Notice kind={conflicts === 0 ? 'good' : 'info'}>{t.edit.merged(conflicts)}</Notice>
        )}
        <TextField
          label={t.edit.value}
          text={form.text}
          language={language}
          focused={pair !== undefined}
          editor={editor}
        />
        <div class="bar">
          <Select label={t.edit.checkAs} labelAt="start" options={t.edit.checks} value={language} onChange={speak} />
          {pair === undefined && <KeyExpiryFields life={life} onChange={setLife} />}
        </div>
        {error !== '' && <Notice kind="bad">{error}</Notice>}
        <FormFooter
          close={t.cancel}
          onClose={leave}
          submit={checking === undefined ? t.edit.review : t.edit.checking}
          disabled={checking !== undefined}
        />
      </Form>
    </Dialog>
  );
}

/** Returns the syntax error with its position; undefined if the text is valid. */
async function syntaxError(text: string, language: TextLanguage, signal: AbortSignal): Promise<string | undefined> {
  if (language === 'text') return undefined;
  return language === 'json' ? findJsonSyntaxError(text) : findYamlSyntaxError(text, signal);
}
