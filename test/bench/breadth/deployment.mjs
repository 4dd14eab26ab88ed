// The `deployment` rows of `breadth`: the time of an `apply` that changes 4,000 keys, and a light client's p99 beside it.
// This checkout's command runs against tsetcd and etcd, and each baseline's against its own member.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { LightClient } from '../light-client.mjs';
import { median } from '../loads.mjs';
import { Cluster, commandFor } from '../members.mjs';

const keys = 4000;
const rounds = 5;
const appliesPerRound = 3;
const lightEveryMs = 10;

/** Gives every key a new value, and returns the time in ms. */
async function timeApply(target) {
  const { cluster, program } = target;
  const file = join(cluster.dir, 'settings.json');
  const value = `release-${++target.release}`.padEnd(100, '.');
  const pairs = Array.from({ length: keys }, (_, i) => [`shop/service-${i % 40}/setting-${i}`, value]);
  writeFileSync(file, JSON.stringify(Object.fromEntries(pairs)));
  const [command, ...words] = [...commandFor(program), ...cluster.toolFlags, 'apply', '-f', file, '--prune=shop/'];
  const startMs = performance.now();
  await promisify(execFile)(command, words, { env: { ...process.env, HOME: cluster.dir } });
  return performance.now() - startMs;
}

async function measureRound(target) {
  const light = new LightClient(target.cluster.endpoints);
  await light.start(lightEveryMs);
  const times = [];
  try {
    for (let i = 0; i < appliesPerRound; i++) times.push(await timeApply(target));
  } finally {
    target.rounds.push({ applyMs: median(times), p99Ms: (await light.stop()).p99Ms });
  }
}

/** @param baselines  the programs of other builds, by name */
export async function measureDeployment(dir, baselines) {
  const targets = [
    { name: 'tsetcd', kind: 'tsetcd' },
    { name: 'etcd', kind: 'etcd' },
    ...[...baselines].map(([name, program]) => ({ name, kind: 'tsetcd', program: resolve(program) })),
  ].map(({ name, kind, program }) => ({
    name,
    program,
    cluster: new Cluster(kind, { dir, program }),
    release: 0,
    rounds: [],
  }));
  try {
    for (const target of targets) {
      await target.cluster.start();
      await measureRound(target);
      // That round has created the keys, and warmed the member up.
      target.rounds.length = 0;
    }
    for (let round = 0; round < rounds; round++)
      for (const target of round % 2 === 0 ? targets : targets.toReversed()) await measureRound(target);
  } finally {
    await Promise.all(targets.map(({ cluster }) => cluster.remove()));
  }
  return targets.map(({ name, rounds: measured }) => {
    const [times, p99s] = [measured.map(({ applyMs }) => applyMs), measured.map(({ p99Ms }) => p99Ms)];
    return {
      name: `deployment: ${name}`,
      applyMs: median(times),
      applyMsMin: Math.min(...times),
      applyMsMax: Math.max(...times),
      p99Ms: median(p99s),
      p99MsMin: Math.min(...p99s),
      p99MsMax: Math.max(...p99s),
    };
  });
}
