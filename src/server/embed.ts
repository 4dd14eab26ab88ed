/**
 * The package entry `tsetcd/server`: runs a member inside this process, for tests and for programs
 * with their own store.
 *
 *   import { startMember } from 'tsetcd/server';
 *   const member = await startMember();              // in memory, no ports
 *   await member.client.put('greeting', 'hello');
 *   await member.close();                            // leaves no handle behind
 */
import { resolve } from 'node:path';
import { Client } from '../client/client.ts';
import { type OptionSchema, checkOptions } from '../client/known-options.ts';
import { MemoryDisk } from '../base/memory-disk.ts';
import { type Log, silentLog } from '../base/log.ts';
import { conserveAddressSpace } from '../host/address-space.ts';
import { openAuditFile } from '../host/log/audit-file.ts';
import { createLog, type HostLog, type LogLevel, openLogSink } from '../host/log/log.ts';
import { requireSupportedNode } from '../host/platform/runtime.ts';
import { RealClock } from '../host/real-clock.ts';
import { RealDisk } from '../host/disk/real-disk.ts';
import { createIndexBuilder, createStoreBuilder } from '../host/store-builder.ts';
import { DataDirLockedError } from './bootstrap/data-dir.ts';
import { startServer } from './server.ts';
import { buildEmbeddedConfig, embeddedServerOptions } from './start/embedded.ts';
import type { Channel } from '../wire/channel.ts';
import type { LogSink } from '../host/log/log-sink.ts';
import type { RunningServer } from './server-types.ts';

/** The options of `startMember`. */
export interface StartMemberOptions {
  /** The data directory. By default, data is kept in memory. */
  readonly dataDir?: string | undefined;
  /** Also listens for clients on TCP: `true` for a free port on 127.0.0.1, a port number on that address, or a URL. */
  readonly listen?: boolean | number | string | undefined;
  /** The member's name; default `embedded`. */
  readonly name?: string | undefined;
  /** Other flags of `tsetcd server`, without dashes: `{ 'max-txn-ops': 256 }`. */
  readonly flags?: Readonly<Record<string, string | number | boolean>> | undefined;
  /** Enables logging, which is off by default. `output` is `stderr` or a file path. */
  readonly log?: { readonly level?: LogLevel | undefined; readonly output?: string | undefined } | undefined;
  /**
   * Called if the member's disk fails; the member acknowledges nothing afterwards. By default, the process exits with
   * an uncaught error.
   */
  readonly onFatal?: ((error: Error) => void) | undefined;
}

/** A member that runs inside this process. */
export interface EmbeddedMember {
  /** A client that calls the member directly, without sockets. */
  readonly client: Client;
  /** Opens a channel for the client library or for generated calls. */
  channel(): Channel;
  /** The client URL, such as `http://127.0.0.1:PORT`; empty unless the member listens. */
  readonly endpoints: readonly string[];
  /** The member's id; commands print it in hexadecimal. */
  readonly memberId: bigint;
  /** The id of the member's cluster. */
  readonly clusterId: bigint;
  /** Returns the member's metrics in the Prometheus text format. */
  metrics(): string;
  /** Stops the member and releases all its resources. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Data directories in use by this process. Opening one twice probably means that `close` was
 * forgotten.
 */
const openDataDirs = new Set<string>();

/** @throws TypeError */
function listenUrl(listen: unknown): string {
  if (typeof listen === 'string') return listen;
  const port = listen === undefined || typeof listen === 'boolean' ? 0 : listen;
  if (Number.isInteger(port) && (port as number) >= 0 && (port as number) <= portMax)
    return `http://127.0.0.1:${String(port)}`;
  throw new TypeError(
    'listen must be true for a free port, the number of a port, or a URL such as "http://127.0.0.1:2379"',
  );
}

const portMax = 65_535;

const knownOptions = {
  dataDir: true,
  listen: true,
  name: true,
  flags: true,
  log: true,
  onFatal: true,
} satisfies OptionSchema<StartMemberOptions>;

/**
 * Starts a member in this process. Resolves once it is ready to serve requests.
 *
 *   await using member = await startMember({ listen: true });
 *   await member.client.put('a', '1');
 *   connect({ endpoints: member.endpoints });
 *
 * @throws the startup error if the member cannot start
 */
export async function startMember(options: StartMemberOptions = {}): Promise<EmbeddedMember> {
  requireSupportedNode();
  options = checkOptions(options, arguments, 0, 'startMember({ listen, dataDir })', knownOptions);
  const { name = 'embedded', dataDir, flags } = options;
  const config = buildEmbeddedConfig({ name, url: listenUrl(options.listen), dataDir, flags });

  conserveAddressSpace();
  const clock = new RealClock();
  const disk =
    options.dataDir === undefined ? new MemoryDisk(clock) : new RealDisk({ unsafeNoFsync: config.unsafeNoFsync });
  const hostLog: HostLog | undefined =
    options.log === undefined
      ? undefined
      : createLog({
          level: options.log.level ?? 'info',
          format: 'json',
          sinks: [openLogSink(options.log.output ?? 'stderr')],
        });
  const log: Log = hostLog ?? silentLog;
  // The member's own timers do not keep the process alive, so this timer does until startup has finished.
  const alive = setInterval(() => {}, 1 << 30);
  let server: RunningServer;
  let audit: LogSink | undefined;
  try {
    if (config.audit !== undefined) audit = openAuditFile(config.audit, log);
    server = await startServer({
      ...embeddedServerOptions(config, clock),
      loadConsole: () => import('../member-console.ts'),
      disk,
      log,
      ...(options.dataDir === undefined
        ? {}
        : { buildStore: createStoreBuilder(config), buildIndex: createIndexBuilder(config) }),
      auditSink: audit,
      listen: options.listen !== undefined && options.listen !== false,
      onFatal:
        options.onFatal ??
        ((error) => {
          throw error;
        }),
    });
  } catch (error) {
    clearInterval(alive);
    audit?.close();
    hostLog?.close();
    if (error instanceof DataDirLockedError && openDataDirs.has(resolve(config.dataDir)))
      throw new DataDirLockedError(
        `the data directory ${config.dataDir} is in use by a member of this process: close() it first`,
        {
          cause: error,
          reason: 'dataDirOpenInProcess',
        },
      );
    throw error;
  }
  if (options.dataDir !== undefined) openDataDirs.add(resolve(config.dataDir));
  const client = new Client({ endpoints: ['in-process'], connect: () => server.channel() });
  let closing: Promise<void> | undefined;
  const member: EmbeddedMember = {
    client,
    channel: () => server.channel(),
    endpoints: server.clientUrls,
    memberId: server.member.memberId,
    clusterId: server.member.clusterId,
    metrics: () => server.metrics.text(),
    close() {
      closing ??= (async () => {
        await client.close();
        await server.stop();
        if (options.dataDir !== undefined) openDataDirs.delete(resolve(config.dataDir));
        clearInterval(alive);
        audit?.close();
        hostLog?.close();
      })();
      return closing;
    },
    [Symbol.asyncDispose]() {
      return member.close();
    },
  };
  return member;
}
