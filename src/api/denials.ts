/** Merges the denials that members report, and writes the commands that would allow them. */
import { compareBytes, equalBytes, isUnboundedRangeEnd, prefixEnd } from '../base/bytes.ts';
import { bytesToArgument, quoteIfUnprintable } from '../base/text/quote.ts';
import { quoteShellArgument } from '../base/text/shell-word.ts';
import type { AdvisedGrant, DenialSummary } from './denial-summary.ts';
import type { DeniedCall, UsageResponse } from './gen/tsetcdpb.ts';
import { describeRange, type KeyRange } from './key-range-text.ts';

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
    const { user, userExists, method, key, write, count, ageMs, mayRead, mayWrite } = denial;
    const needs = key.length === 0 ? 'the root role' : `${write ? 'write' : 'read'} access to ${describeRange(denial)}`;
    const id = JSON.stringify([user, method, needs]);
    const newer = summaries.get(id);
    const isAllowedNow = write ? mayWrite : mayRead;
    const grant = isAllowedNow ? undefined : adviseGrant(denial, all);
    summaries.set(
      id,
      newer === undefined
        ? {
            user: formatName(user),
            userExists,
            call: method,
            needs,
            count,
            ageSeconds: Math.round(ageMs / 1000),
            isAllowedNow,
            grant,
            commands: grant === undefined ? [] : listCommands(grant, formatCommand),
          }
        : { ...newer, count: newer.count + count },
    );
  }
  return [...summaries.values()];
}

const formatName = (name: string): string => quoteIfUnprintable(Buffer.from(name));

/** Nothing is advised that would undo a user's deletion, or the isolation between users. */
function adviseGrant(denial: DeniedCall, all: readonly DeniedCall[]): AdvisedGrant | undefined {
  const { user, userExists, nameTruncated, otherUsers, roleUserCount } = denial;
  // A role is advised only if the member has said who else has it.
  const role = roleUserCount > 0 ? denial.role : denial.newRole;
  const range = widenToArguments(denial);
  if (range === undefined || !userExists || nameTruncated || role === '' || `${user}${role}`.includes('\0'))
    return undefined;
  const unnamed = roleUserCount - 1 - otherUsers.length;
  return {
    user,
    role,
    isNewRole: denial.role === '',
    permission: choosePermission(denial, all),
    key: range.key.toBase64(),
    rangeEnd: range.rangeEnd.toBase64(),
    range: describeRange(range),
    otherUsers: otherUsers.map(formatName).join(', ') + (unnamed > 0 ? ` and ${unnamed} more` : ''),
  };
}

/** A grant replaces the role's permission for the same keys, so it includes the other access if that is in use. */
function choosePermission(denial: DeniedCall, all: readonly DeniedCall[]): AdvisedGrant['permission'] {
  const { user, key, rangeEnd, write, mayRead, mayWrite } = denial;
  const needsBoth = all.some(
    (d) => d.user === user && d.write !== write && equalBytes(d.key, key) && equalBytes(d.rangeEnd, rangeEnd),
  );
  if (needsBoth || mayRead || mayWrite) return 'readwrite';
  return write ? 'write' : 'read';
}

/**
 * An argument cannot hold a zero byte, so a key with one is widened to the prefix before it.
 * @returns undefined for a range that begins at the first of all keys, or is empty
 */
function widenToArguments(range: KeyRange): KeyRange | undefined {
  const cut = (bytes: Uint8Array): Uint8Array => (bytes.includes(0) ? bytes.subarray(0, bytes.indexOf(0)) : bytes);
  const key = cut(range.key);
  if (key.length === 0) return undefined;
  const last = range.rangeEnd.length === 0 ? range.key : range.rangeEnd;
  const rangeEnd = last.includes(0) ? prefixEnd(cut(last)) : range.rangeEnd;
  const isValid = rangeEnd.length === 0 || isUnboundedRangeEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0;
  return isValid ? { key, rangeEnd } : undefined;
}

function listCommands(grant: AdvisedGrant, formatCommand: CommandFormatter): string[] {
  const { user, role, isNewRole, permission } = grant;
  const line = (command: string, args: readonly string[], flags: readonly string[] = []): string => {
    const words = args.map((arg) => quoteShellArgument(arg));
    const hasDash = args.some((arg) => arg.startsWith('-'));
    return [formatCommand(command), ...(hasDash ? [...flags, '--', ...words] : [...words, ...flags])].join(' ');
  };
  const { keys, flags } = toRangeArguments(Uint8Array.fromBase64(grant.key), Uint8Array.fromBase64(grant.rangeEnd));
  return [
    ...(isNewRole ? [line('role add', [role]), line('user grant-role', [user, role])] : []),
    line('role grant-permission', [role, permission, ...keys], flags),
  ];
}

function toRangeArguments(key: Uint8Array, end: Uint8Array): { keys: string[]; flags: string[] } {
  const start = bytesToArgument(key);
  if (end.length === 0) return { keys: [start], flags: [] };
  if (equalBytes(end, prefixEnd(key))) return { keys: [start], flags: ['--prefix'] };
  if (isUnboundedRangeEnd(end)) return { keys: [start], flags: ['--from-key'] };
  return { keys: [start, bytesToArgument(end)], flags: [] };
}
