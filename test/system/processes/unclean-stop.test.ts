// Tests which stops a member's next start, and `doctor`, report as unclean.
import { copyFileSync, existsSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { launcher, MemberProcess, program, run, startSingleMember } from '../../support/member.ts';

const event = '"event":"uncleanStop"';
const markerPath = ({ options }: MemberProcess): string => join(options.dataDir, 'member/snap/db.tmp.running');
const doctor = async ({ url }: MemberProcess): Promise<string> =>
  (await run(launcher, [program, 'doctor', `--endpoints=${url}`])).stdout;

async function failToStart({ options }: MemberProcess): Promise<void> {
  const taken = createServer();
  await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
  const args = [`--listen-metrics-urls=http://127.0.0.1:${(taken.address() as AddressInfo).port}`];
  await expect(new MemberProcess({ ...options, args }).start()).rejects.toThrow(/in use/);
  taken.close();
}

it('a member reports an unclean stop after SIGKILL, but not after a graceful shutdown or a failed start', async () => {
  const member = await startSingleMember();
  expect(await doctor(member)).not.toContain('unclean');
  expect(member.log).not.toContain(event);

  await member.stop('SIGKILL');
  await failToStart(member);
  await member.start();
  expect(await doctor(member)).toMatch(/^note +default started .* ago after an unclean stop/m);
  expect(member.log).toContain(event);

  await member.stop();
  expect(existsSync(markerPath(member))).toBe(false);
  await failToStart(member);
  await member.start();
  expect(await doctor(member)).not.toContain('unclean');
  await member.remove();
});

it('a member with a stored version 1 `running` marker reports an unclean stop', async () => {
  const member = await startSingleMember();
  await member.stop();
  copyFileSync(new URL('../../data/stores/running-1', import.meta.url), markerPath(member));
  await member.start();
  expect(await doctor(member)).toContain('after an unclean stop');
  await member.remove();
});
