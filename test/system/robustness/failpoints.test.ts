// Tests the failpoint HTTP API that etcd's test suites use, and failpoints that delay only one stream.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect, rpc, type Client } from '../../../src/client/index.ts';
import { failpointNames } from '../../../src/host/failpoints.ts';
import { freePorts, startSingleMember, run, launcher, program } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

describe('a member with GOFAIL_HTTP', () => {
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  let client: Client;
  let control = '';
  beforeAll(async () => {
    const [port = 0] = await freePorts(1);
    control = `http://127.0.0.1:${port}`;
    member = await startSingleMember({
      env: { GOFAIL_HTTP: `127.0.0.1:${port}`, GOFAIL_FAILPOINTS: 'raftBeforeSave=print;ofAnotherVersion=panic' },
    });
    client = connect({ endpoints: [member.endpoint] });
  });
  afterAll(() => client.close());

  const set = async (name: string, terms: string): Promise<void> => {
    expect((await fetch(`${control}/${name}`, { method: 'PUT', body: terms })).status).toBe(204);
  };
  const clear = async (name: string): Promise<void> => {
    expect((await fetch(`${control}/${name}`, { method: 'DELETE' })).status).toBe(204);
  };
  const count = async (name: string): Promise<number> => Number(await (await fetch(`${control}/${name}/count`)).text());

  it('lists its failpoints and enables those set in the environment', async () => {
    const lines = (await (await fetch(`${control}/`)).text()).trim().split('\n');
    expect(lines).toEqual([...failpointNames].sort().map((n) => (n === 'raftBeforeSave' ? `${n}=print` : `${n}=`)));
    await client.put('k', 'v');
    expect(member.log).toContain('failpoint print: raftBeforeSave');
    await clear('raftBeforeSave');
  });

  it('delays only watch responses with a sleep at beforeSendWatchResponse', async () => {
    // This client's watch stream stays blocked for the rest of the tests.
    const blocked = connect({ endpoints: [member.endpoint] });
    onTestFinished(() => blocked.close());
    const watcher = blocked.watch('held');
    let batches = 0;
    watcher.onBatch = () => void batches++;
    await watcher.ready;
    await set('beforeSendWatchResponse', 'sleep("1h")');
    await client.put('held', 'v');
    await until('the response to sleep', async () => (await count('beforeSendWatchResponse')) > 0);
    for (let i = 0; i < 20; i++) await client.put('held', 'v');
    expect(batches).toBe(0);
    await clear('beforeSendWatchResponse');
  });

  it('delivers all watch events in order after a pause before a response (beforeSendWatchResponse)', async () => {
    await set('beforeSendWatchResponse', 'sleep(300)');
    const watcher = client.watch('w', { prefix: true });
    const seen: number[] = [];
    watcher.onBatch = (batch) => {
      for (const e of batch.events) seen.push(e.kv!.modRevision);
    };
    await until('the watch', () => watcher.id >= 0);
    const revisions: number[] = [];
    for (let i = 0; i < 20; i++) revisions.push((await client.put(`w${i}`, 'v')).header!.revision);
    await set('beforeSendWatchResponse', 'off');
    await until('all events', () => seen.length >= 20);
    expect(seen).toEqual(revisions);
    await clear('beforeSendWatchResponse');
    await client.put('w', 'v');
    await until('one more', () => seen.length === 21);
    watcher.cancel();
  });

  it('delays each RangeStream chunk with a sleep at beforeRangeStreamChunk', async () => {
    for (let i = 0; i < 100; i++) await client.put(`r${String(i).padStart(3, '0')}`, 'v');
    await set('beforeRangeStreamChunk', 'sleep(50)');
    const { stream } = await client.connection.stream(rpc.KV.rangeStream);
    let keys = 0;
    let ended = false;
    const start = performance.now();
    stream.onMessage = (m) => (keys += m.rangeResponse?.kvs.length ?? 0);
    stream.onEnd = () => (ended = true);
    stream.send({ key: Buffer.from('r'), rangeEnd: Buffer.from('s') });
    stream.halfClose();
    await until('the end', () => ended);
    expect(keys).toBe(100);
    const chunks = await count('beforeRangeStreamChunk');
    expect(chunks).toBeGreaterThan(1);
    expect(performance.now() - start).toBeGreaterThan(45 * chunks);
    await clear('beforeRangeStreamChunk');
  });

  it('fails Defragment with the message set at defragdbFail', async () => {
    await set('defragdbFail', '1*return("no room")');
    await expect(client.call(rpc.Maintenance.defragment, {})).rejects.toMatchObject({ message: 'no room' });
    await client.call(rpc.Maintenance.defragment, {});
    await clear('defragdbFail');
  });

  it('keeps serving, and keeps a pinging defrag client, during a sleep at defragBeforeCopy', async () => {
    await set('defragBeforeCopy', 'sleep(4000)');
    const before = await count('defragBeforeCopy');
    const defrag = run(launcher, [
      program,
      'defrag',
      `--endpoints=${member.endpoint}`,
      '--keepalive-time=100ms',
      '--command-timeout=60s',
    ]);
    await until('the defragmentation to sleep', async () => (await count('defragBeforeCopy')) > before);
    let over = false;
    void defrag.then(() => (over = true));
    await client.put('k', 'v');
    expect((await client.get('k')).kvs).toHaveLength(1);
    expect(over).toBe(false);
    expect(await defrag).toMatchObject({ code: 0, stderr: '' });
    await clear('defragBeforeCopy');
  });

  it('delays LeaseTimeToLive with a sleep at beforeLookupWhenLeaseTimeToLive', async () => {
    const { ID } = await client.grantLease(100);
    await set('beforeLookupWhenLeaseTimeToLive', 'sleep(100)');
    const start = performance.now();
    await client.leaseTimeToLive(ID);
    expect(performance.now() - start).toBeGreaterThan(95);
    await clear('beforeLookupWhenLeaseTimeToLive');
  });

  it('fails a paused keepalive whose lease is revoked in the meantime', async () => {
    await set('beforeCheckpointInLeaseRenew', 'sleep(3000)');
    // Retry, because on a busy machine the renewal can finish before the lease is revoked.
    let outcome = '';
    for (let attempt = 0; attempt < 5 && !outcome.includes('requested lease not found'); attempt++) {
      const { ID } = await client.grantLease(100);
      const before = await count('beforeCheckpointInLeaseRenew');
      const renewal = client.keepLeaseOnce(ID).then(
        (r) => String(r.TTL),
        (error: Error) => error.message,
      );
      await until('the renewal to sleep', async () => (await count('beforeCheckpointInLeaseRenew')) > before);
      await client.revokeLease(ID);
      outcome = await renewal;
    }
    expect(outcome).toContain('requested lease not found');
    await clear('beforeCheckpointInLeaseRenew');
  });

  it('hits beforeWritebackBuf only for requests that change data', async () => {
    await set('beforeWritebackBuf', 'off');
    // A no-op delete goes through raft but changes nothing. Retry, since the member's own writes also hit the
    // failpoint.
    await until('a request that wrote nothing', async () => {
      const before = await count('beforeWritebackBuf');
      await client.delete('nothing there');
      return (await count('beforeWritebackBuf')) === before;
    });
    const before = await count('beforeWritebackBuf');
    await client.put('k', 'v');
    expect(await count('beforeWritebackBuf')).toBeGreaterThan(before);
    await clear('beforeWritebackBuf');
  });

  it('exits with status 2 at a panic failpoint, as Go does', async () => {
    await set('raftBeforeSave', 'panic("so be it")');
    await client.put('k', 'v', { timeoutMs: 2000 }).catch(() => undefined);
    expect(await member.exit).toEqual({ code: 2, signal: null });
    expect(member.log).toContain('panic: failpoint panic: so be it');
  });
});

it('a member refuses to start with a non-loopback GOFAIL_HTTP address', async () => {
  const r = await run(launcher, [program, 'server', '--data-dir', '/nonexistent/x'], {
    env: { GOFAIL_HTTP: '0.0.0.0:0' },
  });
  expect(r.code).toBe(1);
  expect(r.stderr).toContain('is not a loopback address');
});
