// Runs cluster-life.sh in its own namespaces, which needs root. The short form installs the cluster and grows it. With
// TSETCD_FULL=1, the members begin with the last release, all runbooks follow, and a second cluster uses IPv6.
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { buildRelease } from '../../../scripts/lib/release.mjs';
import { program, repoRoot, run } from '../../support/member.ts';

const namespaces = ['--mount', '--net', '--pid', '--mount-proc', '--kill-child'];
const probe = 'ip link add lan type bridge && nft add table inet probe && which faketime jq curl systemd-analyze';
const canRun = spawnSync('unshare', [...namespaces, 'sh', '-c', probe]).status === 0;
const isFull = process.env['TSETCD_FULL'] === '1';

it.skipIf(!canRun)(
  'the production cluster stays secure, writable and backed up through the runbooks',
  async () => {
    const { code, stdout } = await run(
      'unshare',
      [...namespaces, 'sh', '-c', 'exec bash "$0" 2>&1', join(import.meta.dirname, 'cluster-life.sh')],
      {
        env: {
          PATH: `${dirname(program)}:${process.env['PATH']}`,
          OLD_RELEASE: isFull ? buildRelease() : repoRoot,
          TSETCD_FULL: isFull ? '1' : '',
        },
        timeoutMs: 1_400_000,
      },
    );
    expect(code, stdout.slice(stdout.lastIndexOf('\n== '))).toBe(0);
  },
  1_500_000,
);
