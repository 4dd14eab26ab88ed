// Runs each example of the command reference, and so of `--help` and the man pages, in bash against a new member.
// @module-tag slow
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { repoRoot } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { ExampleFixture } from './example-fixture.ts';
import { exampleSettings } from './example-settings.ts';
import { readCodeBlocks } from './page.ts';

const examples = readdirSync(join(repoRoot, 'docs/commands'))
  .flatMap((page) => readCodeBlocks(`docs/commands/${page}`))
  .flatMap((block) => block.lines.filter((line) => !line.startsWith('#')))
  .map((line) => line.replace(/^tsetcd /, ''));

it('every pattern in example-settings.ts matches at least one example in docs/commands', () => {
  expect(exampleSettings.filter(([pattern]) => !examples.some((line) => pattern.test(line)))).toEqual([]);
});

it.each([...new Set(examples)].map((line) => [line]))('the example `tsetcd %s` works', async (example) => {
  const rows = exampleSettings.filter(([pattern]) => pattern.test(example)).map(([, settings]) => settings);
  const { status = 0, stdin = '', flags = '', isRunning } = Object.assign({}, ...rows);
  const fixture = await ExampleFixture.open();
  let line = `tsetcd ${example} ${flags}`;
  for (const { before = [], replace = {} } of rows) {
    for (const step of before) await (typeof step === 'string' ? fixture.run(step) : step(fixture));
    for (const [text, local] of Object.entries(replace)) line = line.replaceAll(text, local);
  }

  const shell = fixture.startShell(line, stdin);
  const hasStarted = () => (isRunning instanceof RegExp ? isRunning.test(shell.output) : isRunning?.(fixture));
  await until(line, async () => shell.status !== undefined || hasStarted()).catch((cause) => {
    throw new Error(shell.output, { cause });
  });
  expect(shell.status, shell.output).toBe(isRunning === undefined ? status : undefined);
  expect(shell.output).not.toMatch(/^(\S+ )?Error: /m);
});
