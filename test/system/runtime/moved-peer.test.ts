// @module-tag slow
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, it } from 'vitest';
import { command, run, scratch } from '../../support/member.ts';

const isolation = ['--map-root-user', '--net', '--pid', '--mount-proc', '--kill-child'];

it.runIf(spawnSync('unshare', [...isolation, 'ip', 'link']).status === 0)(
  'lock and register keep their keys through auth enable, a leader at a new address, and auth disable',
  { timeout: 200_000 },
  async () => {
    const { dir } = scratch();
    const outfile = join(dir, 'scenario.mjs');
    const entryPoints = [join(import.meta.dirname, 'moved-peer-scenario.ts')];
    await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm' });
    const { code, stderr } = await run('unshare', [...isolation, process.execPath, outfile, ...command], {
      cwd: dir,
      timeoutMs: 180_000,
    });
    expect(code, stderr).toBe(0);
  },
);
