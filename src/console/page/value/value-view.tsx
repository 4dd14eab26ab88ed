/** Shows a value in the form that suits it, or in a chosen one. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { JsonBytes, JsonKeyValue, ServerDecodedFormat, ValueKind } from '../../protocol.ts';
import { guessTextLanguage, formatValueChunks, type ValueDisplayFormat } from './value-layout.ts';
import { LongText } from './long-text.tsx';
import { maskSecrets, secretMask } from '../../secrets.ts';
import { CopyButton, Notice } from '../components.tsx';
import { callConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';

type Form = keyof typeof t.key.forms;

function availableFormats({ value }: JsonKeyValue, kind: ValueKind): readonly Form[] {
  if (kind === 'kubernetes') return ['kubernetes', 'hex', 'base64'];
  if (typeof value !== 'string') return ['hex', 'base64', 'proto'];
  return guessTextLanguage(value) === 'json'
    ? ['json', 'text', 'yaml', 'hex', 'base64']
    : ['text', 'hex', 'base64', 'proto'];
}

interface Proto {
  readonly schema: string;
  readonly types: readonly string[];
  readonly type: string;
}
/** The last schema is also used for the next key. */
let lastProto: Proto = { schema: '', types: [], type: '' };

export function ValueView({ pair, kind }: { pair: JsonKeyValue; kind: ValueKind }): JSX.Element {
  const forms = useMemo(() => availableFormats(pair, kind), [pair]);
  const [form, setForm] = useState<Form>(forms[0] ?? 'text');
  const [proto, setProto] = useState(lastProto);
  const [revealed, setRevealed] = useState(false);
  const masked = useMemo(() => maskSecrets(pair.key, pair.value), [pair]);
  const isMasked = !revealed && masked !== pair.value;
  const { value } = pair;
  return (
    <div class="value">
      <div class="bar">
        <label class="inline">
          {t.key.form}{' '}
          <select value={form} onChange={(event) => setForm(event.currentTarget.value as Form)}>
            {forms.map((one) => (
              <option key={one} value={one}>
                {t.key.forms[one]}
              </option>
            ))}
          </select>
        </label>
        <span class="space" />
        {isMasked && (
          <button type="button" class="plain" onClick={() => setRevealed(true)}>
            {t.key.reveal}
          </button>
        )}
        <CopyButton label={t.key.copyValue} text={() => (typeof value === 'string' ? value : value.base64)} />
      </div>
      {form === 'proto' && (
        <ProtoPicker
          proto={proto}
          onPick={(picked) => {
            lastProto = picked;
            setProto(picked);
          }}
        />
      )}
      {isMasked ? (
        <div class="masked" title={t.key.revealHint} onClick={() => setRevealed(true)}>
          {/* Other formats would show the bytes of the mask, or of the secret. */}
          {masked !== secretMask && (form === 'json' || form === 'text' || form === 'yaml') ? (
            <FormattedValue key={form} value={masked} form={form} />
          ) : (
            <FormattedValue value={secretMask} form="text" />
          )}
        </div>
      ) : form === 'proto' || form === 'kubernetes' ? (
        <DecodedValueView value={pair.value} form={form} proto={proto} />
      ) : (
        <FormattedValue key={form} value={value} form={form} />
      )}
    </div>
  );
}

function FormattedValue({ value, form }: { value: JsonBytes; form: ValueDisplayFormat }): JSX.Element {
  const [language] = useState(() =>
    form === 'json' || form === 'yaml'
      ? form
      : form === 'text' && typeof value === 'string'
        ? guessTextLanguage(value)
        : 'text',
  );
  return <LongText pieces={formatValueChunks(value, form)} language={language} />;
}

/** Shows bytes that only the server can decode. */
function DecodedValueView({
  value,
  form,
  proto,
}: {
  value: JsonBytes;
  form: ServerDecodedFormat;
  proto: Proto;
}): JSX.Element {
  const [found, setFound] = useState<{ readonly json?: string; readonly text: string }>({ text: '' });
  const { schema, type } = proto;
  const ready = form !== 'proto' || type !== '';
  useEffect(() => {
    if (!ready) return undefined;
    const stop = new AbortController();
    setFound({ text: t.loading });
    callConsoleApi('render', { value, as: form, ...(form === 'proto' ? { schema, type } : {}) }, stop.signal).then(
      ({ json }) => setFound({ json, text: '' }),
      (error: Error) => !stop.signal.aborted && setFound({ text: error.message }),
    );
    return () => stop.abort();
  }, [form, schema, type]);
  const { json, text } = found;
  return (
    <LongText
      key={json ?? text}
      language={json === undefined ? 'text' : 'yaml'}
      pieces={json === undefined ? formatValueChunks(text, 'text') : formatValueChunks(json, 'yaml')}
    />
  );
}

function ProtoPicker({ proto, onPick }: { proto: Proto; onPick: (proto: Proto) => void }): JSX.Element {
  const [error, setError] = useState('');
  const read = async (file: File | undefined): Promise<void> => {
    if (file === undefined) return;
    const schema = await file.text();
    try {
      const { types } = await callConsoleApi('types', { schema });
      setError('');
      onPick({ schema, types, type: types[0] ?? '' });
    } catch (problem) {
      setError((problem as Error).message);
    }
  };
  return (
    <div class="bar">
      <label>
        {t.key.schema}
        <input type="file" accept=".proto" onChange={(event) => void read(event.currentTarget.files?.[0])} />
      </label>
      {proto.types.length > 0 && (
        <label>
          {t.key.type}
          <select value={proto.type} onChange={(event) => onPick({ ...proto, type: event.currentTarget.value })}>
            {proto.types.map((type) => (
              <option key={type}>{type}</option>
            ))}
          </select>
        </label>
      )}
      {error !== '' && <Notice kind="bad">{error}</Notice>}
    </div>
  );
}
