// Tests client failover: unreachable endpoints, requests in flight when a member dies, and streams that resume on
// another member. The CLI is compared with etcdctl if that is installed.
import { beforeAll, describe, expect, it } from 'vitest';
import { Code, connect, EtcdError } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import {
  freePorts,
  httpGet,
  type MemberProcess,
  launcher,
  program,
  referenceProgram,
  run,
} from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';

describe('a client of three members', () => {
  let cluster: ProcessCluster;
  let dead: string;
  beforeAll(async () => {
    cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
    const [port] = await freePorts(1);
    dead = `127.0.0.1:${port}`;
  });

  const tool = (args: readonly string[]): ReturnType<typeof run> => run(launcher, [program, ...args]);

  it('does not wait for an unreachable endpoint while another one serves', async () => {
    // The dial timeouts outlast the test.
    const client = connect({ endpoints: [dead, cluster.member(0).endpoint], connectTimeoutMs: 3_600_000 });
    for (let i = 0; i < 4; i++) await client.put('k', `${i}`);
    const watcher = client.watch('k');
    await until('the watch', () => watcher.id >= 0);
    client.close();
    const r = await tool([
      '--dial-timeout=1h',
      '--command-timeout=1h',
      `--endpoints=${dead},${cluster.member(1).endpoint}`,
      'get',
      'k',
      '--print-value-only',
    ]);
    expect([r.code, r.stdout]).toEqual([0, '3\n']);
  }, 120_000);

  it('fails with DeadlineExceeded when all endpoints are unreachable', async () => {
    const r = await tool(['--command-timeout=1s', `--endpoints=${dead}`, 'get', 'k']);
    expect([r.code, r.stdout]).toEqual([1, '']);
    expect(r.stderr).toContain('Error: context deadline exceeded');
    const client = connect({ endpoints: [dead], connectTimeoutMs: 200 });
    await expect(client.put('k', 'v', { timeoutMs: 500 })).rejects.toMatchObject({ code: Code.DeadlineExceeded });
    client.close();
  }, 120_000);

  it("discovers all members' endpoints with sync()", async () => {
    const client = connect({ endpoints: [cluster.member(0).endpoint] });
    await client.sync();
    expect([...client.endpoints].sort()).toEqual(cluster.members.map((m) => m.url).sort());
    await client.put('k', 'v');
    client.close();
  });

  it('asks every member with --cluster, as etcdctl does', async () => {
    const etcdctl = referenceProgram('etcdctl');
    const leader = await cluster.leader();
    const away = cluster.members.find((m) => m !== leader) as MemberProcess;
    const asked = leader.endpoint;
    for (const lost of [false, true]) {
      if (lost) await away.stop('SIGKILL');
      const compare = async (name: string): Promise<void> => {
        // Only the lost member uses up the timeout.
        const command = ['endpoint', name, '--cluster', '-w', 'json', `--command-timeout=${lost ? 10 : 30}s`];
        const shape = (out: string): unknown =>
          (out.trim() === '' ? [] : (JSON.parse(out) as { endpoint?: string; Endpoint?: string; health?: boolean }[]))
            .map((e) => `${e.endpoint ?? e.Endpoint} ${e.health ?? ''}`)
            .sort();
        const [ours, theirs] = await Promise.all([
          tool([`--endpoints=${asked}`, ...command]),
          etcdctl === undefined ? undefined : run(etcdctl, [`--endpoints=${asked}`, ...command]),
        ]);
        if (!lost) expect(shape(ours.stdout)).toHaveLength(3);
        expect(ours.code === 0).toBe(!lost);
        if (theirs === undefined) return;
        expect([name, ours.code, shape(ours.stdout)]).toEqual([name, theirs.code, shape(theirs.stdout)]);
      };
      await Promise.all(['health', 'status', 'hashkv'].map(compare));
    }
    await away.start();
  }, 180_000);

  it('fails a pending request promptly when its member dies, and applies nothing twice', async () => {
    const leader = await cluster.leader();
    const followers = cluster.members.filter((m) => m !== leader);
    const client = connect({ endpoints: [leader.endpoint, ...followers.map((m) => m.endpoint)] });
    const pinned = connect({ endpoints: [leader.endpoint] });
    const watcher = client.watch('during', { prefix: true });
    const seen: string[] = [];
    watcher.onBatch = (batch) => {
      for (const e of batch.events) seen.push(Buffer.from(e.kv!.key).toString());
    };
    await until('the watch', () => watcher.id >= 0);
    await pinned.get('k');
    const before = await startedPuts(leader);
    // Pause the followers, so that writes to the leader stay pending.
    for (const m of followers) m.child?.kill('SIGSTOP');
    const etcdctl = referenceProgram('etcdctl');
    const [ours, theirs] = [[launcher, program], etcdctl === undefined ? undefined : [etcdctl]].map((command, i) =>
      command === undefined
        ? undefined
        : run(command[0] ?? '', [
            ...command.slice(1),
            `--endpoints=${leader.endpoint}`,
            '--command-timeout=20s',
            'put',
            `during/2${i}`,
            'v',
          ]),
    );
    const tools = etcdctl === undefined ? 1 : 2;
    await until('the requests of the tools', async () => (await startedPuts(leader)) >= before + tools);
    const put = pinned.put('during/1', 'v').then(
      () => undefined,
      (e: unknown) => e,
    );
    const read = pinned.get('k', { timeoutMs: 20_000 }).then(
      () => undefined,
      (e: unknown) => e,
    );
    await until('the requests', async () => (await startedPuts(leader)) > before + tools);
    await leader.stop('SIGKILL');
    const error = await put;
    expect(error).toBeInstanceOf(EtcdError);
    expect([(error as EtcdError).code, (error as EtcdError).unsent]).toEqual([Code.Unavailable, false]);
    expect((error as EtcdError).message).toBe('error reading from server: EOF');
    for (const m of followers) m.child?.kill('SIGCONT');
    const [mine, real] = [await ours, await theirs];
    expect([mine?.code, mine?.stdout]).toEqual([1, '']);
    // If one CLI was slow to start, the other's request may have timed out before the leader was killed.
    const told = /Error: (rpc error: code = Unavailable desc = |etcdserver: request timed out)/;
    expect(mine?.stderr).toMatch(told);
    if (real !== undefined) {
      expect([real.code, real.stdout]).toEqual([mine?.code, mine?.stdout]);
      expect(real.stderr).toMatch(told);
    }
    // The client retries the read until a member can serve it.
    await leader.start();
    expect(await read).toBe(undefined);
    await client.put('during/3', 'v');
    await until('the event that came after', () => seen.includes('during/3'));
    expect(new Set(seen).size).toBe(seen.length);
    const { count } = await client.get('during', { prefix: true, countOnly: true });
    expect(count).toBe(seen.length);
    client.close();
    pinned.close();
  }, 180_000);

  it('keeps its lease alive when a member goes down', async () => {
    const client = connect({ endpoints: cluster.members.map((m) => m.endpoint) });
    const ttl = 10;
    const { ID } = await client.grantLease(ttl);
    const kept = client.keepLease(ID, ttl);
    let lost = 0;
    let renewals = 0;
    kept.onLost = () => lost++;
    kept.onRenewed = () => renewals++;
    await client.put('leased', 'x', { lease: ID });
    const leader = await cluster.leader();
    await leader.stop('SIGKILL');
    await cluster.leader();
    renewals = 0;
    // A new leader resets every lease's TTL, so wait twice the TTL to prove that renewals work.
    await sleep(2 * ttl * 1000);
    expect(await client.getText('leased')).toBe('x');
    expect(lost).toBe(0);
    expect(renewals).toBeGreaterThanOrEqual(3);
    kept.stop();
    client.close();
    await leader.start();
  }, 120_000);
});

/** Returns the number of Put calls that the member has received. */
async function startedPuts(member: MemberProcess): Promise<number> {
  const { body } = await httpGet(`${member.url}/metrics`, 10_000);
  return Number(/^grpc_server_started_total\{[^}]*grpc_method="Put"[^}]*\} (\d+)$/m.exec(body)?.[1] ?? 0);
}
