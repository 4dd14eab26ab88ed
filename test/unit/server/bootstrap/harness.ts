/**
 * Starts a complete in-process member on an in-memory disk, optionally with a remote cluster and a recording logger.
 */
import type { Disk } from '../../../../src/base/disk.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { Client } from '../../../../src/client/index.ts';
import { PasswordWorker } from '../../../../src/host/password-worker.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { RealRandom } from '../../../../src/host/real-random.ts';
import { parseAuthTokenOptions } from '../../../../src/server/auth/token-options.ts';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { startServer } from '../../../../src/server/server.ts';
import { createTokenProvider } from '../../../../src/server/auth/create-token-provider.ts';
import type { RunningServer, ServerOptions } from '../../../../src/server/server-types.ts';

export const clock = new RealClock();

export interface LogLine {
  readonly level: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** Creates a logger that collects its lines in an array. */
export function recordingLog(): { readonly log: Log; readonly lines: LogLine[] } {
  const lines: LogLine[] = [];
  const at =
    (level: string) =>
    (message: string, fields: Readonly<Record<string, unknown>> = {}): void =>
      void lines.push({ level, message, fields });
  const log: Log = { ...silentLog, info: at('info'), warn: at('warn'), error: at('error'), named: () => log };
  return { log, lines };
}

export interface Member {
  readonly client: Client;
  readonly server: RunningServer;
  stop(): Promise<void>;
}

const noFiles = (): never => {
  throw new Error('no files');
};

const url = 'http://127.0.0.1:0';

export function configFromArgs(args: readonly string[] = []): ServerConfig {
  const argv = [
    '--data-dir=data',
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    '--listen-peer-urls=http://127.0.0.1:0',
    ...args,
  ];
  return buildServerConfig(readServerOptions({ argv, env: {}, readFile: noFiles, parseYaml: noFiles })).config;
}

/** Starts a member on the disk. Resolves once it is serving, or rejects with the start-up error. */
export async function startOn(
  disk: Disk,
  options: { readonly args?: readonly string[]; readonly log?: Log } & Partial<
    Omit<ServerOptions, 'config' | 'disk' | 'random' | 'tokens' | 'runtime'>
  > = {},
): Promise<Member> {
  const random = new RealRandom();
  const { args, log, ...more } = options;
  const server = await startServer({
    config: configFromArgs(args),
    disk,
    clock,
    random,
    log: log ?? silentLog,
    hasher: new PasswordWorker(),
    tokens: createTokenProvider(parseAuthTokenOptions('simple'), {
      clock,
      random,
      simpleTtlMs: 300_000,
      readFile: noFiles,
    }),
    runtime: { name: 'test', os: 'linux', arch: 'amd64', cpus: 1, argv: [] },
    listen: false,
    loadConsole: () => import('../../../../src/member-console.ts'),
    databaseFile: true,
    onFatal: () => undefined,
    ...more,
  });
  const client = new Client({ endpoints: ['in-process'], connect: () => server.channel() });
  return {
    client,
    server,
    async stop() {
      client.close();
      await server.stop();
    },
  };
}
