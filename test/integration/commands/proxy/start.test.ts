// Tests starting the gateway and the gRPC proxy from their flags: forwarding, and start-up errors.
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { Client } from '../../../../src/client/client.ts';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';
import type { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { gatewayCommand, grpcProxyCommand } from '../../../../src/commands/proxy/commands.ts';
import { startGateway } from '../../../../src/commands/proxy/gateway-start.ts';
import { startGrpcProxy } from '../../../../src/commands/proxy/grpc-proxy-start.ts';
import * as hostLog from '../../../../src/host/log/log.ts';
import * as hostProcess from '../../../../src/host/process.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { TestCA } from '../../../support/certificates.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { freePorts, httpGet, scratch } from '../../../support/member.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { captureOutput, type CapturedOutput } from '../../../unit/commands/capture-output.ts';

const temp = scratch();
let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
});

/** The shutdown handlers of the started proxies, which a signal would normally call. */
let stops: (() => Promise<void>)[];
let said: CapturedOutput;
beforeEach(() => {
  stops = [];
  vi.spyOn(hostLog, 'createLog').mockReturnValue({
    ...silentLog,
    level: 'info',
    flush: () => undefined,
    close: () => undefined,
  });
  vi.spyOn(hostProcess, 'exitOnUncaughtError').mockReturnValue(undefined);
  vi.spyOn(hostProcess, 'onStopSignal').mockImplementation((_log, stop) => void stops.push(stop));
  said = captureOutput();
});
afterEach(async () => {
  said.restore();
  vi.restoreAllMocks();
  for (const stop of stops) await stop();
});

const invocation = ({ commands }: typeof gatewayCommand, words: readonly string[]): CommandInvocation => {
  const flags = new ParsedFlags(commands?.[0]?.flags ?? []);
  flags.parse(words);
  return { flags } as CommandInvocation;
};
const own = (): string => new URL(cli.member.endpoints[0] ?? '').host;
/** Asserts that a key can be written and read through `endpoint`. */
async function serves(endpoint: string): Promise<void> {
  const client = new Client({ endpoints: [endpoint], connect: connectHttp2 });
  try {
    await client.put('through', 'it', { timeoutMs: 5000 });
    expect(await client.getText('through', { timeoutMs: 5000 })).toBe('it');
  } finally {
    client.close();
  }
}

describe('the gateway', () => {
  const start = (...words: string[]): Promise<number> => startGateway(invocation(gatewayCommand, words));

  it('forwards client connections to a member', async () => {
    const [port] = await freePorts(1);
    void start(`--listen-addr=127.0.0.1:${port}`, `--endpoints=http://${own()}`);
    await expect.poll(() => stops).toHaveLength(1);
    await serves(`127.0.0.1:${port}`);
    expect([said.out, said.err]).toEqual(['', '']);
  });

  it.each([
    [['--endpoints=http://a'], 'error parsing endpoint "a"'],
    [['--listen-addr=nowhere'], 'failed to validate listen address: nowhere\n'],
    [['--endpoints='], 'no endpoints found\n'],
    [
      [`--endpoints=${unreachableEndpoint}`, `--listen-addr=${unreachableEndpoint}`],
      `SRV or endpoint (${unreachableEndpoint}->${unreachableEndpoint}) should not resolve to the gateway listen addr (${unreachableEndpoint})\n`,
    ],
  ])('does not start with %j', async (words, why) => {
    expect(await start(...words)).toBe(1);
    expect([said.out, said.err, stops]).toEqual([why, '', []]);
  });

  it('exits with status 1 when its port is in use', async () => {
    expect(await start(`--listen-addr=${own()}`, `--endpoints=${unreachableEndpoint}`)).toBe(1);
    expect(said.err).toBe(`listen tcp ${own()}: bind: address already in use\n`);
  });
});

describe('the gRPC proxy', () => {
  const start = (...words: string[]): Promise<number> => startGrpcProxy(invocation(grpcProxyCommand, words));

  it('serves clients under its namespace, and exposes metrics and health endpoints', async () => {
    const [port, metricsPort] = await freePorts(2);
    const address = `127.0.0.1:${port}`;
    const words = [
      `--listen-addr=${address}`,
      `--advertise-client-url=${address}`,
      `--metrics-addr=http://127.0.0.1:${metricsPort}`,
    ];
    void start(...words, `--endpoints=${own()}`, '--namespace=ns/*');
    await expect.poll(() => stops).toHaveLength(1);
    await serves(address);
    expect(await cli.pairs('ns/')).toEqual({ 'ns/through': 'it' });
    for (const from of [port, metricsPort]) {
      const page = (path: string): ReturnType<typeof httpGet> => httpGet(`http://127.0.0.1:${from}${path}`);
      expect((await page('/metrics')).body).toContain('etcd_server_has_leader 1');
      expect((await page('/proxy/metrics')).body).toContain('etcd_grpc_proxy_');
      expect([(await page('/health')).status, (await page('/proxy/health')).status]).toEqual([200, 200]);
      expect((await page('/debug/pprof/')).status).toBe(404);
    }
  });

  it('exits with status 1 on an invalid address, unusable TLS files or no endpoints', async () => {
    const ca = new TestCA(join(temp.dir, 'ca'));
    const named = ca.issue('named');
    const none = join(temp.dir, 'none');
    const refused: readonly (readonly [readonly string[], string])[] = [
      [['--listen-addr=nowhere'], 'listen tcp: address nowhere: missing port in address'],
      [['--endpoints='], 'etcdclient: no available endpoints'],
      [['--cert=a'], 'KeyFile and CertFile must both be present[key: , cert: a]'],
      [[`--cert=${none}`, '--key=b'], `open ${none}: no such file or directory`],
      [[`--cacert=${none}`], `open ${none}: no such file or directory`],
      [[`--cert=${named.cert}`, `--key=${named.key}`], `cert has non empty Common Name (named): ${named.cert}`],
      [['--resolver-ttl=1'], 'invalid resolver-prefix ""'],
    ];
    for (const [words, why] of refused) {
      const before = said.err.length;
      const to = words[0] === '--endpoints=' ? [] : [`--endpoints=${own()}`];
      expect(await start(...words, ...to)).toBe(1);
      expect(said.err.slice(before)).toBe(`${why}\n`);
    }
    expect(stops).toEqual([]);
  });
});
