// Tests that the standalone executable in TSETCD_PROGRAM and this checkout's Node build can share data directories,
// backups and clusters.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ProcessCluster } from '../../support/cluster.ts';
import {
  command,
  isExecutable,
  referenceProgram,
  repoRoot,
  run,
  scratch,
  startSingleMember,
} from '../../support/member.ts';

const nodeBuild = [process.execPath, join(repoRoot, 'bin/tsetcd')];

async function tsetcd([file, ...first]: readonly string[], args: readonly string[], stdin = ''): Promise<string> {
  const { code, stdout, stderr } = await run(file, [...first, ...args], { stdin });
  expect(code, stderr).toBe(0);
  return stdout;
}

describe.runIf(isExecutable).each([
  { name: 'the Node build, after the executable,', writer: command, reader: nodeBuild },
  { name: 'the executable, after the Node build,', writer: nodeBuild, reader: command },
])('$name', ({ writer, reader }) => {
  // The value is large enough to span more than one chunk of an encrypted backup file.
  const value = randomBytes(100_000).toString('hex');

  async function startWriter() {
    const member = await startSingleMember({ command: [...writer, 'server'] });
    await tsetcd(writer, ['put', 'key', `--endpoints=${member.endpoint}`], value);
    return member;
  }

  async function readValue(dataDir: string): Promise<string> {
    const member = await startSingleMember({ command: [...reader, 'server'], dataDir });
    return tsetcd(reader, ['get', 'key', '--raw', `--endpoints=${member.endpoint}`]).finally(member.remove);
  }

  it.each(['SIGTERM', 'SIGKILL'] as const)(
    'cannot open a data directory in use, and opens it after %s',
    async (signal) => {
      const member = await startWriter();
      await expect(readValue(member.options.dataDir)).rejects.toThrow('is in use by another process');
      await member.stop(signal);
      expect(await readValue(member.options.dataDir)).toBe(value);
    },
  );

  it.each(['--passphrase-file', '--encryption-key-file'])(
    'restores a backup that was encrypted with %s',
    async (flag) => {
      const { dir } = scratch();
      writeFileSync(`${dir}/secret`, randomBytes(32).toString('hex'), { mode: 0o600 });
      const secret = `${flag}=${dir}/secret`;
      const member = await startWriter();
      await tsetcd(writer, ['backup', 'run', `--to=${dir}/backups`, secret, `--endpoints=${member.endpoint}`]);
      await member.remove();
      await tsetcd(reader, ['backup', 'restore', `--from=${dir}/backups`, secret, `--data-dir=${dir}/restored`]);
      expect(await readValue(`${dir}/restored`)).toBe(value);
    },
  );
});

it.runIf(isExecutable && referenceProgram('etcd') !== undefined)(
  'the executable, the Node build and etcd form a cluster in which each leads, and each catches up after a crash',
  { timeout: 180_000 },
  async () => {
    const cluster = await ProcessCluster.start({
      kinds: ['tsetcd', 'tsetcd', 'etcd'],
      commands: { 1: [...nodeBuild, 'server'] },
      args: ['--snapshot-count=20', '--snapshot-catchup-entries=5'],
    });
    let count = 0;
    for (const leader of cluster.members)
      for (const follower of cluster.members.filter((member) => member !== leader)) {
        await cluster.moveLeader(leader);
        await follower.stop('SIGKILL');
        for (let i = 0; i < 120; i++) await cluster.client(leader).put(`key/${count++}`, 'value');
        await follower.start();
        await cluster.converged();
        expect(await cluster.client(follower).get('key/', { prefix: true, countOnly: true })).toMatchObject({ count });
      }
  },
);
