/** Rejects invalid flags and combinations of flags before any setting is built from them. */
import { splitHostPort } from '../../base/host-port.ts';
import { formatDuration } from '../../base/duration.ts';
import { serverFlagTable } from './flag-table.ts';
import { type ServerFlagValue, formatServerFlagValue, parseFlagValue } from './flag-values.ts';
import { ConfigError } from './config-error.ts';
import type { RawServerOptions, DeferredLogMessage } from './options.ts';
import { parseLogRotation } from './log-rotation.ts';
import { parseTlsVersion } from './tls.ts';
import { isHttpOrigin } from '../../base/origin.ts';
import type { FlagAccessors } from './flag-accessors.ts';

const electionMsMax = 50_000;
const logLevels = ['debug', 'info', 'warn', 'error', 'dpanic', 'panic', 'fatal'];

/** Refuses flags that ask for something unavailable, rather than ignore them. */
export function refuseUnavailable(options: RawServerOptions): void {
  for (const flag of serverFlagTable) {
    if (flag.reason === undefined || flag.kind === 'ignored') continue;
    const value = options.values.get(flag.name) as ServerFlagValue;
    if (formatServerFlagValue(value) === formatServerFlagValue(parseFlagValue(flag, flag.value))) continue;
    failVerification(`--${flag.name} is not supported by this build: ${flag.reason}`, 'unsupportedFlag');
  }
  if (options.values.get('discovery-fallback') === 'proxy') {
    throw new ConfigError('verify', 'v2 proxy is deprecated, and --discovery-fallback can\'t be configured as "proxy"');
  }
}

/** Parses the name of a log level as zap does; undefined when there is no such level. */
export function parseZapLogLevel(name: string): string | undefined {
  const lower = name.toLowerCase();
  if (name !== lower && name !== name.toUpperCase()) return undefined;
  if (lower === '') return 'info';
  if (lower === 'warning') return 'warn';
  return logLevels.includes(lower) ? lower : undefined;
}

/** Checks flags that depend on each other, in etcd's order and with its messages. */
export function verifyFlags(flags: FlagAccessors, remarks: DeferredLogMessage[]): void {
  if (flags.list('listen-client-http-urls').length === 0) {
    remarks.push({
      // etcd warns here, because Go's HTTP server can starve its watches. tsetcd serves streams in turn.
      level: 'info',
      message: 'Running http and grpc server on single port.',
      fields: {},
    });
  }
  verifyLogFlags(flags);
  verifyUrlFlags(flags);
  verifyTimingFlags(flags);
  verifyTlsVersions(flags);
}

function failVerification(message: string, reason?: string): never {
  throw new ConfigError('verify', message, {}, { reason });
}

function verifyLogFlags({ text, bool, list }: FlagAccessors): void {
  // etcd panics on an unknown log level. Use the same exit code and message.
  if (parseZapLogLevel(text('log-level')) === undefined)
    throw new ConfigError('panic', `panic: unrecognized level: ${JSON.stringify(text('log-level'))}`);
  if (text('logger') === 'capnslog') failVerification('--logger=capnslog is removed in v3.5');
  if (text('logger') !== 'zap') failVerification(`unknown logger option ${JSON.stringify(text('logger'))}`);
  if (text('log-format') !== 'json' && text('log-format') !== 'console') {
    failVerification(`unknown log format: ${text('log-format')}, supported values json, console`);
  }
  const outputs = list('log-outputs');
  if (outputs.includes('systemd/journal'))
    failVerification(
      '--log-outputs systemd/journal is not supported by this build: write to stderr, which systemd forwards to the journal',
      'unsupportedFlag',
    );
  if (outputs.length > 1 && outputs.includes('default')) {
    failVerification(`multi logoutput for "default" is not supported yet`);
  }
  if (bool('enable-log-rotation')) {
    try {
      parseLogRotation(outputs, text('log-rotation-config-json'));
    } catch (error) {
      failVerification((error as Error).message);
    }
  }
}

function verifyUrlFlags({ list }: FlagAccessors): void {
  const quoted = (name: string): string => JSON.stringify(list(name).join(','));
  for (const urls of [
    list('listen-peer-urls'),
    list('listen-client-urls'),
    list('listen-client-http-urls'),
    list('listen-metrics-urls'),
    list('console-listen-urls'),
  ])
    for (const url of urls) checkBindable(url);
  for (const url of list('console-public-urls'))
    if (!isHttpOrigin(url))
      failVerification(
        `--console-public-urls must be https://NAME or http://NAME, without a path (got ${url})`,
        'invalidConsolePublicUrl',
      );
  for (const url of list('initial-advertise-peer-urls'))
    if (hasNoHost(url))
      failVerification(
        `--initial-advertise-peer-urls ${quoted('initial-advertise-peer-urls')} must be "host:port" (unexpected empty host (${url}))`,
      );
  for (const url of list('advertise-client-urls'))
    if (hasNoHost(url))
      failVerification(
        `--advertise-client-urls ${quoted('advertise-client-urls')} must be in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket" (unexpected empty host (${url}))`,
      );
}

function verifyTimingFlags({ text, number }: FlagAccessors): void {
  const tick = number('heartbeat-interval');
  const election = number('election-timeout');
  if (tick <= 0) failVerification(`--heartbeat-interval must be >0 (set to ${tick}ms)`);
  if (election <= 0) failVerification(`--election-timeout must be >0 (set to ${election}ms)`);
  if (5 * tick > election)
    failVerification(
      `--election-timeout[${election}ms] should be at least as 5 times as --heartbeat-interval[${tick}ms]`,
    );
  if (election > electionMsMax)
    failVerification(`--election-timeout[${election}ms] is too long, and should be set less than ${electionMsMax}ms`);
  const mode = text('auto-compaction-mode');
  if (mode === '') failVerification('undefined auto-compaction-mode');
  if (mode !== 'periodic' && mode !== 'revision')
    failVerification(`unknown auto-compaction-mode ${JSON.stringify(mode)}`);
  if (number('compact-hash-check-time') <= 0)
    failVerification(
      `--compact-hash-check-time must be >0 (set to ${formatDuration(number('compact-hash-check-time'))})`,
    );
}

function verifyTlsVersions({ text, list }: FlagAccessors): void {
  try {
    const lowest = parseTlsVersion(text('tls-min-version'));
    const highest = parseTlsVersion(text('tls-max-version'));
    if (lowest === 'TLSv1.3' && highest === 'TLSv1.2') {
      failVerification(
        `min version (${text('tls-min-version')}) is greater than max version (${text('tls-max-version')})`,
      );
    }
    if (lowest === 'TLSv1.3' && list('cipher-suites').length > 0) {
      failVerification('cipher suites cannot be configured when only TLS1.3 is enabled');
    }
  } catch (error) {
    failVerification((error as Error).message);
  }
}

/** Whether a URL has no host, in which case no client or peer could connect to it. */
function hasNoHost(url: string): boolean {
  return /^https?:/.test(url) && splitHostPort(url.replace(/^[a-z]+:\/\//, '').replace(/[/?#].*$/, ''))?.host === '';
}

/** Checks that a listen URL has an IP address, since the address of a host name may change. */
function checkBindable(url: string): void {
  const m = /^([a-z]+):\/\/(.*)$/.exec(url);
  if (m === null || m[1]?.startsWith('unix') === true) return;
  const at = splitHostPort((m[2] ?? '').replace(/[/?#].*$/, ''));
  if (at !== undefined && at.port > 65535)
    throw new ConfigError('setup', `listen tcp: address ${at.port}: invalid port`);
  if (at === undefined) throw new ConfigError('verify', `missing port in address (${url})`);
  if (at.host === 'localhost') return;
  if (!/^\d{1,3}(\.\d{1,3}){3}$/.test(at.host) && !at.host.includes(':'))
    throw new ConfigError('verify', `expected IP in URL for binding (${url})`);
}
