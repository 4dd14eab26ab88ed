// Tests that `member.sh` and `judgeScenario` detect a crashed member, since etcd's robustness suite ignores exit
// statuses.
import { spawnSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { judgeScenario } from '../../scripts/test/etcd-suite/verdict.mjs';
import { repoRoot, scratch } from '../support/member.ts';

const suitePassed = 'Linearization success\nWatch validation success\nSerializable validation success\nPASS\n';

it.runIf(process.platform === 'linux').each([
  { script: 'exit 0', outcome: 'passed' },
  { script: 'kill -TERM $$', outcome: 'passed' },
  { script: 'echo "panic: failpoint panic" >&2; exit 2', outcome: 'passed' },
  { script: 'exit 2', outcome: 'failed' },
  { script: 'exit 21', outcome: 'failed' },
  { script: 'kill -KILL $$', outcome: 'failed' },
])('a scenario has $outcome if a member ends with $script', ({ script, outcome }) => {
  const { dir } = scratch();
  mkdirSync(join(dir, 'program'));
  writeFileSync(join(dir, 'program/etcd'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  symlinkSync(join(repoRoot, 'scripts/test/etcd-suite/member.sh'), join(dir, 'etcd'));
  const { stderr } = spawnSync(join(dir, 'etcd'), { encoding: 'utf8' });
  expect(judgeScenario(stderr + suitePassed)).toMatchObject({ outcome });
});
