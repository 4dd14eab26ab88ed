// Runs CI's system stage in a small project, whose only test fails the first time.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { testTags } from '../../scripts/test/test-files.mjs';
import { repoRoot } from '../support/member.ts';
import { scratch } from '../support/scratch.ts';

function runSystemStage() {
  const { dir } = scratch();
  for (const path of ['scripts', 'package.json']) cpSync(join(repoRoot, path), join(dir, path), { recursive: true });
  symlinkSync(join(repoRoot, 'node_modules'), join(dir, 'node_modules'), 'junction');
  mkdirSync(join(dir, 'test/system'), { recursive: true });
  const tags = Object.keys(testTags).map((name) => ({ name }));
  const files = {
    'vitest.config.mjs': `export default ${JSON.stringify({ test: { tags, cache: false } })};`,
    'test/system/once.test.ts': `import { mkdirSync } from 'node:fs';
      import { expect, it } from 'vitest';
      it('has run before', () => expect(mkdirSync('marker', { recursive: true })).toBeUndefined());`,
    'stage.mjs': `import { runTests } from './scripts/test/tiers.mjs';
      await runTests(['--system-short']);`,
    'ci.mjs': `import { finishSteps, runStep } from './scripts/test/steps.mjs';
      finishSteps([await runStep('node stage.mjs')]);`,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  const env = { ...process.env, CI: 'true' };
  const { status, stdout } = spawnSync(process.execPath, ['ci.mjs'], { cwd: dir, env, encoding: 'utf8' });
  return { status, summary: stdout.split('\nSteps:\n').at(-1).replace(/\d+ s/, 'N s').split(/\s+/).join(' ').trim() };
}

it('a system test that fails only once fails CI, and is named in the final summary', () => {
  expect(runSystemStage()).toEqual({
    status: 1,
    summary: 'N s FAILED node stage.mjs Failed: test/system/once.test.ts > has run before 0 passed, 1 failed',
  });
});
