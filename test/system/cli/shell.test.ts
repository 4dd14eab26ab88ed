// Tests `tsetcd shell`: Ctrl-C handling, and that every command uses the cluster and flags that the shell started with.
// @module-tag long
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { httpGet, startSingleMember, launcher, program, run, scratch, type RunResult } from '../../support/member.ts';
import { Terminal } from '../../support/terminal.ts';
import { readdirSync, readlinkSync } from 'node:fs';
import { until } from '../../support/wait.mjs';

type Member = Awaited<ReturnType<typeof startSingleMember>>;

describe('`tsetcd shell`', { timeout: 120_000 }, () => {
  let told: Member;
  let other: Member;
  const temp = scratch();

  beforeAll(async () => {
    [told, other] = await Promise.all([startSingleMember(), startSingleMember()]);
  });

  const shell = (flags: readonly string[], lines: readonly string[]): Promise<RunResult> =>
    run(launcher, [program, ...flags, 'shell'], {
      stdin: lines.map((l) => `${l}\n`).join(''),
      cwd: temp.dir,
      env: { NO_COLOR: '1', TSETCD_CONFIRM: undefined, ETCDCTL_ENDPOINTS: undefined },
    });

  it.each(['endpoint status', 'endpoint health', 'endpoint hashkv', 'defrag'])(
    "runs `%s` against the shell's --endpoints",
    async (line) => {
      const { code, stdout, stderr } = await shell(['--endpoints', told.endpoint], [line]);
      expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
      expect(stdout).toContain(told.endpoint);
      expect(stdout).not.toContain('127.0.0.1:2379');
    },
  );

  it('survives Ctrl-C in put and del, and reads several values from the terminal', async () => {
    const terminal = new Terminal([launcher, program, '--endpoints', told.endpoint, 'shell']);
    onTestFinished(() => terminal.end());
    for (const [line, prompt, keys, result] of [
      ['put typed', 'Ctrl-C cancels', '\x03', 'canceled'],
      ['put typed', 'Ctrl-C cancels', 'one\n\x04', 'OK'],
      ['put typed', 'Ctrl-C cancels', 'two\n\x04', 'OK'],
      ['del typed --confirm', '[y/N]', '\x03', 'canceled'],
    ] as const) {
      await terminal.waitForOutput('tsetcd> ');
      terminal.type(`${line}\r`);
      await terminal.waitForOutput(prompt);
      terminal.type(keys);
      await terminal.waitForOutput(result);
    }
    expect((await shell(['--endpoints', told.endpoint], ['get typed --raw'])).stdout).toBe('two\n');
  });

  it('runs the next line after Ctrl-C at a prompt, also once a child process has used the terminal', async () => {
    const terminal = new Terminal([launcher, program, '--endpoints', told.endpoint, 'shell']);
    onTestFinished(() => terminal.end());
    for (const [line, interruptAt] of [
      ['exec none/ --min-keys 0 -- true'],
      ['put typed', 'Ctrl-C cancels'],
      ['user add somebody', 'Password of somebody'],
      ['get typed --user somebody', 'Password:'],
      ['put next line'],
    ]) {
      await terminal.waitForOutput('tsetcd> ');
      terminal.type(`${line}\r`);
      await terminal.waitForOutput(interruptAt ?? '\n');
      if (interruptAt !== undefined) terminal.type('\x03');
    }
    await terminal.waitForOutput('OK');
  });

  it(
    'leaves no connection, watch or lease behind, even if commands are interrupted',
    { timeout: 600_000 },
    async () => {
      const output = async (line: string): Promise<string> =>
        (await shell(['--endpoints', told.endpoint], [line])).stdout;
      const lease = (await output('lease grant 3600')).split(' ')[1];
      const member = (await output('member list')).split(',')[0];
      const terminal = new Terminal(
        ['sh', '-c', 'echo $$; exec "$@"', 'sh', launcher, program, '--endpoints', told.endpoint, 'shell'],
        { cwd: temp.dir },
      );
      onTestFinished(() => terminal.end());
      const gauge = async (name: string): Promise<number> => {
        const { body } = await httpGet(`http://${told.endpoint.replace('http://', '')}/metrics`);
        return Number(new RegExp(`^etcd_debugging_mvcc_${name}_total (.*)`, 'm').exec(body)?.[1]);
      };
      /**
       * The lines to type. If an entry has a second element, Ctrl-C is pressed when that output appears ('watching':
       * when a watch is open).
       */
      const lines = [
        ['put mixed/a 1'],
        [`move-leader ${member}`],
        ['top --once --interval 500ms'],
        ['lock job --ttl 600 true'],
        ['lock job --on-lost stop -- true'],
        ['endpoint status'],
        ['history mixed/a'],
        [`get mixed/a --endpoints ${other.endpoint}`],
        ['watch mixed/a', 'watching'],
        ['wait absent', 'watching'],
        ['top --once --interval 1h', 'watching'],
        [`make-mirror ${other.endpoint} --prefix mixed/`, 'watching'],
        [`lease keep-alive ${lease}`, 'keepalived'],
        ['lock job --ttl 600', 'job/'],
        ['elect vote me', 'vote/'],
        ['del mixed/ --prefix --confirm', '[y/N]'],
        ['txn', 'if> '],
      ];
      await terminal.waitForOutput('tsetcd> ');
      for (let i = 0; i < (process.env['TSETCD_FULL'] === '1' ? 1000 : lines.length); i++) {
        const [line, interruptAt] = lines[i % lines.length] ?? [];
        terminal.type(`${line}\r`);
        await terminal.waitForOutput('\n');
        if (interruptAt === 'watching') await until(`${line} to watch`, async () => (await gauge('watcher')) > 0);
        else if (interruptAt !== undefined) await terminal.waitForOutput(interruptAt);
        if (interruptAt !== undefined) terminal.type('\x03');
        await terminal.waitForOutput('tsetcd> ');
        await until(`the watches of ${line} to end`, async () => (await gauge('watch_stream')) === 0);
      }
      const files = `/proc/${parseInt(terminal.text)}/fd`;
      expect(readdirSync(files).filter((fd) => readlinkSync(`${files}/${fd}`).startsWith('socket:'))).toHaveLength(1);
      expect(await output('lease list')).toBe(`found 1 leases\n${lease}\n`);
      expect(terminal.text).not.toMatch(/Error:(?!.*canceled)|expired|Warning/);
    },
  );

  it('names the context in its prompt, and follows `context use`', async () => {
    const env = { XDG_CONFIG_HOME: temp.dir, XDG_CACHE_HOME: temp.dir };
    for (const [name, { endpoint }] of Object.entries({ told, other }))
      await run(launcher, [program, 'context', 'add', name, '--endpoints', endpoint], { env });
    const terminal = new Terminal([launcher, program, '--context=told', 'shell'], { env });
    onTestFinished(() => terminal.end());
    await terminal.waitForOutput('tsetcd (told)> ');
    terminal.type('context use other\r');
    await terminal.waitForOutput('tsetcd (other)> ');
    terminal.type('put switched 1\rcontext show\r');
    await terminal.waitForOutput(`${other.endpoint} (from context other)`);
    expect((await shell(['--endpoints', other.endpoint], ['get switched'])).stdout).toBe('switched\n1\n');
    const pinned = await run(launcher, [program, '--endpoints', told.endpoint, 'shell'], {
      env,
      stdin: 'context use other\nput switched 1\n',
    });
    expect(pinned).toMatchObject({ code: 128, stdout: '' });
  });

  it('passes its global flags to each command, which can override them', async () => {
    const lines = [
      'put who told',
      `put who other --endpoints=${other.endpoint} -w simple`,
      'get who',
      `get who --endpoints=${other.endpoint}`,
    ];
    const { code, stdout, stderr } = await shell(['--endpoints', told.endpoint, '-w', 'json'], lines);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    const [first, second, ...reads] = stdout.trimEnd().split('\n');
    expect(JSON.parse(first ?? '')).toHaveProperty('header');
    expect(second).toBe('OK');
    const values = reads.map((l) => (JSON.parse(l) as { kvs: { value: string }[] }).kvs[0]?.value);
    expect(values).toEqual(['told', 'other'].map((v) => Buffer.from(v).toString('base64')));
    const late = await shell(['--endpoints', told.endpoint, '--command-timeout=1ns'], ['get who']);
    expect(late.code).toBe(1);
  });
});
