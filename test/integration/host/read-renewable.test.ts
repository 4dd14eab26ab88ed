import { execFileSync, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readRenewableFile } from '../../../src/host/platform/read-renewable.ts';
import { scratch } from '../../support/scratch.ts';
import { until } from '../../support/wait.mjs';

const { dir } = scratch();

it('readRenewableFile reads a regular file each time', () => {
  const path = join(dir, 'file');
  for (const text of ['first', 'renewed']) {
    writeFileSync(path, text);
    expect(String(readRenewableFile(path))).toBe(text);
  }
});

it.runIf(process.platform === 'linux')(
  "readRenewableFile keeps a pipe's content until a writer offers another",
  async () => {
    const path = join(dir, 'pipe');
    execFileSync('mkfifo', [path]);
    const offer = (text: string) => spawn('sh', ['-c', `printf ${text} >"$0"`, path], { stdio: 'ignore' });
    const read = (): string => String(readRenewableFile(path));
    offer('first');
    expect([read(), read()]).toEqual(['first', 'first']);
    offer('renewed');
    await until(() => read() === 'renewed');
    expect(read()).toBe('renewed');
  },
);
