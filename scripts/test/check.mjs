// `npm run check`: runs all checks that need only Node. Runs every step even if one fails, and prints the total at the
// end.
import { finishSteps, runStep } from './steps.mjs';

const runScript = (name, options) => runStep(`npm run --silent ${name}`, options);

export async function runCheck() {
  const results = await Promise.all(['lint', 'typecheck'].map((script) => runScript(script, { buffered: true })));
  for (const script of ['test', 'test:integration']) results.push(await runScript(script));
  finishSteps(results);
}
