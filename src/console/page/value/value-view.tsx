/** Shows a value in the form that suits it, or in a chosen one. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { JsonBytes, JsonKeyValue, ServerDecodedFormat, ValueKind } from '../../protocol.ts';
import { guessTextLanguage, formatValueChunks, type ValueDisplayFormat } from './value-layout.ts';
import { LongText } from './long-text.tsx';
import { maskSecrets, secretMask } from '../../secrets.ts';
import { callConsoleApi } from '../api-client.ts';
import { CopyButton, ErrorNotice, Loaded, useAction } from '../components.tsx';
import { Select } from '../controls.tsx';
import { t } from '../texts.ts';

type ViewFormat = keyof typeof t.key.forms;

function availableFormats({ value }: JsonKeyValue, kind: ValueKind): readonly ViewFormat[] {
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
const noProto: Proto = { schema: '', types: [], type: '' };
/** The protobuf schema used last, which is reused for the next key that is opened. */
let lastProto = noProto;

export function forgetLastProto(): void {
  lastProto = noProto;
}

export function ValueView({ pair, kind }: { pair: JsonKeyValue; kind: ValueKind }): JSX.Element {
  const forms = useMemo(() => availableFormats(pair, kind), [pair]);
  const [form, setForm] = useState<ViewFormat>(forms[0] ?? 'text');
  const [proto, setProto] = useState(lastProto);
  const [revealed, setRevealed] = useState(false);
  const masked = useMemo(() => maskSecrets(pair.key, pair.value), [pair]);
  const isMasked = !revealed && masked !== pair.value;
  const { value } = pair;
  return (
    <div class="value">
      <div class="bar">
        <Select<ViewFormat>
          label={t.key.form}
          labelAt="start"
          options={Object.fromEntries(forms.map((one) => [one, t.key.forms[one]]))}
          value={form}
          onChange={setForm}
        />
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
          {/* Only text formats can be masked; the others would show the bytes of the mask or of the secret. */}
          {masked !== secretMask && (form === 'json' || form === 'text' || form === 'yaml') ? (
            <FormattedValue key={form} value={masked} form={form} />
          ) : (
            <FormattedValue value={secretMask} form="text" />
          )}
        </div>
      ) : form === 'proto' || form === 'kubernetes' ? (
        <DecodedValueView key={`${form} ${proto.type} ${proto.schema}`} value={value} form={form} proto={proto} />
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
  return <LongText chunks={formatValueChunks(value, form)} language={language} />;
}

/** Shows bytes that only the server can decode. */
function DecodedValueView(props: { value: JsonBytes; form: ServerDecodedFormat; proto: Proto }): JSX.Element | null {
  const { value, form, proto } = props;
  if (form === 'proto' && proto.type === '') return null;
  const request = { value, as: form, ...(form === 'proto' ? { schema: proto.schema, type: proto.type } : {}) };
  return (
    <Loaded load={(signal) => callConsoleApi('render', request, signal)}>
      {({ json }) => <FormattedValue value={json} form="yaml" />}
    </Loaded>
  );
}

function ProtoPicker({ proto, onPick }: { proto: Proto; onPick: (proto: Proto) => void }): JSX.Element {
  const { error, attempt } = useAction();
  const read = async (file: File | undefined): Promise<void> => {
    if (file === undefined) return;
    const schema = await file.text();
    const { types } = await callConsoleApi('types', { schema });
    onPick({ schema, types, type: types[0] ?? '' });
  };
  return (
    <div class="bar">
      <label>
        {t.key.schema}
        <input type="file" accept=".proto" onChange={(event) => attempt(() => read(event.currentTarget.files?.[0]))} />
      </label>
      {proto.types.length > 0 && (
        <Select
          label={t.key.type}
          options={proto.types}
          value={proto.type}
          onChange={(type) => onPick({ ...proto, type })}
        />
      )}
      <ErrorNotice error={error} />
    </div>
  );
}
