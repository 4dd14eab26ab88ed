// Runs shell commands as the steps of a test run, and adds up their summary lines.
import { spawn } from 'node:child_process';

/**
 * Runs a command. Its output is streamed, or with `buffered` printed when it exits. A command that fails without a
 * summary line counts as one failure.
 */
export function runStep(command, { buffered = false } = {}) {
  const started = Date.now();
  const child = spawn(command, { shell: true, stdio: ['ignore', 'pipe', 'pipe'] });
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
        passed: Number(passed),
        failed: Math.max(Number(failed), status === 0 ? 0 : 1),
        skipped: Number(skipped),
      });
    }),
  );
}

/** Prints the total, and exits. */
export function finishSteps(results) {
  const [passed, failed, skipped] = ['passed', 'failed', 'skipped'].map((state) =>
    results.reduce((sum, result) => sum + result[state], 0),
  );
  console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
  process.exit(failed > 0 ? 1 : 0);
}
