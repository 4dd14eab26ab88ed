/** Formats the denied calls for `top` and `doctor`. */
import type { DenialSummary } from '../../api/denial-summary.ts';
import { pluralizeCount } from '../../base/text/plural.ts';

const label = 'denied    ';
const indent = ' '.repeat(label.length);

/** Lists the newest denials that fit into `linesMax` lines, and counts the others. Each command appears once. */
export function formatDenialLines(denials: readonly DenialSummary[], linesMax: number): string[] {
  const lines: string[] = [];
  for (const [at, denial] of denials.entries()) {
    const { user, userExists, call, needs, count, ageSeconds, isAllowedNow, grant, commands } = denial;
    const age = ageSeconds < 120 ? `${ageSeconds} s` : `${Math.round(ageSeconds / 60)} min`;
    const state = `${pluralizeCount(count, 'time')}, ${age} ago${isAllowedNow ? '; allowed now' : ''}${userExists ? '' : '; no such user'}`;
    const advice = commands.map((command) => indent + command).filter((line) => !lines.includes(line));
    if (advice.length > 0 && grant?.otherUsers)
      advice.unshift(`${indent}this grant also gives access to the role's other users: ${grant.otherUsers}`);
    const entry = [`${label}${user}: ${call} needs ${needs} (${state})`, ...advice];
    const isLast = at === denials.length - 1;
    if (lines.length + entry.length > linesMax - (isLast ? 0 : 1))
      return [...lines, `${label}${denials.length - at} more: \`doctor -w json\` lists all`];
    lines.push(...entry);
  }
  return lines;
}
