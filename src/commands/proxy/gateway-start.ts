/** `gateway start`: creates a gateway from the flags. */
import { decodeIpv6Zone } from '../../base/text/member-url.ts';
import { createLog, openLogSink } from '../../host/log/log.ts';
import { onStopSignal } from '../../host/process.ts';
import { RealClock } from '../../host/real-clock.ts';
import { RealRandom } from '../../host/real-random.ts';
import { lookupHost } from '../../host/srv.ts';
import { TcpGateway, type TcpGatewayTarget } from '../../server/proxy/tcp-gateway.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { discoverProxyEndpoints } from './discover.ts';
import { formatListenError, neverResolvingExitCode, notifySystemdReady, parseTcpAddress } from '../process/daemon.ts';
import type { GatewayFlags } from './commands.ts';
import { findHostAddresses } from '../../wire/dial/host-lookup.ts';

/**
 * If the retry delay is 0, members that were down are tried again after this time, ms, as in etcd.
 */
const retryMsWhenZero = 300_000;

/** Resolves with an exit code only if the gateway cannot start. */
export async function startGateway({ flags }: CommandInvocation<GatewayFlags>): Promise<number> {
  const log = createLog({ level: 'info', format: 'json', sinks: [openLogSink('default')] });
  log.info('Running: ', { args: [process.argv[1] ?? 'etcd', ...process.argv.slice(2)] });
  const refuse = (text: string): number => {
    writeStdout(text);
    return 1;
  };
  let targets: TcpGatewayTarget[];
  try {
    const found = await discoverProxyEndpoints(
      {
        domain: flags.string('discovery-srv'),
        serviceName: flags.string('discovery-srv-name'),
        insecure: flags.bool('insecure-discovery'),
        caFile: flags.string('trusted-ca-file'),
      },
      log,
    );
    targets = found.map(({ record: { target, port, priority, weight } }) => ({ host: target, port, priority, weight }));
  } catch (error) {
    writeStderr(`${(error as Error).message}\n`);
    return 1;
  }
  if (targets.length === 0) {
    for (const endpoint of flags.strings('endpoints')) {
      const address = /^[a-z]+:\/\/([^/]+)/.exec(endpoint)?.[1] ?? endpoint;
      const parts = parseTcpAddress(decodeIpv6Zone(address));
      if (parts === undefined) return refuse(`error parsing endpoint ${JSON.stringify(address)}`);
      targets.push({ ...parts, priority: 0, weight: 0 });
    }
  }
  const listenAddr = flags.string('listen-addr');
  const listen = parseTcpAddress(listenAddr);
  if (listen === undefined) return refuse(`failed to validate listen address: ${listenAddr}\n`);
  let listenHosts: string[];
  try {
    listenHosts = listen.host === '' ? [] : await lookupHost(listen.host);
  } catch {
    return refuse(`failed to resolve listen host: ${listen.host}\n`);
  }
  for (const { host, port } of targets) {
    let addresses: readonly string[];
    try {
      addresses = await findHostAddresses(host);
    } catch {
      return refuse(`failed to resolve endpoint host: ${host}\n`);
    }
    const own = port === listen.port ? addresses.find((a) => listenHosts.includes(a)) : undefined;
    if (own !== undefined)
      return refuse(
        `SRV or endpoint (${host}:${port}->${own}:${port}) should not resolve to the gateway listen addr (${listenAddr})\n`,
      );
  }
  if (targets.length === 0) return refuse('no endpoints found\n');
  const retryMs = flags.duration('retry-delay');
  const gateway = new TcpGateway({
    targets,
    retryMs: retryMs > 0 ? retryMs : retryMsWhenZero,
    clock: new RealClock(),
    random: new RealRandom(),
    log,
  });
  try {
    await gateway.listen(listen.host, listen.port);
  } catch (error) {
    writeStderr(`${formatListenError(error)}\n`);
    return 1;
  }
  onStopSignal(log, () => gateway.close());
  notifySystemdReady(log);
  log.info('ready to proxy client requests', { endpoints: gateway.addresses });
  return neverResolvingExitCode;
}
