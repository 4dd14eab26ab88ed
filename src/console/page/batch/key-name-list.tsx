import type { JSX } from 'preact';
import type { JsonBytes } from '../../protocol.ts';
import { jsonBytesMapKey } from '../bytes.ts';
import { EscapedBytes } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';

export interface KeyNameListProps {
  readonly keys: readonly JsonBytes[];
  readonly total: number;
  /** The keys to mark as overwritten. */
  readonly overwritten?: readonly JsonBytes[] | undefined;
}

/** Lists the first few keys, and the number of remaining ones. */
export function KeyNameList({ keys, total, overwritten = [] }: KeyNameListProps): JSX.Element {
  const marked = new Set(overwritten.map(jsonBytesMapKey));
  return (
    <ul class="names mono" tabIndex={0} aria-label={t.views.keys}>
      {keys.map((key) => (
        <li key={jsonBytesMapKey(key)}>
          <EscapedBytes value={key} />
          {marked.has(jsonBytesMapKey(key)) && (
            <>
              {' '}
              <span class="badge changed">{t.transfer.overwritten}</span>
            </>
          )}
        </li>
      ))}
      {total > keys.length && <li class="quiet">{t.batch.more(formatThousands(total - keys.length))}</li>}
    </ul>
  );
}
