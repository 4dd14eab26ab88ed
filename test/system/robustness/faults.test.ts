// Tests a member with a full or failing disk, a stalled thread pool, a second process on its data directory, signals
// and incompatible data. Covers the durability rules D-14, F-1, F-2, F-12 and F-14.
import { closeSync, cpSync, existsSync, openSync, rmSync } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { type Disk, DiskError, type DiskOp, type DiskThread } from '../../../src/base/disk.ts';
import { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { silentLog } from '../../../src/base/log.ts';
import { Code, connect, type EtcdError, rpc } from '../../../src/client/index.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import { startMember } from '../../../src/server/embed.ts';
import { reconcileDatabaseFile } from '../../unit/server/bootstrap/reconcile.ts';
import { defaultBackendOptions, openBackend } from '../../../src/store/revlog/log-backend.ts';
import { freePorts, startSingleMember, launcher, program, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { startOn } from './in-process.ts';
import { mentioning, withReason } from '../../support/error-reason.ts';

const temp = scratch();

describe('a disk error (F-1)', () => {
  /** An in-memory disk. Once `broken` is set, the chosen operation (write or sync) fails for matching paths. */
  class FailingDisk extends MemoryDisk {
    broken: { readonly path: RegExp; readonly kind: DiskOp['kind']; readonly code: string } | undefined;
    failures = 0;

    override thread(): DiskThread {
      const inner = super.thread();
      const failing = (op: DiskOp): boolean =>
        this.broken !== undefined &&
        'file' in op &&
        op.kind === this.broken.kind &&
        this.broken.path.test(op.file.path);
      return {
        submit: (ops, done) => {
          const bad = ops.findIndex(failing);
          if (bad < 0) {
            inner.submit(ops, done);
            return;
          }
          this.failures++;
          const op = ops[bad] as DiskOp & { file: { path: string } };
          inner.submit(ops.slice(0, bad), () =>
            done(new DiskError({ code: this.broken?.code ?? 'EIO', op: op.kind, path: op.file.path }), 0),
          );
        },
        get pending() {
          return inner.pending;
        },
        close: () => inner.close(),
      };
    }
  }

  it.each([
    ['a sync of the WAL', /\.wal$/, 'sync', 'EIO'],
    ['a write to the WAL', /\.wal$/, 'write', 'ENOSPC'],
    ['a sync of the store', /\/db\.store\//, 'sync', 'EIO'],
    ['a write to the store', /\/db\.store\//, 'write', 'ENOSPC'],
  ] as const)('in %s stops the member without a retry', async (_what, path, kind, code) => {
    const disk = new FailingDisk(new RealClock());
    // The store's next commit must follow the second put.
    const running = await startOn(disk, { args: ['--backend-batch-interval=3s'] });
    await running.client.put('k', 'kept');
    disk.broken = { path, kind, code };
    let acknowledged = false;
    const put = running.client.put('k', 'not promised', { timeoutMs: 1500 }).then(
      () => (acknowledged = true),
      () => undefined,
    );
    const error = await running.fatal;
    expect(error).toBeInstanceOf(DiskError);
    expect(error).toMatchObject({ code });
    expect((error as DiskError).path).toMatch(path);
    await put;
    // Durability depends only on the WAL, so the put is acknowledged unless the WAL is the failing file.
    expect(acknowledged).toBe(path.source !== '\\.wal$');
    expect(disk.failures).toBe(1);
    await running.client.put('k', 'later', { timeoutMs: 200 }).catch(() => undefined);
    expect(disk.failures).toBe(1);
    await running.stop().catch(() => undefined);
  });

  it('causes exit status 21, logs the file and errno, and loses no acknowledged write', async () => {
    const member = await startSingleMember();
    try {
      const first = connect({ endpoints: [member.endpoint] });
      for (let i = 0; i < 20; i++) await first.put(`big${i}`, Buffer.alloc(100_000, 'x'));
      first.close();
      await member.stop();
      // Restart the member with a file size limit, so that writes beyond 3,000 KiB fail with EFBIG.
      const o = member.options;
      const flags = [
        '--data-dir',
        o.dataDir,
        '--listen-client-urls',
        member.url,
        '--advertise-client-urls',
        member.url,
      ];
      const command = `ulimit -f 3000; exec "$0" "$@"`;
      const child = spawn(
        'bash',
        ['-c', command, launcher, program, 'server', ...flags, '--listen-peer-urls', `http://127.0.0.1:${o.peerPort}`],
        { stdio: ['ignore', 'ignore', 'pipe'] },
      );
      let log = '';
      child.stderr.setEncoding('utf8').on('data', (d: string) => (log += d));
      const exit = new Promise<number | null>((resolve) => child.once('exit', resolve));
      await until('the member', () => log.includes('ready to serve'));
      const client = connect({ endpoints: [member.endpoint], requestTimeoutMs: 3000 });
      let acked = 0;
      for (let i = 20; i < 60; i++) {
        const done = await client.put(`big${i}`, Buffer.alloc(100_000, 'x')).then(
          () => true,
          () => false,
        );
        if (!done) break;
        acked = i;
      }
      client.close();
      expect(await exit).toBe(21);
      const last = JSON.parse(log.trim().split('\n').at(-1) ?? '') as { level: string; error: string };
      expect(last.level).toBe('fatal');
      expect(last.error).toMatch(/^write .*: EFBIG/);
      expect(acked).toBeGreaterThan(19);
      await member.start();
      const again = connect({ endpoints: [member.endpoint] });
      expect((await again.get('big', { prefix: true, countOnly: true })).count).toBeGreaterThanOrEqual(acked + 1);
      again.close();
    } finally {
      await member.remove();
    }
  });
});

describe('the data directory (D-14, F-12)', () => {
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  beforeAll(async () => {
    member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    await client.put('k', 'v');
    client.close();
  });

  const refused = async (
    dataDir: string,
  ): Promise<{ status: number | null; error: string; reason: string | undefined }> => {
    const [client = 0, peer = 0] = await freePorts(2);
    const urls = [
      '--listen-client-urls',
      `http://127.0.0.1:${client}`,
      '--advertise-client-urls',
      `http://127.0.0.1:${client}`,
    ];
    const args = [program, 'server', '--data-dir', dataDir, ...urls, '--listen-peer-urls', `http://127.0.0.1:${peer}`];
    const r = spawnSync(launcher, args, { encoding: 'utf8', timeout: 20_000 });
    const { error, reason } = JSON.parse(r.stderr.trim().split('\n').at(-1) ?? '') as {
      error: string;
      reason?: string;
    };
    return { status: r.status, error, reason };
  };

  it('is locked against a second member, whether embedded or in another process', async () => {
    expect(await refused(member.options.dataDir)).toEqual({
      status: 1,
      error: mentioning(member.options.dataDir),
      reason: 'dataDirInUse',
    });
    await expect(startMember({ dataDir: member.options.dataDir })).rejects.toThrow(withReason('dataDirInUse'));
    const client = connect({ endpoints: [member.endpoint] });
    expect(await client.getText('k')).toBe('v');
    client.close();
  });

  it('is unlocked immediately after kill -9', async () => {
    for (let i = 0; i < 3; i++) {
      await member.stop('SIGKILL');
      await member.start();
    }
    const client = connect({ endpoints: [member.endpoint] });
    expect(await client.getText('k')).toBe('v');
    client.close();
  });

  it('is rejected with exit status 20 if a newer version wrote it', async () => {
    await member.stop();
    const dir = join(temp.dir, 'newer');
    cpSync(member.options.dataDir, dir, { recursive: true });
    const clock = new RealClock();
    const disk: Disk = new RealDisk();
    // On shutdown, the member saved a copy of its store in etcd's file format. Discard that copy, since the test is
    // about to modify the store.
    expect(reconcileDatabaseFile(disk, `${dir}/member/snap`)).toBe('store');
    const backend = openBackend({
      ...defaultBackendOptions,
      disk,
      clock,
      log: silentLog,
      dir: `${dir}/member/snap/db.store`,
    });
    backend.put('cluster', utf8Bytes('clusterVersion'), utf8Bytes('3.8.0'));
    await backend.close();
    expect(await refused(dir)).toEqual({ status: 20, error: expect.stringContaining('invalid downgrade') as string });
    await member.start();
  });

  it('is rejected with exit status 20 if its WAL is from another member', async () => {
    const other = await startSingleMember({ name: 'other' });
    const client = connect({ endpoints: [member.endpoint] });
    for (let i = 0; i < 50; i++) await client.put('more', String(i));
    client.close();
    await member.stop();
    await other.stop();
    const dir = join(temp.dir, 'mixed');
    cpSync(member.options.dataDir, dir, { recursive: true });
    rmSync(join(dir, 'member/wal'), { recursive: true });
    cpSync(join(other.options.dataDir, 'member/wal'), join(dir, 'member/wal'), { recursive: true });
    expect((await refused(dir)).status).toBe(20);
    await other.remove();
    await member.start();
  });
});

describe('a signal (F-14)', () => {
  it.each(['SIGTERM', 'SIGINT'] as const)(
    '%s fails streams and pending calls with Unavailable, then terminates the process',
    async (signal) => {
      // Open calls get two election timeouts to finish, so waiting for these would outlast the test.
      const member = await startSingleMember({ args: ['--election-timeout=50000'] });
      const client = connect({ endpoints: [member.endpoint] });
      const lease = await client.grantLease(100);
      const { stream: watch } = await client.connection.stream(rpc.Watch.watch);
      const { stream: keep } = await client.connection.stream(rpc.Lease.leaseKeepAlive);
      const ends: (number | undefined)[] = [];
      const opened: unknown[] = [];
      for (const s of [watch, keep]) {
        s.onMessage = (m: unknown) => opened.push(m);
        s.onEnd = (status) => ends.push(status?.code);
      }
      watch.send({ createRequest: { key: Buffer.from('k') } });
      keep.send({ ID: lease.ID });
      await until('both streams', () => opened.length === 2);
      // Take the lock, so that a second Lock call is still waiting when the signal arrives.
      await client.call(rpc.Lock.lock, { name: Buffer.from('l'), lease: lease.ID });
      const other = await client.grantLease(100);
      const waiting = client.call(rpc.Lock.lock, { name: Buffer.from('l'), lease: other.ID }).then(
        () => 'locked',
        (error: unknown) => (error as EtcdError).code,
      );
      await until('the second lock to wait', async () =>
        /^etcd_debugging_mvcc_watcher_total 2$/m.test(await (await fetch(`http://${member.endpoint}/metrics`)).text()),
      );
      member.child?.kill(signal);
      expect(await member.exit).toEqual({ code: null, signal });
      await until('the ends', () => ends.length === 2);
      expect(ends).toEqual([Code.Unavailable, Code.Unavailable]);
      expect(await waiting).toBe(Code.Unavailable);
      client.close();
      await member.remove();
    },
  );

  it('gives exit status 143 or 130 in a shell, and 0 when the member is PID 1', async () => {
    const member = await startSingleMember();
    await member.stop();
    const o = member.options;
    const flags = ['--data-dir', o.dataDir, '--listen-client-urls', member.url, '--advertise-client-urls', member.url];
    const args = [launcher, program, 'server', ...flags, '--listen-peer-urls', `http://127.0.0.1:${o.peerPort}`];
    for (const [signal, code] of [
      ['TERM', '143'],
      ['INT', '130'],
    ] as const) {
      const script = `"$@" 2>/dev/null & pid=$!; until curl -sf ${member.url}/health >/dev/null; do sleep 0.05; done; kill -${signal} $pid; wait $pid; echo $?`;
      // A shell without job control starts background commands with SIGINT ignored, but Node handles it anyway.
      const r = spawnSync('bash', ['-c', script, 'bash', ...args], { encoding: 'utf8', timeout: 30_000 });
      expect(r.stdout.trim(), signal).toBe(code);
    }
    // Creating a PID namespace needs privileges, so this part is skipped without them.
    const unshare = ['--fork', '--pid', '--kill-child', '--'];
    if (existsSync('/usr/bin/unshare') && spawnSync('unshare', [...unshare, 'true']).status === 0) {
      const script = `"$@" 2>/dev/null & child=$!; until curl -sf ${member.url}/health >/dev/null; do sleep 0.05; done; kill -TERM $(pgrep -P $child); wait $child; echo $?`;
      const r = spawnSync('bash', ['-c', script, 'bash', 'unshare', ...unshare, ...args], {
        encoding: 'utf8',
        timeout: 30_000,
      });
      expect(r.stdout.trim()).toBe('0');
    }
    await member.remove();
  });
});

describe('a stalled thread pool', () => {
  it('does not block puts', async () => {
    const member = await startMember({ dataDir: join(temp.dir, 'pool') });
    await member.client.put('k', 'warm');
    // Occupy every thread of libuv's pool: opening a FIFO for reading blocks until it has a writer.
    const fifo = join(temp.dir, 'fifo');
    execFileSync('mkfifo', [fifo]);
    const readers = Array.from({ length: Number(process.env['UV_THREADPOOL_SIZE'] ?? 4) }, () => open(fifo, 'r'));
    let hasPoolRun = false;
    const queued = stat(fifo).then(() => (hasPoolRun = true));
    const puts = 200;
    try {
      for (let i = 0; i < puts; i++) await member.client.put('k', String(i), { timeoutMs: 30_000 });
      expect(hasPoolRun).toBe(false);
    } finally {
      const writer = openSync(fifo, 'r+');
      for (const reader of await Promise.all(readers)) await reader.close();
      closeSync(writer);
      await queued;
    }
    await member.close();
    const again = await startMember({ dataDir: join(temp.dir, 'pool') });
    expect(await again.client.getText('k')).toBe(String(puts - 1));
    await again.close();
  });
});
