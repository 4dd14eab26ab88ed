import type { JSX } from 'preact';
import { Notice } from '../components.tsx';
import { t } from '../texts.ts';

/** Points out whitespace at the ends of a typed name or prefix, which a paste easily brings along. */
export function BlankEndsNotice({ name }: { name: string }): JSX.Element | null {
  return name === name.trim() ? null : <Notice kind="bad">{t.batch.blankInName}</Notice>;
}
