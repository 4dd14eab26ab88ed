// Tests `tsetcd top`: one-off output for scripts and pipes, and the live view on a terminal.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import {
  type MemberProcess,
  startSingleMember,
  launcher,
  program,
  type RunResult,
  referenceProgram,
  run,
} from '../../support/member.ts';
import { Relay } from '../../support/net/relay.ts';
import { Terminal } from '../../support/terminal.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

describe.each(kinds)('`tsetcd top` against %s', { timeout: 120_000 }, (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  let busy = true;
  let work: Promise<void>;

  beforeAll(async () => {
    member = await startSingleMember({ kind });
    client = connect(member.endpoint);
    await client.grantLease(600);
    work = (async () => {
      for (let i = 0; busy; i++) {
        await client.put('hot/\x1b[31mkey', 'x');
        await client.put(`jobs/${i % 100}/state`, 'x');
        await client.get('read');
      }
    })();
  });
  afterAll(async () => {
    busy = false;
    await work;
    client.close();
  });
  const top = (...words: readonly string[]): Promise<RunResult> =>
    run(launcher, [program, 'top', `--endpoints=${member.endpoint}`, '--interval=3s', ...words]);

  it('reports request rates, latencies and hot keys as JSON', async () => {
    const { code, stdout } = await top('-w=json');
    expect(code).toBe(0);
    const load = JSON.parse(stdout) as {
      leases: number;
      members: {
        role: string;
        requests: Record<string, number>;
        readMs: number;
        writeMs: number;
        syncMs: number;
        watchers: number;
      }[];
      changes: { keys: { name: string; changesPerSecond: number }[]; prefixes: { name: string }[] };
    };
    const [first] = load.members;
    expect([load.leases, first?.role, first?.watchers]).toEqual([1, 'leader', 1]);
    for (const n of [first?.requests['get'], first?.requests['put'], first?.readMs, first?.writeMs, first?.syncMs])
      expect(n).toBeGreaterThan(0);
    expect(first?.requests['txn']).toBe(0);
    expect(load.changes.keys[0]?.name).toBe('hot/\x1b[31mkey');
    expect(load.changes.prefixes.map((p) => p.name)).toEqual(['jobs/']);
  });

  it('prints one interval when piped, escapes key names and filters by --prefix', async () => {
    const { stdout } = await top();
    expect(stdout).toMatch(/^members: 1 {2}revision: \d+ {2}leases: 1\n\nmember +role +get\/s/);
    expect(stdout).toContain('"hot/\\x1b[31mkey"');
    expect(stdout).not.toContain('\x1b');
    const jobs = await top('--prefix=job*', '--once');
    expect(jobs.stdout).toContain('jobs/');
    expect(jobs.stdout).not.toContain('hot/');
  });

  it('shows a member that takes longer to answer than the interval', async () => {
    const relay = await Relay.start(member.endpoint);
    onTestFinished(() => relay.close());
    relay.delayResponses(550);
    const words = ['top', `--endpoints=${relay.endpoint}`, '--interval=500ms', '-w=json'];
    const { code, stdout, stderr } = await run(launcher, [program, ...words]);
    expect(code, stderr).toBe(0);
    expect(JSON.parse(stdout).members).toMatchObject([{ role: 'leader' }]);
  });

  it('pauses on p, quits on q and restores the terminal', async () => {
    const t = new Terminal([launcher, program, 'top', `--endpoints=${member.endpoint}`, '--interval=500ms']);
    try {
      await t.waitForOutput('\x1b[?1049h');
      await t.waitForOutput('hot/\\x1b[31mkey');
      await t.waitForOutput('every 0.5 s');
      t.type('p');
      await t.waitForOutput('paused');
      t.type('p');
      await t.waitForOutput('every 0.5 s');
      // Without job control, Ctrl-Z leaves the screen and returns at once.
      t.type('\x1a');
      await t.waitForOutput('\x1b[?1049l');
      await t.waitForOutput('\x1b[?1049h');
      t.type('q');
      await t.waitForOutput('\x1b[?1049l');
      expect(await t.exit).toBe(0);
      // `top` must overwrite the screen instead of clearing it, which would flicker.
      expect(t.text).not.toContain('\x1b[2J');
      // The terminal is only 100 characters wide, so the least important column is dropped.
      expect([t.text.includes('get/s'), t.text.includes('other/s')]).toEqual([true, false]);
    } finally {
      t.end();
    }
  });
});

it('`tsetcd top` reports when the user may read no keys', { timeout: 120_000 }, async () => {
  const member = await startSingleMember({ args: ['--bcrypt-cost=4'] });
  const client = connect(member.endpoint);
  try {
    for (const name of ['root', 'alice']) await client.call(rpc.Auth.userAdd, { name, password: 'x' });
    await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(rpc.Auth.authEnable, {});
    const { code, stdout } = await run(launcher, [
      ...[program, 'top', `--endpoints=${member.endpoint}`, '--interval=500ms', '--user=alice:x'],
    ]);
    expect([code, stdout]).toEqual([0, expect.stringContaining('changes cannot be watched: ')]);
  } finally {
    client.close();
    await member.remove();
  }
});
