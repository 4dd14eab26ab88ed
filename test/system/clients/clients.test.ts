// Runs third-party etcd clients against a tsetcd server process.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ChildProcess } from 'node:child_process';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import {
  startSingleMember,
  referenceProgram,
  run,
  repoRoot,
  type MemberProcess,
  type RunResult,
} from '../../support/member.ts';

// The timeout is generous, because the client programs run many checks and other tests may be loading the machine.
vi.setConfig({ testTimeout: 300_000 });

let member: MemberProcess & { remove(): Promise<void> };
beforeAll(async () => {
  member = await startSingleMember();
});

/**
 * Restarts the member when a client program prints "restart": gracefully for "restart in order", else with `signal`.
 */
const restarts = (line: string, child: ChildProcess, signal: NodeJS.Signals): void => {
  if (!line.startsWith('restart')) return;
  void member
    .stop(line === 'restart in order' ? 'SIGTERM' : signal)
    .then(() => member.start())
    .then(() => child.stdin?.write('\n'));
};
const lines = (r: RunResult, word: string): string[] => r.stdout.split('\n').filter((l) => l.startsWith(`${word} `));
const python = join(repoRoot, '.cache/reference/python/bin');
const nodeClient = join(repoRoot, '.cache/reference/node');
const java = join(repoRoot, '.cache/reference/java');
// Build this client with `node scripts/reference.mjs rust`. That takes minutes, so CI skips it.
const rustcheck = referenceProgram('rustcheck');

describe('Go clientv3', () => {
  const clientcheck = referenceProgram('clientcheck');
  it.skipIf(clientcheck === undefined)(
    'runs its API compatibility script against tsetcd, with a watch that resumes over a restart',
    async () => {
      const r = await run(clientcheck ?? '', ['-endpoints', member.endpoint], {
        onLine: (line, child) => restarts(line, child, 'SIGKILL'),
        timeoutMs: 300_000,
      });
      expect(lines(r, 'fail'), r.stdout + r.stderr).toEqual([]);
      expect(lines(r, 'ok').length).toBe(21);
      expect(r.code).toBe(0);
    },
  );
});

describe('npm etcd3', () => {
  it.skipIf(!existsSync(nodeClient))('runs its API compatibility script against tsetcd', async () => {
    const r = await run(process.execPath, [join(import.meta.dirname, 'node/check.mjs'), member.endpoint, nodeClient], {
      onLine: (line, child) => restarts(line, child, 'SIGTERM'),
      timeoutMs: 300_000,
    });
    expect(lines(r, 'fail'), r.stdout + r.stderr).toEqual([]);
    expect(lines(r, 'ok').length).toBe(15);
  });
});

describe('PyPI etcd3', () => {
  it.skipIf(!existsSync(python))('runs its API compatibility script against tsetcd', async () => {
    const r = await run(join(python, 'python'), [join(import.meta.dirname, 'python/check.py'), member.endpoint]);
    expect(lines(r, 'fail'), r.stdout + r.stderr).toEqual([]);
    expect(lines(r, 'ok').length).toBe(8);
  });
});

describe('PyPI etcd3gw on the JSON gateway', () => {
  it.skipIf(!existsSync(python))('runs its API compatibility script against tsetcd', async () => {
    const r = await run(join(python, 'python'), [
      join(import.meta.dirname, 'python/check_gateway.py'),
      member.endpoint,
    ]);
    expect(lines(r, 'fail'), r.stdout + r.stderr).toEqual([]);
    expect(lines(r, 'ok').length).toBe(8);
  });
});

// Three more gRPC implementations check every call type, deadlines, cancellation, large and gzipped messages, metadata,
// errors, 10,000 calls on one connection, and a graceful shutdown under load.
describe.each([
  [
    'grpc-core (PyPI grpcio)',
    existsSync(python),
    join(python, 'python'),
    [join(import.meta.dirname, 'python/check_grpc.py')],
    11,
  ],
  [
    'grpc-java (jetcd)',
    existsSync(java),
    'java',
    [
      '-XX:TieredStopAtLevel=1',
      '-XX:+UseSerialGC',
      '-cp',
      join(java, '*'),
      join(import.meta.dirname, 'java/Check.java'),
    ],
    14,
  ],
  ['tonic (crate etcd-client)', rustcheck !== undefined, rustcheck ?? '', [], 10],
] as const)('%s', (_name, here, program, args, checks) => {
  it.skipIf(!here)('runs its API compatibility script against tsetcd, with a graceful restart under load', async () => {
    const r = await run(program, [...args, rustcheck === program ? member.url : member.endpoint], {
      onLine: (line, child) => restarts(line, child, 'SIGTERM'),
      timeoutMs: 300_000,
    });
    expect(lines(r, 'fail'), r.stdout + r.stderr).toEqual([]);
    expect(lines(r, 'ok').length, r.stdout + r.stderr).toBe(checks);
  });
});

describe.each([
  ['etcdctl 3.7.5', referenceProgram('etcdctl')],
  ['etcdctl 3.5.1', existsSync(python) ? join(python, 'etcdctl') : undefined],
])('%s', (_name, path) => {
  const ctl = async (...args: string[]): Promise<string> => {
    const r = await run(path ?? '', args, { env: { ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: member.endpoint } });
    expect(r.code, r.stderr).toBe(0);
    return r.stdout;
  };

  it.skipIf(path === undefined)('puts, gets and deletes keys', async () => {
    expect(await ctl('put', 'ctl/rw/a', '1')).toBe('OK\n');
    expect(await ctl('put', 'ctl/rw/b', '2', '--prev-kv')).toContain('OK\n');
    expect(await ctl('get', 'ctl/rw/', '--prefix')).toBe('ctl/rw/a\n1\nctl/rw/b\n2\n');
    expect(await ctl('get', 'ctl/rw/', '--prefix', '--order=DESCEND', '--limit=1', '--print-value-only')).toBe('2\n');
    expect(await ctl('del', 'ctl/rw/', '--prefix')).toBe('2\n');
  });

  it.skipIf(path === undefined)('runs a transaction with a value comparison', async () => {
    await ctl('put', 'ctl/t', 'x');
    const r = await run(path ?? '', ['txn'], {
      env: { ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: member.endpoint },
      stdin: 'value("ctl/t") = "x"\n\nput ctl/t y\n\nget ctl/t\n\n',
    });
    expect(r.stdout).toContain('SUCCESS');
    expect(await ctl('get', 'ctl/t', '--print-value-only')).toBe('y\n');
  });

  it.skipIf(path === undefined)('grants, inspects and revokes a lease', async () => {
    const id = /lease (\w+) granted/.exec(await ctl('lease', 'grant', '60'))?.[1] ?? '';
    await ctl('put', 'ctl/l', 'x', `--lease=${id}`);
    expect(await ctl('lease', 'timetolive', id, '--keys')).toContain('ctl/l');
    await ctl('lease', 'revoke', id);
    expect(await ctl('get', 'ctl/l')).toBe('');
  });

  it.skipIf(path === undefined)('acquires a lock and wins an election', async () => {
    expect(await ctl('lock', 'ctl/lock', '--', 'echo', 'held')).toBe('held\n');
    const watch = run(path ?? '', ['elect', 'ctl/elect', 'me'], {
      env: { ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: member.endpoint },
      onLine: (line, child) => {
        if (line === 'me') child.kill('SIGINT');
      },
    });
    expect((await watch).stdout).toContain('ctl/elect/');
  });

  it.skipIf(path === undefined)('runs endpoint health, endpoint status, member list and defrag', async () => {
    expect(await ctl('endpoint', 'health')).toContain('is healthy');
    expect(await ctl('endpoint', 'status')).toContain(member.endpoint);
    expect(await ctl('member', 'list')).toContain('started, default');
    expect(await ctl('defrag')).toContain('Finished defragmenting');
  });
});
