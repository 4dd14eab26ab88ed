// Tests that the gateway and the gRPC proxy reject invalid flags with etcd's messages, and compares with etcd if
// installed.
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { launcher, program, referenceProgram, run, scratch, type RunResult } from '../../support/member.ts';

const temp = scratch();
const etcd = join(temp.dir, 'etcd');
symlinkSync(program, etcd);

const real = referenceProgram('etcd');

/** Returns a command's output without its JSON log lines. */
const told = (r: RunResult): string =>
  `${r.stdout}\n${r.stderr}`
    .split('\n')
    .filter((l) => l !== '' && !l.startsWith('{'))
    .join('\n');

const proxy = ['grpc-proxy', 'start', '--listen-addr=127.0.0.1:0'];

describe.each([
  [[...proxy, '--resolver-ttl=5'], 'invalid resolver-prefix ""'],
  [[...proxy, '--resolver-prefix=p'], 'invalid resolver-ttl 0'],
  [[...proxy, '--resolver-prefix=p', '--resolver-ttl=1', '--advertise-client-url='], 'invalid advertise-client-url ""'],
  [
    [...proxy, '--auto-tls', '--self-signed-cert-validity=0'],
    'selfSignedCertValidity is invalid,it should be greater than 0',
  ],
  [
    [...proxy, '--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2'],
    'min version (TLS1.3) is greater than max version (TLS1.2)',
  ],
  [
    [...proxy, '--tls-min-version=TLS1.0'],
    'tls-min-version is invalid: unexpected TLS version "TLS1.0" (must be one of: TLS1.2, TLS1.3)',
  ],
  [
    [...proxy, '--tls-min-version=TLS1.3', '--listen-cipher-suites=A'],
    'cipher suites cannot be configured when only TLS1.3 is enabled',
  ],
  [['gateway', 'start', '--endpoints=abc'], 'error parsing endpoint "abc"'],
  [['gateway', 'start', '--listen-addr=abc'], 'failed to validate listen address: abc'],
  [
    ['gateway', 'start', '--endpoints=127.0.0.1:23790'],
    'SRV or endpoint (127.0.0.1:23790->127.0.0.1:23790) should not resolve to the gateway listen addr (127.0.0.1:23790)',
  ],
] as const)('the invalid command line %j', (args, text) => {
  it("exits with status 1 and etcd's error message", async () => {
    const r = await run(launcher, [etcd, ...args], { timeoutMs: 60_000 });
    expect([r.code, told(r)]).toEqual([1, text]);
  });

  it.skipIf(real === undefined)('makes real etcd fail with the same message', async () => {
    const r = await run(real ?? '', args, { cwd: temp.dir, timeoutMs: 60_000 });
    expect([r.code, told(r)]).toEqual([1, text]);
  });
});

describe('tsetcd gateway and grpc-proxy', () => {
  const own = (...args: string[]): Promise<RunResult> => run(launcher, [program, ...args], { timeoutMs: 60_000 });

  it('print help, which lists --balance only under the name tsetcd', async () => {
    for (const args of [['gateway'], ['grpc-proxy', 'start', '--help'], ['help', 'gateway', 'start']]) {
      const r = await own(...args);
      expect([r.code, r.stderr]).toEqual([0, '']);
      expect(r.stdout).toContain('start');
    }
    expect((await own('grpc-proxy', 'start', '--help')).stdout).toContain('--balance');
    expect((await run(launcher, [etcd, 'grpc-proxy', 'start', '--help'])).stdout).not.toContain('--balance');
  });

  it('reject an unknown flag or balance policy', async () => {
    const unknown = await own('gateway', 'start', '--bogus');
    expect([unknown.code, unknown.stderr.split('\n')[0]]).toEqual([1, 'Error: unknown flag: --bogus']);
    const policy = await own('grpc-proxy', 'start', '--balance=worst');
    expect([policy.code, policy.stderr]).toEqual([
      1,
      'invalid balance "worst" (must be one of: round-robin, random, least-pending)\n',
    ]);
  });
});
