import type { JSX } from 'preact';
import type { JsonBytes } from '../../protocol.ts';
import { Notice } from '../components.tsx';
import { t } from '../texts.ts';
import { storedKeySeparator } from './separator.ts';

/** Warns when a prefix that ends with the separator is replaced by one that does not. */
export function MissingSeparatorWarning({ from, to }: { from: JsonBytes; to: string }): JSX.Element | null {
  const separator = storedKeySeparator();
  if (typeof from !== 'string' || !from.endsWith(separator) || to === '' || to.endsWith(separator)) return null;
  return <Notice>{t.tree.missingSeparator(separator, from, to)}</Notice>;
}
