// `npm run mutants -- --module NAME [--module NAME] [--count N] [--seed S] [--waves near,wide,built] [--list]`
// Mutation testing: introduces small bugs into a copy of a module's sources, one at a time, and reports those that no
// test detects. `--module all` selects every module. See docs/internals/testing.md.
//   --module NAME       can be repeated; without it, the modules are listed
//   --waves near,wide   the test groups to run; by default all three. near: the module's own tests that import the file;
//                       wide: the tests of neighbouring modules; built: tests of the built program
//   --since COMMIT      mutates only the lines that have changed since a commit, such as the last release
//   --files REGEX       mutates only the matching files
//   --from N            skips the first N mutations, to resume an interrupted run
//   --only FILE:LINE    mutates only this line, to try out a new test
//   --list              only lists the mutations
import { execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { flagsOf, misuse } from '../lib/flags.mjs';
import { Compiler, mistakesIn } from './mutants/mistakes.mjs';
import { findModuleByName, findModuleByFile, modules } from './mutants/modules.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '../..');
/** A test file that exceeds both this limit and three times its normal duration has hung, which kills the mutant. */
const fileMsMax = { near: 45_000, wide: 60_000, built: 240_000 };

const script = fileURLToPath(import.meta.url);
const flags = flagsOf(script, {
  module: { type: 'string', multiple: true, default: [] },
  /** The former name of `--module`. */
  count: { type: 'string', default: '10' },
  seed: { type: 'string', default: '1' },
  /** The index at which to resume an interrupted run of the same mutants. */
  from: { type: 'string', default: '0' },
  /** Runs only the selected mutants at these locations, given as printed: `src/FILE.ts:LINE`. */
  only: { type: 'string', multiple: true },
  /** Mutates only the lines that have changed since this commit. */
  since: { type: 'string' },
  /** A regular expression for the paths of the files to mutate. */
  files: { type: 'string', default: '' },
  waves: { type: 'string', default: 'near,wide,built' },
  list: { type: 'boolean', default: false },
});
const names = flags.module;
const unknown = names.find((name) => name !== 'all' && findModuleByName(name) === undefined);
if (names.length === 0 || unknown !== undefined)
  misuse(
    script,
    `${unknown === undefined ? 'no module is given' : `no module ${unknown}`}; there are: all ${Object.keys(modules).join(' ')}`,
  );
const wanted = names.includes('all') ? Object.keys(modules) : names.map(findModuleByName);
const waves = flags.waves.split(',');

/** The mulberry32 generator. The same seed selects the same mutants. */
function randomFrom(seed) {
  let s = seed >>> 0;
  return () => {
    s = (s + 0x6d2b79f5) >>> 0;
    let t = Math.imul(s ^ (s >>> 15), 1 | s);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
  };
}

const filesBelow = (dir) =>
  readdirSync(join(top, dir), { recursive: true, encoding: 'utf8' })
    .filter((f) => f.endsWith('.ts'))
    .map((f) => `${dir}/${f}`)
    .sort();
const sources = filesBelow('src').filter((f) => !f.startsWith('src/api/gen/') && !/metrics\.ts$/.test(f));
const tests = filesBelow('test').filter((f) => !f.startsWith('test/data/'));
const textOf = new Map([...sources, ...tests].map((f) => [f, readFileSync(join(top, f), 'utf8')]));

const importForm =
  /(?:^|\n)\s*(?:import|export)\s+(?!type\b)(?:[^'";]*?\sfrom\s+)?'(\.[^']+)'|\bimport\('(\.[^']+)'\)/g;
/** Caches the source files that each file imports, directly or indirectly, ignoring type-only imports. */
const reached = new Map();
function reach(file) {
  let all = reached.get(file);
  if (all !== undefined) return all;
  reached.set(file, (all = new Set([file])));
  const open = [file];
  for (let f = open.pop(); f !== undefined; f = open.pop())
    for (const m of (textOf.get(f) ?? '').matchAll(importForm)) {
      const to = relative(top, join(top, dirname(f), m[1] ?? m[2]));
      if (!all.has(to)) open.push(to);
      all.add(to);
    }
  return all;
}

/** The test files of a wave that can notice a mistake in `file`. */
function testsFor(file, wave) {
  const name = findModuleByFile(file.slice('src/'.length));
  const module = modules[name];
  const [folder] = file.slice(`src/${name}/`.length).split('/');
  const places = (names) =>
    names.flatMap((n) => [n, `unit/${n}`, `integration/${n}`]).map((n) => `test/${n.replace('FOLDER', folder)}`);
  const below = (names) =>
    tests.filter((t) => t.endsWith('.test.ts') && places(names).some((place) => t.startsWith(place)));
  if (wave === 'built') return below(module.built);
  const near = below(module.near).filter((t) => reach(t).has(file));
  return wave === 'near' ? near : below(module.wide).filter((t) => reach(t).has(file) && !near.includes(t));
}

/** Mutants with no observable effect. They are identified by file, line text and change, so the line may move. */
const equivalent = JSON.parse(readFileSync(join(top, 'scripts/test/mutants/equivalent.json'), 'utf8'));

/** The possible mutations of a file, within the lines that `--since` selects. */
function listMutations(file) {
  const text = textOf.get(file);
  if (flags.since === undefined) return mistakesIn(file, text);
  const diff = execFileSync('git', ['diff', '--unified=0', flags.since, '--', file], { cwd: top, encoding: 'utf8' });
  const hunks = [...diff.matchAll(/^@@ \S+ \+(\d+)(?:,(\d+))?/gm)].map(([, first, count = 1]) => [+first, +count]);
  const isChanged = (line) => hunks.some(([first, count]) => line >= first && line < first + count);
  return diff === ''
    ? []
    : mistakesIn(file, text).filter(({ start }) => isChanged(text.slice(0, start).split('\n').length));
}

/** Picks `count` random mutants of a module that compile, at most one per line. */
function draw(module, count, random, compiler) {
  const places = sources
    .filter((f) => findModuleByFile(f.slice('src/'.length)) === module && new RegExp(flags.files).test(f))
    .flatMap((file) => listMutations(file).map((m) => ({ file, ...m })));
  const drawn = [];
  const lines = new Set();
  while (drawn.length < count && places.length > 0) {
    const [m] = places.splice(Math.floor(random() * places.length), 1);
    const text = textOf.get(m.file);
    const line = text.slice(0, m.start).split('\n').length;
    if (lines.has(`${m.file}:${line}`)) continue;
    const changed = text.slice(0, m.start) + m.text + text.slice(m.end);
    if (!compiler.compiles(join(top, m.file), changed)) continue;
    lines.add(`${m.file}:${line}`);
    const was = text.slice(m.start, m.end).replace(/\s+/g, ' ');
    const whole = text.split('\n')[line - 1].trim();
    const known = equivalent.find((e) => e.file === m.file && e.line === whole && e.was === was && e.now === m.text);
    drawn.push({ ...m, module, line, whole, was, changed, known });
  }
  return drawn;
}

const env = { ...process.env, CI: '', NO_COLOR: '1' };
delete env.FORCE_COLOR;
let child;
/** Runs a command in the copy. The time limit begins anew after each test file. */
function run(cwd, args, ms) {
  return new Promise((resolve) => {
    let output = '';
    child = spawn(process.execPath, args, { cwd, detached: true, env });
    const over = setTimeout(() => end(), ms);
    const end = () => {
      try {
        process.kill(-child.pid, 'SIGKILL');
      } catch {
        // The process and its children have already exited.
      }
    };
    child.stdout.on('data', (d) => {
      output += d;
      if (d.includes('.test.ts (')) over.refresh();
    });
    child.stderr.on('data', (d) => (output += d));
    child.on('close', (code, signal) => {
      clearTimeout(over);
      end();
      resolve({ good: code === 0, late: signal === 'SIGKILL', output });
    });
  });
}

/** Checking which mutants compile is slow, so the selection is cached until the sources change. */
function drawAll() {
  const key = createHash('sha256').update(
    JSON.stringify([wanted, flags.count, flags.seed, flags.since, flags.files, equivalent]),
  );
  for (const f of sources) key.update(textOf.get(f));
  const kept = join(top, `node_modules/.cache/tsetcd-mutants/${key.digest('hex').slice(0, 16)}.json`);
  if (existsSync(kept)) return JSON.parse(readFileSync(kept, 'utf8'));
  const compiler = new Compiler(
    top,
    sources.map((f) => join(top, f)),
  );
  const random = randomFrom(Number(flags.seed));
  const drawn = wanted.flatMap((module) => draw(module, Number(flags.count), random, compiler));
  mkdirSync(dirname(kept), { recursive: true });
  writeFileSync(kept, JSON.stringify(drawn));
  return drawn;
}

/** The modules' mutants are interleaved, so that an interrupted run has still covered every module. */
const drawn = drawAll();
const turn = new Map(
  drawn.map((m) => [m, drawn.slice(0, drawn.indexOf(m)).filter((o) => o.module === m.module).length]),
);
const mutants = [...drawn]
  .sort((a, b) => turn.get(a) - turn.get(b))
  .slice(Number(flags.from))
  .filter((m) => flags.only === undefined || flags.only.includes(`${m.file}:${m.line}`));
const describe = (m) => `${m.file}:${m.line}  ${m.was}  =>  ${m.text}`;
if (flags.list) {
  for (const m of mutants) console.log(`${describe(m)}\n    ${m.whole}`);
  process.exit(0);
}

const copy = mkdtempSync(join(tmpdir(), 'tsetcd-mutants-'));
const leave = () => {
  if (child?.exitCode === null) process.kill(-child.pid, 'SIGKILL');
  rmSync(copy, { recursive: true, force: true });
};
process.on('exit', leave);
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
for (const name of readdirSync(top)) {
  if (['.git', 'node_modules', '.cache'].includes(name)) continue;
  cpSync(join(top, name), join(copy, name), { recursive: true, preserveTimestamps: true });
}
for (const name of ['node_modules', '.cache'])
  if (existsSync(join(top, name))) symlinkSync(join(top, name), join(copy, name));

// The order of the files matters, since the first failure ends the run. By default, vitest starts with the slowest.
writeFileSync(
  join(copy, 'vitest.mutants.ts'),
  `import { BaseSequencer } from 'vitest/node';
import base from './vitest.config.ts';
const order = JSON.parse(process.env.TSETCD_TEST_ORDER);
class AsGiven extends BaseSequencer {
  async sort(files) {
    const place = (f) => order.findIndex((name) => f.moduleId.endsWith(name));
    return [...files].sort((a, b) => place(a) - place(b));
  }
}
export default { ...base, test: { ...base.test, sequence: { sequencer: AsGiven } } };
`,
);
/** How long test files took, in ms, kept from run to run. */
const timesFile = join(top, 'node_modules/.cache/tsetcd-mutants/times.json');
const times = new Map(existsSync(timesFile) ? Object.entries(JSON.parse(readFileSync(timesFile, 'utf8'))) : []);
/** For a file that has never run, estimate one second per ten kilobytes. */
const timeOf = (file) => times.get(file) ?? (textOf.get(file)?.length ?? 0) / 10;

/**
 * Sorts test files: first those that import `source`, import from its directory, or share the first word of its name,
 * and then by time.
 */
function sortTests(files, source) {
  const [word] = basename(source).split(/[-.]/);
  const countMatches = (file) =>
    [source, `${dirname(source)}/`].filter((path) => textOf.get(file).includes(path)).length +
    Number(basename(file).startsWith(word));
  return files.toSorted((a, b) => countMatches(b) - countMatches(a) || timeOf(a) - timeOf(b));
}

/** Runs the files one at a time, up to the first failure. */
async function vitest(files, ms) {
  env.TSETCD_TEST_ORDER = JSON.stringify(files);
  const flags = ['--config=vitest.mutants.ts', '--bail=1', '--maxWorkers=1', '--reporter=default'];
  const result = await run(copy, [join(top, 'node_modules/vitest/vitest.mjs'), 'run', ...flags, ...files], ms);
  for (const m of result.output.matchAll(/ (test\/\S+\.test\.ts) \([^)]*\) (\d+)ms/g)) times.set(m[1], Number(m[2]));
  writeFileSync(timesFile, JSON.stringify(Object.fromEntries(times)));
  return result;
}
const build = () => run(copy, ['scripts/build.mjs'], 60_000);
// Some unit tests start the built program. Without a build they would always fail, and appear to kill every mutant.
if (!existsSync(join(copy, 'dist/member.cjs'))) await build();
/** Baseline results without a mutation, so that tests that fail or are slow anyway do not count as killing a mutant. */
const sound = new Map();
async function withoutMistake(files) {
  const key = files.join(' ');
  if (!sound.has(key)) {
    const began = Date.now();
    const { good } = await vitest(files, 600_000);
    sound.set(key, { good, ms: Date.now() - began });
    if (!good) console.log(`  fails by itself, left out: ${key}`);
  }
  return sound.get(key);
}

/** Tests a mutant. Returns the test file that failed, `time` if the tests hung, or undefined if the mutant survived. */
async function tried(m, files, limitMs) {
  writeFileSync(join(copy, m.file), m.changed);
  const { good, late, output } = await vitest(files, limitMs);
  writeFileSync(join(copy, m.file), textOf.get(m.file));
  if (good) return undefined;
  const failed = /FAIL\s+\S+ (test\/\S+\.test\.ts)/.exec(output)?.[1];
  if (failed !== undefined) {
    // A failed assertion is conclusive, but a timeout may be caused by a busy machine.
    if (!/timed out|timeout|waited|did not come about|deadline/i.test(output)) return failed;
    if ((await withoutMistake([failed])).good) return failed;
    const others = files.filter((f) => f !== failed);
    return others.length > 0 ? tried(m, others, limitMs) : undefined;
  }
  if (!late) return (await withoutMistake(files)).good ? 'an error outside of the tests' : undefined;
  // The hanging file is the first one without a result. Without the mutation, it must finish in a third of the time.
  const left = files.filter((f) => !output.includes(` ${f} (`));
  const usual = await withoutMistake(left.slice(0, 1));
  if (usual.good && usual.ms * 3 < limitMs) return 'time';
  const rest = usual.good ? left : left.slice(1);
  return rest.length > 0 ? tried(m, rest, Math.max(limitMs, usual.ms * 3 + 1000)) : undefined;
}

async function noticed(m) {
  for (const wave of waves) {
    const files = sortTests(testsFor(m.file, wave), m.file).filter((f) => sound.get(f)?.good !== false);
    if (files.length === 0) continue;
    if (wave === 'built') {
      writeFileSync(join(copy, m.file), m.changed);
      if (!(await build()).good) return 'the build';
    }
    const by = await tried(m, files, fileMsMax[wave]);
    if (wave === 'built') await build();
    if (by !== undefined) return by;
  }
  return undefined;
}

const table = new Map(wanted.map((r) => [r, { made: 0, caught: 0, survived: 0, equivalent: 0 }]));
const survivors = [];
for (const m of mutants) {
  const row = table.get(m.module);
  row.made++;
  const began = Date.now();
  const by = m.known === undefined ? await noticed(m) : undefined;
  if (m.known !== undefined) row.equivalent++;
  else if (by !== undefined) row.caught++;
  else {
    row.survived++;
    survivors.push(m);
  }
  const outcome =
    m.known !== undefined ? `equivalent (${m.known.why})` : by !== undefined ? `caught by ${by}` : 'SURVIVED';
  console.log(`${describe(m)}\n    ${outcome}, ${Math.round((Date.now() - began) / 1000)} s`);
}
console.log('\nmodule made caught survived equivalent');
for (const [module, r] of table) console.log(module, r.made, r.caught, r.survived, r.equivalent);
if (survivors.length > 0) console.log('\nnoticed by no test:');
for (const m of survivors) console.log(`  ${describe(m)}\n      ${m.whole}`);
process.exitCode = survivors.length > 0 ? 1 : 0;
