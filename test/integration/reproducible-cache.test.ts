// Tests the V8 flags under which the single executable's code cache is made.
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { reproducibleFlags } from '../../scripts/package/reproducible-cache.cjs';
import { repoRoot, run } from '../support/member.ts';

const evaluate = (flags, script) =>
  run(process.execPath, [...flags, '-p', `const cache = require('./reproducible-cache.cjs'); ${script}`], {
    cwd: join(repoRoot, 'scripts/package'),
  });

// By default, V8 lowers its threshold for a major GC when few objects survive. So garbage comes first.
const allocate100Mb = `const assertNoMajorGc = cache.forbidMajorGc();
cache.resetStartupFlags();
for (let i = 0; i < 5000; i++) globalThis.garbage = new Array(1000).fill(0);
const kept = Array.from({ length: 7500 }, () => new Array(1000).fill(0));`;

it('the V8 flags for a reproducible code cache prevent a major GC while 100 MB are allocated', async () => {
  const result = await evaluate(reproducibleFlags, `${allocate100Mb} assertNoMajorGc(); kept.length`);
  expect(result).toMatchObject({ code: 0, stderr: '' });
});

it('forbidMajorGc throws after a major GC, which would make the code cache vary', async () => {
  const { code, stderr } = await evaluate(['--expose-gc'], 'const check = cache.forbidMajorGc(); gc(); check()');
  expect(code).toBe(1);
  expect(stderr).toContain('Error: a major GC ran');
});

it('resetStartupFlags restores the default V8 flags, so that V8 accepts the code cache', async () => {
  const tag = 'v8.cachedDataVersionTag()';
  const { stdout } = await evaluate([], tag);
  expect(await evaluate(reproducibleFlags, `cache.resetStartupFlags(); ${tag}`)).toMatchObject({ code: 0, stdout });
});
