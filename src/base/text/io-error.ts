import { errnoText } from './errno-text.ts';

/** Formats file errors like etcd's tools: `open NAME: no such file or directory`. */
export function formatIoError(error: unknown): string {
  const e = error as NodeJS.ErrnoException;
  const what = errnoText(e.code);
  if (what === undefined || e.path === undefined) return e.message;
  const dest = (e as { dest?: string }).dest;
  return `${e.syscall ?? 'open'} ${e.path}${dest === undefined ? '' : ` ${dest}`}: ${what}`;
}
