/** Shows the difference between two values. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { indentedJson } from '../../../decode/json-layout.ts';
import type { JsonBytes, LeaseChange } from '../../protocol.ts';
import { maskChangedSecrets, type ValueChange } from '../../secrets.ts';
import { jsonBytesEqual } from '../bytes.ts';
import { diffTexts, type DiffRow } from './text-diff.ts';
import { isMultiLine, guessTextLanguage } from './value-layout.ts';
import { EscapedBytes } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';

/** Number of rows shown initially. */
const rowsMax = 500;

const names = { '+': 'added', '-': 'removed', ' ': 'same', '⋮': 'gap' } as const;

export interface DiffViewProps extends ValueChange {
  /** The key of the values. */
  readonly name: JsonBytes;
  readonly leases?: LeaseChange | undefined;
}

export function DiffView({ leases, ...props }: DiffViewProps): JSX.Element {
  if (leases === undefined || leases.before === leases.after) return <MaskedDiff {...props} />;
  return (
    <>
      <p>{t.diff.lease(leases.before, leases.after)}</p>
      {jsonBytesEqual(props.before, props.after) ? <p class="quiet">{t.diff.sameValue}</p> : <MaskedDiff {...props} />}
    </>
  );
}

/** Masks secrets until the user reveals them. */
function MaskedDiff({ name, before, after }: DiffViewProps): JSX.Element {
  const [isRevealed, setRevealed] = useState(false);
  const masked = useMemo(() => maskChangedSecrets(name, { before, after }), [name, before, after]);
  if (isRevealed || (masked.before === before && masked.after === after))
    return <DiffRows before={before} after={after} />;
  return (
    <div>
      <DiffRows {...masked} />
      <button type="button" class="link" onClick={() => setRevealed(true)}>
        {t.key.reveal}
      </button>
    </div>
  );
}

function DiffRows({ before, after }: ValueChange): JSX.Element {
  const [all, setAll] = useState(false);
  const rows = useMemo(() => buildDiffRows(before, after), [before, after]);
  if (typeof rows === 'string') return <p class="quiet">{rows}</p>;
  return (
    <div class="diff" tabIndex={0} role="group" aria-label={t.diff.label}>
      {(all ? rows : rows.slice(0, rowsMax)).map(({ sign, spans }, i) => (
        <div key={i} class={names[sign]}>
          <span class="sign">{sign}</span>
          <code>
            {spans.length === 0
              ? ' '
              : spans.map(({ text, changed }, k) =>
                  changed ? (
                    <mark key={k}>{<EscapedBytes value={text} />}</mark>
                  ) : (
                    <EscapedBytes key={k} value={text} />
                  ),
                )}
          </code>
        </div>
      ))}
      {!all && rows.length > rowsMax && (
        <button type="button" class="link" onClick={() => setAll(true)}>
          {t.diff.all(formatThousands(rows.length - rowsMax))}
        </button>
      )}
    </div>
  );
}

/** Returns the rows to show, or a text that says why there are none. */
function buildDiffRows(before: JsonBytes, after: JsonBytes): readonly DiffRow[] | string {
  if (jsonBytesEqual(before, after)) return t.diff.same;
  if (typeof before !== 'string' || typeof after !== 'string') return t.diff.binary;
  const isJson = [before, after].every((text) => text === '' || guessTextLanguage(text) === 'json');
  // Format both sides the same way as in the editor.
  const [left, right] =
    isJson && ![before, after].every((text) => text === '' || isMultiLine(text))
      ? [indentedJson(before), indentedJson(after)]
      : [before, after];
  return left === right ? t.diff.blanks : diffTexts(left, right);
}
