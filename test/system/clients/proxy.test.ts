// Runs third-party etcd clients through the gRPC proxy and gateway processes.
import type { ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  startSingleMember,
  referenceProgram,
  run,
  repoRoot,
  type MemberProcess,
  type RunResult,
} from '../../support/member.ts';
import { startProxy, type ProxyProcess } from '../../support/proxy.ts';
import { until } from '../../support/wait.mjs';

// The timeout is generous, because the client programs run many checks and other tests may be loading the machine.
vi.setConfig({ testTimeout: 300_000 });

let member: MemberProcess & { remove(): Promise<void> };
let proxies: Record<'grpc-proxy' | 'gateway', ProxyProcess>;
beforeAll(async () => {
  member = await startSingleMember({ args: ['--unsafe-no-fsync', '--bcrypt-cost=4'] });
  proxies = {
    // Raise the proxy's size limit above the member's, so that it is the member that rejects oversized requests.
    'grpc-proxy': await startProxy('grpc-proxy', [member.endpoint], ['--max-send-bytes=8388608']),
    gateway: await startProxy('gateway', [member.endpoint], ['--retry-delay=100ms']),
  };
});
afterAll(() => Promise.all(Object.values(proxies).map((p) => p.remove())));

/** Restarts the member when a client program prints "restart". */
const restarts = (line: string, child: ChildProcess, signal: NodeJS.Signals): void => {
  if (!line.startsWith('restart')) return;
  void member
    .stop(signal)
    .then(() => member.start())
    .then(() => child.stdin?.write('\n'));
};
const lines = (r: RunResult, word: string): string[] => r.stdout.split('\n').filter((l) => l.startsWith(`${word} `));
const python = join(repoRoot, '.cache/reference/python/bin');
const nodeClient = join(repoRoot, '.cache/reference/node');
const clientcheck = referenceProgram('clientcheck');
const etcdctl = referenceProgram('etcdctl');

describe.each(['grpc-proxy', 'gateway'] as const)('through the %s', (kind) => {
  // Delete all keys, so that no client program sees data from an earlier one.
  beforeEach(async () => {
    const all = JSON.stringify({ key: 'AA==', range_end: 'AA==' });
    await until(
      'the keys to be gone',
      async () => (await fetch(`${member.url}/v3/kv/deleterange`, { method: 'POST', body: all })).ok,
    );
  });

  it
    .skipIf(clientcheck === undefined)
    .each(['kv', 'ranges', 'txn', 'lease', 'lock', 'election', 'stm', 'watch', 'cancellation', 'resume'])(
    'Go clientv3 passes its check of %s',
    async (only) => {
      const r = await run(clientcheck ?? '', ['-endpoints', proxies[kind].endpoint, '-only', only], {
        onLine: (line, child) => restarts(line, child, 'SIGKILL'),
      });
      expect(lines(r, 'fail'), r.stdout + r.stderr).toEqual([]);
      expect(lines(r, 'ok')).toEqual([`ok ${only}`]);
    },
  );

  it.skipIf(!existsSync(nodeClient))('npm etcd3 passes its checks', async () => {
    const r = await run(
      process.execPath,
      [join(import.meta.dirname, 'node/check.mjs'), proxies[kind].endpoint, nodeClient],
      {
        onLine: (line, child) => restarts(line, child, 'SIGTERM'),
        timeoutMs: 300_000,
      },
    );
    // Ignore the GOAWAY check: the client's connection to the proxy stays open when the member shuts down.
    const failed = lines(r, 'fail').filter((l) => !l.startsWith('fail goaway'));
    expect(failed, r.stdout + r.stderr).toEqual([]);
    expect(lines(r, 'ok').length).toBeGreaterThanOrEqual(14);
  });

  it.skipIf(!existsSync(python))('PyPI etcd3 passes every check', async () => {
    const r = await run(join(python, 'python'), [join(import.meta.dirname, 'python/check.py'), proxies[kind].endpoint]);
    expect(lines(r, 'fail'), r.stdout + r.stderr).toEqual([]);
    expect(lines(r, 'ok').length).toBe(8);
  });

  it.skipIf(etcdctl === undefined)('etcdctl commands work, including password authentication', async () => {
    const ctl = async (...args: string[]): Promise<RunResult> =>
      run(etcdctl ?? '', [`--endpoints=${proxies[kind].endpoint}`, ...args]);
    const ok = async (...args: string[]): Promise<string> => {
      const r = await ctl(...args);
      expect(r.code, r.stderr).toBe(0);
      return r.stdout.trim();
    };
    expect(await ok('put', 'a', '1')).toBe('OK');
    expect(await ok('get', 'a', '--print-value-only')).toBe('1');
    await ok('user', 'add', 'root:pw');
    await ok('role', 'add', 'root');
    await ok('user', 'grant-role', 'root', 'root');
    await ok('user', 'add', 'u:pw');
    await ok('role', 'add', 'r');
    await ok('role', 'grant-permission', 'r', 'readwrite', 'a');
    await ok('user', 'grant-role', 'u', 'r');
    await ok('auth', 'enable');
    try {
      expect(await ok('--user=u:pw', 'get', 'a', '--print-value-only', '--consistency=s')).toBe('1');
      // The proxy must not serve one user's cached response to other clients.
      for (const args of [[], ['--consistency=s']]) {
        const none = await ctl('get', 'a', ...args);
        expect(none.stderr).toContain('etcdserver: user name is empty');
      }
      await ok('--user=root:pw', 'put', 'b', '2');
      expect(await ok('--user=root:pw', 'get', 'b', '--print-value-only', '--consistency=s')).toBe('2');
      expect((await ctl('--user=u:pw', 'get', 'b', '--consistency=s')).stderr).toContain('permission denied');
      expect((await ctl('--user=u:pw', 'watch', 'b')).stderr).toContain('permission denied');
    } finally {
      await ok('--user=root:pw', 'auth', 'disable');
      for (const what of [
        ['user', 'delete', 'root'],
        ['user', 'delete', 'u'],
        ['role', 'delete', 'r'],
        ['role', 'delete', 'root'],
      ])
        await ok(...what);
    }
  });
});
