/** Lists the differences of many keys. Each key opens to the diff of its value. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { KeyDiff, KeyDiffList } from '../../protocol.ts';
import { isSecretKey } from '../../secrets.ts';
import { jsonBytesMapKey, toDisplayString } from '../bytes.ts';
import { EscapedBytes } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';
import { DiffView } from '../value/diff-view.tsx';

export interface KeyDiffsProps {
  readonly diffs: KeyDiffList;
  readonly labels?: Readonly<Record<KeyDiff['change'], string>>;
  /** The prefixes that were stripped from the key names. They are needed to decide whether a key holds a secret. */
  readonly prefixes?: readonly string[];
}

export function KeyDiffs({
  diffs: { keys, counts },
  labels = t.changes.kinds,
  prefixes = [''],
}: KeyDiffsProps): JSX.Element {
  const kinds = (['added', 'changed', 'removed'] as const).filter((kind) => counts[kind] > 0);
  const more = counts.added + counts.changed + counts.removed - keys.length;
  if (kinds.length === 0) return <p role="status">{t.diff.same}</p>;
  return (
    <div class="key-diffs">
      <p role="status">{kinds.map((kind) => `${formatThousands(counts[kind])} ${labels[kind]}`).join(', ')}</p>
      <ul class="names">
        {keys.map((diff) => (
          <KeyDiffRow key={jsonBytesMapKey(diff.key)} diff={diff} label={labels[diff.change]} prefixes={prefixes} />
        ))}
        {more > 0 && <li class="quiet">{t.batch.more(formatThousands(more))}</li>}
      </ul>
    </div>
  );
}

/** One key's row. Its values are compared only when the user opens it, since diffing is slow. */
function KeyDiffRow(props: { diff: KeyDiff; label: string; prefixes: readonly string[] }): JSX.Element {
  const { key, change, values, leases } = props.diff;
  const name = props.prefixes.map((prefix) => prefix + toDisplayString(key)).find(isSecretKey) ?? key;
  const [isOpen, setOpen] = useState(false);
  return (
    <li>
      <details onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>
          <span class={`badge ${change}`}>{props.label}</span>{' '}
          <span class="mono">
            <EscapedBytes value={key} />
          </span>
          {leases !== undefined && (
            <>
              {' '}
              <span class="badge changed">{t.diff.leaseBadge(leases.after)}</span>
            </>
          )}
        </summary>
        {isOpen &&
          (values === undefined ? (
            <p class="quiet">{t.changes.tooLarge}</p>
          ) : (
            <DiffView name={name} leases={leases} {...values} />
          ))}
      </details>
    </li>
  );
}
