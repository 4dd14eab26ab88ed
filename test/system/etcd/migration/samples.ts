/** The data directories of a history, and what etcd's own upgrade makes of them. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repoRoot, scratch } from '../../../support/member.ts';
import { AgedCluster, type Json } from './aged-cluster.ts';
import { type History, histories, upgradeToNewest } from './histories.ts';
import { observe } from './observe.ts';

const storedDir = join(repoRoot, 'test/data/etcd-directories');

export interface Sample extends Pick<History, 'names'> {
  readonly expected: Json;
  /** A stopped cluster with a copy of the directories. */
  unpack(): AgedCluster;
}

export function readSample(name: string, dir = storedDir): Sample {
  return {
    names: (histories[name] as History).names,
    get expected() {
      return JSON.parse(readFileSync(join(dir, `${name}.json`), 'utf8')) as Json;
    },
    unpack() {
      const cluster = new AgedCluster();
      execFileSync('tar', ['-xzf', join(dir, `${name}.tar.gz`), '--no-same-owner', '-C', cluster.dir]);
      return cluster;
    },
  };
}

/** Makes a sample afresh. `TSETCD_RECORD=1` replaces the stored one. */
export async function makeSample(name: string): Promise<Sample> {
  const dir = process.env['TSETCD_RECORD'] === '1' ? storedDir : scratch().dir;
  const history = histories[name] as History;
  const cluster = new AgedCluster();
  await history.live(cluster);
  await cluster.stop();
  for (const member of history.names) trimWal(join(cluster.dir, member, 'member/wal'));
  const owner = ['--owner=0', '--group=0', '--numeric-owner'];
  execFileSync('tar', ['-czf', join(dir, `${name}.tar.gz`), ...owner, '-C', cluster.dir, ...history.names]);

  const sample = readSample(name, dir);
  const copy = sample.unpack();
  await upgradeToNewest(copy, history);
  writeFileSync(join(dir, `${name}.json`), `${JSON.stringify(await observe(copy, 'a'))}\n`);
  await copy.stop();
  return sample;
}

/** Removes the 64 MB of zeros that etcd preallocates. */
function trimWal(dir: string): void {
  for (const name of readdirSync(dir)) {
    const path = join(dir, name);
    if (name.endsWith('.tmp')) rmSync(path);
    else truncateSync(path, (Math.floor(readFileSync(path).findLastIndex((byte) => byte !== 0) / 4096) + 2) * 4096);
  }
}
