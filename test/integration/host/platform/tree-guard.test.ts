// Tests the guard's deadline while the program that kills the tree is slow to start.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { sendSignal } from '../../../../src/host/platform/process-table.ts';
import { TreeGuard } from '../../../../src/host/platform/tree-guard.ts';
import { scratch } from '../../../support/scratch.ts';
import { until } from '../../../support/wait.mjs';

const stateOf = (pid: number): string | undefined => /\) (\S) /.exec(readFileSync(`/proc/${pid}/stat`, 'utf8'))?.[1];

async function guardTree() {
  const { dir } = scratch();
  const [runtime, go] = [join(dir, 'runtime'), join(dir, 'go')];
  const wait = `until [ -e ${go} ] || [ $((i += 1)) -gt 1200 ]; do sleep 0.05; done`;
  writeFileSync(runtime, `#!/bin/sh\n${wait}; exit 1`, { mode: 0o755 });
  const child = spawn('sh', ['-c', 'sleep 100 & echo $!; wait'], { detached: true });
  const root = child.pid!;
  const { execPath } = process;
  process.execPath = runtime;
  const guard = new TreeGuard();
  process.execPath = execPath;
  onTestFinished(() => {
    sendSignal(-root, 'SIGKILL');
    return guard.cancel();
  });
  const tree = { root, session: root, marker: undefined, known: {} };
  return {
    child,
    guard,
    grandchild: Number(String(await once(child.stdout, 'data'))),
    expireIn: (ms: number) => guard.update({ target: root, tree, deadlineMs: performance.now() + ms }),
    startRuntime: () => writeFileSync(go, ''),
  };
}

describe.skipIf(process.platform !== 'linux')('TreeGuard', () => {
  it('stops the processes at the deadline by itself, and kills them even if the program fails', async () => {
    const { child, grandchild, expireIn, startRuntime } = await guardTree();
    // Each timer is dismissed while it is still starting.
    for (let i = 0; i < 50; i++) expireIn(100_000 + i);
    expireIn(0);
    await until('both to be stopped', () => [child.pid!, grandchild].every((pid) => stateOf(pid) === 'T'));
    startRuntime();
    // The grandchild holds the output open too.
    expect(await once(child, 'close')).toEqual([null, 'SIGKILL']);
  });

  it('leaves the processes alone once it is cancelled', async () => {
    const { child, guard, expireIn, startRuntime } = await guardTree();
    startRuntime();
    expireIn(100_000);
    await guard.cancel();
    child.kill('SIGTERM');
    expect(await once(child, 'exit')).toEqual([null, 'SIGTERM']);
  });
});
