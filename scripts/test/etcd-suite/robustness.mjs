// Runs each scenario of etcd's robustness suite once, in its own process, and prints the results. See ../etcd-tests.mjs.
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { top } from '../../lib/project.mjs';
import { canIsolate, prepare, prepareLastRelease, runSuite } from './suite.mjs';
import { judgeScenario, memberCrash } from './verdict.mjs';

const suite = 'robustness';
const reports = join(top, '.cache/robustness');
/** The suite gives its checker five minutes, and a fault up to two. */
const defaultTimeoutSeconds = 480;
/** A run fails if a larger share of its scenarios is undecided. */
const undecidedShareMax = 0.01;

export async function runRobustness(flags) {
  prepare([suite]);
  const bin = flags.bin === undefined ? linkPrograms() : resolve(flags.bin);
  const options = {
    suite,
    bin,
    timeoutSeconds: Number(flags.timeout ?? defaultTimeoutSeconds),
    isolated: canIsolate(),
  };
  try {
    const catalog = await readCatalog(options);
    if (flags.list) return console.log(catalog);
    const plan = planScenarios(catalog, flags);
    // Only the random scenarios mix versions or downgrade.
    if (flags.bin === undefined && plan.some(({ title }) => catalog.random.includes(title)))
      symlinkSync(resolve(flags['last-release'] ?? prepareLastRelease()), join(bin, 'etcd-last-release'));
    const queue = plan.values();
    const results = [];
    // All scenarios use the same ports.
    const jobs = Array.from({ length: options.isolated ? Number(flags.jobs) : 1 }, async () => {
      for (const scenario of queue) results.push(await runScenario(scenario, options));
    });
    await Promise.all(jobs);
    printSummary(results, catalog.faults);
  } finally {
    if (flags.bin === undefined) rmSync(bin, { recursive: true, force: true });
  }
}

function linkPrograms() {
  const dir = mkdtempSync(join(tmpdir(), 'etcd-tests-bin-'));
  symlinkSync(join(import.meta.dirname, 'member.sh'), join(dir, 'etcd'));
  const program = resolve(process.env.TSETCD_PROGRAM ?? join(top, 'bin/tsetcd'));
  mkdirSync(join(dir, 'program'));
  for (const name of ['program/etcd', 'etcdctl', 'etcdutl']) symlinkSync(program, join(dir, name));
  return dir;
}

async function readCatalog(options) {
  const { output } = await runSuite({ ...options, name: 'TestCatalog' });
  if (!/^PASS$/m.test(output)) throw new Error(`cannot list the scenarios:\n${output}`);
  const list = (kind) => [...output.matchAll(new RegExp(`^${kind}: (.*)`, 'gm'))].map(([, name]) => name);
  return { regression: list('regression'), random: list('random'), faults: [...new Set(list('fault'))] };
}

function planScenarios({ regression, random, faults }, flags) {
  const rounds = Array.from({ length: Number(flags.rounds) }, () => random).flat();
  const withFault = (FAULT) =>
    rounds.map((title) => ({ title, name: 'TestChosenFault', env: { SCENARIO: title, FAULT } }));
  const all =
    flags.fault === undefined
      ? [
          ...regression.map((title) => ({ title, name: `TestRobustnessRegression/${title}` })),
          ...rounds.map((title) => ({ title, name: `TestRobustnessExploratory/${title}` })),
        ]
      : faults.filter((fault) => new RegExp(flags.fault).test(fault)).flatMap(withFault);
  return all.filter(({ title }) => new RegExp(flags.run).test(title));
}

/** Unless the scenario passes, its report and its log, which includes the members' output, are kept. */
async function runScenario({ title, name, env }, options) {
  mkdirSync(reports, { recursive: true });
  const dir = mkdtempSync(join(reports, `${title.replaceAll('/', '-')}-`));
  const { output, seconds } = await runSuite({
    ...options,
    name,
    env: { ...env, RESULTS_DIR: dir, EXPECT_DEBUG: 'true' },
    stopsAt: memberCrash,
  });
  const { outcome, reason } = judgeScenario(output);
  const fault = /Triggering failpoint\s+\{"failpoint": "([^"]+)"/.exec(output)?.[1];
  const isMixed = /etcd-last-release \(Test/.test(output);
  console.log(
    `${outcome} ${title} ${fault ?? env?.FAULT ?? 'before its fault'}${isMixed ? ', with etcd' : ''}, ${seconds.toFixed(1)} s`,
  );
  if (outcome === 'passed' || outcome === 'skipped') rmSync(dir, { recursive: true });
  else {
    writeFileSync(join(dir, 'output.log'), output);
    console.log(`  ${reason}\n  ${dir}`);
  }
  return { outcome, fault, isMixed, isRegression: name.startsWith('TestRobustnessRegression') };
}

function printSummary(results, faults) {
  const [passed, failed, undecided, skipped] = ['passed', 'failed', 'undecided', 'skipped'].map(
    (outcome) => results.filter((result) => result.outcome === outcome).length,
  );
  const unused = faults.filter((fault) => !results.some((result) => result.fault === fault));
  console.log(`\nFaults never drawn: ${unused.join(', ') || 'none'}`);
  console.log(
    `${results.filter((result) => result.isMixed).length} scenarios had etcd members; ${undecided} undecided`,
  );
  console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
  if (passed === 0 || failed > 0 || undecided > undecidedShareMax * results.length) process.exitCode = 1;
  if (results.some(({ isRegression, outcome }) => isRegression && outcome === 'undecided')) process.exitCode = 1;
}
