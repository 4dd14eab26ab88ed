// Runs cluster-life.sh in containers with real systemd and sshd, which needs root. TSETCD_FULL=1 adds two long
// scenarios.
// @module-tag first
// @module-tag long
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { it } from 'vitest';
import { buildRelease } from '../../../scripts/lib/release.mjs';
import { program, repoRoot, run } from '../../support/member.ts';

const namespaces = ['--mount', '--net', '--pid', '--mount-proc', '--kill-child'];
const probe = `for tool in systemd-nspawn debootstrap ssh-keygen pgrep faketime jq curl; do
    command -v $tool >/dev/null || { echo "$tool is not installed" >&2; exit 1; }
  done; ip link add lan type bridge && nft add table inet probe`;
/** The exit status with which the script reports that its first machine does not boot. */
const cannotBoot = 77;
/**
 * The commit of version 0.3.0, from which the upgrade scenario starts. Its scripts allowed a cluster to bootstrap
 * twice.
 */
const upgradedRelease = '881dc391';

/** Returns the paths for a new child of this process's cgroup, one in each cgroup hierarchy that systemd uses. */
function nameCgroups(): string[] {
  const lines = readFileSync('/proc/self/cgroup', 'utf8');
  const mounts = existsSync('/sys/fs/cgroup/cgroup.procs') ? { '': '' } : { '': 'unified', 'name=systemd': 'systemd' };
  return Object.entries(mounts)
    .map(([name, dir]) => join('/sys/fs/cgroup', dir, new RegExp(`^\\d+:${name}:(.*)`, 'm').exec(lines)?.[1] ?? ''))
    .filter((dir) => existsSync(dir))
    .map((dir) => join(dir, `tsetcd-life-${process.pid}`));
}

/** Begins with the lines that show the cause of a failure, since CI cuts a long message short. */
function describeLastStage(output: string): string {
  const stage = output.slice(output.lastIndexOf('\n== ') + 1);
  const [beforeLogs = ''] = stage.split(/^--- \S+\.log$/m);
  const [title, ...lines] = beforeLogs.trimEnd().split('\n');
  const last = lines.slice(-8).map((line) => line.slice(0, 240));
  return [`${title}; its last lines, newest first:`, ...last.reverse(), '', stage].join('\n');
}

const stories = [
  ['survives a bad setting, power cuts, missing volumes, quorum loss and the loss of all machines', 'short'],
  ['stays secure, writable and backed up through the other runbooks', 'operations'],
  ['gets those protections by a rolling upgrade from 0.3.0', 'upgrade'],
].slice(0, process.env['TSETCD_FULL'] === '1' ? undefined : 1);

it.for(stories)('the production cluster %s', { timeout: 1_800_000 }, async ([, story = ''], { expect, skip }) => {
  const probed = spawnSync('unshare', [...namespaces, 'sh', '-c', probe], { encoding: 'utf8' });
  skip(probed.status !== 0, `cannot boot a machine: ${probed.error?.message ?? probed.stderr.trim()}`);
  const base = await run('bash', [join(import.meta.dirname, 'base-host.sh')], { env: process.env, timeoutMs: 600_000 });
  skip(base.code !== 0, `cannot install Debian: ${base.stderr.trim().split('\n').at(-1)}`);
  const cgroups = nameCgroups();
  const script = join(import.meta.dirname, 'cluster-life.sh');
  try {
    const { code, stdout } = await run(
      'unshare',
      [...namespaces, 'sh', '-c', 'exec bash "$@" 2>&1', 'sh', script, story],
      {
        env: {
          PATH: `${dirname(program)}:${process.env['PATH']}`,
          BASE_HOST: base.stdout.trim(),
          CGROUPS: cgroups.join(' '),
          OLD_RELEASE: story === 'upgrade' ? buildRelease(upgradedRelease) : repoRoot,
        },
        timeoutMs: 1_100_000,
      },
    );
    skip(code === cannotBoot, `cannot boot a machine: ${stdout.split('\n')[0]}`);
    expect(code, describeLastStage(stdout)).toBe(0);
  } finally {
    spawnSync('find', [...cgroups, '-depth', '-type', 'd', '-delete']);
  }
});
