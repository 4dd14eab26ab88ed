// A shell's lines talk to the cluster that the shell was told, whatever command they are, with the flags that it was given.
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { startSingleMember, program, run, scratch, type RunResult } from '../../support/member.ts';
import { Terminal } from '../../support/terminal.ts';

type Member = Awaited<ReturnType<typeof startSingleMember>>;

describe('`tsetcd shell`', { timeout: 120_000 }, () => {
  let told: Member;
  let other: Member;
  const temp = scratch();

  beforeAll(async () => {
    [told, other] = await Promise.all([startSingleMember(), startSingleMember()]);
  });

  const shell = (flags: readonly string[], lines: readonly string[]): Promise<RunResult> =>
    run(process.execPath, [program, ...flags, 'shell'], {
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
    const terminal = new Terminal([process.execPath, program, '--endpoints', told.endpoint, 'shell']);
    onTestFinished(() => terminal.end());
    for (const [line, prompt, keys, result] of [
      ['put typed', 'Ctrl-C cancels', '\x03', 'canceled'],
      ['put typed', 'Ctrl-C cancels', 'one\n\x04', 'OK'],
      ['put typed', 'Ctrl-C cancels', 'two\n\x04', 'OK'],
      ['del t u', 'avoid the delay', '\x03', 'canceled'],
    ] as const) {
      await terminal.waitForOutput('tsetcd> ');
      terminal.type(`${line}\r`);
      await terminal.waitForOutput(prompt);
      terminal.type(keys);
      await terminal.waitForOutput(result);
    }
    expect((await shell(['--endpoints', told.endpoint], ['get typed --raw'])).stdout).toBe('two\n');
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
