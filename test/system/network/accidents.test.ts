// @module-tag long
// Member processes meet the accidents of `accident-table.ts` on a real network, and must survive what etcd survives.
// TSETCD_FULL=1 runs every row beside etcd, on Node 20, the shipped Node and the compiled executable.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { beforeAll, describe, expect, it } from 'vitest';
import { version as shippedNode } from '../../../scripts/package/node-version.mjs';
import { command, program, referenceProgram, repoRoot, run, scratch } from '../../support/member.ts';
import { accidents } from './accident-table.ts';
import type { Programs } from './test-network.ts';

const isFull = process.env['TSETCD_FULL'] === '1';
const isolation = ['--map-root-user', '--net', '--pid', '--mount-proc', '--kill-child'];
const hasNamespaces = spawnSync('unshare', [...isolation, 'ip', 'link', 'add', 'lan', 'type', 'bridge']).status === 0;
const etcd = referenceProgram('etcd');

const sample = [
  ['a learner with a mistyped address or port', 'http'],
  ['an update to a name with an en dash', 'https'],
  ['a lost route', 'http'],
  ['a first name server that answers SERVFAIL', 'https'],
];
const rows = isFull ? Object.keys(accidents).flatMap((row) => ['http', 'https'].map((s) => [row, s])) : sample;

describe.runIf(hasNamespaces && etcd !== undefined)('on a real network', () => {
  const temp = scratch();
  const scenario = join(temp.dir, 'scenario.mjs');
  const library = [join(program, '../..'), repoRoot].map((top) => join(top, 'dist/client.cjs')).find(existsSync);
  const describeBuild = (tool: readonly string[], node: string): Programs => ({
    server: [...tool, 'server'],
    tool,
    node,
    library,
  });
  let builds: Record<string, Programs> = { 'this build': describeBuild(command, process.execPath) };

  beforeAll(async () => {
    const entryPoints = [join(import.meta.dirname, 'accident-scenario.ts')];
    await build({ entryPoints, outfile: scenario, bundle: true, platform: 'node', format: 'esm' });
    if (!isFull || process.env['TSETCD_PROGRAM'] !== undefined) return;
    const [oldest, shipped] = ['20', shippedNode].map((version) =>
      execFileSync('npx', ['--yes', '-p', `node@${version}`, 'node', '-p', 'process.execPath'], {
        encoding: 'utf8',
      }).trim(),
    );
    const compiled = join(temp.dir, 'compiled');
    execFileSync(process.execPath, [join(repoRoot, 'scripts/package/compile.mjs'), '--out', compiled]);
    builds = {
      'Node 20': describeBuild([oldest, program], oldest),
      'the shipped Node': describeBuild([shipped, program], shipped),
      'the compiled executable': describeBuild([join(compiled, 'tsetcd')], shipped),
    };
  }, 1_200_000);

  async function runRow(row: string, scheme: string, programs: Programs, checksTools: boolean) {
    const { dir, remove } = scratch();
    const words = [...isolation, process.execPath, scenario, JSON.stringify({ row, scheme, programs, checksTools })];
    const { code, stdout, stderr } = await run('unshare', words, { cwd: dir, timeoutMs: 600_000 });
    remove();
    expect(code, stderr).toBe(0);
    return { ...JSON.parse(stdout), logs: stderr };
  }

  const listKeys = (outcome: object, wanted: boolean): string[] =>
    Object.entries(outcome).flatMap(([what, isMet]) => (isMet === wanted ? what : []));

  it.concurrent.for(rows)('members survive %s, with %s', { timeout: 2_400_000 }, async ([row, scheme]) => {
    let reference;
    const askEtcd = () => (reference ??= runRow(row, scheme, { ...Object.values(builds)[0], server: [etcd] }, false));
    for (const [name, programs] of Object.entries(builds)) {
      const { survived, required, exited, logs } = await runRow(row, scheme, programs, true);
      expect({ name, exited, missed: listKeys(required, false) }, logs).toEqual({ name, exited: [], missed: [] });
      if (!isFull && listKeys(survived, false).length === 0) continue;
      const theirs = await askEtcd();
      const lost = listKeys(theirs.survived, true).filter((what) => survived[what] !== true);
      expect({ name, lost }, logs).toEqual({ name, lost: [] });
      const [here, there] = [survived, theirs.survived].map((outcome) => listKeys(outcome, false).join('; '));
      if (here !== '' || there !== '' || theirs.exited.length > 0)
        process.stderr.write(
          `${row}, ${scheme}: ${name} fails [${here}], etcd fails [${there}] and loses [${theirs.exited}]\n`,
        );
    }
  });
});
