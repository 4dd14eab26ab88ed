// Installs the candidate's packed library in every kind of user project, with the long form of the set-up tests.
import { spawnSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { top } from '../../scripts/lib/project.mjs';
import { releasesDir } from '../../scripts/lib/release.mjs';

export function runSetups({ candidate }) {
  const report = join(releasesDir, 'setups.json');
  rmSync(report, { force: true });
  const args = ['run', '--reporter=default', '--reporter=json', `--outputFile=${report}`];
  const { status } = spawnSync(
    process.execPath,
    ['node_modules/vitest/vitest.mjs', ...args, 'test/system/package/setups.test.ts'],
    {
      cwd: top,
      env: { ...process.env, TSETCD_FULL: '1', TSETCD_PROGRAM: join(candidate, 'bin/tsetcd') },
      stdio: 'inherit',
    },
  );
  const { numPassedTests } = JSON.parse(readFileSync(report, 'utf8'));
  return { unchanged: numPassedTests, differences: status === 0 ? [] : [`vitest exited with status ${status}`] };
}
