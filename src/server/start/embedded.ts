/** Code shared by the embedded members of `tsetcd/server` and `tsetcd/testing`. */
import { readLimitedFile } from '../../host/platform/read-limited.ts';
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import type { Clock } from '../../base/clock.ts';
import { PasswordWorker } from '../../host/password-worker.ts';
import { processMetricReaders } from '../../host/process-metrics.ts';
import { RealRandom } from '../../host/real-random.ts';
import { createTokenProvider } from '../auth/create-token-provider.ts';
import { parseAuthTokenOptions } from '../auth/token-options.ts';
import { buildServerConfig } from '../config/build-config.ts';
import type { ServerConfig } from '../config/config.ts';
import { readServerOptions } from '../config/options.ts';
import type { ServerOptions } from '../server-types.ts';
import { runtimeName } from '../../host/platform/runtime.ts';

/** Flags of `tsetcd server`, without dashes. A later entry overrides an earlier one. */
type Flags = Readonly<Record<string, string | number | boolean>>;

/** Config files and the environment are not used. Without `dataDir`, the data is in memory. @throws ConfigError */
export function buildEmbeddedConfig(options: {
  readonly name: string;
  readonly url: string;
  readonly dataDir?: string | undefined;
  readonly flags: Flags | undefined;
}): ServerConfig {
  const argv = [
    `--name=${options.name}`,
    `--data-dir=${options.dataDir ?? 'memory'}`,
    `--listen-client-urls=${options.url}`,
    `--advertise-client-urls=${options.url}`,
    '--listen-peer-urls=http://127.0.0.1:0',
    ...Object.entries(options.flags ?? {}).map(([flag, value]) => `--${flag}=${String(value)}`),
  ];
  const { config } = buildServerConfig(
    readServerOptions({ argv, env: {}, readFile: refuseConfigFile, parseYaml: refuseConfigFile }),
  );
  if (options.dataDir === undefined && (config.clientTls.auto || config.peerTls.auto))
    throw new ErrorWithReason(
      'auto-tls stores its certificate in the data directory, so a data directory is required',
      { reason: 'autoTlsWithoutDataDir' },
    );
  return config;
}

export function embeddedServerOptions(
  config: ServerConfig,
  clock: Clock,
): Pick<ServerOptions, 'config' | 'clock' | 'random' | 'hasher' | 'tokens' | 'runtime' | 'processMetrics'> {
  const random = new RealRandom();
  return {
    config,
    clock,
    random,
    hasher: new PasswordWorker({ clock }),
    tokens: createTokenProvider(parseAuthTokenOptions(config.authToken), {
      clock,
      random,
      simpleTtlMs: config.authTokenTtlSeconds * 1000,
      readFile: (path) => readLimitedFile(path),
    }),
    runtime: {
      name: runtimeName,
      os: process.platform,
      arch: process.arch,
      cpus: 1,
      argv: process.argv,
    },
    processMetrics: processMetricReaders,
  };
}

function refuseConfigFile(): never {
  throw new Error('an embedded member does not support a configuration file');
}
