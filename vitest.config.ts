// How test files are run. `scripts/test/tiers.mjs` defines the tiers and their number of workers; a `maxWorkers` here would override it.
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { pageModule } from './test/support/type-stripping.mjs';

const path = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

// Node reads these certificates at every start, which takes 80 ms, and tests start thousands of processes.
delete process.env['NODE_EXTRA_CA_CERTS'];
// The developer's own settings must neither change a result nor direct a test to a real cluster.
for (const name of Object.keys(process.env))
  if (/^(ETCD_|ETCDCTL_|TSETCD_(CONTEXT|CONFIRM|JOIN_PASSWORD)$)/.test(name)) delete process.env[name];

/**
 * - `shared`: many files run in one process, since a process for each would take longer than their tests.
 * - `isolated`: a process for each file. For system tests, the simulator, which forbids real timers, and tests that count timers, sockets or open files.
 * - `mocking`: the file replaces exports of a module, which only vitest's module runner allows.
 */
type Mode = 'shared' | 'isolated' | 'mocking';

function chooseMode(file: string): Mode {
  const text = readFileSync(path(file), 'utf8');
  const modules = [...text.matchAll(/^import \* as (\w+) from/gm)].map(([, name]) => name);
  if (text.includes('vi.mock(') || modules.some((name) => new RegExp(`spyOn\\(\\s*${name},`).test(text)))
    return 'mocking';
  const countsResources =
    /useFakeTimers|getActiveResourcesInfo|installSocketGuard|spyOn\(\w+, '(setTimeout|setInterval|now)'|\/proc\/self\/fd/.test(
      text,
    );
  return countsResources || /^test\/(system|simulation)\//.test(file) ? 'isolated' : 'shared';
}

const files = readdirSync(path('test'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .map((file) => ({ file, mode: chooseMode(file) }));

/** Crash tests that run a second time, on disks with the rules of Windows (`test/support/windows-disk.ts`). */
const onWindowsDisk = [
  'test/unit/base/replace-file.test.ts',
  'test/unit/server/apply/applier-long-requests.test.ts',
  'test/unit/server/bootstrap/{database-file,move-directory,received-database}.test.ts',
  'test/unit/server/mvcc/compaction.test.ts',
  'test/unit/server/offline/{adopt,migrate-data-dir,restore,storage-version,survivor-force-new-cluster,write-bolt}.test.ts',
  'test/unit/server/peer/store-transfer-crash.test.ts',
  'test/unit/server/snap/snapshotter.test.ts',
  'test/unit/server/wal/{wal,wal-process-kill,zero-fill}.test.ts',
  'test/unit/store/{failed-sync,files}.test.ts',
  'test/unit/store/revlog/{failed-sync,kill-then-crash}.test.ts',
  'test/integration/server/bootstrap/crashes.test.ts',
  'test/integration/server/{consensus,wal}/crash.test.ts',
];

/** The client's tests that open connections run a second time, on the builtin transport. */
const onBuiltinTransport = files
  .map(({ file }) => file)
  .filter((file) => /^test\/(integration|system\/etcd)\/client\/(?!transports)/.test(file))
  .filter((file) => /(?<!\.)\bconnect\(|startProcessTarget/.test(readFileSync(path(file), 'utf8')));

function secondRun(name: string, include: string[], setupFile: string): TestProjectInlineConfiguration {
  return { extends: true, test: { ...project('isolated').test, name, include, setupFiles: [path(setupFile)] } };
}

function project(mode: Mode): TestProjectInlineConfiguration {
  const include = files.filter((f) => f.mode === mode).map((f) => f.file);
  // Node itself loads the sources and the tests' helpers: see `test/support/type-stripping.mjs`.
  const external =
    mode === 'mocking'
      ? []
      : [new RegExp(`^${path('.').replaceAll('\\', '/').replace(/\W/g, '\\$&')}(src|test)/.*(?<!\\.test)\\.(ts|mjs)$`)];
  return { extends: true, test: { name: mode, include, isolate: mode !== 'shared', server: { deps: { external } } } };
}

/** These take minutes. Started last, one of them would still run when everything else is done. */
const longest =
  /\/system\/(cli\/(cli|backup|backup-continuous|doctor)|console\/live-updates|package\/package|processes\/join|runbooks\/(runbooks|cluster-life))\.test\.ts$/;

class LongestFirst extends BaseSequencer {
  override async sort(specifications: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(specifications);
    return [...sorted.filter((f) => longest.test(f.moduleId)), ...sorted.filter((f) => !longest.test(f.moduleId))];
  }
}

export default defineConfig({
  plugins: [
    {
      name: 'page',
      enforce: 'pre',
      resolveId: (id) => (id.endsWith('/page.html') ? '\0page' : undefined),
      load: (id) => (id === '\0page' ? pageModule : undefined),
    },
  ],
  // The examples import the package by its name.
  resolve: {
    alias: [
      { find: /^tsetcd$/, replacement: path('src/client/index.ts') },
      { find: /^tsetcd\/server$/, replacement: path('src/server/embed.ts') },
      { find: /^tsetcd\/testing$/, replacement: path('src/testing/index.ts') },
    ],
  },
  test: {
    pool: 'forks',
    tags: [
      { name: 'slow', description: 'A system test file that takes minutes, which `.ci/run` leaves out.' },
      { name: 'short', description: 'A test in a slow file that `.ci/run` runs, since it guards against lost data.' },
    ],
    setupFiles: ['register-type-stripping.mjs', 'loopback-only.ts', 'teardown-setup.ts']
      .concat(process.env['TSETCD_DISK'] === 'windows' ? ['windows-disk-setup.ts'] : [])
      .map((name) => path(`test/support/${name}`)),
    projects: [
      ...(['isolated', 'mocking', 'shared'] as const).map(project),
      secondRun('windows-disk', onWindowsDisk, 'test/support/windows-disk-setup.ts'),
      secondRun('builtin-transport', onBuiltinTransport, 'test/support/net/builtin-transport-setup.ts'),
    ],
    sequence: { sequencer: LongestFirst },
    // A busy machine may need this long for a condition to hold.
    expect: { poll: { timeout: 30_000 } },
    testTimeout: 60_000,
    hookTimeout: 60_000,
    teardownTimeout: 10_000,
    maxConcurrency: 2,
  },
});
