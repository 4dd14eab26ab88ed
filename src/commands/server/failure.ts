/** The log lines and exit status of a member that cannot start or continue. */
import { errnoText } from '../../base/text/errno-text.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import type { LogFields } from '../../base/log.ts';
import { DiskError } from '../../base/disk.ts';
import { reasonOf } from '../../base/error-with-reason.ts';
import type { HostLog } from '../../host/log/log.ts';
import { ExitCode, flushLogAndExit } from '../../host/process.ts';
import { TlsFilesError } from '../../host/tls/tls-files-error.ts';
import { AuthTokenOptionsError } from '../../server/auth/token-options.ts';
import { BootstrapError } from '../../server/bootstrap/bootstrap.ts';
import { DataDirLockedError, UnusableDataError } from '../../server/bootstrap/data-dir.ts';
import { adviseOnConfigFile } from '../../server/config/file-advice.ts';
import type { ConfigError } from '../../server/config/config-error.ts';
import { serverUsageText } from '../../server/config/usage.ts';
import { DataInconsistencyError } from '../../server/maintenance/corruption.ts';
import { BackendFormatError } from '../../store/revlog/log-backend.ts';
import { WalError } from '../../server/wal/errors.ts';
import { isTerminal } from '../process/caller.ts';
import { formatListenError, addressInUseMessage } from '../process/daemon.ts';
import { escapeTextForTerminal } from '../../base/text/quote.ts';
import { UnsupportedPlatformError } from '../../host/disk/file-lock.ts';
import { JoinError } from '../../ops/join/join-error.ts';
import { adviseOnFlagError } from './flag-mistake.ts';

/** Go's message for a file that cannot be opened. */
export function formatFileOpenError(error: unknown): string {
  const { code = '' } = error as NodeJS.ErrnoException;
  return errnoText(code) ?? code;
}

export function configFailure(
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
export function startupFailure(log: HostLog, error: unknown, called: string, advice: LogFields): never {
  const fatal = (message: string, fields: LogFields): void => log.fatal(message, { ...fields, ...advice });
  if (error instanceof BootstrapError && error.discovery !== undefined) {
    const { token, endpoints } = error.discovery;
    const fields = { 'discovery-token': token, 'discovery-endpoints': endpoints, error };
    log.warn('failed to bootstrap; discovery token was already used', fields);
    log.warn('do not reuse discovery token; generate a new one to bootstrap a cluster');
  } else if (error instanceof JoinError) {
    fatal('cannot join the cluster', { event: 'joinFailed', error, ...reasonField(error) });
    if (isTerminal(2)) process.stderr.write(escapeTextForTerminal(`\nCannot join the cluster: ${error.message}\n`));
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
  else if (isUnusableData(error))
    fatal('refused the data directory', { event: 'dataDirRefused', error, ...reasonField(error) });
  else if (isLockFailure(error)) fatal('failed to lock the data directory', { error, ...reasonField(error) });
  else if (error instanceof DiskError) {
    const { op, path, code } = error;
    const words = errnoText(code);
    fatal('failed to use the data directory', {
      event: 'dataDirUnusable',
      error: words === undefined ? error : `${op} ${path}: ${words}`,
      path,
      errno: code,
      ...adviseOnDiskError(error),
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
        ...(called !== 'etcd' && (error as NodeJS.ErrnoException).code === 'EADDRNOTAVAIL'
          ? {
              detail:
                'this machine does not have that address. If it has changed, see docs/runbooks/change-addresses.md',
            }
          : {}),
      },
    );
    if (taken !== undefined && isTerminal(2)) process.stderr.write(`\n${taken}\n`);
  } else
    fatal('failed to start', {
      event: 'startFailed',
      error,
      stack: error instanceof Error ? error.stack : undefined,
      ...reasonField(error),
    });
  flushLogAndExit(log, serverExitCode(error));
}

/** The log field `advice`, for the disk errors that have a usual cause. */
export function adviseOnDiskError(error: unknown): LogFields {
  const { code } = error as { code?: unknown };
  if (code === 'EACCES')
    return {
      advice: `the member's user must own the data directory and its files. If they were restored or copied as root, run: sudo chown -R ${process.getuid?.() ?? 'USER'} DATA_DIR`,
    };
  if (code === 'ENOSPC' || code === 'EDQUOT')
    return {
      advice:
        'free some space or enlarge the disk, but delete nothing in the data directory. If history has filled the disk, compact and defragment once the member runs: docs/runbooks/nospace.md',
    };
  return {};
}

/** The log field `reason`, if the error has one. An undefined field would be logged as null. */
export function reasonField(error: unknown): LogFields {
  const reason = reasonOf(error);
  return reason === undefined ? {} : { reason };
}

function isUnusableData(error: unknown): boolean {
  return [UnusableDataError, WalError, StoreCorruptError, BackendFormatError].some((kind) => error instanceof kind);
}

function isLockFailure(error: unknown): boolean {
  return error instanceof DataDirLockedError || error instanceof UnsupportedPlatformError;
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
  if (error instanceof WalError && error.code === 'locked') return ExitCode.Startup;
  if (isUnusableData(error) || error instanceof DataInconsistencyError) return ExitCode.DataRefused;
  if (error instanceof DiskError) return ExitCode.Disk;
  if (
    error instanceof BootstrapError ||
    isLockFailure(error) ||
    error instanceof AuthTokenOptionsError ||
    error instanceof TlsFilesError ||
    isListenError(error)
  )
    return ExitCode.Startup;
  return ExitCode.Internal;
}
