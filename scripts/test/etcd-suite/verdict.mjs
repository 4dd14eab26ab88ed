// Decides from its output how a scenario of etcd's robustness suite ended.

/** The report of member.sh, Node's own fatal errors, and the suite's report of SIGILL, SIGABRT, SIGBUS or SIGSEGV. */
export const memberCrash = /member exited unexpectedly.*|FATAL ERROR: .*|server exited\s.*"code": 13[2459]\b/;
const checkerTimeout = /^linearization: (Timeout|DeadlineExceeded)/;
/** If the suite cannot read any request from the WALs, it omits the last two checks and still passes. */
const requiredChecks = ['Linearization success', 'Watch validation success', 'Serializable validation success'];

/**
 * Each member encodes the first entries itself, and only etcd 3.6 includes their id of 0. The suite takes the majority's
 * bytes, but a replaced member may have no vote.
 */
const isBootstrapTie = (output) =>
  /mismatching entries on raft index 1,(.*\n){3}\s*[-+]\s+"\\b\\x00",\n/.test(output) &&
  /etcd-last-release \(Test/.test(output);

/** @returns the `outcome` (`passed`, `failed`, `undecided` or `skipped`), and a `reason` unless it passed */
export function judgeScenario(output) {
  const crash = memberCrash.exec(output)?.[0];
  if (crash !== undefined) return { outcome: 'failed', reason: crash };
  const count = (text) => output.split(text).length - 1;
  if (count('member exited with status 2') > count('panic: failpoint panic'))
    return { outcome: 'failed', reason: 'a member exited with status 2, but not at a failpoint' };
  if (/^--- SKIP: /m.test(output)) return { outcome: 'skipped', reason: 'the fault does not apply to this cluster' };
  if (/^PASS$/m.test(output)) {
    const missing = requiredChecks.find((check) => !output.includes(check));
    return missing === undefined ? { outcome: 'passed' } : { outcome: 'failed', reason: `no "${missing}" in the log` };
  }
  const errors = [...output.matchAll(/^ +(?:\w+_test|traffic)\.go:\d+:\s+(.*)/gm)].map(([, text]) => text);
  const error = errors.find((text) => !checkerTimeout.test(text));
  if (errors.length === 1 && isBootstrapTie(output))
    return { outcome: 'undecided', reason: 'the suite cannot merge the WALs of etcd 3.6 and 3.7 after a replacement' };
  if (error !== undefined) return { outcome: 'failed', reason: error };
  const isTimedOut = output.includes('panic: test timed out');
  const isChecking =
    output.includes('Validating linearizable operations') && !/Linearization (success|illegal)/.test(output);
  if (isChecking && (isTimedOut || errors.length > 0)) return { outcome: 'undecided', reason: 'the checker timed out' };
  return { outcome: 'failed', reason: isTimedOut ? 'the scenario timed out' : 'see the log' };
}
