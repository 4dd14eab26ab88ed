// Tests the rules by which the function of `shell --bash` behaves as the program does. Since a slow call has the right
// result too, the tests count connections.
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { command, repoRoot, run } from '../../support/member.ts';
import { Terminal } from '../../support/terminal.ts';
import { until } from '../../support/wait.mjs';
import {
  addContext,
  BashSession,
  defineProgram,
  countConnections,
  defineFunction,
  hasEnded,
  startRelayedMember,
  tsetcd,
} from './bash-session.ts';

const lacks = (program: string): boolean => spawnSync(program, ['--version']).status !== 0;
const runProgram = (...args: string[]) => run(command[0]!, [...command.slice(1), ...args]);

function listOpenFiles(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`);
    } catch (error) {
      // An idle helper opens a file briefly, to look for its script.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}

async function startScript() {
  const started = await startRelayedMember();
  return { ...started, helper: await started.bash.define() };
}

/** Runs a line that leaves the store as it was, with the function and with the program. */
async function expectSame(bash: BashSession, line: string): Promise<void> {
  expect(await bash.run(line), line).toEqual(await bash.run(line.replace(/(?<![-\w])kv /g, `${tsetcd} `)));
}

describe('shell --bash', () => {
  it.each(['tsetcd', 'etcdctl', 'etcdutl', 'etcd', 'Kv', '1a', 'a-b', 'a;b', 'read', 'if', ''])(
    'refuses the name "%s"',
    async (name) => expect(await runProgram('shell', '--bash', name)).toMatchObject({ code: 128, stdout: '' }),
  );

  it('refuses a global flag, which the calls would not have', async () => {
    const result = await runProgram('--namespace=a/', 'shell', '--bash', 'kv');
    expect(result).toMatchObject({ code: 128, stdout: '', stderr: expect.stringContaining('ETCDCTL_NAMESPACE') });
  });

  it('prints the same code for both spellings of the flag', async () => {
    const { stdout } = await runProgram('shell', '--bash', 'my_kv2');
    expect(stdout).toContain('function my_kv2 {');
    expect(await runProgram('shell', '--bash=my_kv2')).toEqual({ code: 0, stdout, stderr: '' });
  });

  it.skipIf(lacks('shellcheck'))('has code that shellcheck accepts', async () => {
    const result = await run('shellcheck', [join(repoRoot, 'src/commands/tools/bash-function.bash')]);
    expect(result).toMatchObject({ code: 0, stdout: '' });
  });

  it("stops a script with the manual's line if it fails", async () => {
    const script = `${defineFunction.replace('kv', 'Kv')}; echo continued`;
    expect(await run('bash', ['--norc', '-c', script])).toMatchObject({ code: 1, stdout: '' });
  });
});

describe('a call', () => {
  it('refuses other commands, whether or not the helper is running', async () => {
    const { bash, helper } = await startScript();
    const expectRefusals = async (): Promise<void> => {
      for (const [line, name] of [['watch k'], ['lock --try k', 'lock'], ['diff'], ['lease keep-alive 1'], ['util']]) {
        const stderr = expect.stringContaining(`write \`tsetcd ${name ?? line.replace(/ \w$/, '')}\``);
        expect(await bash.run(`kv ${line}`)).toEqual({ status: 128, stdout: '', stderr });
      }
    };
    await expectRefusals();
    process.kill(helper, 'SIGKILL');
    await expectRefusals();
  });

  it('passes on every byte, and large values', async () => {
    const { bash, relay } = await startScript();
    const fast = async (): Promise<void> => {
      await bash.ok(
        String.raw`v=$' \n\\x41 %s \\c "$(touch ran)" \xff\x01 é\n\n'; kv put k "$v"; printf %s "$v" >want`,
      );
      await bash.ok('kv get k --raw | cmp - want && [[ ! -e ran ]]');
      await bash.ok(String.raw`printf 'a\0b' >want; kv put k --file want; kv get k --raw | cmp - want`);
      await bash.ok('head -c 1000000 /dev/urandom >want; kv put k --file want; kv put k --file want --prev-kv >got');
    };
    expect(await countConnections(relay, fast)).toBeLessThanOrEqual(1);
    await bash.ok(String.raw`{ printf 'OK\nk\n'; cat want; echo; } | cmp - got && kv get k --raw | cmp - want`);
    await expectSame(bash, 'kv get k --raw | head -c 1; echo "${PIPESTATUS[0]}"');
    await bash.ok('printf -v v %100000s; kv put k "$v"');
    expect((await bash.run('printf -v v %140000s; kv put k "$v"')).status).toBe(126);
    expect(await bash.ok('kv get k --raw | wc -c')).toBe('100000\n');
    await expectSame(bash, `(trap '' PIPE; kv get k --raw | true; echo "\${PIPESTATUS[0]}")`);
  });

  it('runs the program for input, help and files that only the caller has', async () => {
    const { bash } = await startScript();
    for (const line of [
      'echo piped | kv put k; kv get k',
      'kv put k --file <(echo substituted); kv get k',
      'echo redirected >f; kv put k --file /dev/stdin <f; kv get k',
      String.raw`kv txn <<<$'\nput k txn\n\n\n'; kv get k`,
      'kv del k --confirm',
      'kv get --help',
      'kv get k --bogus',
      'kv --version',
      'kv get k >&-',
    ])
      await expectSame(bash, line);
  });

  it('passes on the variables that the program would get, if a local one hides them', async () => {
    const { bash, admin } = await startScript();
    await bash.ok('ETCDCTL_NAMESPACE=exported/; kv put plain 1; export ETCDCTL_NAMESPACE');
    await bash.ok('f() { local ETCDCTL_NAMESPACE; kv put k 2; }; f');
    expect(await admin('get --prefix')).toBe('exported/k\n2\nplain\n1\n');
  });

  it("uses the caller's current variables, directory and contexts", async () => {
    const { bash, relay, admin } = await startScript();
    const fast = async (): Promise<void> => {
      await bash.ok('ETCDCTL_NAMESPACE=one/ kv put k 1; kv put plain 1');
      await bash.ok('mkdir sub; echo -n 2 >sub/f; echo 3 >f; (cd sub; kv put file --file f)');
      for (const name of ['a', 'b']) {
        await bash.ok(`${addContext(name, `--namespace ${name}/`)} && ${tsetcd} context use ${name}`);
        await bash.ok('(unset ETCDCTL_ENDPOINTS; kv put k 4)');
      }
    };
    expect(await countConnections(relay, fast)).toBeLessThanOrEqual(1);
    expect(await admin('get --prefix')).toBe('a/k\n4\nb/k\n4\nfile\n2\none/k\n1\nplain\n1\n');
    // Unlike in a line of `shell`, a flag does not override its variable.
    await expectSame(bash, 'kv get k --endpoints "$ETCDCTL_ENDPOINTS"');
    await expectSame(bash, 'HOME=$PWD/sub TSETCD_CONTEXT=a kv get k');
    await expectSame(bash, 'ETCDCTL_TYPO=1 kv get k 2>&1 | grep -o TYPO=1');
  });

  it('stays fast, and changes nothing, in a script with unusual settings', async () => {
    const { bash, relay } = await startRelayedMember();
    const script = `set -aeEuCfxT -o pipefail; shopt -s failglob nocasematch; readonly IFS=01 TMOUT=1
      trap 'echo error' ERR; ${defineFunction}
      printf() { echo shadowed; }
      kv put k v; echo "[$(kv get k --raw 2>&1)]"; v=$(kv get none --raw 2>&1) || echo "$? [$v]"
      trap 'kv get none --raw 2>/dev/null || echo "trap $?"' EXIT
      set +e; kv get none --raw 2>/dev/null; echo "$-"`;
    await bash.ok(`cat >script <<'END'\n${script}\nEND`);
    const expected = /^OK\n\[v\]\n1 \[Error: there is no such key\]\nerror\n\w*x\w*\ntrap 1\n$/;
    const runScript = async () => expect(await bash.ok('bash script')).toMatch(expected);
    expect(await countConnections(relay, runScript)).toBeLessThanOrEqual(1);
  });

  it.for(['bash --norc -i', 'zsh -f'])('runs the program in %s', async (shell, { skip }) => {
    skip(lacks(shell.split(' ')[0]));
    const { bash, relay } = await startRelayedMember();
    await bash.ok(`cat >script <<'END'\nset -u; ${defineFunction}; kv put k v; kv get none --raw; echo $?\nEND`);
    expect(await bash.ok(`${shell} script`)).toBe('OK\n1\n');
    expect(relay.connections).toBe(2);
  });

  it('runs the program in another bash, after export -f', async () => {
    const { bash } = await startScript();
    expect(await bash.ok(`export -f kv; bash -c 'kv put k v'`)).toBe('OK\n');
  });

  it("has the program's hints, escapes, tables and prompts on a terminal", async () => {
    const { bash, relay } = await startRelayedMember();
    const env = { ETCDCTL_ENDPOINTS: relay.endpoint, HOME: bash.dir };
    const show = async (definition: string, lines: string): Promise<string> => {
      const terminal = new Terminal(['bash', '--norc', '-c', `${definition}; ${lines}`], { env, columns: 40 });
      if (lines.includes('--confirm')) await terminal.waitForOutput('[y/N]').then(() => terminal.type('n\n'));
      await terminal.exit;
      return terminal.text;
    };
    const fast = String.raw`kv put a/k $'\e[31m${'x'.repeat(50)}'; kv get a/k; kv get a/; kv get a/k --rev 99; kv del none`;
    const expected = await show(defineProgram, fast);
    expect(expected).toContain('hint:');
    const showFast = async () => expect(await show(defineFunction, fast)).toBe(expected);
    expect(await countConnections(relay, showFast)).toBeLessThanOrEqual(1);
    const slow = 'kv get a/k -w grid; kv del a/k --confirm; kv get a/k --count-only';
    expect(await show(defineFunction, slow)).toBe(await show(defineProgram, slow));
  });
});

describe('the helper', () => {
  it("keeps none of the script's files, passwords or directories, and opens no port", async () => {
    const { bash } = await startRelayedMember();
    await bash.ok('exec 9>lock 200>other; flock 9; export ETCDCTL_PASSWORD=secret TSETCD_SUPERVISOR_1=kept');
    const countDescriptors = async () => Number(await bash.ok('ls /proc/$$/fd >list; wc -l <list'));
    const before = await countDescriptors();
    const helper = await bash.define();
    expect(await countDescriptors()).toBe(before + 1);
    await bash.ok('exec 9>&-; unset ETCDCTL_PASSWORD; flock -w 30 lock true && { kv get; (($? == 128)); }');
    const targets = listOpenFiles(helper);
    expect(targets.filter((target) => target.startsWith(bash.dir) || target.startsWith('socket:'))).toEqual([]);
    await until(() => readlinkSync(`/proc/${helper}/cwd`) === '/');
    const variables = readFileSync(`/proc/${helper}/environ`, 'latin1');
    expect(variables).not.toContain('secret');
    expect(variables).toContain('TSETCD_SUPERVISOR_1=kept');
    expect(variables).toContain('--disable-sigusr1');
  });

  it.each(['exit', 'kill -9 $$', 'sleep 100 & exit', 'exec sleep 100', 'exec bash -c "sleep 100; true"'])(
    'ends after `%s`',
    async (line) => {
      const bash = new BashSession({});
      const helper = await bash.define();
      expect(hasEnded(helper)).toBe(false);
      bash.child.stdin.write(`${line}\n`);
      await until(() => hasEnded(helper));
    },
  );

  it('ends when the function is defined again', async () => {
    const bash = new BashSession({});
    const [first, second] = [await bash.define(), await bash.define()];
    await until(() => hasEnded(first));
    expect(hasEnded(second)).toBe(false);
  });

  it('closes an idle connection', async () => {
    const { bash, relay, helper } = await startScript();
    await bash.ok('kv put k v');
    await until(() => relay.socketCount === 0);
    expect(hasEnded(helper)).toBe(false);
  });
});
