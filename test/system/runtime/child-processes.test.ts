// What `lock` passes to its command and reports about it, where Node and Bun differ.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { command, isCompiled, run, scratch, startSingleMember } from '../../support/member.ts';

describe.runIf(process.platform === 'linux')('lock', () => {
  const { dir } = scratch();
  let endpoint: string;
  beforeAll(async () => void ({ endpoint } = await startSingleMember()));

  /** @param setting  an argument of env(1) */
  const lock = (setting: string, ...words: string[]) =>
    run('env', [setting, ...command, 'lock', 'name', `--endpoints=${endpoint}`, '--', ...words], { cwd: dir });

  it('reports the status if its caller ignores SIGCHLD', async () => {
    expect(await lock('--ignore-signal=CHLD', 'sh', '-c', 'sleep 0.2; exit 7')).toMatchObject({ code: 7 });
  });

  it('passes on an empty TZ, and adds none', async () => {
    expect(await lock('TZ=', 'printenv', 'TZ')).toMatchObject({ code: 0, stdout: '\n' });
    expect(await lock('--unset=TZ', 'printenv', 'TZ')).toMatchObject({ code: 1 });
  });

  it('reads an empty entry of PATH as the working directory', async () => {
    writeFileSync(join(dir, 'job'), '#!/bin/sh\nexit 7\n', { mode: 0o755 });
    expect(await lock('PATH=/usr/bin::/bin', 'job')).toMatchObject({ code: 7 });
  });

  it.runIf(isCompiled()).each([34, 64])('reports the real-time signal %i', async (signal) => {
    expect(await lock('--', 'sh', '-c', `kill -${signal} $$`)).toMatchObject({ code: 128 + signal });
  });
});
