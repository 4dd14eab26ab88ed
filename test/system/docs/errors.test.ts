// Checks that docs/reference/errors.md lists exactly the existing exit codes, reasons and `doctor` findings.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ExitCode as CommandExit } from '../../../src/commands/process/exit.ts';
import { ExitCode as MemberExit } from '../../../src/host/process.ts';
import { repoRoot } from '../../support/member.ts';
import { errors } from '../../../src/api/status.ts';
import { findReasons } from './source-reasons.ts';

const sections = new Map(
  readFileSync(join(repoRoot, 'docs/reference/errors.md'), 'utf8')
    .split(/^## /m)
    .map((text) => [text.split('\n', 1)[0] ?? '', text]),
);
/** Returns the values in the first column of a section's table. */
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

it("the error reference lists exactly the reasons of the scripting guide's chores", () => {
  const commands =
    'cli/run kv/put kv/get kv/del kv/txn kv/wait data/apply data/rollback-plan concurrency/lock cluster/endpoint-health';
  const found = findReasons(
    commands.split(' ').map((name) => `src/commands/${name}.ts`),
    (file) => /^src\/(commands|bulk|base)\//.test(file),
  );
  // An error with a member's status as its cause is printed with that status's name.
  found.delete('noAnswer');
  // The library's error table has the names of the members' errors, and of failed connections.
  const isOwn = (reason: string): boolean => !(reason in errors) && !['connectionLost', 'unreachable'].includes(reason);
  const listed = firstColumn('Reasons').flatMap((cell) => /^`(\w+)`$/.exec(cell)?.[1] ?? []);
  expect(found.size).toBeGreaterThan(100);
  expect(listed.filter(isOwn).sort()).toEqual([...found].filter(isOwn).sort());
});

it('the error reference lists every exit code', () => {
  // 130, 143 and 141 are the exit codes for SIGINT, SIGTERM and SIGPIPE.
  expect(firstColumn('Exit codes of commands').map(Number)).toEqual([...Object.values(CommandExit), 130, 143, 141]);
  expect(firstColumn('Exit codes of a member').map(Number).slice(0, -2)).toEqual(Object.values(MemberExit));
});
