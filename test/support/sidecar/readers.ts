/** Installs programs that read their configuration from etcd. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { repoRoot, run } from '../member.ts';

const tools = join(repoRoot, '.cache/service-discovery');

export const canInstallReaders = spawnSync('micromamba', ['--version']).status === 0;

/** Returns the paths of the programs. */
export async function installReaders(): Promise<Record<'traefik' | 'coredns', string>> {
  const paths = { traefik: join(tools, 'bin/traefik'), coredns: join(tools, 'bin/coredns') };
  if (Object.values(paths).every((path) => existsSync(path))) return paths;
  const args = ['create', '-qy', '-p', tools, '-c', 'conda-forge', 'traefik=3.7.1', 'coredns=1.8.4'];
  const { code, stderr } = await run('micromamba', args);
  if (code !== 0) throw new Error(`micromamba failed: ${stderr}`);
  return paths;
}
