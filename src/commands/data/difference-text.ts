/** The default output of `diff`, which `--show-values` prints too. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes } from '../../base/bytes.ts';
import { bytesToArgument, quoteIfUnprintable } from '../../base/text/quote.ts';
import type { KeyValueDiff } from '../../bulk/key-value-diff.ts';

/** Returns the line diff of a key's two values; undefined if a value cannot be decoded. */
export type LineDiffer = (d: KeyValueDiff) => readonly string[] | undefined;

const signs: Readonly<Record<KeyValueDiff['change'], string>> = { added: '+', removed: '-', changed: '~', same: '=' };

/**
 * Formats one differing key: a line with `+`, `-` or `~` and the key, then the old and new values unless `keysOnly` is
 * set.
 */
export function formatDifference(d: KeyValueDiff, keysOnly: boolean, byLine: LineDiffer | undefined): string {
  // A key that equals the prefix has no name below it.
  const name = d.key.length > 0 ? d.key : (d.old ?? d.new ?? d).key;
  const head = `${signs[d.change]} ${quoteIfUnprintable(name)}\n`;
  if (keysOnly) return head;
  if (d.old !== undefined && d.new !== undefined && equalBytes(d.old.value, d.new.value))
    return `${head}    the value is equal, but the key ${d.old.lease === 0n ? 'gets' : 'has'} a lease\n`;
  const lines = byLine?.(d);
  if (lines !== undefined) return head + lines.map((line) => `    ${line}\n`).join('');
  const value = (sign: string, kv: KeyValue | undefined): string =>
    kv === undefined ? '' : `    ${sign} ${quoteIfUnprintable(kv.value)}\n`;
  return head + value('-', d.old) + value('+', d.new);
}

/** Compares text files by line. Values whose lines would hide a difference, such as a carriage return, are quoted whole. */
export async function textLines(): Promise<LineDiffer> {
  const { diffValueLines } = await import('./line-diff.ts');
  return (d) => {
    const [before, after] = [d.old && bytesToArgument(d.old.value), d.new && bytesToArgument(d.new.value)];
    const isText = (text = '\n'): boolean => text.endsWith('\n') && !/[^\P{C}\t\n]/u.test(text);
    return isText(before) && isText(after) ? diffValueLines(before, after) : undefined;
  };
}
