// `npm run bench [-- NAME …] [--quick] [--rounds N] [--json FILE] [--keys N] [--seconds N] [--kind etcd,tsetcd] [--dir DIR]`
// Runs the workloads of workloads.mjs against the reference etcd and tsetcd (and ZooKeeper, for `peers`), in alternating
// rounds, with the same load generators and disk. Prints the median and range of each metric and of its ratio to etcd.
// The rows that BENCHMARKS.md publishes follow as Markdown; results/publish.mjs puts them there.
// `--jobs N` sets how many rounds of an outage run at a time.
// Each `--baseline [NAME=]PROGRAM` adds the members of another build's `bin/tsetcd` or executable, and the ratio to them.
// `--loads NAME,…` selects among the loads of `secure`, or the jobs of `breadth` by a part of their name.
import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { cpus, loadavg, tmpdir, totalmem } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { bin, Cluster } from './members.mjs';
import { median } from './loads.mjs';
import { formatTables } from './results/tables.mjs';
import { workloadsFor } from './workloads.mjs';
import { jars, ZooKeeperMember } from './zookeeper.mjs';

const { values: flags, positionals: wanted } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    jobs: { type: 'string', default: '5' },
    json: { type: 'string' },
    kind: { type: 'string' },
    baseline: { type: 'string', multiple: true, default: [] },
    loads: { type: 'string' },
    keys: { type: 'string' },
    seconds: { type: 'string' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const scale = flags.quick ? 0.1 : 1;
const count = (n) => Math.max(20, Math.round(n * scale));
const countRounds = ({ once, rounds = 3 }) => (once ? 1 : Number(flags.rounds ?? (flags.quick ? 1 : rounds)));
const keys = Number(flags.keys ?? count(1_000_000));
const baselines = new Map(flags.baseline.map((text) => (text.includes('=') ? text.split('=') : ['baseline', text])));
const isKind = (k) => flags.kind === undefined || flags.kind.split(',').includes(k);

if (!existsSync(join(bin, 'etcd'))) {
  console.error('no reference etcd: run node scripts/reference.mjs (needs Go)');
  process.exit(1);
}

/** Runs a workload once on a new cluster. If the workload fails, prints the error and returns no metrics. */
async function measure(name, workload, kind) {
  const { members: count, tls, users, nodeFlags } = workload;
  const [family, program] = baselines.has(kind) ? ['tsetcd', resolve(baselines.get(kind))] : [kind, workload.program];
  const Kind = kind === 'zookeeper' ? ZooKeeperMember : undefined;
  const members = new Cluster(family, { members: count, tls, users, nodeFlags, dir: flags.dir, program, Kind });
  try {
    if (!workload.bare) await members.start();
    if (workload.setup) await workload.setup(members);
    if (workload.warm) await workload.warm(members);
    const figures = await workload.run(members, {
      keys,
      baselines,
      loads: flags.loads?.split(','),
      seconds: flags.seconds === undefined ? undefined : Number(flags.seconds),
    });
    return { ...(workload.bare ? {} : members.memory()), ...figures };
  } catch (error) {
    console.error(`${name} ${kind}: ${error.message}`);
    process.exitCode = 1;
    return {};
  } finally {
    await members.remove();
  }
}

const show = (v) => (v >= 1000 ? Math.round(v).toString() : v >= 10 ? v.toFixed(1) : v.toFixed(3));
/** Formats measurements as `['label median [min…max]']`. Returns an empty array if nothing was measured. */
function formatCell(label, measured) {
  const values = measured.filter(Number.isFinite);
  if (values.length === 0) return [];
  return [`${label} ${show(median(values))} [${show(Math.min(...values))}…${show(Math.max(...values))}]`];
}

const [cpu] = cpus();
const version = execFileSync(join(bin, 'etcd'), ['--version']).toString().split('\n')[0];
console.log(
  `machine: ${cpus().length} × ${cpu.model}, ${Math.round(totalmem() / 2 ** 30)} GiB, Node ${process.version}, ${version}`,
);
console.log(`load average at the start: ${loadavg()[0].toFixed(2)}`);
const results = {};
const workloads = workloadsFor(count);
// An argument is a workload's exact name, or else a prefix of several names.
const isWanted = (name) =>
  wanted.length === 0 || wanted.some((x) => (x in workloads ? x === name : name.startsWith(x)));
for (const [name, workload] of Object.entries(workloads)) {
  if (!isWanted(name)) continue;
  const kinds = ['etcd', 'tsetcd', ...(workload.beside ? ['zookeeper'] : [])].filter(isKind);
  if (!workload.runsBaselines) kinds.push(...baselines.keys());
  if (kinds.includes('zookeeper') && !existsSync(jars)) {
    console.error(`${name}: no ZooKeeper: run node scripts/reference.mjs zookeeper (needs Java and Maven)`);
    continue;
  }
  const runs = Object.fromEntries(kinds.map((k) => [k, []]));
  // Reverse the order of the servers in every other round, so that a change in the machine's speed affects them equally.
  const turns = Array.from({ length: countRounds(workload) }, (_, round) =>
    (round % 2 === 0 ? kinds : kinds.toReversed()).map((kind) => ({ kind, round })),
  )
    .flat()
    .filter(({ kind }) => workload.only === undefined || workload.only === (baselines.has(kind) ? 'tsetcd' : kind))
    .values();
  const takeTurns = async () => {
    for (const { kind, round } of turns) runs[kind][round] = await measure(name, workload, kind);
  };
  await Promise.all(Array.from({ length: workload.mostlyWaits ? Number(flags.jobs) : 1 }, takeTurns));
  results[name] = runs;
  if (flags.json !== undefined) writeFileSync(flags.json, JSON.stringify(results, undefined, 1));
  console.log(`\n${name}`);
  for (const field of new Set(kinds.flatMap((k) => runs[k].flatMap((r) => Object.keys(r))))) {
    const valuesOf = (kind) => (runs[kind] ?? []).map((metrics) => metrics[field]);
    // Compute one ratio per round. A ratio of medians could mix rounds in which the machine's speed differed.
    const ratiosTo = (kind) => valuesOf('tsetcd').map((value, round) => value / valuesOf(kind)[round]);
    const cells = [
      ...kinds.flatMap((kind) => formatCell(kind, valuesOf(kind))),
      ...formatCell('ratio', ratiosTo('etcd')),
      ...[...baselines.keys()].flatMap((kind) => formatCell(`to ${kind}`, ratiosTo(kind))),
    ];
    if (cells.length > 0) console.log(`  ${field.padEnd(30)} ${cells.join('   ')}`);
  }
}
if (Object.values(results).flatMap(Object.values).flat().length === 0) {
  console.error('nothing was measured: check the workload names (see test/bench/workloads.mjs), --kind and --rounds');
  process.exitCode = 1;
}
for (const { lines } of formatTables(results)) console.log(`\n${lines.join('\n')}`);
