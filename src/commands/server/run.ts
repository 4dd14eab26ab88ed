/** The process of a member: `tsetcd server`, or the program called as `etcd`. */
import { spareAddresses } from '../../host/address-space.ts';
import { openAuditFile } from '../../host/audit-file.ts';
import { fileText } from '../../base/file-text.ts';
import { errnoText } from '../../base/errno-text.ts';
import { readFileSync, writeSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { CorruptError } from '../../store/backend.ts';
import type { LogFields, LogRotation } from '../../base/log.ts';
import { DiskError } from '../../base/disk.ts';
import { setFailpoints } from '../../base/failpoint.ts';
import { defaultHost } from '../../host/default-host.ts';
import { createLog, type HostLog, openSink, type LogLevel, type Sink } from '../../host/log.ts';
import { optimiseLater } from '../../host/compiler.ts';
import { collectWhenIdle, keepHeapSmall, thisProcess } from '../../host/heap.ts';
import { keepMallocSmall } from '../../host/malloc.ts';
import { ExitCode, exitWith, keepDebuggerShut, onStopSignal, onUncaught } from '../../host/process.ts';
import { PasswordWorker } from '../../host/password-worker.ts';
import { processFigures } from '../../host/process-figures.ts';
import { RealClock } from '../../host/real-clock.ts';
import { RealDisk } from '../../host/real-disk.ts';
import { RealRandom } from '../../host/real-random.ts';
import { startRuntimeFigures } from '../../host/runtime-figures.ts';
import { TlsFilesError } from '../../host/tls-files-error.ts';
import { indexBuilder, storeBuilder } from '../../host/store-builder.ts';
import { parseTokenOptions, TokenOptionsError } from '../../server/auth/token-options.ts';
import { BootstrapError, isInitialized } from '../../server/bootstrap/bootstrap.ts';
import { DataDirBusy, dataPaths, DataRefused } from '../../server/bootstrap/data-dir.ts';
import { buildConfig, type BuiltConfig, logLevelOf } from '../../server/config/build-config.ts';
import type { ServerConfig } from '../../server/config/config.ts';
import { joinAddress } from '../../server/config/join.ts';
import { parseLogRotation } from '../../server/config/log-rotation.ts';
import { ConfigError } from '../../server/config/config-error.ts';
import { type Options, readOptions } from '../../server/config/options.ts';
import { helpText, usageText, versionText } from '../../server/config/usage.ts';
import { CorruptionFound } from '../../server/maintenance/corruption.ts';
import { MemberRemoved, type RunningServer, type ServerOptions, startServer } from '../../server/server.ts';
import { makeTokens } from '../../server/auth/make-tokens.ts';
import { BackendFormatError } from '../../store/revlog/log-backend.ts';
import { WalError } from '../../server/wal/errors.ts';
import { headerTraceLine, setHeaderTrace, wantsHeaderTrace } from '../../wire/header-trace.ts';
import { extendStart, listenText, notifyInit, takenText } from '../process/daemon.ts';
import { terminalText } from '../text/quote.ts';
import { JoinError } from './join-error.ts';
import { readableSink, readyText, summaryText } from './terminal-log.ts';

/**
 * Size of libuv's thread pool, which looks up names and writes the store and the log. With a
 * hanging disk, writes may block up to five threads, more than the default of four.
 */
const poolThreads = '8';

export async function runServer(program: string, argv: readonly string[], env: NodeJS.ProcessEnv = process.env): Promise<void> {
  // Must be set before the pool is first used.
  process.env.UV_THREADPOOL_SIZE ??= poolThreads;
  const runtime = {
    name: `node${process.versions.node}`,
    os: process.platform,
    arch: process.arch === 'x64' ? 'amd64' : process.arch,
    cpus: availableParallelism(),
    argv: [process.argv[1] ?? 'etcd', ...process.argv.slice(2)],
  };
  const { options, log, config, onReady } = await configure(program, argv, env, runtime.argv);
  if (options.values.get('help') === true || options.values.get('h') === true) {
    process.stdout.write(helpText(program));
    process.exit(0);
  }
  if (options.values.get('version') === true) {
    process.stdout.write(versionText({ runtime: runtime.name, os: runtime.os, arch: runtime.arch }));
    process.exit(0);
  }

  onUncaught(log, exitCodeOf);
  // SIGUSR2 switches debug lines on and off, for members without --enable-pprof.
  process.on('SIGUSR2', () => setLogLevel(log, log.level === 'debug' ? config.config.logLevel : 'debug'));
  await bindFailpoints(log, env);
  if (wantsHeaderTrace(env.GODEBUG)) {
    setHeaderTrace((name, value, sensitive) => writeSync(2, headerTraceLine(Date.now(), name, value, sensitive)));
  }
  const trim = keepMallocSmall();
  const { config: described } = config;
  spareAddresses();
  const disk = new RealDisk({ unsafeNoFsync: described.unsafeNoFsync });
  tellDataDir(described.dataDir, disk, log);

  const called = basename(runtime.argv[0] ?? '');
  let running: RunningServer | undefined;
  let stopping = false;
  try {
    const server = await discovered(described, { disk, log, env });
    // Waiting for other members may take forever, so a stop does not wait for that.
    let onWaitsForPeers = (): void => undefined;
    const waitsForPeers = new Promise<void>((resolve) => (onWaitsForPeers = resolve));
    const starting = startServer({
      ...partsOf(server, { disk, log, runtime }),
      upgradesEtcd: called === 'etcd',
      onBuilt(built) {
        running = built;
        // A joining member has applied no membership yet.
        if (server.initialCluster.size > 1 || built.member.cluster.members().length > 1) onWaitsForPeers();
      },
      onFatal(error) {
        if (error instanceof MemberRemoved) {
          // As in etcd, the member stops normally by itself.
          void running?.stop().finally(() => exitWith(log, 0));
          return;
        }
        log.fatal(stopText(error), { error, code: (error as { code?: unknown }).code });
        exitWith(log, exitCodeOf(error));
      },
    });
    keepDebuggerShut(log);
    onStopSignal(log, async () => {
      stopping = true;
      const closing = closingFields(server);
      log.info('closing etcd server', closing);
      // If the member is not built in time, just end the process, which is as safe as a crash.
      await Promise.race([starting, waitsForPeers, new Promise((resolve) => setTimeout(resolve, startMsMax))]);
      await running?.stop();
      log.info('closed etcd server', closing);
    });
    const started = await starting;
    running = started;
    const { join } = server;
    if (join !== undefined) {
      const [{ becomeVoter }, { presentMembers }] = await Promise.all([import('./join.ts'), import('./missing-link.ts')]);
      becomeVoter(started, log, {
        present: () => presentMembers({ config: { ...server, join }, env }),
        advertised: server.initialAdvertisePeerUrls,
      });
    }
    const clock = new RealClock();
    keepHeapSmall();
    collectWhenIdle(clock, { ...thisProcess, release: () => started.releaseMemory(), trim });
    optimiseLater(clock);
  } catch (error) {
    if (stopping) return;
    startupFailure(log, error, called);
  }
  notifyInit(log, env);
  onReady?.();
  if (called !== 'etcd' && isatty(2)) process.stderr.write(`\n${readyText(described.advertiseClientUrls)}\n\n`);
}

/** Logs whether the directory already contains a member; ends the program when it is unreadable. */
function tellDataDir(dataDir: string, disk: RealDisk, log: HostLog): void {
  let initialized = false;
  try {
    initialized = disk.stat(`${dataDir}/member`) !== undefined;
  } catch (error) {
    const why = fileWords({ code: (error as DiskError).code });
    log.fatal('failed to list data directory', { dir: dataDir, error: `open ${dataDir}: ${why}` });
    exitWith(log, ExitCode.Startup);
  }
  if (initialized) log.info('server has already been initialized', { 'data-dir': dataDir, 'dir-type': 'member' });
  else log.info('Initialize and start etcd server', { 'data-dir': dataDir, 'dir-type': 'empty' });
}

const closingFields = (server: ServerConfig): LogFields => ({
  name: server.name,
  'data-dir': server.dataDir,
  'advertise-peer-urls': server.initialAdvertisePeerUrls,
  'advertise-client-urls': server.advertiseClientUrls,
});

type Runtime = ServerOptions['runtime'];

/** The real clock, disk, random numbers, workers and files for a member. */
function partsOf(
  server: ServerConfig,
  { disk, log, runtime }: { readonly disk: RealDisk; readonly log: HostLog; readonly runtime: Runtime },
): Omit<ServerOptions, 'onFatal'> {
  const clock = new RealClock();
  const random = new RealRandom();
  return {
    config: server,
    disk,
    clock,
    random,
    log,
    hasher: new PasswordWorker(),
    tokens: makeTokens(parseTokenOptions(server.authToken), {
      clock,
      random,
      simpleTtlMs: server.authTokenTtlSeconds * 1000,
      readFile: (path) => {
        try {
          return readFileSync(path);
        } catch (error) {
          throw new TokenOptionsError(`open ${path}: ${fileWords(error)}`);
        }
      },
    }),
    runtime,
    figures: processFigures,
    runtimeFigures: startRuntimeFigures(),
    debugVars: () => ({ file_descriptor_limit: processFigures.maxFds(), memstats: memoryStats() }),
    logLevel: {
      level: () => log.level,
      setLevel: (name) => setLogLevel(log, name),
    },
    buildStore: storeBuilder(server),
    buildIndex: indexBuilder(server),
    onLongStart: extendStart,
    auditSink: server.audit === undefined ? undefined : openAuditFile(server.audit, log),
    listen: true,
    databaseFile: true,
  };
}

/** After this time, the reason why the member is not ready is printed, ms. */
const quietStartMs = 5000;

/** Whether a person reads the log: it goes to a terminal, and no format was asked for. */
function isForPerson(program: string, { given, values }: Options): boolean {
  const outputs = values.get('log-outputs') as readonly string[];
  return program !== 'etcd' && isatty(2) && !given.has('log-format') && outputs.every((output) => /^(default|stderr)$/.test(output));
}

/**
 * Prints the summary in place of the start's info lines, unless a level was asked for. Returns the
 * function that resumes them.
 */
function summarizeStart(log: HostLog, config: ServerConfig, { given }: Options): () => void {
  process.stderr.write(summaryText(config));
  if (given.has('log-level')) return () => undefined;
  log.level = 'warn';
  const resume = (): void => {
    clearTimeout(timer);
    if (log.level === 'warn') log.level = config.logLevel as LogLevel;
  };
  const timer = setTimeout(() => {
    resume();
    log.info('still starting: reading the data, or waiting for a majority of the members');
  }, quietStartMs).unref();
  return resume;
}

/** How long a stop waits for an unfinished start, so that it can end normally, ms. */
const startMsMax = 5000;

interface Surroundings {
  readonly disk: RealDisk;
  readonly log: HostLog;
  readonly env: NodeJS.ProcessEnv;
}

/**
 * Discovers the other members, if this is the first start and discovery is configured.
 * @throws BootstrapError
 */
async function discovered(config: ServerConfig, { disk, log, env }: Surroundings): Promise<ServerConfig> {
  const paths = dataPaths(config);
  const initialized = isInitialized(disk, paths);
  const { join } = config;
  if (join !== undefined) {
    const { joinCluster, lookAtCluster } = await import('./join.ts');
    return (initialized ? lookAtCluster : joinCluster)({ config: { ...config, join }, log, env });
  }
  if (config.discovery === undefined || initialized) return config;
  const [{ discoverCluster }, { discoveryClient }] = await Promise.all([import('./discovery.ts'), import('./discovery-client.ts')]);
  return discoverCluster(config, log, discoveryClient);
}

/** Changes the log level; returns false for an unknown one. */
function setLogLevel(log: HostLog, name: string): boolean {
  const level = logLevelOf(name);
  if (level === undefined) return false;
  if (level !== log.level) {
    log.warn('log level changed', { from: log.level, to: level });
    log.level = level as LogLevel;
  }
  return true;
}

/** Node's memory figures under the corresponding names of Go's `memstats`. */
function memoryStats(): Readonly<Record<string, number>> {
  const { rss, heapTotal, heapUsed, external } = process.memoryUsage();
  return { Sys: rss, HeapAlloc: heapUsed, HeapInuse: heapUsed, HeapSys: heapTotal, HeapIdle: heapTotal - heapUsed, OtherSys: external };
}

/** Enables failpoints if one of gofail's variables is set. */
async function bindFailpoints(log: HostLog, env: NodeJS.ProcessEnv): Promise<void> {
  if ((env.GOFAIL_FAILPOINTS ?? '') === '' && (env.GOFAIL_HTTP ?? '') === '') return;
  const { failpointsFromEnv } = await import('../../host/failpoints.ts');
  try {
    setFailpoints(await failpointsFromEnv(env));
  } catch (error) {
    log.fatal('failed to set failpoints', { error });
    exitWith(log, ExitCode.Startup);
  }
}

interface Configured {
  readonly options: Options;
  readonly log: HostLog;
  readonly config: BuiltConfig;
  readonly onReady?: (() => void) | undefined;
}

/**
 * Reads options, opens the log and creates the configuration. An invalid command line or
 * configuration ends the process here, with etcd's messages.
 */
async function configure(program: string, words: readonly string[], env: NodeJS.ProcessEnv, args: readonly string[]): Promise<Configured> {
  const argv = words.filter((w) => w !== '--check-config');
  const namesFormat = env.ETCD_LOG_FORMAT !== undefined || argv.some((a) => /^--?log-format(=|$)/.test(a));
  const isReadable = program !== 'etcd' && isatty(2) && !namesFormat;
  const fallback = createLog({
    level: 'info',
    format: 'json',
    sinks: [isReadable ? readableSink(openSink('default')) : openSink('default')],
  });
  const usesFile = (env.ETCD_CONFIG_FILE ?? '') !== '' || argv.some((a) => /^--?config-file(=|$)/.test(a));
  const yaml = usesFile ? await import('../../server/config/yaml-text.ts') : undefined;
  let options: Options;
  try {
    options = readOptions({
      argv,
      env,
      readFile: (path) => {
        let bytes: Uint8Array;
        try {
          bytes = readFileSync(path);
        } catch (error) {
          const code = (error as NodeJS.ErrnoException).code;
          throw new Error(`${code === 'EISDIR' ? 'read' : 'open'} ${path}: ${fileWords(error)}`, { cause: error });
        }
        try {
          return fileText(bytes);
        } catch (error) {
          throw new Error(`error converting YAML to JSON: yaml: ${(error as Error).message}`, { cause: error });
        }
      },
      parseYaml: (text) => yaml?.parseYamlText(text),
    });
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    configFailure(fallback, error, program, args);
  }
  if (options.values.get('help') === true || options.values.get('h') === true || options.values.get('version') === true) {
    return { options, log: fallback, config: undefined as never };
  }
  let log = fallback;
  try {
    if (argv.length < words.length) {
      const { explainConfig } = await import('./check-config.ts');
      process.stdout.write(explainConfig(options, { argv, env }));
      process.exit(0);
    }
    log = openConfiguredLog(options, isForPerson(program, options)) ?? fallback;
    const towards = await hostTowards(options);
    const config = buildConfig(options, () => towards ?? defaultHost());
    const onReady = isForPerson(program, options) ? summarizeStart(log, config.config, options) : undefined;
    for (const r of config.remarks) log[r.level](r.message, r.fields);
    log.info('Running: ', { args });
    return { options, log, config, onReady };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    configFailure(log, error, program, args);
  }
}

/** For a member that joins a cluster, the local address that it uses to reach the cluster. */
async function hostTowards({ values }: Options): Promise<string | undefined> {
  const hosts = (values.get('join') as readonly string[]).flatMap((host) => joinAddress(host) ?? []);
  return hosts.length === 0 ? undefined : (await import('../../host/address-towards.ts')).addressTowards(hosts);
}

/**
 * Undefined when the values are invalid; later checks report that on the fallback log.
 * @throws ConfigError when an output cannot be opened
 */
function openConfiguredLog(options: Options, isReadable: boolean): HostLog | undefined {
  const level = logLevelOf(options.values.get('log-level') as string);
  const format = options.values.get('log-format') as string;
  const outputs = options.values.get('log-outputs') as readonly string[];
  if (level === undefined || (format !== 'json' && format !== 'console') || outputs.includes('systemd/journal')) return undefined;
  const wanted = [...new Set(outputs.length === 0 ? ['default'] : outputs)];
  let rotation: LogRotation | undefined;
  try {
    if (options.values.get('enable-log-rotation') === true)
      rotation = parseLogRotation(wanted, options.values.get('log-rotation-config-json') as string);
  } catch {
    return undefined;
  }
  const sinks: Sink[] = [];
  for (const output of wanted) {
    if (output === '/dev/null') continue;
    try {
      sinks.push(openSink(output, rotation));
    } catch (error) {
      throw new ConfigError('verify', `open sink ${JSON.stringify(output)}: open ${output}: ${fileWords(error)}`);
    }
  }
  return createLog({ level: level as LogLevel, format, sinks: isReadable ? sinks.map(readableSink) : sinks });
}

/** Go's message for a file that cannot be opened. */
function fileWords(error: unknown): string {
  const { code = '' } = error as NodeJS.ErrnoException;
  return errnoText(code) ?? code;
}

function configFailure(log: HostLog, error: ConfigError, program: string, args: readonly string[]): never {
  switch (error.kind) {
    case 'usage':
      process.stderr.write(`${error.message}\n${usageText(program)}\n`);
      exitWith(log, ExitCode.Usage);
    case 'panic':
      process.stderr.write(`${error.message}\n`);
      exitWith(log, ExitCode.Usage);
    case 'fatal':
      log.fatal(error.message, error.fields);
      exitWith(log, ExitCode.Startup);
    case 'verify':
      log.info('Running: ', { args });
      log.warn('failed to verify flags', { error: error.message });
      if (error.fields['advertise-client-urls'] === 'missing') log.warn('advertise client URLs are not set', { error: error.message });
      exitWith(log, ExitCode.Startup);
    case 'setup':
      log.info('Running: ', { args });
      log.fatal('discovery failed', { error: error.message });
      exitWith(log, ExitCode.Startup);
  }
}

/** @param called  the name by which the program was called; as `etcd`, it prints etcd's messages */
function startupFailure(log: HostLog, error: unknown, called: string): never {
  if (error instanceof BootstrapError && error.discovery !== undefined) {
    const { token, endpoints } = error.discovery;
    const fields = { 'discovery-token': token, 'discovery-endpoints': endpoints, error };
    log.warn('failed to bootstrap; discovery token was already used', fields);
    log.warn('do not reuse discovery token; generate a new one to bootstrap a cluster');
  } else if (error instanceof JoinError) {
    log.fatal('cannot join the cluster', { error });
    if (isatty(2)) process.stderr.write(terminalText(`\nCannot join the cluster: ${error.message}\n`));
  }
  // etcd gives no details about invalid token options.
  else if (error instanceof TokenOptionsError)
    log.fatal('discovery failed', { error: 'auth: invalid auth options', reason: error.message });
  else if (error instanceof BootstrapError || error instanceof CorruptionFound) log.fatal('discovery failed', { error });
  else if (
    error instanceof DataRefused ||
    error instanceof WalError ||
    error instanceof CorruptError ||
    error instanceof BackendFormatError
  )
    log.fatal('refused the data directory', { error });
  else if (error instanceof DataDirBusy) log.fatal('failed to lock the data directory', { error });
  else if (error instanceof DiskError) {
    const { op, path, code } = error;
    const words = errnoText(code);
    log.fatal('failed to use the data directory', { error: words === undefined ? error : `${op} ${path}: ${words}`, path, errno: code });
  } else if (error instanceof TlsFilesError) log.fatal(error.summary, { error });
  else if (isListenError(error)) {
    const taken = called === 'etcd' ? undefined : takenText(error);
    log.fatal('discovery failed', { error: listenText(error), ...(taken === undefined ? {} : { reason: taken }) });
    if (taken !== undefined && isatty(2)) process.stderr.write(`\n${taken}\n`);
  } else log.fatal('failed to start', { error, stack: error instanceof Error ? error.stack : undefined });
  exitWith(log, exitCodeOf(error));
}

function isListenError(error: unknown): boolean {
  return error instanceof Error && (error as { syscall?: unknown }).syscall === 'listen';
}

/** The last line of the log of a member that stops by itself. */
export function stopText(error: unknown): string {
  const { code } = error as { code?: unknown };
  return code === 'ENOSPC' || code === 'EDQUOT'
    ? 'stopping the member: its disk is full. Free some space there, and start it again'
    : 'stopping the member: it cannot go on';
}

/** The exit code of the process for this error. */
export function exitCodeOf(error: unknown): number {
  if (
    error instanceof DataRefused ||
    error instanceof CorruptionFound ||
    error instanceof CorruptError ||
    error instanceof BackendFormatError
  )
    return ExitCode.DataRefused;
  if (error instanceof WalError) return error.code === 'locked' ? ExitCode.Startup : ExitCode.DataRefused;
  if (error instanceof DiskError) return ExitCode.Disk;
  if (
    error instanceof BootstrapError ||
    error instanceof DataDirBusy ||
    error instanceof TokenOptionsError ||
    error instanceof TlsFilesError ||
    isListenError(error)
  )
    return ExitCode.Startup;
  return ExitCode.Internal;
}
