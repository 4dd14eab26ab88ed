// Tests embedded members, which must open no sockets unless asked to, and leak no resources.
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Auth, Cluster, Lock } from '../../../src/api/gen/methods.ts';
import { Client, connect } from '../../../src/client/index.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import { type EmbeddedMember, startMember } from '../../../src/server/embed.ts';
import { freePorts } from '../../support/free-ports.mjs';
import { sleep, until } from '../../support/wait.mjs';
import { withReason } from '../../support/error-reason.ts';

const value = async (m: EmbeddedMember): Promise<string | undefined> => {
  const kv = (await m.client.get('k')).kvs[0];
  return kv === undefined ? undefined : Buffer.from(kv.value).toString();
};

describe('startMember', () => {
  const open: EmbeddedMember[] = [];
  const start = async (...args: Parameters<typeof startMember>): Promise<EmbeddedMember> => {
    const member = await startMember(...args);
    open.push(member);
    return member;
  };
  afterEach(async () => {
    for (const m of open.splice(0)) await m.close();
  });

  it('runs several independent in-memory members without opening ports', async () => {
    const [a, b] = [await start(), await start()];
    await a.client.put('k', 'a');
    await b.client.put('k', 'b');
    expect(await value(a)).toBe('a');
    expect(await value(b)).toBe('b');
    expect(a.endpoints).toEqual([]);
    expect(a.metrics()).toContain('etcd_server_has_leader 1');
  });

  it('listens on a free port when asked', async () => {
    const member = await start({ listen: true });
    const client = connect({ endpoints: member.endpoints });
    await client.put('k', 'v');
    expect(await value(member)).toBe('v');
    await client.close();
  });

  it('uses the given listen URL and member name', async () => {
    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const member = await start({ listen: url, name: 'mine' });
    expect(member.endpoints).toEqual([url]);
    const { members } = await member.client.call(Cluster.memberList, {});
    expect(members).toMatchObject([{ name: 'mine', clientURLs: [url], ID: member.memberId }]);
    await member.close();
    // `listen` also accepts a port number, as Node's own servers do.
    expect((await start({ listen: Number(port) })).endpoints).toEqual([url]);
    for (const wrong of [65_536, -1, 1.5, null, {}])
      await expect(startMember({ listen: wrong as never })).rejects.toThrow(/^listen must be/);
    const silent = await start({ listen: false });
    expect(silent.endpoints).toEqual([]);
    expect((await silent.client.call(Cluster.memberList, {})).members).toMatchObject([{ name: 'embedded' }]);
  });

  it('rejects auto-tls and peer-auto-tls without a data directory', async () => {
    for (const flag of ['auto-tls', 'peer-auto-tls'])
      await expect(startMember({ flags: { [flag]: true } })).rejects.toThrow(withReason('autoTlsWithoutDataDir'));
  });

  it('writes its log to the given output at the given level', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'tsetcd-embed-'));
    try {
      const levels: string[][] = [];
      for (const level of [undefined, 'warn'] as const) {
        const output = join(dir, String(level));
        // The invalid `bcrypt-cost` makes the member log a warning.
        await (await startMember({ log: { level, output }, flags: { 'bcrypt-cost': 1 } })).close();
        const lines = readFileSync(output, 'utf8').trim().split('\n');
        levels.push([...new Set(lines.map((line) => (JSON.parse(line) as { level: string }).level))].sort());
      }
      expect(levels).toEqual([['info', 'warn'], ['warn']]);
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  it('issues auth tokens that another client can use', async () => {
    const member = await start({ flags: { 'bcrypt-cost': 4 } });
    const { client } = member;
    await client.call(Auth.userAdd, { name: 'root', password: 'p' });
    await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(Auth.authEnable, {});
    const { token } = await client.call(Auth.authenticate, { name: 'root', password: 'p' });
    await sleep(5);
    const known = new Client({ endpoints: ['in-process'], connect: () => member.channel(), token });
    await known.put('k', 'v');
    known.close();
  });

  it('grants a lock to a waiter whose token became invalid while waiting', async () => {
    const member = await start({ flags: { 'bcrypt-cost': 4 } });
    const { client } = member;
    await client.call(Auth.userAdd, { name: 'root', password: 'old' });
    await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(Auth.authEnable, {});
    const login = async (password: string): Promise<Client> => {
      const { token } = await client.call(Auth.authenticate, { name: 'root', password });
      return new Client({ endpoints: ['in-process'], connect: () => member.channel(), token });
    };
    const former = await login('old');
    const name = Buffer.from('l');
    const { key } = await former.call(Lock.lock, { name });
    const second = former.call(Lock.lock, { name });
    await until('the second in the line', () => member.metrics().includes('etcd_debugging_mvcc_watcher_total 1'));
    // Disabling authentication invalidates existing tokens.
    await former.call(Auth.authDisable, {});
    await client.call(Auth.authEnable, {});
    await expect(former.get('k')).rejects.toThrow('invalid auth token');
    const now = await login('old');
    await now.call(Lock.unlock, { key });
    const { kvs } = await now.get('l/', { prefix: true });
    expect(kvs.map((kv) => kv.key)).toEqual([(await second).key]);
    for (const c of [former, now]) c.close();
  });

  it('keeps its data and member ID in dataDir across a restart', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'tsetcd-embed-'));
    try {
      const first = await startMember({ dataDir: join(dir, 'd') });
      await first.client.put('k', 'kept');
      await expect(startMember({ dataDir: join(dir, 'd') })).rejects.toThrow('in use');
      await first.close();
      expect(statSync(join(dir, 'd/member')).mode & 0o777).toBe(0o700);
      const second = await start({ dataDir: join(dir, 'd') });
      expect(second.memberId).toBe(first.memberId);
      expect(await value(second)).toBe('kept');
    } finally {
      for (const m of open.splice(0)) await m.close();
      rmSync(dir, { recursive: true, force: true });
    }
  });

  it('reports whether this process or another holds a data directory that is in use', async () => {
    const dataDir = mkdtempSync(join(tmpdir(), 'tsetcd-embed-'));
    try {
      const first = await start({ dataDir });
      await expect(start({ dataDir: `${dataDir}/.` })).rejects.toThrow(withReason('dataDirOpenInProcess', 'close()'));
      await first.close();
      // Take the released lock, as another process would.
      const other = new RealDisk().lock(`${dataDir}/member/lock`);
      await expect(start({ dataDir })).rejects.toThrow(withReason('dataDirInUse'));
      other?.release();
      await start({ dataDir });
    } finally {
      for (const m of open.splice(0)) await m.close();
      rmSync(dataDir, { recursive: true });
    }
  });

  it('applies server flags and rejects invalid ones', async () => {
    const member = await start({ flags: { 'max-txn-ops': 1, 'max-request-bytes': 1000 } });
    await expect(member.client.put('k', 'x'.repeat(2000))).rejects.toThrow('etcdserver: request is too large');
    await expect(startMember({ flags: { 'election-timeout': 1 } })).rejects.toThrow('at least as 5 times');
    await expect(startMember({ flags: { nope: 1 } })).rejects.toThrow('flag provided but not defined: -nope');
  });

  it('keeps the process alive until the member is closed or fails to start', async () => {
    const [begun, ended] = [vi.spyOn(globalThis, 'setInterval'), vi.spyOn(globalThis, 'clearInterval')];
    /** Returns `[period exceeds an hour, was cleared]` for each interval timer that keeps the process alive. */
    const timers = (): unknown[] =>
      begun.mock.results.flatMap(({ value }, i) => {
        const timer = value as NodeJS.Timeout;
        const seconds = Number(begun.mock.calls[i]?.[1]) / 1000;
        return timer.hasRef() ? [[seconds > 3600, ended.mock.calls.some(([one]) => one === timer)]] : [];
      });
    try {
      await expect(startMember({ flags: { 'initial-cluster': 'other=http://127.0.0.1:1' } })).rejects.toThrow(
        `couldn't find local name`,
      );
      expect(timers()).toEqual([[true, true]]);
      const member = await startMember();
      expect(timers()[1]).toEqual([true, false]);
      // close() is idempotent.
      await Promise.all([member.close(), member.close()]);
      expect(timers()[1]).toEqual([true, true]);
    } finally {
      vi.restoreAllMocks();
    }
  });

  it('leaks no handles and rejects requests after close', async () => {
    const kinds = (): string[] =>
      process
        .getActiveResourcesInfo()
        .filter((k) => k !== 'CloseReq' && k !== 'Timeout')
        .sort();
    const before = kinds();
    const member = await startMember({ listen: true });
    await member.client.put('k', 'v');
    const watch = member.client.watch('k');
    await sleep(20);
    await member.close();
    await expect(member.client.put('k', 'v')).rejects.toThrow();
    void watch;
    // Sockets close asynchronously, so poll.
    await until(`only ${before.join()}`, () => kinds().join() === before.join());
  });
});
