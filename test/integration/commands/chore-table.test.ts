// Runs the table of chores at the top of the scripting guide, and checks what each command has done.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CliFixture } from '../../support/command-line.ts';
import { repoRoot, scratch } from '../../support/member.ts';

const page = readFileSync(join(repoRoot, 'docs/guides/scripting.md'), 'utf8').split('\n## ')[0]!;
const lines = Array.from(page.matchAll(/\| `tsetcd (.*)` \|$/gm), ([, line]) => line!);
const web = { 'web/1': '', 'web/2': '', 'web/3': '' };

/** By a part of the command: the keys before and after it, and what it prints. */
const outcomes = {
  '--if-absent': { before: { 'app/mode': 'slow' }, after: { 'app/mode': 'slow' } },
  'put app/live': { before: { 'app/live': 'blue' }, after: { 'app/live': 'green' } },
  'del app/owner': { before: { 'app/owner': 'host-1' }, after: {} },
  'txn --fail': { after: { 'app/live': 'green' } },
  '--add': { after: { 'build/number': '1' }, prints: '1\n' },
  '--count-only': { before: web, prints: '3\n' },
  '--min-keys': { before: web },
  '--deleted': {},
  'endpoint health': { prints: expect.stringContaining('is healthy') },
  '--once-per': { after: { 'jobs/nightly.last-run': expect.stringMatching(/^\d{4}-.*Z$/) }, prints: 'ran\n' },
  '--try': { prints: 'ran\n' },
  '--if-plan': { after: { 'app/host': 'db' } },
};

it('every chore in the table has an expected outcome', () => {
  expect(lines.map((line) => Object.keys(outcomes).find((part) => line.includes(part)))).toEqual(Object.keys(outcomes));
});

it.each(lines)('`%s` does its chore', async (line) => {
  const { before = {}, after = before, prints } = Object.values(outcomes)[lines.indexOf(line)];
  const cli = await CliFixture.open();
  const cwd = scratch().dir;
  for (const name of ['report.sh', 'sync.sh']) writeFileSync(join(cwd, name), '#!/bin/sh\necho ran\n', { mode: 0o755 });
  writeFileSync(join(cwd, 'app.yaml'), 'app/host: db\n');
  await cli.put(before);
  const plan = await cli.ok(['apply', '-f', 'app.yaml', '--dry-run', '-w', 'jsonpath={.plan}'], { cwd });
  const words = line.replace('"$plan"', plan.trim()).replace(' <switch.txn', '').split(' ');
  const stdin = 'version("app/frozen") = "0"\n\nput app/live green\n\n\n';
  expect(await cli.ok(words, { cwd, stdin })).toEqual(prints ?? expect.any(String));
  expect(await cli.pairs('')).toEqual(after);
  await cli.close();
});
