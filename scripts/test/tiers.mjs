// Runs one tier of tests (unit, integration or system), or the files that the arguments select. Prints failures in
// full, then the files' times, then the line "N passed, N failed". See docs/internals/testing.md.
import { availableParallelism } from 'node:os';
import { relative } from 'node:path';
import { Writable } from 'node:stream';
import { startVitest } from 'vitest/node';
import { alwaysRun, changedFlag, listChangedFiles } from './changed-files.mjs';
import { reportFileTimes } from './file-times.mjs';
import { failuresHeading, printNames } from './steps.mjs';
import { listTestFiles } from './test-files.mjs';

const unit = ['test/tidy.test.ts', 'test/unit/', 'test/datadriven/', 'test/smoke/'];
const integration = ['test/integration/', 'test/conformance/', 'test/simulation/'];
const findSystemFiles = (isSelected) =>
  listTestFiles('test/system')
    .filter(isSelected)
    .map(({ path }) => path);
const cores = Math.max(2, availableParallelism());
/**
 * What each flag selects, and its options for vitest. Most tiers have more workers than cores, since their tests spend
 * much of their time waiting for sockets and processes.
 */
const tiers = {
  '--all': { paths: [...unit, ...integration, 'test/system/'] },
  '--unit': { paths: unit, project: ['!windows-disk'], hasLargeHeap: true },
  '--windows-disk': { paths: unit, project: ['windows-disk'] },
  '--integration': { paths: integration, maxWorkers: cores + 1 },
  '--system': { paths: ['test/system/'], maxWorkers: cores + 2 },
  '--system-short': {
    paths: findSystemFiles(({ tags }) => !tags.includes('slow') || tags.includes('short')),
    maxWorkers: cores + 2,
    tagsFilter: ['!slow || short'],
  },
  '--system-slow': { paths: findSystemFiles(({ tags }) => tags.includes('slow')), maxWorkers: cores + 1 },
};
const recentChunksMax = 1000;

/** @param args  the flags of `tiers`, parts of paths, or `--changed[=COMMIT]` alone. Default: `--unit`. */
export async function runTests(args) {
  const { paths, hasLargeHeap, ...options } = selectTests(args.length === 0 ? ['--unit'] : args);
  // Vitest does not pass Node options on to its projects, so vitest.config.ts reads this variable.
  if (hasLargeHeap) process.env.TSETCD_TEST_HEAP = 'large';
  const files = await run(paths, { maxWorkers: cores, ...options });

  reportFileTimes([...files.values()]);
  const failures = [...files.values()].flatMap((f) => f.failures);
  printNames(failuresHeading, failures);
  const [passed, skipped] = ['passed', 'skipped'].map((state) =>
    [...files.values()].reduce((sum, f) => sum + f[state], 0),
  );
  console.log(`\n${passed} passed, ${failures.length} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
  process.exit(failures.length > 0 || (passed === 0 && !options.passWithNoTests) ? 1 : 0);
}

function selectTests(args) {
  const [isChanged, commit] = changedFlag.exec(args.join(' ')) ?? [];
  if (!isChanged) return { ...tiers[args.join()], paths: args.flatMap(selectFiles) };
  const paths = [...unit, ...integration].filter((path) => !alwaysRun.includes(path));
  return { paths, related: listChangedFiles(commit), passWithNoTests: true };
}

function selectFiles(arg) {
  if (!arg.startsWith('-')) return [arg];
  if (Object.hasOwn(tiers, arg)) return tiers[arg].paths;
  console.error(`unknown flag ${arg}; use ${Object.keys(tiers).join(', ')}, or a part of a path`);
  process.exit(2);
}

/** Runs test files. Returns the results by path. */
async function run(filters, options) {
  const reporter = new QuietReporter();
  const settings = { run: true, watch: false, passWithNoTests: false, reporters: [reporter], ...options };
  const vitest = await startVitest('test', filters, settings, {}, { stdout: reporter.output, stderr: reporter.output });
  await vitest.close();
  return reporter.files;
}

/** Keeps the most recent output of vitest and its worker processes, which is printed only with a failure. */
class RecentOutput extends Writable {
  #chunks = [];

  _write(chunk, _encoding, done) {
    if (this.#chunks.push(chunk) > recentChunksMax) this.#chunks.shift();
    done();
  }

  /** Every worker's output is piped here, so the stream must stay open when a worker exits. */
  end() {
    return this;
  }

  take() {
    return Buffer.concat(this.#chunks.splice(0));
  }
}

/**
 * Prints each failure immediately, with the log output of its test file. On a terminal, also shows how many files are
 * done.
 */
class QuietReporter {
  /** Path → `{ passed, skipped, failures, ms, cpuMs }`; `failures` are names. */
  files = new Map();
  output = new RecentOutput();
  #logs = new Map();
  #vitest;
  #total = 0;
  #done = 0;

  onInit(vitest) {
    this.#vitest = vitest;
  }

  onTestRunStart(specifications) {
    this.#total = specifications.length;
  }

  onUserConsoleLog({ taskId, content }) {
    this.#logs.set(taskId, (this.#logs.get(taskId) ?? '') + content);
  }

  onTestCaseResult(test) {
    const { state, errors } = test.result();
    if (state === 'failed') this.#fail(test.module.moduleId, test.fullName, errors, this.#logs.get(test.id));
    else this.#results(test.module.moduleId)[state === 'passed' ? 'passed' : 'skipped']++;
    if (state === 'skipped' && process.env.TSETCD_FULL === '1') console.log(`Skipped: ${test.fullName}`);
    this.#logs.delete(test.id);
  }

  onTestModuleEnd(module) {
    // Report suite errors too, since a file that fails to load or a hook that throws does not mark any test as failed.
    for (const suite of [module, ...module.children.allSuites()])
      if (suite.errors().length > 0)
        this.#fail(module.moduleId, suite.fullName ?? 'outside of its tests', suite.errors());
    const { collectDuration, duration } = module.diagnostic();
    // A file may run in several projects.
    const results = this.#results(module.moduleId);
    results.ms += collectDuration + duration;
    results.cpuMs += module.meta().cpuMs ?? 0;
    if (process.stdout.isTTY) process.stdout.write(`${++this.#done} of ${this.#total} files\r`);
  }

  onTestRunEnd(_modules, unhandledErrors) {
    for (const error of unhandledErrors) this.#fail(error.VITEST_TEST_PATH ?? 'vitest', 'unhandled error', [error]);
    if (this.files.size === 0) console.log('No test file matches.');
  }

  #results(path) {
    const file = relative(process.cwd(), path).replaceAll('\\', '/');
    if (!this.files.has(file)) this.files.set(file, { file, passed: 0, skipped: 0, failures: [], ms: 0, cpuMs: 0 });
    return this.files.get(file);
  }

  #fail(path, name, errors, logged = '') {
    const results = this.#results(path);
    results.failures.push(`${results.file} > ${name}`);
    console.log(`\nFAIL ${results.failures.at(-1)}\n${logged}`);
    for (const error of errors) {
      this.#vitest.logger.printError(error, { project: this.#vitest.getRootProject() });
      process.stdout.write(this.output.take());
    }
  }
}

// Run directly, it does not build first.
if (process.argv[1] === import.meta.filename) await runTests(process.argv.slice(2));
