// `npm run check`: runs all checks that need only Node. Runs every step even if one fails, and prints the total at the
// end.
import { spawn } from 'node:child_process';

/**
 * Runs an npm script. Its output is streamed, or with `buffered` printed when it exits. A script that fails without a
 * summary line counts as one failure.
 */
function runScript(words, { buffered = false } = {}) {
  const started = Date.now();
  const child = spawn(`npm run --silent ${words}`, { shell: true, stdio: ['ignore', 'pipe', 'pipe'] });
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
      console.log(`${buffered ? output : ''}== ${words}: ${status === 0 ? 'ok' : 'FAILED'}, ${seconds} s\n`);
      resolve({
        passed: Number(passed),
        failed: Math.max(Number(failed), status === 0 ? 0 : 1),
        skipped: Number(skipped),
      });
    }),
  );
}

export async function runCheck() {
  const results = await Promise.all(['lint', 'typecheck'].map((script) => runScript(script, { buffered: true })));
  for (const script of ['test', 'test:integration']) results.push(await runScript(script));
  const [passed, failed, skipped] = ['passed', 'failed', 'skipped'].map((state) =>
    results.reduce((sum, result) => sum + result[state], 0),
  );
  console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
  process.exit(failed > 0 ? 1 : 0);
}
