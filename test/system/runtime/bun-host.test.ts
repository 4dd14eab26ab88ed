// Tests the Bun-specific code in src/host whose effects cannot be observed from outside a healthy member.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { beforeAll, describe, expect, it } from 'vitest';
import { unpackBun } from '../../../scripts/package/bun-binary.mjs';
import { isCompiled, scratch } from '../../support/member.ts';

const { dir } = scratch();
const run = (file: string, ...args: string[]) =>
  execFileSync(file, args, { cwd: dir, encoding: 'utf8', timeout: 50_000 });

describe.runIf(isCompiled())('compiled by Bun,', () => {
  beforeAll(async () => {
    // Replace node:v8 with an empty module, so that the test program fails if it calls any function of node:v8.
    writeFileSync(join(dir, 'no-v8.cjs'), 'module.exports = {};');
    await build({
      entryPoints: [join(import.meta.dirname, 'host-probe.mjs')],
      outfile: join(dir, 'probe.mjs'),
      bundle: true,
      platform: 'node',
      format: 'esm',
      define: { TSETCD_COMPILED: 'true' },
      alias: { 'node:v8': join(dir, 'no-v8.cjs') },
    });
    run(unpackBun(dir), 'build', '--compile', '--aot', 'probe.mjs', '--outfile=probe');
  });

  it('the thread pool still works while seven calls hang', () => {
    run('mkfifo', 'fifo');
    expect(run('./probe', 'pool', 'fifo')).toBe('true\n');
  });

  it('metrics and memory control work without node:v8, whose statistics would walk the whole heap', () => {
    expect(JSON.parse(run('./probe', 'heap'))).toEqual({ seesBuffer: true, hasCollected: true });
  });
});
