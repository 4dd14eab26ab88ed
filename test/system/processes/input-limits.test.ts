// Input past a stated limit is refused before it is parsed or copied whole, so a small heap suffices.
import { writeFileSync } from 'node:fs';
import { beforeAll, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { command, isExecutable, run, scratch, startSingleMember } from '../../support/member.ts';

const { dir } = scratch();
const env = { NODE_OPTIONS: isExecutable ? '' : '--max-old-space-size=256' };
let endpoint: string;
beforeAll(async () => void ({ endpoint } = await startSingleMember()));
const tsetcd = (...words: string[]) => run(command[0], [...command.slice(1), ...words], { env, cwd: dir });

const deepTexts = {
  brackets: '['.repeat(1_400_000),
  braces: '{"a":'.repeat(280_000),
  dashes: '- '.repeat(700_000),
};

it.each([
  ['yaml', 'brackets'],
  ['yaml', 'braces'],
  ['yaml', 'dashes'],
  ['json', 'brackets'],
  ['json', 'braces'],
])('%s with deeply nested %s is refused as a file and as a value', async (format, kind) => {
  writeFileSync(`${dir}/deep.${format}`, deepTexts[kind]);
  const client = connect({ endpoints: endpoint, transport: 'builtin' });
  await client.put('deep', deepTexts[kind]).finally(() => client.close());
  const imported = await tsetcd('--endpoints', endpoint, 'import', `deep.${format}`);
  expect(imported).toMatchObject({ code: 3, stderr: expect.stringMatching(/deep\.\w+:1: .*nested too deeply/) });
  const decoded = await tsetcd('--endpoints', endpoint, 'get', 'deep', '--decode', format);
  expect(decoded).toMatchObject({ code: 0, stderr: expect.stringMatching(/nested too deeply|not valid JSON/) });
});

it("a member's deeply nested configuration file is refused", async () => {
  writeFileSync(`${dir}/config.yml`, deepTexts.brackets.slice(0, 900_000));
  expect((await tsetcd('server', '--config-file', 'config.yml')).stderr).toContain('nested too deeply');
});

it.runIf(process.platform === 'linux')('an endless line in a pipe is refused', async () => {
  const script = 'head -c 400M /dev/zero | "$@"; echo "${PIPESTATUS[@]}"';
  const result = await run('bash', ['-c', script, '', ...command, '--endpoints', endpoint, 'import', '-'], { env });
  expect(result.stderr).toContain('the line has more than');
  // The writer did not get to its end.
  expect(result.stdout).toMatch(/^[1-9]\d* 3\n$/);
});
