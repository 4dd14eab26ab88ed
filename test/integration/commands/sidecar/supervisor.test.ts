// One table over the commands that supervise a process, and what `lock` adds to it.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { Terminal } from '../../../support/terminal.ts';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect, type Client } from '../../../../src/client/index.ts';
import { atFileEnd } from '../../../support/teardown.ts';
import { command, freePorts, startSingleMember, type MemberProcess } from '../../../support/member.ts';
import { Workspace } from '../../../support/sidecar/workspace.ts';
import { until } from '../../../support/wait.mjs';

let member: MemberProcess;
let client: Client;
let work: Workspace;
beforeAll(async () => {
  member = await startSingleMember();
  client = connect(member.endpoint);
  atFileEnd(() => client.close());
});
beforeEach(async () => {
  work = new Workspace(member.endpoint);
  await until('the member', () => client.delete('a/', { prefix: true }).catch(() => undefined));
});
const hasKeys = (count: number): Promise<unknown> =>
  until(`${count} keys`, async () => (await client.list('a/')).length === count);

const asInit = ['--user', '--map-root-user', '--pid', '--kill-child'];
const canBeInit = spawnSync('unshare', [...asInit, 'true']).status === 0;

describe.each(['lock a --on-lost stop --stdin', 'register a h:1 --drain 0s', 'exec a/ --restart'])('%s', (line) => {
  const start = (script: string, killAfter = '1h') => work.tsetcd(`${line} --kill-after ${killAfter} -- sh -c`, script);
  const words = (script: string): string[] => [...command, ...line.split(' '), '--', 'sh', '-c', script];

  it.each([
    ['SIGTERM', 143],
    ['SIGHUP', 129],
    ['SIGQUIT', 131],
    ['SIGKILL', null],
  ] as const)('leaves no grandchild after %s', async (signal, status) => {
    const job = start(`ulimit -c 0; trap 'echo supervised' USR2; sleep 200 & echo ready; wait; wait`);
    await job.waitForOutput('ready');
    // A forwarded signal shows that the supervisor has finished starting the command.
    job.child.kill('SIGUSR2');
    await job.waitForOutput('supervised');
    expect(await job.stop(signal)).toBe(status);
  });

  it('kills descendants that ignore SIGTERM, even in their own session', async () => {
    const job = start(`setsid sh -c 'trap "" TERM; echo ready; sleep 200' & wait`, '100ms');
    await job.waitForOutput('ready');
    expect(await job.stop()).toBe(143);
  });

  it('passes on signals, input and the exit status, and cleans up', async () => {
    const job = start(`trap 'read status; exit $status' USR1; sleep 200 & echo ready; wait`);
    job.child.stdin.end('7\n');
    await job.waitForOutput('ready');
    expect(await job.stop('SIGUSR1')).toBe(7);
    await hasKeys(0);
  });

  it('reports a missing program', async () => {
    const job = work.tsetcd(`${line} -- no-such-program`);
    expect(await job.exit).toBe(1);
    expect(job.output()).toContain('executable file not found');
  });

  it('lets the command prompt on the terminal, and ends its orphans after Ctrl-C', async () => {
    const orphan = `(trap '' HUP; trap 'echo ended >orphan; exit' TERM; sleep 200 & echo ready; wait) &`;
    const terminal = new Terminal(words(`${orphan} read x </dev/tty; echo got $x; wait`), {
      env: work.env,
      cwd: work.dir,
    });
    await terminal.waitForOutput('ready');
    terminal.type('yes\n');
    await terminal.waitForOutput('got yes');
    terminal.type('\x03');
    expect(await terminal.exit).toBe(130);
    expect(work.read('orphan')).toBe('ended\n');
  });

  it('passes on SIGQUIT from another process while on a terminal', async () => {
    const script = `trap 'exit 9' QUIT; sleep 200 & kill -QUIT $PPID; wait`;
    expect(await new Terminal(words(script), { env: work.env, cwd: work.dir }).exit).toBe(9);
  });

  it.skipIf(!canBeInit)('lets the command shut down gracefully as PID 1', async () => {
    const job = work.start('unshare', ...asInit, ...words(`trap 'exit 9' TERM; echo ready; read x`));
    await job.waitForOutput('ready');
    const { pid } = job.child;
    process.kill(parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')), 'SIGTERM');
    expect(await job.exit).toBe(9);
  });
});

describe('lock', () => {
  const hold = (flags: string, script = '') =>
    work.tsetcd(`lock a ${flags} -- sh -c`, `${script} echo ready; exec sleep 200`);

  it('stops its command when the lease is revoked', async () => {
    const job = hold('--on-lost stop');
    await job.waitForOutput('ready');
    await client.revokeLease((await client.get('a/', { prefix: true })).kvs[0]!.lease);
    expect(await job.exit).toBe(75);
  });

  it('only warns with --on-lost warn', async () => {
    const job = hold('--on-lost warn');
    await job.waitForOutput('ready');
    await client.delete('a/', { prefix: true });
    await job.waitForOutput('was lost');
    expect(await job.stop()).toBe(143);
  });

  it('kills its command before the next holder starts, when cut off from the cluster', async () => {
    const [port] = await freePorts(1);
    const link = work.tsetcd(`gateway start --endpoints ${member.endpoint} --listen-addr 127.0.0.1:${port}`);
    await link.waitForOutput('ready to proxy');
    work.env['ETCDCTL_ENDPOINTS'] = `127.0.0.1:${port}`;
    const job = hold('--on-lost stop --ttl 4 --kill-after 1h', 'trap "" TERM; echo $$ >pid;');
    await job.waitForOutput('ready');
    work.env['ETCDCTL_ENDPOINTS'] = member.endpoint;
    const next = work.tsetcd('lock a -- sh -c', '! kill -0 $(cat pid)');
    link.child.kill('SIGSTOP');
    expect({ first: await job.exit, next: await next.exit }).toEqual({ first: 75, next: 0 });
    expect(job.output()).toContain('could not be renewed in time');
  });

  it('admits --limit holders, and never starts the command of a stopped waiter', async () => {
    const start = () => hold('--limit 2 --on-lost stop');
    const holders = [start(), start()];
    for (const holder of holders) await holder.waitForOutput('ready');
    const [stopped, next] = [start(), start()];
    await hasKeys(4);
    expect(await stopped.stop()).toBe(1);
    expect(stopped.output() + next.output()).not.toContain('ready');
    await holders[1]!.stop();
    await next.waitForOutput('ready');
  });
});
