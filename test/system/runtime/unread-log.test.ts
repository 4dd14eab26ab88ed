import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { command, scratch, startSingleMember } from '../../support/member.ts';
import { atTestEnd } from '../../support/teardown.ts';

it.runIf(spawnSync('unshare', ['--user', 'true']).status === 0)(
  'a member keeps serving while its log is a full pipe that it may not open again',
  async () => {
    const pipe = join(scratch().dir, 'log');
    execFileSync('mkfifo', [pipe]);
    // In a user namespace, even root obeys the pipe's mode.
    const member = await startSingleMember({
      command: ['sh', '-c', 'exec 2<>"$0"; chmod 0 "$0"; exec unshare --user "$@"', pipe, ...command, 'server'],
      args: ['--warning-unary-request-duration=1ns', '--warning-apply-duration=1ns'],
    });
    const client = connect({ endpoints: member.endpoint, requestTimeoutMs: 15_000 });
    atTestEnd(() => client.close());
    for (let i = 0; i < 300; i++) await client.put(String(i).padStart(1000, '0'), '');
    expect(await member.stop()).not.toMatchObject({ signal: 'SIGKILL' });
  },
);
