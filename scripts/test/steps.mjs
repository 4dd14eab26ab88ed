// Runs shell commands as the steps of a test run, and adds up their summary lines.
import { spawn } from 'node:child_process';

export const failuresHeading = 'Failed:';

/** Prints a list of a summary, unless it is empty. */
export function printNames(heading, names) {
  if (names.length > 0) console.log(`\n${heading}\n${names.map((name) => `  ${name}`).join('\n')}`);
}

/** Reads what `printNames` has printed. A step that has steps of its own prints each name twice. */
function parseNames(heading, output) {
  const lists = output.match(new RegExp(`(?<=^${heading})(\\n  .+)+`, 'gm')) ?? [];
  return [...new Set(lists.flatMap((list) => list.split('\n  ').slice(1)))];
}

/**
 * Runs a command. Its output is streamed, or with `buffered` printed when it exits. A command that fails without a
 * summary line counts as one failure. With `argv`, that program runs without a shell, and `command` only names the step.
 */
export function runStep(command, { buffered = false, argv } = {}) {
  const started = Date.now();
  const [program, ...args] = argv ?? [command];
  const child = spawn(program, args, { shell: argv === undefined, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text) => {
      output += text;
      if (!buffered) process.stdout.write(text);
    });
  return new Promise((resolve) =>
    child.on('close', (status) => {
      const [, passed = 0, failed = 0, skipped = 0] =
        [...output.matchAll(/^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm)].at(-1) ?? [];
      const seconds = Math.round((Date.now() - started) / 1000);
      console.log(`${buffered ? output : ''}== ${command}: ${status === 0 ? 'ok' : 'FAILED'}, ${seconds} s\n`);
      resolve({
        command,
        seconds,
        failures: parseNames(failuresHeading, output),
        passed: Number(passed),
        failed: Math.max(Number(failed), status === 0 ? 0 : 1),
        skipped: Number(skipped),
      });
    }),
  );
}

/** Prints each step's time, the tests that failed, and the total. Then exits. */
export function finishSteps(results) {
  const formatStep = ({ command, seconds, failed }) =>
    `${String(seconds).padStart(5)} s  ${failed > 0 ? 'FAILED' : 'ok    '}  ${command}`;
  printNames('Steps:', results.map(formatStep));
  printNames(
    failuresHeading,
    results.flatMap(({ failures = [] }) => failures),
  );
  const [passed, failed, skipped] = ['passed', 'failed', 'skipped'].map((state) =>
    results.reduce((sum, result) => sum + (result[state] ?? 0), 0),
  );
  console.log(`\n${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
  process.exit(failed > 0 ? 1 : 0);
}
