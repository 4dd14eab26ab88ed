// A shell's lines talk to the cluster that the shell was told, whatever command they are, with the flags that it was given.
import { beforeAll, describe, expect, it } from 'vitest';
import { oneMember, program, run, scratch, type Ran } from '../../support/member.ts';

type Member = Awaited<ReturnType<typeof oneMember>>;

describe('the shell', { timeout: 120_000 }, () => {
  let told: Member;
  let other: Member;
  const place = scratch();

  beforeAll(async () => {
    [told, other] = await Promise.all([oneMember(), oneMember()]);
  });

  const shell = (flags: readonly string[], lines: readonly string[]): Promise<Ran> =>
    run(process.execPath, [program, ...flags, 'shell'], {
      stdin: lines.map((l) => `${l}\n`).join(''),
      cwd: place.dir,
      env: { NO_COLOR: '1', TSETCD_CONFIRM: undefined, ETCDCTL_ENDPOINTS: undefined },
    });

  it.each(['endpoint status', 'endpoint health', 'endpoint hashkv', 'defrag'])(
    '%s goes to its endpoints',
    async (line) => {
      const { code, stdout, stderr } = await shell(['--endpoints', told.endpoint], [line]);
      expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
      expect(stdout).toContain(told.endpoint);
      expect(stdout).not.toContain('127.0.0.1:2379');
    },
  );

  it('its lines take its other flags too, and may give their own', async () => {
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
