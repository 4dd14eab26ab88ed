// `node scripts/test/shells.mjs`: runs the signal matrix with bash as /bin/sh, as on Red Hat's systems and on macOS, and
// then also with hostile shell settings. The system tests run it with Debian's dash. It needs a built checkout.
import { spawnSync } from 'node:child_process';
import { top } from '../lib/project.mjs';
import { finishSteps, runStep } from './steps.mjs';

/** Only processes in the new mount namespace see the change. */
const withBashAsSh = [
  ...['unshare', '--mount', ...(process.getuid() === 0 ? [] : ['--map-root-user'])],
  ...['bash', '-c', 'mount --bind "$BASH" "$(realpath /bin/sh)" && exec "$@"', 'bash'],
];

process.chdir(top);
const [unshare, ...probeArgs] = [...withBashAsSh, '/bin/sh', '-c', '[ -n "$BASH_VERSION" ]'];
const probe = spawnSync(unshare, probeArgs, { encoding: 'utf8' });
const results = [];
for (const settings of ['TSETCD_HOSTILE_SHELL=0', 'TSETCD_HOSTILE_SHELL=1']) {
  const command = `the signal matrix with bash as /bin/sh and ${settings}`;
  const argv = [...withBashAsSh, 'env', settings, 'node', 'scripts/test/tiers.mjs', 'system/processes/signal-matrix'];
  if (probe.status === 0) results.push(await runStep(command, { argv }));
  else {
    console.log(`Skipped: ${command}: no mount namespace: ${probe.error?.message ?? probe.stderr.trim()}`);
    results.push({ command, seconds: 0, skipped: 1 });
  }
}
finishSteps(results);
