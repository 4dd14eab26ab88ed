// Tests how commands such as `lock` and `elect` handle signals, and what they pass to the child command after `--`.
import { spawn, type ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Client } from '../../../src/client/index.ts';
import { startSingleMember, launcher, program, run, scratch } from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';

describe('CLI signal and child process handling', { timeout: 60_000 }, () => {
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  let client: Client;
  const temp = scratch();

  beforeAll(async () => {
    member = await startSingleMember();
    client = connect(member.endpoint);
  });
  afterAll(() => client.close());

  interface Started {
    readonly child: ChildProcess;
    out: string;
    readonly end: Promise<{ code: number | null; signal: NodeJS.Signals | null }>;
  }
  const start = (words: readonly string[], endpoint = member.endpoint): Started => {
    const child = spawn(launcher, [program, ...words], {
      env: { ...process.env, ETCDCTL_ENDPOINTS: endpoint },
      cwd: temp.dir,
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    const end = new Promise<{ code: number | null; signal: NodeJS.Signals | null }>((resolve) =>
      child.once('close', (code, signal) => resolve({ code, signal })),
    );
    const started: Started = { child, out: '', end };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (d: Buffer) => (started.out += d.toString()));
    return started;
  };

  it.each([
    ['lock', 'a'],
    ['elect', 'a', 'me'],
    ['elect', '-l', 'a'],
  ])('%s exits on SIGTERM while the member is not responding', async (...words) => {
    let asked = false;
    const silent = createServer((socket) => {
      asked = true;
      socket.on('error', () => undefined).resume();
    });
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const command = start(words, `127.0.0.1:${(silent.address() as AddressInfo).port}`);
    await until('a connection', () => asked);
    command.child.kill('SIGTERM');
    expect(await command.end).toEqual({ code: null, signal: 'SIGTERM' });
    silent.close();
  });

  it('lock holds the lock until its command finishes, despite repeated signals', async () => {
    const command = start([
      'lock',
      'held',
      '--',
      'sh',
      '-c',
      'trap "" TERM; echo started; until [ -e go ]; do sleep 0.05; done; echo done',
    ]);
    await until('the command', () => command.out.includes('started'));
    for (let i = 0; i < 3; i++) {
      command.child.kill('SIGTERM');
      await sleep(100);
    }
    expect((await client.get('held/', { prefix: true })).count).toBe(1);
    expect(command.child.exitCode ?? command.child.signalCode).toBeNull();
    writeFileSync(join(temp.dir, 'go'), '');
    expect(await command.end).toEqual({ code: 0, signal: null });
    expect(command.out).toBe('started\ndone\n');
    expect((await client.get('held/', { prefix: true })).count).toBe(0);
  });

  it('a waiting lock or elect prints "context canceled" and exits with status 1 on SIGINT', async () => {
    const [first, second] = [start(['lock', 'turn']), start(['elect', 'turn', 'x'])];
    await until('both', async () => (await client.get('turn/', { prefix: true })).count === 2);
    await until('the holder', () => first.out !== '' || second.out !== '');
    const [holder, waiter] = first.out === '' ? [second, first] : [first, second];
    waiter.child.kill('SIGINT');
    expect(await waiter.end).toEqual({ code: 1, signal: null });
    expect(waiter.out).toBe('Error: context canceled\n');
    holder.child.kill('SIGINT');
    expect(await holder.end).toEqual({ code: 0, signal: null });
  });

  it('a waiting lock or elect reports an expired session when its lease is revoked', async () => {
    const holder = start(['lock', 'revoked']);
    await until('the holder', () => holder.out !== '');
    const waiters = [start(['lock', 'revoked']), start(['elect', 'revoked', 'x'])];
    await until('all', async () => (await client.get('revoked/', { prefix: true })).count === 3);
    for (const { key, lease } of (await client.get('revoked/', { prefix: true })).kvs)
      if (!holder.out.startsWith(Buffer.from(key).toString())) await client.revokeLease(lease);
    holder.child.kill('SIGINT');
    for (const { end } of waiters) expect(await end).toEqual({ code: 1, signal: null });
    for (const { out } of waiters) expect(out).toMatch(/^Error: (mutex: |election: )?session (is|lease) expired\n$/);
  });

  it("commands run by lock and watch do not consume the caller's standard input", async () => {
    const line = `printf 'a\\nb\\nc\\n' | while read x; do echo $x; "${launcher}" "${program}" lock l -- cat; done`;
    expect(await run('sh', ['-c', line], { env: { ETCDCTL_ENDPOINTS: member.endpoint } })).toMatchObject({
      code: 0,
      stdout: 'a\nb\nc\n',
    });
    await client.put('w', '1');
    const watch = start(['watch', 'w', '--rev=1', '--', 'sh', '-c', 'cat; echo end of input']);
    await until('the command', () => watch.out.includes('end of input'));
    watch.child.kill('SIGINT');
    await watch.end;
  });

  it('lock passes non-UTF-8 arguments and variables to its command unchanged', async () => {
    const show = 'printf "%s" "$0" "$1" "$ETCD_LOCK_KEY" "$GIVEN" | od -An -tx1 | tr -d " \\n"';
    const line = `export GIVEN=$(printf 'v\\376'); "${launcher}" "${program}" lock "$(printf 'n\\377')" -- sh -c '${show}' "$(printf "a'\\377 b")" ''`;
    const { code, stdout, stderr } = await run('sh', ['-c', line], { env: { ETCDCTL_ENDPOINTS: member.endpoint } });
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    // The lock key consists of the lock name, a slash and the lease ID.
    expect(stdout).toMatch(/^6127ff20626eff2f[0-9a-f]+76fe$/);
  });

  it('lock reports a command killed by a signal as a shell does', async () => {
    const killed = start(['lock', 'l', '--', 'sh', '-c', 'kill -TERM $$']);
    expect(await killed.end).toEqual({ code: 143, signal: null });
  });

  it('a waiting lock still acquires the lock after a compaction and a member restart', async () => {
    const holder = start(['lock', 'kept', '--ttl', '60']);
    await until('the holder', () => holder.out !== '');
    const waiter = start(['lock', 'kept', '--ttl', '60']);
    await until('both', async () => (await client.get('kept/', { prefix: true })).count === 2);
    const { header } = await client.put('elsewhere', '');
    await client.compact(header?.revision ?? 0, { physical: true });
    await member.stop();
    await member.start();
    await client.put('elsewhere', '');
    expect(waiter.out).toBe('');
    holder.child.kill('SIGINT');
    expect(await holder.end).toEqual({ code: 0, signal: null });
    await until('the next one to hold it', () => waiter.out.startsWith('kept/'));
    waiter.child.kill('SIGINT');
    expect(await waiter.end).toEqual({ code: 0, signal: null });
  });
});
