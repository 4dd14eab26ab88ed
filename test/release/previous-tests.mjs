// Runs the previous release's unchanged tests against the release candidate, by copying the candidate's code into a
// copy of the old source tree.
import { spawnSync } from 'node:child_process';
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { top } from '../../scripts/lib/project.mjs';
import { releasesDir } from '../../scripts/lib/release.mjs';

/** Tests of the command line, the library, the examples and the runbooks. */
const publicTests =
  /^test\/(integration\/(client|testing|commands)|conformance\/cli|system\/(cli|runbooks|etcd\/client))\/|^test\/system\/(docs\/\w+-examples|package\/package)\.test/;
/** Tests whose members are processes, so that client and server can be of different releases. */
const clientTests =
  /^test\/system\/(cli\/(key-commands|extensions|import|output)|etcd\/client\/(view|history)|robustness\/(failover|recipes|stalled-disk))\.test/;
const setupTests = /^test\/system\/package\/setups\.test/;
/** The paths copied from the candidate. `src` is needed by tests that run commands or the library in process. */
const product = [
  'src',
  'bin',
  'dist',
  'proto',
  'man',
  'docs/commands',
  'deploy',
  'scripts',
  'package.json',
  'package-lock.json',
];
/** The reference programs and the runbooks' Debian host, which take minutes to install. */
const sharedCaches = ['.cache/reference', '.cache/hosts'];

export function runPreviousTests({ previous, candidate, only }) {
  return compareRuns('tests', findTests(previous, publicTests, only), {
    tests: previous,
    client: candidate,
    server: candidate,
  });
}

export function crossClients({ previous, candidate, only }) {
  const files = findTests(previous, clientTests, only);
  const results = [
    compareRuns('old-client', files, { tests: previous, client: previous, server: candidate }),
    compareRuns('old-server', files, { tests: previous, client: candidate, server: previous }),
  ];
  return { unchanged: results[0].unchanged + results[1].unchanged, differences: results.flatMap((r) => r.differences) };
}

/** Runs this checkout's project set-up tests, which include the set-ups of all earlier releases. */
export function runSetups({ candidate, only }) {
  const env = { TSETCD_FULL: '1', TSETCD_PROGRAM: join(candidate, 'bin/tsetcd') };
  const { passed, failures } = runVitest('setups', top, findTests(top, setupTests, only), env);
  return { unchanged: passed, differences: failures };
}

function findTests(dir, ...patterns) {
  return readdirSync(join(dir, 'test'), { recursive: true })
    .map((file) => `test/${file}`)
    .filter((file) => file.endsWith('.test.ts') && patterns.every((pattern) => pattern.test(file)));
}

function compareRuns(label, files, { tests, client, server }) {
  const dir = mkdtempSync(join(releasesDir, 'run-'));
  try {
    for (const name of readdirSync(tests))
      if (!['node_modules', '.cache'].includes(name)) cpSync(join(tests, name), join(dir, name), { recursive: true });
    // Copy over the old tree without deleting anything, since an old test may import a helper from a source file that
    // has since been removed.
    if (client !== tests) for (const name of product) cpSync(join(client, name), join(dir, name), { recursive: true });
    forwardMovedSources(dir, { tests, client });
    symlinkSync(join(client, 'node_modules'), join(dir, 'node_modules'));
    mkdirSync(join(dir, '.cache'));
    for (const cache of sharedCaches) {
      mkdirSync(join(top, cache), { recursive: true });
      symlinkSync(join(top, cache), join(dir, cache));
    }
    if (client !== server) writeDispatcher(join(dir, 'bin/tsetcd'), { client, server });
    const { passed, failures } = runVitest(label, dir, files);
    return { unchanged: passed, differences: failures.map((test) => ({ ...test, name: `${label}: ${test.name}` })) };
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/**
 * Replaces each source file that has moved into a subdirectory by a symlink. An old test would otherwise run the old
 * file, or mix its classes with the candidate's. A re-export would not do, since a spy on it has no effect.
 */
function forwardMovedSources(dir, { tests, client }) {
  const [before, after] = [tests, client].map((tree) => readdirSync(join(tree, 'src'), { recursive: true }));
  const added = after.filter((file) => !before.includes(file));
  for (const file of before.filter((name) => name.endsWith('.ts') && !after.includes(name))) {
    const moved = added.find((name) => basename(name) === basename(file) && dirname(dirname(name)) === dirname(file));
    if (moved === undefined) continue;
    rmSync(join(dir, 'src', file));
    symlinkSync(join(dir, 'src', moved), join(dir, 'src', file));
  }
}

/** Writes a program that runs one release as a server, and another for all other commands. */
function writeDispatcher(file, { client, server }) {
  const [clientPath, serverPath] = [client, server].map((dir) => JSON.stringify(join(dir, 'bin/tsetcd')));
  const isServer = "process.argv[2] === 'server' || process.argv[1].endsWith('/etcd')";
  writeFileSync(file, `#!/usr/bin/env node\nrequire(${isServer} ? ${serverPath} : ${clientPath});\n`);
}

/**
 * Runs the test files, and writes their output to a log file as it arrives. Files that fail to load and errors outside
 * any test also count as failures.
 */
function runVitest(label, cwd, files, env = {}) {
  if (files.length === 0) return { passed: 0, failures: [] };
  const [report, log] = ['json', 'log'].map((extension) => join(releasesDir, `${label}.${extension}`));
  rmSync(report, { force: true });
  const args = ['run', '--maxWorkers=3', '--reporter=default', '--reporter=json', `--outputFile=${report}`, ...files];
  console.log(`${label}: ${files.length} files; see ${log}`);
  const output = openSync(log, 'w');
  const options = {
    cwd,
    env: { ...process.env, TSETCD_REQUIRE_REFERENCE: '1', NO_COLOR: '1', ...env },
    stdio: ['ignore', output, output],
  };
  const { status } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', ...args], options);
  closeSync(output);
  if (!existsSync(report)) throw new Error(`vitest did not finish; see ${log}`);
  const { numPassedTests, numPendingTests, testResults } = JSON.parse(readFileSync(report, 'utf8'));
  console.log(`${label}: ${numPendingTests} tests skipped`);
  const failures = new Map();
  const fail = (name, error) => failures.set(name, { name, error, detail: error.split('\n')[0] });
  for (const file of testResults.filter((result) => result.status === 'failed')) {
    const path = relative(realpathSync(cwd), file.name);
    const tests = file.assertionResults.filter((test) => test.status === 'failed');
    for (const test of tests) fail(`${path} > ${test.fullName}`, test.failureMessages.join('\n'));
    if (tests.length === 0) fail(`${path} > outside its tests`, file.message);
  }
  const unhandledHeading = /⎯ (?:Unhandled Rejection|Unhandled Error|Uncaught Exception) ⎯+\n/;
  for (const text of readFileSync(log, 'utf8').split(unhandledHeading).slice(1))
    fail(`${/originated in "(.*?)"/.exec(text)?.[1] ?? 'vitest'} > unhandled ${text.split('\n')[0]}`, text);
  if (status !== 0 && failures.size === 0) fail('vitest', `exited with status ${status}`);
  return { passed: numPassedTests, failures: [...failures.values()] };
}
