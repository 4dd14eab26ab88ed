// Tests CLI edge cases: output files, help and completion, exit codes, and inputs that could make a command hang.
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  isCompiled,
  startSingleMember,
  launcher,
  program,
  run,
  scratch,
  type RunResult,
} from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';

describe('tsetcd CLI', { timeout: 60_000 }, () => {
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  const temp = scratch();
  const file = (name: string): string => join(temp.dir, name);

  beforeAll(async () => {
    member = await startSingleMember();
    expect((await tsetcd(['put', 'a', '1'])).code).toBe(0);
  });

  const tsetcd = (words: readonly string[]): Promise<RunResult> =>
    run(launcher, [program, ...words], {
      cwd: temp.dir,
      env: { ETCDCTL_ENDPOINTS: member.endpoint, NO_COLOR: '1' },
    });

  it('export and snapshot save write through pipes and symlinks without replacing them', async () => {
    writeFileSync(file('real'), 'before');
    symlinkSync('real', file('link'));
    expect((await tsetcd(['export', '-o', 'link'])).code).toBe(0);
    expect(lstatSync(file('link')).isSymbolicLink()).toBe(true);
    expect(readFileSync(file('real'), 'utf8')).toContain('{"end":true}');
    symlinkSync('yet-to-come', file('early'));
    expect((await tsetcd(['export', '-o', 'early'])).code).toBe(0);
    expect(readFileSync(file('yet-to-come'), 'utf8')).toContain('{"end":true}');
    expect(lstatSync(file('early')).isSymbolicLink()).toBe(true);
    spawnSync('mkfifo', [file('pipe')]);
    const reader = spawn('cat', [file('pipe')], { stdio: ['ignore', 'pipe', 'inherit'] });
    let text = '';
    reader.stdout.on('data', (d: Buffer) => (text += d.toString()));
    const read = new Promise((resolve) => reader.once('close', resolve));
    expect((await tsetcd(['export', '-o', 'pipe'])).code).toBe(0);
    await read;
    expect(text).toContain('{"end":true}');
    expect(lstatSync(file('pipe')).isFIFO()).toBe(true);
    mkdirSync(file('folder'));
    expect(await tsetcd(['export', '-o', 'folder'])).toMatchObject({
      code: 6,
      stderr: 'Error: open folder: is a directory\n',
    });
    expect(readdirSync(temp.dir).filter((name) => name.endsWith('.part'))).toEqual([]);
  });

  it.runIf(existsSync('/dev/full'))('reports a full disk in a one-line error', async () => {
    const save = await tsetcd(['snapshot', 'save', '/dev/full']);
    expect({ code: save.code, lines: save.stderr.split('\n').length }).toEqual({ code: 5, lines: 2 });
    expect(save.stderr).toContain('no space left');
    expect(lstatSync('/dev/full').isCharacterDevice()).toBe(true);
    const line = `"${launcher}" "${program}" get a > /dev/full`;
    const { code, stderr } = await run('sh', ['-c', line], { env: { ETCDCTL_ENDPOINTS: member.endpoint } });
    expect({ code, lines: stderr.split('\n').length }).toEqual({ code: 1, lines: 2 });
  });

  it('leaves no partial file when a write fails midway', async () => {
    await tsetcd(['put', 'large', 'x'.repeat(100_000)]);
    // A file size limit makes a write fail midway, as a full disk would.
    for (const [words, exit] of [
      [['snapshot', 'save', 'backup'], 5],
      [['export', '-o', 'backup'], 6],
    ] as const) {
      const line = `ulimit -f 64; exec "${launcher}" "${program}" ${words.join(' ')}`;
      const { code, stderr } = await run('bash', ['-c', line], {
        cwd: temp.dir,
        env: { ETCDCTL_ENDPOINTS: member.endpoint },
      });
      expect({ code, lines: stderr.split('\n').length, stderr }).toEqual({ code: exit, lines: 2, stderr });
      expect(readdirSync(temp.dir).filter((name) => name.startsWith('backup'))).toEqual([]);
    }
    const line = `ulimit -f 0; exec "${launcher}" "${program}" cert init --dir pki`;
    expect((await run('bash', ['-c', line], { cwd: temp.dir })).code).not.toBe(0);
    expect(readdirSync(file('pki'))).toEqual([]);
  });

  it('lease keep-alive -w json prints only JSON when the lease is revoked', async () => {
    const lease = (await tsetcd(['lease', 'grant', '1'])).stdout.split(' ')[1] ?? '';
    const revoked = (async (): Promise<void> => {
      await sleep(300);
      await tsetcd(['lease', 'revoke', lease]);
    })();
    const { stdout } = await tsetcd(['lease', 'keep-alive', lease, '-w', 'json']);
    await revoked;
    for (const line of stdout
      .trimEnd()
      .split('\n')
      .filter((l) => l !== ''))
      expect(() => JSON.parse(line) as unknown, line).not.toThrow();
  });

  it('make-mirror --rev keeps the key prefix, but strips it when invoked as etcdctl', async () => {
    const other = await startSingleMember();
    const etcdctl = file('etcdctl');
    symlinkSync(program, etcdctl);
    try {
      const { stdout } = await tsetcd(['put', 'p/new', '1', '-w', 'json']);
      const { revision } = (JSON.parse(stdout) as { header: { revision: number } }).header;
      for (const [tool, key] of [
        [program, 'p/new'],
        [etcdctl, 'new'],
      ] as const) {
        const mirror = spawn(launcher, [tool, 'make-mirror', '--prefix=p/', `--rev=${revision}`, other.endpoint], {
          env: { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint },
          stdio: 'ignore',
        });
        const get = ['get', '', '--prefix', '--keys-only', `--endpoints=${other.endpoint}`];
        const keys = await until(
          'the copy',
          async () =>
            (await run(launcher, [program, ...get], { env: { ETCDCTL_ENDPOINTS: undefined } })).stdout.trim() ||
            undefined,
        );
        mirror.kill('SIGKILL');
        expect(keys).toBe(key);
        await run(launcher, [program, 'del', '', '--prefix', '--range', `--endpoints=${other.endpoint}`], {
          env: { ETCDCTL_ENDPOINTS: undefined },
        });
      }
    } finally {
      await other.remove();
    }
  });

  it('history does not hang when --to-rev is a future revision', async () => {
    expect((await tsetcd(['history', 'a', '--to-rev=999999'])).stdout).toContain('version 1');
  });

  it('diff exits with status 1 for a difference and 2 for an error', async () => {
    expect((await tsetcd(['diff', 'a', 'b'])).code).toBe(1);
    expect((await tsetcd(['diff', 'a', '--rev=999999'])).code).toBe(2);
  });

  it('offers its commands in help, completion and "did you mean" suggestions', async () => {
    const { stdout } = await tsetcd(['--help']);
    expect(stdout).toMatch(/^ {2}server .*member/m);
    expect(stdout).toMatch(/^ {2}util /m);
    const versions = (await tsetcd(['version'])).stdout;
    for (const flag of ['--version', '-v'])
      expect((await tsetcd([flag])).stdout).toMatch(
        new RegExp(
          `^${versions}Release: tsetcd \\S+ \\(etcd \\S+\\)${isCompiled() ? ', compiled with Bun 1[.0-9]+' : ''}\n$`,
        ),
      );
    expect((await tsetcd(['help', 'server'])).stdout).toContain('--help');
    expect((await tsetcd(['__complete', 'ser'])).stdout).toContain('server\t');
    expect((await tsetcd(['__complete', 'server', '--data-d'])).stdout).toContain('--data-dir=\t');
    expect((await tsetcd(['__complete', 'util', 'snap'])).stdout).toContain('snapshot\t');
    expect((await tsetcd(['__complete', 'get', 'a', '-w', 'gr'])).stdout).toContain('grid\t');
    for (const [word, meant] of Object.entries({
      ls: 'get PREFIX',
      rm: 'del',
      status: 'endpoint status',
      health: 'endpoint health',
    }))
      expect((await tsetcd([word])).stderr, word).toContain(`Did you mean this?\n\t${meant}`);
    expect((await tsetcd(['serve'])).stderr).toContain('start a member with `tsetcd server');
    expect((await tsetcd(['lease', 'grant', '2m'])).stdout).toContain('TTL(120s)');
    const held = [
      'lock',
      'l',
      '--ttl',
      '2m',
      '--',
      'sh',
      '-c',
      'echo ${ETCD_LOCK_KEY#l/}; "$0" "$1" lease timetolive ${ETCD_LOCK_KEY#l/}',
    ];
    expect((await tsetcd([...held, launcher, program])).stdout).toContain('granted with TTL(120s)');
  });

  it('completes words that contain = or : in bash', async () => {
    await tsetcd(['put', 'ns:blue', '1']);
    await tsetcd(['put', 'ns:bi', '1']);
    const script = (await tsetcd(['completion', 'bash'])).stdout;
    const complete = async (line: string, words: readonly string[]): Promise<string[]> => {
      const quoted = [program, ...words].map((w) => `'${w}'`).join(' ');
      const text = `${script}\nCOMP_LINE='${program} ${line}'; COMP_WORDS=(${quoted}); COMP_CWORD=${words.length}; _tsetcd 2>/dev/null; printf '%s\\n' "\${COMPREPLY[@]}"`;
      const { stdout } = await run('bash', ['-c', text], { env: { ETCDCTL_ENDPOINTS: undefined } });
      return stdout.trimEnd().split('\n');
    };
    const [host = '', port = ''] = member.endpoint.split(':');
    const flag = ['--endpoints', '=', host, ':', port];
    expect(await complete(`--endpoints=${member.endpoint} get ns:bl`, [...flag, 'get', 'ns', ':', 'bl'])).toEqual([
      'blue',
    ]);
    expect(await complete(`--endpoints=${member.endpoint} sna`, [...flag, 'sna'])).toEqual(['snapshot']);
    expect(await complete('get --consistency=', ['get', '--consistency', '='])).toEqual(['l', 's']);
  });

  it('make-mirror refuses to mirror a cluster onto itself', async () => {
    const { code, stderr } = await tsetcd(['make-mirror', member.endpoint]);
    expect({ code, says: stderr.includes('same cluster') }).toEqual({ code: 128, says: true });
  });

  it('prints non-UTF-8 keys unchanged, but rejects such user and role names', () => {
    const env = { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint };
    const line = `k=$(printf 'b\\377'); "$0" "$1" role add r >/dev/null && "$0" "$1" role grant-permission r read "$k" >/dev/null && "$0" "$1" role get r`;
    const { stdout } = spawnSync('bash', ['-c', line, launcher, program], { env });
    expect(stdout.includes(Buffer.from([0x62, 0xff]))).toBe(true);
    // User and role names must be UTF-8, because other bytes would be altered on the way to the server.
    for (const words of ['role add "$k"', 'user add "$k" --no-password', 'user add "u:$k"']) {
      const { status, stderr } = spawnSync(
        'bash',
        ['-c', `k=$(printf 'b\\377'); "$0" "$1" ${words}`, launcher, program],
        { env },
      );
      expect({ status, stderr: String(stderr) }).toEqual({
        status: 1,
        stderr:
          'Error: rpc error: code = Internal desc = grpc: error while marshaling: string field contains invalid UTF-8\n',
      });
    }
  });
});
