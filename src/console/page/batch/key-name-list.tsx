import type { JSX } from 'preact';
import type { JsonBytes } from '../../protocol.ts';
import { jsonBytesMapKey } from '../bytes.ts';
import { EscapedBytes } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';

/** Lists the first of many keys, and the number of the others. */
export function KeyNameList({ keys, total }: { keys: readonly JsonBytes[]; total: number }): JSX.Element {
  return (
    <ul class="names mono" tabIndex={0} aria-label={t.views.keys}>
      {keys.map((key) => (
        <li key={jsonBytesMapKey(key)}>
          <EscapedBytes value={key} />
        </li>
      ))}
      {total > keys.length && <li class="quiet">{t.batch.more(formatThousands(total - keys.length))}</li>}
    </ul>
  );
}
