import { expect, it } from 'vitest';
import { judgeScenario } from '../../scripts/test/etcd-suite/verdict.mjs';

const checking = 'INFO Validating linearizable operations\n';
const checked = `${checking}Linearization success\nWatch validation success\nSerializable validation success\n`;
const error = (text: string) => `    main_test.go:1: ${text}\n`;

it.each([
  ['passed', 'all checks succeed', `${checked}PASS\n`],
  ['failed', 'no scenario ran', 'testing: warning: no tests to run\nPASS\n'],
  ['failed', 'the watch check was omitted', `${checking}Linearization success\nPASS\n`],
  [
    'failed',
    'a member crashed, although the checks succeed',
    `member exited unexpectedly with status 2\n${checked}PASS\n`,
  ],
  ['failed', 'the history is illegal', checking + error('linearization: Failure: illegal')],
  ['failed', 'it times out before the checker starts', 'panic: test timed out after 8m0s\n'],
  [
    'failed',
    'another error precedes a checker timeout',
    error('hash mismatch') + checking + error('linearization: Timeout'),
  ],
  ['undecided', 'the checker times out', checking + error('linearization: Timeout')],
  ['undecided', 'it times out in the checker', `${checking}panic: test timed out after 8m0s\n`],
])('a robustness scenario counts as %s if %s', (outcome, _, output) => {
  expect(judgeScenario(output)).toMatchObject({ outcome });
});
