/** Merges the denials that members report, and writes the commands that would allow them. */
import { compareBytes, equalBytes, isUnboundedRangeEnd, prefixEnd } from '../base/bytes.ts';
import { bytesToArgument, quoteIfUnprintable } from '../base/text/quote.ts';
import { quoteShellArgument } from '../base/text/shell-word.ts';
import type { DenialSummary } from './denial-summary.ts';
import type { DeniedCall, UsageResponse } from './gen/tsetcdpb.ts';
import { describeRange, isAllKeys, type KeyRange } from './key-range-text.ts';

/** Writes the beginning of a command line, with the flags that reach the cluster. */
export type CommandFormatter = (command: string) => string;

/** @returns one entry for each user, call and missing permission, newest first */
export function summarizeDenials(
  reports: Iterable<UsageResponse | undefined>,
  formatCommand: CommandFormatter = (command) => `tsetcd ${command}`,
): DenialSummary[] {
  const all = [...reports].flatMap((usage) => usage?.denials ?? []).sort((a, b) => a.ageMs - b.ageMs);
  const summaries = new Map<string, DenialSummary>();
  for (const denial of all) {
    const { user, method, key, write, count, ageMs, mayRead, mayWrite } = denial;
    const needs = key.length === 0 ? 'the root role' : `${write ? 'write' : 'read'} access to ${describeRange(denial)}`;
    const id = JSON.stringify([user, method, needs]);
    const newer = summaries.get(id);
    const isAllowedNow = write ? mayWrite : mayRead;
    summaries.set(
      id,
      newer === undefined
        ? {
            user: quoteIfUnprintable(Buffer.from(user)),
            call: method,
            needs,
            count,
            ageSeconds: Math.round(ageMs / 1000),
            isAllowedNow,
            commands: isAllowedNow ? [] : listCommands(denial, choosePermission(denial, all), formatCommand),
          }
        : { ...newer, count: newer.count + count },
    );
  }
  return [...summaries.values()];
}

/** A grant replaces the role's permission for the same keys, so it includes the other access if that is in use. */
function choosePermission(denial: DeniedCall, all: readonly DeniedCall[]): string {
  const { user, key, rangeEnd, write, mayRead, mayWrite } = denial;
  const needsBoth = all.some(
    (d) => d.user === user && d.write !== write && equalBytes(d.key, key) && equalBytes(d.rangeEnd, rangeEnd),
  );
  if (needsBoth || mayRead || mayWrite) return 'readwrite';
  return write ? 'write' : 'read';
}

function listCommands(denial: DeniedCall, permission: string, formatCommand: CommandFormatter): string[] {
  const { user, userExists, nameTruncated } = denial;
  // A role with the user's own name may exist already, and grant much more.
  const role = denial.role || `only-${user}`;
  const range = toRangeArguments(denial);
  // A certificate may name a user `root` that does not exist, who must not be offered that role.
  if (range === undefined || nameTruncated || (denial.role || user) === 'root' || `${user}${role}`.includes('\0'))
    return [];
  const line = (command: string, args: readonly string[], flags: readonly string[] = []): string => {
    const words = args.map((arg) => quoteShellArgument(arg));
    const hasDash = args.some((arg) => arg.startsWith('-'));
    return [formatCommand(command), ...(hasDash ? [...flags, '--', ...words] : [...words, ...flags])].join(' ');
  };
  return [
    ...(userExists ? [] : [line('user add', [user], ['--no-password'])]),
    ...(denial.role === '' ? [line('role add', [role]), line('user grant-role', [user, role])] : []),
    line('role grant-permission', [role, permission, ...range.keys], range.flags),
  ];
}

/** An argument cannot hold a zero byte, so a key with one is widened to the prefix before it. */
function toRangeArguments(range: KeyRange): { keys: string[]; flags: string[] } | undefined {
  if (isAllKeys(range)) return { keys: [''], flags: ['--prefix'] };
  const cut = (bytes: Uint8Array): Uint8Array => (bytes.includes(0) ? bytes.subarray(0, bytes.indexOf(0)) : bytes);
  const key = cut(range.key);
  if (key.length === 0) return undefined;
  const start = bytesToArgument(key);
  const last = range.rangeEnd.length === 0 ? range.key : range.rangeEnd;
  const end = last.includes(0) ? prefixEnd(cut(last)) : range.rangeEnd;
  if (end.length === 0) return { keys: [start], flags: [] };
  if (equalBytes(end, prefixEnd(key))) return { keys: [start], flags: ['--prefix'] };
  if (isUnboundedRangeEnd(end)) return { keys: [start], flags: ['--from-key'] };
  return compareBytes(key, end) < 0 ? { keys: [start, bytesToArgument(end)], flags: [] } : undefined;
}
