/** Shared by all backup commands: opens the backup location and turns errors into messages. */
import type { CommandInvocation } from '../cli/invocation.ts';
import { startProgressIndicator } from '../cli/terminal/progress.ts';
import { rpcErrorToCommandError } from '../cli/errors/rpc-failure.ts';
import type { FlagSpec, FlagsOf } from '../cli/spec.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import type * as offlineTools from '../util/offline.ts';
import { dataDirFromFlags } from '../util/run-tool.ts';
import { OperationError } from '../../base/operation-error.ts';
import type { ProgressIndicator } from '../../ops/reporter.ts';
import type { StorageContext } from '../../backup/storage-context.ts';
import { createReporter } from '../cluster/engine-access.ts';
import { BackupError } from '../../backup/backup-error.ts';
import { OfflineToolError } from '../../server/offline/errors.ts';

type OfflineToolsModule = typeof offlineTools;

const s3Endpoint = {
  name: 's3-endpoint',
  type: 'string',
  value: 'URL',
  usage: 'URL of an S3-compatible service other than Amazon S3 (also AWS_ENDPOINT_URL)',
} as const satisfies FlagSpec;

/** The flags that select the backup location to read from. `backupDestinationFlags` select the one to write to. */
export const backupSourceFlags = [
  {
    name: 'from',
    type: 'string',
    value: 'LOCATION',
    usage: 'backup location: a directory or s3://BUCKET/PREFIX',
    complete: 'files',
  },
  s3Endpoint,
] as const satisfies readonly FlagSpec[];
export const backupDestinationFlags = [
  {
    name: 'to',
    type: 'string',
    value: 'LOCATION',
    usage: 'backup location: a directory or s3://BUCKET/PREFIX',
    complete: 'files',
  },
  s3Endpoint,
] as const satisfies readonly FlagSpec[];

export type StorageFlags = FlagsOf<[typeof s3Endpoint]> & { from?: 'string'; to?: 'string'; 'data-dir'?: 'string' };

export const clusterIdFlag = {
  name: 'cluster-id',
  type: 'string',
  value: 'ID',
  usage: 'use only backups of this cluster, if the location holds several clusters',
} as const satisfies FlagSpec;

/** The flags that select which backup or revision to read, for commands that read a single backup. */
export const backupSelectionFlags = [
  {
    name: 'at',
    type: 'string',
    value: 'TIME',
    usage: 'use the state at this time, such as 2026-01-31T08:00Z, or this long ago, such as 36h',
  },
  { name: 'backup', type: 'string', value: 'NAME', usage: 'use the backup with this name, instead of the newest' },
  clusterIdFlag,
  { name: 'revision', type: 'int', usage: 'use the state at this revision' },
] as const satisfies readonly FlagSpec[];
export type BackupSelectionFlags = FlagsOf<typeof backupSelectionFlags>;

export interface BackupContext extends StorageContext {
  readonly offline: OfflineToolsModule;
}

/**
 * Shows the progress of one operation at a time. Shows nothing until an operation reports progress.
 */
class ProgressMeter {
  readonly #inv: CommandInvocation;
  #what = '';
  #shown: Promise<ProgressIndicator> | undefined;
  #meter: ProgressIndicator | undefined;

  constructor(inv: CommandInvocation) {
    this.#inv = inv;
  }

  update(what: string, bytes: number, totalBytes: number): void {
    if (what !== this.#what) this.end();
    this.#what = what;
    if (this.#shown === undefined) {
      const shown = startProgressIndicator(this.#inv, what);
      this.#shown = shown;
      void shown.then((meter) => (this.#shown === shown ? (this.#meter = meter) : meter.end()));
    }
    this.#meter?.update(bytes, totalBytes);
  }

  end(): void {
    this.#meter?.end();
    this.#meter = undefined;
    this.#shown = undefined;
  }
}

/** Converts an error to one with a message for the user. Returns programming errors unchanged. */
export function toBackupCommandError(error: unknown): unknown {
  if (error instanceof BackupError || error instanceof OfflineToolError)
    return new CommandError(ExitCode.Error, error.message, { cause: error });
  const { code, path, op, syscall } = Object(error) as NodeJS.ErrnoException & { op?: string };
  // An error of the file system.
  if (
    error instanceof Error &&
    !(error instanceof OperationError) &&
    typeof code === 'string' &&
    (op ?? syscall) !== undefined
  )
    return new CommandError(
      ExitCode.IO,
      formatIoError(Object.assign(new Error(error.message), { code, path, syscall: op ?? syscall })),
    );
  return rpcErrorToCommandError(error);
}

/** @param flag  name of the flag that gives the backup location */
export async function withStorage<T>(
  inv: CommandInvocation<StorageFlags>,
  flag: 'to' | 'from',
  work: (opened: BackupContext) => Promise<T>,
  { make = false, stop }: { readonly make?: boolean; readonly stop?: AbortSignal } = {},
): Promise<T> {
  const [{ openBackupStorage }, offline] = await Promise.all([
    import('../../backup/backups.ts'),
    import('../util/offline.ts'),
  ]);
  const name = inv.flags.string(flag);
  const meter = new ProgressMeter(inv);
  try {
    const tool = offline.createOfflineToolContext(
      0,
      (p) => meter.update(p.what, p.bytes, p.totalBytes),
      dataDirFromFlags(inv),
    );
    const storage = await openBackupStorage(name, {
      disk: tool.disk,
      make,
      s3Endpoint: inv.flags.string('s3-endpoint'),
      env: inv.program.env,
      stop,
      progress: (what, bytes, totalBytes) => meter.update(what, bytes, totalBytes),
    });
    return await work({
      offline,
      tool: { ...tool, log: tool.storageLog },
      storage,
      reporter: createReporter(inv),
      quiet: () => meter.end(),
    });
  } catch (error) {
    throw toBackupCommandError(error);
  } finally {
    meter.end();
  }
}

/** Value of `--at` in ms; undefined if not given. */
export async function parseAtFlagMs(inv: CommandInvocation<{ at: 'string' }>): Promise<number | undefined> {
  if (!inv.flags.given('at')) return undefined;
  const { parsePastTime } = await import('../cli/flags/time-flag.ts');
  return parsePastTime(inv.flags.string('at')).epochMs;
}
