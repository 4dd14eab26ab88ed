import { describe, expect, it } from 'vitest';
import { planQuickCheck } from '../../scripts/test/quick-plan.mjs';

const files = {
  'README.md': '',
  'src/lease/lessor.ts': '',
  'src/lease/queue.ts': '',
  'src/wire/server/port.ts': '',
  'src/wire/server/listener.ts': '',
  'src/host/workers.ts': "new URL('../../dist/workers/a.cjs')",
  'src/lease/heap.ts': "import './sift.ts';",
  'src/lease/sift.ts': '',
  'src/commands/du.ts': "import { a } from './sizes.ts'; defineCommand({\n  name: 'du',",
  'src/commands/sizes.ts': '',
  'test/unit/lease/expiry.test.ts': "import { a } from '../../../src/lease/heap.ts';",
  'test/integration/commands/data.test.ts': "cli.ok(['du', 'a/'])",
  'test/integration/commands/other.test.ts': "cli.ok(['dump'])",
  'test/unit/lease/lessor.test.ts': "import '../../support/member.ts';",
  'test/unit/lease/lessor-expiry.test.ts': '',
  'test/unit/lease/lessors.test.ts': '',
  'test/integration/wire/port.test.ts': "import { a } from '../../../src/host/workers.ts';",
  'test/integration/wire/server/listener.test.ts': "import { a } from '../../../support/cluster.ts';",
  'test/support/cluster.ts': "import { b } from './member.ts';",
  'test/support/member.ts': "import { a } from './cluster.ts'; spawn('bin/tsetcd');",
  'test/system/drill.test.ts': '',
};
const tests = Object.keys(files).filter((path) => path.endsWith('.test.ts'));
const sources = Object.keys(files).filter((path) => path.startsWith('src/'));
const plan = (...changed) => planQuickCheck({ changed, tests, sources, read: (path) => files[path] });

describe('the quick check', () => {
  it("runs the tests at a source's mirrored path, with their topics", () => {
    expect(plan('src/lease/lessor.ts')).toMatchObject({
      tests: ['test/unit/lease/lessor.test.ts', 'test/unit/lease/lessor-expiry.test.ts'],
      needsBuild: false,
      untested: [],
    });
  });

  it.each([
    ['imports it', 'src/lease/heap.ts', 'test/unit/lease/expiry.test.ts'],
    ['imports its importer', 'src/lease/sift.ts', 'test/unit/lease/expiry.test.ts'],
    ['runs its command', 'src/commands/du.ts', 'test/integration/commands/data.test.ts'],
    ["runs its importer's command", 'src/commands/sizes.ts', 'test/integration/commands/data.test.ts'],
  ])('for a source without a mirrored test, runs the test that %s', (_, source, test) => {
    expect(plan(source)).toMatchObject({ tests: [test], untested: [] });
  });

  it.each([
    ['src/commands/du.ts', true],
    ['src/server/config/flag-table.ts', true],
    ['man/tsetcd-du.1', true],
    ['src/lease/lessor.ts', false],
  ])('after a change of %s, checks the man pages: %s', (path, expected) => {
    const man = 'test/integration/commands/man.test.ts';
    const chosen = planQuickCheck({ changed: [path], tests: [...tests, man], sources, read: (name) => files[name] });
    expect(chosen.tests.includes(man)).toBe(expected);
  });

  it('runs a changed test, and only names a changed system test', () => {
    expect(plan('test/unit/lease/lessors.test.ts', 'test/system/drill.test.ts')).toMatchObject({
      tests: ['test/unit/lease/lessors.test.ts'],
      systemTests: ['test/system/drill.test.ts'],
    });
  });

  it('names the changed code that no test reaches', () => {
    expect(plan('src/lease/queue.ts', 'test/support/cluster.ts', 'README.md')).toMatchObject({
      tests: [],
      untested: ['src/lease/queue.ts', 'test/support/cluster.ts'],
    });
  });

  it('builds only if a test or one of its helpers uses the built program', () => {
    expect(plan('src/wire/server/port.ts').needsBuild).toBe(false);
    expect(plan('src/wire/server/listener.ts').needsBuild).toBe(true);
  });

  it('neither lints nor runs a deleted file', () => {
    expect(plan('src/old.ts', 'test/unit/old.test.ts', 'README.md')).toMatchObject({
      present: ['README.md'],
      code: [],
      tests: [],
    });
  });
});
