import type { JSX } from 'preact';
import type { JsonBytes } from '../../protocol.ts';
import { childKeyPrefix, jsonBytesEqual, stripKeyPrefix } from '../bytes.ts';
import { EscapedBytes } from '../components.tsx';
import { t } from '../texts.ts';

export interface BreadcrumbsProps {
  /** A key or a prefix. */
  readonly path: JsonBytes;
  readonly separator: string;
  readonly onPrefix: (prefix: JsonBytes) => void;
}

/** The prefixes above a key or prefix. Each opens its table. */
export function Breadcrumbs({ path, separator, onPrefix }: BreadcrumbsProps): JSX.Element {
  const prefixes: JsonBytes[] = [];
  for (
    let at: JsonBytes | undefined = '';
    at !== undefined && !jsonBytesEqual(at, path);
    at = childKeyPrefix(path, at, separator)
  )
    prefixes.push(at);
  return (
    <nav class="crumbs" aria-label={t.tree.breadcrumbs}>
      {prefixes.map((prefix, i) => (
        <button key={i} type="button" class="link" onClick={() => onPrefix(prefix)}>
          {i === 0 ? t.tree.root : <EscapedBytes value={stripKeyPrefix(prefix, prefixes[i - 1] ?? '')} />}
        </button>
      ))}
    </nav>
  );
}
