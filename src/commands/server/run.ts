/** The process of a member: `tsetcd server`, or the program called as `etcd`. */
import { conserveAddressSpace } from '../../host/address-space.ts';
import { openAuditFile } from '../../host/log/audit-file.ts';
import { decodeTextFile } from '../../base/text/file-text.ts';
import { errnoText } from '../../base/text/errno-text.ts';
import { readFileSync, writeSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { StoreCorruptError } from '../../store/backend.ts';
import type { LogFields, LogRotation } from '../../base/log.ts';
import { DiskError } from '../../base/disk.ts';
import { reasonOf } from '../../base/error-with-reason.ts';
import { setFailpoints } from '../../base/failpoint.ts';
import { findDefaultRouteAddress } from '../../host/default-host.ts';
import { createLog, type HostLog, openLogSink, type LogLevel } from '../../host/log/log.ts';
import { deferV8Optimisation } from '../../host/v8-optimizer.ts';
import {
  collectGarbageOnBufferGrowth,
  collectGarbageWhenIdle,
  externalBytes,
  limitHeapGrowth,
  realHeapControl,
} from '../../host/heap.ts';
import { limitMallocRetention } from '../../host/malloc.ts';
import {
  ExitCode,
  flushLogAndExit,
  disableDebuggerSignal,
  onStopSignal,
  exitOnUncaughtError,
} from '../../host/process.ts';
import { PasswordWorker } from '../../host/password-worker.ts';
import { processMetricReaders, readMemoryUsage } from '../../host/process-metrics.ts';
import { RealClock } from '../../host/real-clock.ts';
import { RealDisk } from '../../host/disk/real-disk.ts';
import { readMemoryLimitBytes } from '../../host/memory-limit.ts';
import { RealRandom } from '../../host/real-random.ts';
import { startRuntimeMetrics } from '../../host/runtime-metrics.ts';
import { TlsFilesError } from '../../host/tls/tls-files-error.ts';
import { createIndexBuilder, createStoreBuilder } from '../../host/store-builder.ts';
import { parseAuthTokenOptions, AuthTokenOptionsError } from '../../server/auth/token-options.ts';
import { BootstrapError, isDataDirInitialized } from '../../server/bootstrap/bootstrap.ts';
import { DataDirLockedError, resolveDataDirPaths, UnusableDataError } from '../../server/bootstrap/data-dir.ts';
import { buildServerConfig, type ServerConfigResult } from '../../server/config/build-config.ts';
import { parseZapLogLevel } from '../../server/config/verify-flags.ts';
import type { ServerConfig } from '../../server/config/config.ts';
import { adviseOnConfigFile } from '../../server/config/file-advice.ts';
import { parseJoinAddress } from '../../server/config/join.ts';
import { parseLogRotation } from '../../server/config/log-rotation.ts';
import { reducedStoreMemory } from '../../server/config/memory-budget.ts';
import { ConfigError } from '../../server/config/config-error.ts';
import { type RawServerOptions, readServerOptions } from '../../server/config/options.ts';
import { serverHelpText, serverUsageText, serverVersionText } from '../../server/config/usage.ts';
import { DataInconsistencyError } from '../../server/maintenance/corruption.ts';
import { MemberRemovedError, startServer } from '../../server/server.ts';
import { createTokenProvider } from '../../server/auth/create-token-provider.ts';
import { BackendFormatError } from '../../store/revlog/log-backend.ts';
import { WalError } from '../../server/wal/errors.ts';
import { formatHeaderTraceLine, setHeaderTrace, wantsHeaderTrace } from '../../wire/header-trace.ts';
import {
  extendSystemdStartTimeout,
  formatListenError,
  notifySystemdReady,
  addressInUseMessage,
} from '../process/daemon.ts';
import { escapeTextForTerminal } from '../../base/text/quote.ts';
import { UnsupportedPlatformError } from '../../host/disk/file-lock.ts';
import { isNullDevice } from '../../host/platform/paths.ts';
import type { JoinOptions } from '../../ops/join/join.ts';
import { JoinError } from '../../ops/join/join-error.ts';
import { applyContainerDefaults, checkHealth, serveHealthSocket } from './container.ts';
import { createTextLogSink, formatReadyMessage, formatStartupSummary } from './terminal-log.ts';
import type { LogSink } from '../../host/log/log-sink.ts';
import { sleep } from '../../base/sleep.ts';
import { processClock } from '../../host/process-clock.ts';
import type { RunningServer, ServerOptions } from '../../server/server-types.ts';
import { adviseOnFlagError } from './flag-mistake.ts';

/**
 * Size of libuv's thread pool, which looks up names and writes the store and the log. With a
 * hanging disk, writes may block up to five threads, more than the default of four.
 */
const poolThreads = '8';

export async function runServer(
  program: string,
  argv: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<void> {
  if (argv.includes('--check-health')) {
    const { isHealthy, text } = await checkHealth();
    process.stdout.write(`${text}\n`);
    process.exit(isHealthy ? 0 : 1);
  }
  // Must be set before the pool is first used.
  process.env.UV_THREADPOOL_SIZE ??= poolThreads;
  const pod = argv[0]?.startsWith('--chart=') ? await (await import('./chart.ts')).runChartTask(argv, env) : undefined;
  const runtime = {
    name: `node${process.versions.node}`,
    os: process.platform,
    arch: process.arch === 'x64' ? 'amd64' : process.arch,
    cpus: availableParallelism(),
    argv: [process.argv[1] ?? 'etcd', ...process.argv.slice(2)],
  };
  const { options, log, config, onReady } = await configure(program, pod?.argv ?? argv, env, runtime.argv);
  if (options.values.get('help') === true || options.values.get('h') === true) {
    process.stdout.write(serverHelpText(program));
    process.exit(0);
  }
  if (options.values.get('version') === true) {
    process.stdout.write(serverVersionText({ runtime: runtime.name, os: runtime.os, arch: runtime.arch }));
    process.exit(0);
  }

  exitOnUncaughtError(log, serverExitCode);
  // SIGUSR2 switches debug lines on and off, for members without --enable-pprof.
  process.on('SIGUSR2', () => setLogLevel(log, log.level === 'debug' ? config.config.logLevel : 'debug'));
  await bindFailpoints(log, env);
  if (wantsHeaderTrace(env.GODEBUG)) {
    setHeaderTrace((name, value, sensitive) => writeSync(2, formatHeaderTraceLine(Date.now(), name, value, sensitive)));
  }
  const trim = limitMallocRetention();
  const { config: described } = config;
  conserveAddressSpace();
  const disk = new RealDisk({ unsafeNoFsync: described.unsafeNoFsync });
  logDataDirState(described.dataDir, disk, log);

  const called = basename(runtime.argv[0] ?? '');
  let running: RunningServer | undefined;
  const shutdown = new AbortController();
  let checkReadiness: ServerOptions['checkReadiness'];
  try {
    refuseIgnoredJoin(options, described, disk);
    const server = await applyDiscovery(described, { disk, log, env, findHold: pod?.findHold });
    // `waitsForPeers` resolves once startup depends on other members. A shutdown then stops waiting for startup to
    // finish, since that could take forever.
    let onWaitsForPeers = (): void => undefined;
    const waitsForPeers = new Promise<void>((resolve) => (onWaitsForPeers = resolve));
    const starting = startServer({
      ...createServerDependencies(server, { disk, log, runtime }),
      loadConsole: () => import('../../member-console.ts'),
      upgradesEtcd: called === 'etcd',
      checkReadiness: pod && (() => checkReadiness?.()),
      onBuilt(built) {
        running = built;
        checkReadiness = pod?.createReadiness(built.member);
        // Startup depends on peers if the cluster has more than one member. Check `initialCluster` too, since a joining
        // member has not applied any membership changes yet.
        if (server.initialCluster.size > 1 || built.member.cluster.members().length > 1) onWaitsForPeers();
      },
      onFatal(error) {
        if (error instanceof MemberRemovedError) {
          // As in etcd, a removed member shuts down gracefully.
          void running?.stop().finally(() => flushLogAndExit(log, 0));
          return;
        }
        log.fatal(fatalStopMessage(error), {
          error,
          code: (error as { code?: unknown }).code,
          ...reasonField(error),
          ...adviseOnConfigFile(error, options.configFile),
        });
        flushLogAndExit(log, serverExitCode(error));
      },
    });
    disableDebuggerSignal(log);
    onStopSignal(log, async () => {
      shutdown.abort();
      const closing = closingFields(server);
      log.info('closing etcd server', closing);
      // If startup does not finish in time, just exit, which is as safe as a crash.
      await Promise.race([starting, waitsForPeers, sleep(processClock, startMsMax)]);
      await running?.stop();
      log.info('closed etcd server', closing);
    });
    const started = await starting;
    running = started;
    // A learner that is shutting down must not ask to become a voter.
    if (shutdown.signal.aborted) return;
    if (env.TSETCD_HEALTH_SOCKET === '1') serveHealthSocket(started.member, log);
    const { join } = server;
    if (join !== undefined) {
      const [{ requestPromotionToVoter }, { fetchMemberParticipation }, { joinClientOptions }] = await Promise.all([
        import('../../ops/join/join.ts'),
        import('../../ops/join/voter-connectivity.ts'),
        import('./join-client.ts'),
      ]);
      requestPromotionToVoter(started, log, {
        present: () => fetchMemberParticipation(() => joinClientOptions({ ...server, join }, env)),
        advertised: server.initialAdvertisePeerUrls,
        findHold: pod?.findHold,
        signal: shutdown.signal,
      });
    }
    const clock = new RealClock();
    limitHeapGrowth();
    collectGarbageWhenIdle(clock, { ...realHeapControl, release: () => started.releaseMemory(), trim });
    collectGarbageOnBufferGrowth(clock, server.bufferBytes, { ...realHeapControl, externalBytes });
    deferV8Optimisation(clock);
  } catch (error) {
    if (shutdown.signal.aborted) return;
    if (error instanceof MemberRemovedError) flushLogAndExit(log, 0);
    startupFailure(log, error, called, adviseOnConfigFile(error, options.configFile));
  }
  notifySystemdReady(log, env);
  onReady?.();
  if (called !== 'etcd' && isatty(2))
    process.stderr.write(`\n${formatReadyMessage(described.advertiseClientUrls)}\n\n`);
}

/** @throws BootstrapError if a member that was told to join would bootstrap a separate cluster */
function refuseIgnoredJoin({ ignored = [], configFile }: RawServerOptions, config: ServerConfig, disk: RealDisk): void {
  const join = ignored.find((name) => name === '--join' || name === 'ETCD_JOIN');
  if (join === undefined || config.initialClusterState === 'existing') return;
  if (isDataDirInitialized(disk, resolveDataDirPaths(config))) return;
  throw new BootstrapError(
    `${join} is ignored because of the configuration file, so this member would bootstrap a separate cluster. In ${configFile}, add "join: ENDPOINTS", and remove initial-cluster and initial-cluster-state`,
    { reason: 'joinIgnored' },
  );
}

/** Logs whether the directory already contains a member; exits if it is unreadable. */
function logDataDirState(dataDir: string, disk: RealDisk, log: HostLog): void {
  let initialized = false;
  try {
    initialized = disk.stat(`${dataDir}/member`) !== undefined;
  } catch (error) {
    const why = formatFileOpenError({ code: (error as DiskError).code });
    log.fatal('failed to list data directory', { dir: dataDir, error: `open ${dataDir}: ${why}` });
    flushLogAndExit(log, ExitCode.Startup);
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
function createServerDependencies(
  server: ServerConfig,
  { disk, log, runtime }: { readonly disk: RealDisk; readonly log: HostLog; readonly runtime: Runtime },
): Omit<ServerOptions, 'onFatal'> {
  const clock = new RealClock();
  const random = new RealRandom();
  const builder = { unsafeNoFsync: server.unsafeNoFsync, memory: reducedStoreMemory(server) };
  return {
    config: server,
    disk,
    clock,
    random,
    log,
    hasher: new PasswordWorker(),
    tokens: createTokenProvider(parseAuthTokenOptions(server.authToken), {
      clock,
      random,
      simpleTtlMs: server.authTokenTtlSeconds * 1000,
      readFile: (path) => {
        try {
          return readFileSync(path);
        } catch (error) {
          throw new AuthTokenOptionsError(`open ${path}: ${formatFileOpenError(error)}`);
        }
      },
    }),
    runtime,
    processMetrics: processMetricReaders,
    runtimeMetrics: startRuntimeMetrics(),
    debugVars: () => ({ file_descriptor_limit: processMetricReaders.maxFds(), memstats: memoryStats() }),
    logLevel: {
      level: () => log.level,
      setLevel: (name) => setLogLevel(log, name),
    },
    buildStore: createStoreBuilder(builder),
    buildIndex: createIndexBuilder(builder),
    onLongStart: extendSystemdStartTimeout,
    auditSink: server.audit === undefined ? undefined : openAuditFile(server.audit, log),
    listen: true,
    databaseFile: true,
  };
}

/** If the member is not ready this many ms after it starts, the reason is printed. */
const quietStartMs = 5000;

/** Whether a person reads the log: it goes to a terminal, and no format was asked for. */
function isHumanReadableLog(program: string, { given, values }: RawServerOptions): boolean {
  const outputs = values.get('log-outputs') as readonly string[];
  return (
    program !== 'etcd' &&
    isatty(2) &&
    !given.has('log-format') &&
    outputs.every((output) => /^(default|stderr)$/.test(output))
  );
}

/**
 * Prints the startup summary. Unless `--log-level` was given, also suppresses info logs during startup. Returns a
 * function that turns them back on.
 */
function summarizeStart(log: HostLog, config: ServerConfig, { given }: RawServerOptions): () => void {
  process.stderr.write(formatStartupSummary(config));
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

/** How long a shutdown waits for startup to finish so that it can be graceful, ms. */
const startMsMax = 5000;

interface StartupContext {
  readonly disk: RealDisk;
  readonly log: HostLog;
  readonly env: NodeJS.ProcessEnv;
  readonly findHold: JoinOptions['findHold'];
}

/**
 * Discovers the other members, if this is the first start and discovery is configured.
 * @throws BootstrapError
 */
async function applyDiscovery(
  config: ServerConfig,
  { disk, log, env, findHold }: StartupContext,
): Promise<ServerConfig> {
  const paths = resolveDataDirPaths(config);
  const initialized = isDataDirInitialized(disk, paths);
  const { join } = config;
  if (join !== undefined) {
    const [{ joinCluster, fetchCurrentMembership }, { joinClientOptions }] = await Promise.all([
      import('../../ops/join/join.ts'),
      import('./join-client.ts'),
    ]);
    const joining = { ...config, join };
    return (initialized ? fetchCurrentMembership : joinCluster)({
      config: joining,
      log,
      clock: processClock,
      findHold,
      clientOptions: () => joinClientOptions(joining, env),
    });
  }
  if (config.discovery === undefined || initialized) return config;
  const [{ discoverCluster }, { discoveryClientOptions }] = await Promise.all([
    import('../../ops/join/discovery.ts'),
    import('./discovery-client.ts'),
  ]);
  return discoverCluster(config, log, discoveryClientOptions, processClock);
}

/** Changes the log level; returns false for an unknown one. */
function setLogLevel(log: HostLog, name: string): boolean {
  const level = parseZapLogLevel(name);
  if (level === undefined) return false;
  if (level !== log.level) {
    log.warn('log level changed', { from: log.level, to: level });
    log.level = level as LogLevel;
  }
  return true;
}

/** Node's memory metrics under the corresponding names of Go's `memstats`. */
function memoryStats(): Readonly<Record<string, number>> {
  const { rss, heapTotal, heapUsed, external } = readMemoryUsage();
  return {
    Sys: rss,
    HeapAlloc: heapUsed,
    HeapInuse: heapUsed,
    HeapSys: heapTotal,
    HeapIdle: heapTotal - heapUsed,
    OtherSys: external,
  };
}

/** Enables failpoints if one of gofail's variables is set. */
async function bindFailpoints(log: HostLog, env: NodeJS.ProcessEnv): Promise<void> {
  if ((env.GOFAIL_FAILPOINTS ?? '') === '' && (env.GOFAIL_HTTP ?? '') === '') return;
  const { failpointsFromEnv } = await import('../../host/failpoints.ts');
  try {
    setFailpoints(await failpointsFromEnv(env));
  } catch (error) {
    log.fatal('failed to set failpoints', { event: 'failpointsInvalid', error });
    flushLogAndExit(log, ExitCode.Startup);
  }
}

interface StartupConfig {
  readonly options: RawServerOptions;
  readonly log: HostLog;
  readonly config: ServerConfigResult;
  readonly onReady?: (() => void) | undefined;
}

/**
 * Reads options, opens the log and creates the configuration. On an invalid command line or configuration, the process
 * exits here with etcd's messages.
 */
async function configure(
  program: string,
  words: readonly string[],
  env: NodeJS.ProcessEnv,
  args: readonly string[],
): Promise<StartupConfig> {
  const argv = words.filter((w) => w !== '--check-config' && w !== '--container-defaults');
  const namesFormat = env.ETCD_LOG_FORMAT !== undefined || argv.some((a) => /^--?log-format(=|$)/.test(a));
  const isReadable = program !== 'etcd' && isatty(2) && !namesFormat;
  const fallback = createLog({
    level: 'info',
    format: 'json',
    sinks: [isReadable ? createTextLogSink(openLogSink('default')) : openLogSink('default')],
  });
  const usesFile = (env.ETCD_CONFIG_FILE ?? '') !== '' || argv.some((a) => /^--?config-file(=|$)/.test(a));
  const yaml = usesFile ? await import('../../server/config/config-yaml.ts') : undefined;
  let options: RawServerOptions;
  try {
    options = readServerOptions({
      argv,
      env,
      readFile: (path) => {
        let bytes: Uint8Array;
        try {
          bytes = readFileSync(path);
        } catch (error) {
          const code = (error as NodeJS.ErrnoException).code;
          throw new Error(`${code === 'EISDIR' ? 'read' : 'open'} ${path}: ${formatFileOpenError(error)}`, {
            cause: error,
          });
        }
        try {
          return decodeTextFile(bytes);
        } catch (error) {
          throw new Error(`error converting YAML to JSON: yaml: ${(error as Error).message}`, { cause: error });
        }
      },
      parseYaml: (text) => yaml?.parseConfigYaml(text),
    });
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    configFailure(fallback, error, program, args);
  }
  if (
    options.values.get('help') === true ||
    options.values.get('h') === true ||
    options.values.get('version') === true
  ) {
    return { options, log: fallback, config: undefined as never };
  }
  let log = fallback;
  try {
    if (words.includes('--container-defaults')) options = applyContainerDefaults(options);
    if (words.includes('--check-config')) {
      const { explainConfig } = await import('./check-config.ts');
      process.stdout.write(explainConfig(options, { argv }));
      process.exit(0);
    }
    log = openConfiguredLog(options, isHumanReadableLog(program, options)) ?? fallback;
    const towards = await localAddressForJoin(options);
    const config = buildServerConfig(options, () => towards ?? findDefaultRouteAddress(), readMemoryLimitBytes());
    const onReady = isHumanReadableLog(program, options) ? summarizeStart(log, config.config, options) : undefined;
    for (const r of config.remarks) log[r.level](r.message, r.fields);
    log.info('Running: ', { args });
    return { options, log, config, onReady };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    configFailure(log, error, program, args, options.configFile);
  }
}

/** For a member that joins a cluster, the local address that it uses to reach the cluster. */
async function localAddressForJoin({ values }: RawServerOptions): Promise<string | undefined> {
  const hosts = (values.get('join') as readonly string[]).flatMap((host) => parseJoinAddress(host) ?? []);
  return hosts.length === 0 ? undefined : (await import('../../host/outbound-address.ts')).findOutboundAddress(hosts);
}

/**
 * Opens the log that the logging options describe. Returns undefined if they are invalid; validation reports that
 * later, on a fallback log.
 * @throws ConfigError when an output cannot be opened
 */
function openConfiguredLog(options: RawServerOptions, isReadable: boolean): HostLog | undefined {
  const level = parseZapLogLevel(options.values.get('log-level') as string);
  const format = options.values.get('log-format') as string;
  const outputs = options.values.get('log-outputs') as readonly string[];
  if (level === undefined || (format !== 'json' && format !== 'console') || outputs.includes('systemd/journal'))
    return undefined;
  const wanted = [...new Set(outputs.length === 0 ? ['default'] : outputs)];
  let rotation: LogRotation | undefined;
  try {
    if (options.values.get('enable-log-rotation') === true)
      rotation = parseLogRotation(wanted, options.values.get('log-rotation-config-json') as string);
  } catch {
    return undefined;
  }
  const sinks: LogSink[] = [];
  for (const output of wanted) {
    if (isNullDevice(output)) continue;
    try {
      sinks.push(openLogSink(output, rotation));
    } catch (error) {
      throw new ConfigError(
        'verify',
        `open sink ${JSON.stringify(output)}: open ${output}: ${formatFileOpenError(error)}`,
      );
    }
  }
  return createLog({ level: level as LogLevel, format, sinks: isReadable ? sinks.map(createTextLogSink) : sinks });
}

/** Go's message for a file that cannot be opened. */
function formatFileOpenError(error: unknown): string {
  const { code = '' } = error as NodeJS.ErrnoException;
  return errnoText(code) ?? code;
}

function configFailure(
  log: HostLog,
  error: ConfigError,
  program: string,
  args: readonly string[],
  configFile?: string,
): never {
  const fields = { error: error.message, ...reasonField(error), ...adviseOnConfigFile(error, configFile) };
  switch (error.kind) {
    case 'usage':
      process.stderr.write(
        `${error.message}\n${program === 'etcd' ? serverUsageText(program) : adviseOnFlagError(program, error.message)}\n`,
      );
      flushLogAndExit(log, ExitCode.Usage);
    case 'panic':
      process.stderr.write(`${error.message}\n`);
      flushLogAndExit(log, ExitCode.Usage);
    case 'fatal':
      log.fatal(error.message, error.fields);
      flushLogAndExit(log, ExitCode.Startup);
    case 'verify':
      log.info('Running: ', { args });
      log.warn('failed to verify flags', fields);
      if (error.fields['advertise-client-urls'] === 'missing')
        log.warn('advertise client URLs are not set', { error: error.message });
      flushLogAndExit(log, ExitCode.Startup);
    case 'setup':
      log.info('Running: ', { args });
      log.fatal('discovery failed', fields);
      flushLogAndExit(log, ExitCode.Startup);
  }
}

/** @param called  the name by which the program was called; as `etcd`, it prints etcd's messages */
function startupFailure(log: HostLog, error: unknown, called: string, advice: LogFields): never {
  const fatal = (message: string, fields: LogFields): void => log.fatal(message, { ...fields, ...advice });
  if (error instanceof BootstrapError && error.discovery !== undefined) {
    const { token, endpoints } = error.discovery;
    const fields = { 'discovery-token': token, 'discovery-endpoints': endpoints, error };
    log.warn('failed to bootstrap; discovery token was already used', fields);
    log.warn('do not reuse discovery token; generate a new one to bootstrap a cluster');
  } else if (error instanceof JoinError) {
    fatal('cannot join the cluster', { event: 'joinFailed', error, ...reasonField(error) });
    if (isatty(2)) process.stderr.write(escapeTextForTerminal(`\nCannot join the cluster: ${error.message}\n`));
  }
  // etcd gives no details about invalid token options.
  else if (error instanceof AuthTokenOptionsError)
    fatal('discovery failed', {
      error: 'auth: invalid auth options',
      ...reasonField(error),
      detail: error.message,
    });
  else if (error instanceof BootstrapError || error instanceof DataInconsistencyError)
    fatal('discovery failed', { error, ...reasonField(error) });
  else if (
    error instanceof UnusableDataError ||
    error instanceof WalError ||
    error instanceof StoreCorruptError ||
    error instanceof BackendFormatError
  )
    fatal('refused the data directory', { event: 'dataDirRefused', error, ...reasonField(error) });
  else if (error instanceof DataDirLockedError || error instanceof UnsupportedPlatformError)
    fatal('failed to lock the data directory', { error, ...reasonField(error) });
  else if (error instanceof DiskError) {
    const { op, path, code } = error;
    const words = errnoText(code);
    fatal('failed to use the data directory', {
      event: 'dataDirUnusable',
      error: words === undefined ? error : `${op} ${path}: ${words}`,
      path,
      errno: code,
    });
  } else if (error instanceof TlsFilesError) fatal(error.summary, { error, ...reasonField(error) });
  else if (isListenError(error)) {
    const taken = called === 'etcd' ? undefined : addressInUseMessage(error);
    fatal(
      called === 'etcd'
        ? 'discovery failed'
        : `failed to listen${taken === undefined ? '' : ': the address is in use'}`,
      {
        error: formatListenError(error),
        ...(taken === undefined ? {} : { reason: 'addressInUse', detail: taken }),
      },
    );
    if (taken !== undefined && isatty(2)) process.stderr.write(`\n${taken}\n`);
  } else
    fatal('failed to start', {
      event: 'startFailed',
      error,
      stack: error instanceof Error ? error.stack : undefined,
      ...reasonField(error),
    });
  flushLogAndExit(log, serverExitCode(error));
}

/** The log field `reason`, if the error has one. An undefined field would be logged as null. */
function reasonField(error: unknown): LogFields {
  const reason = reasonOf(error);
  return reason === undefined ? {} : { reason };
}

function isListenError(error: unknown): boolean {
  return error instanceof Error && (error as { syscall?: unknown }).syscall === 'listen';
}

/** The last log line of a member that stops on a fatal error. */
export function fatalStopMessage(error: unknown): string {
  const { code } = error as { code?: unknown };
  return code === 'ENOSPC' || code === 'EDQUOT'
    ? 'stopping the member: its disk is full. Free some space there, and start it again'
    : 'stopping the member: it cannot continue';
}

/** The exit code of the process for this error. */
export function serverExitCode(error: unknown): number {
  if (
    error instanceof UnusableDataError ||
    error instanceof DataInconsistencyError ||
    error instanceof StoreCorruptError ||
    error instanceof BackendFormatError
  )
    return ExitCode.DataRefused;
  if (error instanceof WalError) return error.code === 'locked' ? ExitCode.Startup : ExitCode.DataRefused;
  if (error instanceof DiskError) return ExitCode.Disk;
  if (
    error instanceof BootstrapError ||
    error instanceof DataDirLockedError ||
    error instanceof UnsupportedPlatformError ||
    error instanceof AuthTokenOptionsError ||
    error instanceof TlsFilesError ||
    isListenError(error)
  )
    return ExitCode.Startup;
  return ExitCode.Internal;
}
