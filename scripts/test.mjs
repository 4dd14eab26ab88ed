// Runs vitest and closes with two plain lines: which tests passed only when they were tried again, and how many passed and failed. Without a file
// or folder it runs the part that needs nothing but Node and a few minutes; `--all` runs everything.
import { relative } from 'node:path';
import { startVitest } from 'vitest/node';

const quick = ['test/tidy.test.ts', 'test/datadriven', 'test/unit', 'test/smoke/server.test.ts'];
/** Those of them that try a crash or a flipped bit at every place, long random runs, and every command line that was recorded. */
const long = [
  ...['store/revlog/bitflip', 'store/revlog/crash', 'store/revlog/model', 'store/revlog/segment-numbers', 'store/revlog/index-load'],
  ...['wal/etcd', 'wal/crash', 'wal/corruption', 'store/index/long-keys', 'commands/recorded'],
  ...['mvcc/kv-model', 'mvcc/watch-model', 'bootstrap/crashes', 'consensus/crash', 'api/codecs'],
  ...['services/range/sent-in-parts', 'store/index/key-index', 'commands/cluster/visit'],
].map((name) => `test/unit/${name}.test.ts`);

export async function runTests(args) {
  const filters = args.filter((a) => !a.startsWith('-'));
  const part = filters.length === 0 && !args.includes('--all');
  if (part) console.log('the quick part of the tests, some minutes; everything, for half an hour or more: npm run test:all\n');
  // Vitest's own option for it does not reach the projects of its configuration.
  if (part) process.env.TSETCD_TESTS_LEFT_OUT = long.join(',');
  const files = await run(part ? quick : filters);
  // Many tests start processes of their own and hold them to real deadlines. Where the whole suite runs beside itself, what failed gets a machine
  // of its own, once; it counts as it ends there.
  const failed = [...files].filter(([, f]) => f.failed > 0).map(([path]) => path);
  if (process.env.CI === 'true' && failed.length > 0 && !failed.includes('') && failed.length <= 12) {
    console.log(`\nonce more, one after the other: ${failed.join(' ')}\n`);
    for (const [path, f] of await run(failed, { maxWorkers: 1, fileParallelism: false })) {
      const first = files.get(path);
      // What passes now had failed before: it counts as retried, by whatever name.
      const mended = first?.failing.filter((name) => !f.failing.includes(name)) ?? [];
      files.set(path, { ...f, retried: [...new Set([...(first?.retried ?? []), ...f.retried, ...mended])] });
    }
  }
  const sum = (what) => [...files.values()].reduce((n, f) => n + f[what], 0);
  const skipped = sum('skipped');
  // A race that shows in half of the runs is seen here alone.
  const retried = [...files].flatMap(([path, f]) => f.retried.map((name) => `${relative(process.cwd(), path)} > ${name}`));
  console.log(`${retried.length} passed only when tried again${retried.map((r) => `\n  ${r}`).join('')}`);
  console.log(`${sum('passed')} passed, ${sum('failed')} failed${skipped ? `, ${skipped} skipped` : ''}`);
  process.exit(sum('failed') > 0 || sum('passed') === 0 ? 1 : 0);
}

/** Says what failed as soon as it has: the summary comes when all is over. */
const atOnce = {
  onTestCaseResult(test) {
    const { state, errors = [] } = test.result();
    if (state === 'failed') console.log(`\n${test.fullName}\n${errors.map((e) => e.stack ?? e.message).join('\n')}\n`);
  },
};

/** Results by file; '' stands for errors that belong to none. */
async function run(filters, options) {
  const reporters = ['default', atOnce];
  const vitest = await startVitest('test', filters, { run: true, watch: false, passWithNoTests: false, reporters, ...options });
  const files = new Map();
  const of = (path) => {
    if (!files.has(path)) files.set(path, { passed: 0, failed: 0, skipped: 0, failing: [], retried: [] });
    return files.get(path);
  };
  for (const m of vitest?.state.getTestModules() ?? []) {
    const f = of(m.moduleId);
    for (const t of m.children.allTests()) {
      const { state } = t.result();
      f[state] = (f[state] ?? 0) + 1;
      if (state === 'failed') f.failing.push(t.fullName);
      else if ((t.diagnostic()?.retryCount ?? 0) > 0) f.retried.push(t.fullName);
    }
    // A file that could not be loaded has no tests of its own to fail.
    if (m.errors().length > 0) f.failed++;
  }
  for (const e of vitest?.state.getUnhandledErrors() ?? []) of(e.VITEST_TEST_PATH ?? '').failed++;
  await vitest?.close();
  return files;
}
