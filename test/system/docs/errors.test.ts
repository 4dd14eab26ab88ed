// docs/reference/errors.md has each exit code and each finding of `doctor`, and no others. Reasons are in the reference, which is made from their table.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ExitCode as CommandExit } from '../../../src/commands/process/exit.ts';
import { ExitCode as MemberExit } from '../../../src/host/process.ts';
import { repoRoot } from '../../support/member.ts';

const sections = new Map(
  readFileSync(join(repoRoot, 'docs/reference/errors.md'), 'utf8')
    .split(/^## /m)
    .map((text) => [text.split('\n', 1)[0] ?? '', text]),
);
/** What stands in the first column of a section's table. */
const firstColumn = (title: string): string[] =>
  [...(sections.get(title) ?? '').matchAll(/^\| ([^|]+) \|/gm)]
    .slice(1)
    .flatMap(([, cell = '']) => cell.trim().split(', '));

it('the error reference lists exactly the findings of doctor', () => {
  const folder = join(repoRoot, 'src/ops/doctor');
  const sources = [...readdirSync(folder).map((f) => join(folder, f)), join(repoRoot, 'src/commands/cluster/doctor.ts')]
    .map((f) => readFileSync(f, 'utf8'))
    .join('\n');
  const findings = new Set(
    [...sources.matchAll(/\b(?:id: (?:.* \? )?|case )'([a-z-]+)'/g)].map(([, id]) => `\`${id}\``),
  );
  expect(findings.size).toBeGreaterThan(40);
  expect(firstColumn('Findings of doctor').sort()).toEqual([...findings].sort());
});

it('the error reference lists every exit code', () => {
  // Besides those of signals.
  expect(firstColumn('Exit codes of commands').map(Number)).toEqual([...Object.values(CommandExit), 130, 143, 141]);
  expect(firstColumn('Exit codes of a member').map(Number).slice(0, -2)).toEqual(Object.values(MemberExit));
});
