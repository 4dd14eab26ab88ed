// Tests that a command that writes a file to stdout does not mix its status messages into that file.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { command, scratch, startSingleMember } from '../../support/member.ts';

const { dir } = scratch();
let env: NodeJS.ProcessEnv;
/** Runs a shell script in which `"$@"` expands to the tsetcd command. */
const shell = (script: string) => spawnSync('sh', ['-c', script, 'sh', ...command], { cwd: dir, env, timeout: 30_000 });

const isSnapshot = (bytes: Buffer): boolean =>
  createHash('sha256').update(bytes.subarray(0, -32)).digest().equals(bytes.subarray(-32));
const isExport = (bytes: Buffer): boolean => /^{"export".*\n{"key":"a".*\n{"end":true}\n$/.test(String(bytes));

describe.skipIf(process.platform !== 'linux')('a file on standard output', () => {
  beforeAll(async () => {
    env = { PATH: process.env['PATH'], HOME: dir, ETCDCTL_ENDPOINTS: (await startSingleMember()).endpoint };
    expect(shell('"$@" put a 1 && "$@" backup run --to backups').status).toBe(0);
  });

  describe.each([
    ['snapshot save', isSnapshot],
    ['backup fetch --from backups -w json', isSnapshot],
    ['export -w json -o', isExport],
  ])('from `%s`', (line, isIntact) => {
    it.each(['/dev/stdout | cat', '/dev/fd/3 3>&1 2>&1 | cat', '/proc/self/fd/1', '/dev/stdout >file 2>&1; cat file'])(
      'is intact with %s',
      (target) => expect(isIntact(shell(`"$@" ${line} ${target}`).stdout)).toBe(true),
    );
  });

  it.each([
    ['snapshot save /dev/stdout', isSnapshot],
    ['export', isExport],
    ["render 'a*' --template-file /dev/null", (bytes: Buffer) => bytes.length === 0],
  ])('from `%s` has no password prompt', (line, isIntact) => {
    const { stdout, stderr } = shell(`echo secret | "$@" --user root ${line} | cat`);
    expect(String(stderr)).toContain('Password');
    expect(isIntact(stdout)).toBe(true);
  });

  it('is appended to a redirected file, which only its owner can then read', () => {
    expect(String(shell('echo first >all; "$@" export -o /dev/stdout >>all; cat all').stdout)).toMatch(
      /^first\n{"export"/,
    );
    expect(statSync(join(dir, 'all')).mode & 0o777).toBe(0o600);
  });

  it('does not hide an error', () => {
    expect(String(shell('"$@" export --rev 99 -o /dev/stdout 2>&1').stdout)).toContain('future revision');
  });
});
