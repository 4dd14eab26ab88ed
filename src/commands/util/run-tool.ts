/** Runs an offline tool and prints its result. */
import { CommandError, ExitCode } from '../process/exit.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { prepareForLargeTransfer } from '../cli/large-transfer.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { startProgressIndicator } from '../cli/terminal/progress.ts';
import type { FlagSpec } from '../cli/spec.ts';
import type * as offlineTools from './offline.ts';
import type { OfflineToolContext } from '../../server/offline/tool-context.ts';

type Offline = typeof offlineTools;

/** A flag of tools that read a store. */
export const skipCorruptFlag = {
  name: 'skip-corrupt',
  type: 'bool',
  usage: 'skip corrupt records and list them on standard error, instead of failing',
  tsetcdOnly: true,
} as const satisfies FlagSpec;

function reportSkipped(what: string): void {
  writeStderr(`left out: ${what}\n`);
}

/** The value of `--data-dir`; undefined if the command has no such flag. */
export const dataDirFromFlags = ({ flags }: CommandInvocation<{ 'data-dir'?: 'string' }>): string | undefined =>
  flags.has('data-dir') ? flags.string('data-dir') : undefined;

/**
 * @param dataDir  when running as root, new files get this directory's owner
 * @throws CommandError with etcdutl's message
 */
export async function runOfflineTool<T>(
  inv: CommandInvocation<{ 'data-dir'?: 'string'; 'skip-corrupt'?: 'bool'; timeout?: 'duration' }>,
  work: (offline: Offline, tool: OfflineToolContext) => Promise<T> | T,
  dataDir: string | undefined = dataDirFromFlags(inv),
): Promise<T> {
  const offline = await import('./offline.ts');
  await prepareForLargeTransfer(inv);
  const meter = await startProgressIndicator(inv, inv.path.spec.name);
  const salvage = inv.flags.bool(skipCorruptFlag.name)
    ? new offline.SkippedCorruptionReporter(reportSkipped)
    : undefined;
  // While the tool waits for another process's lock, nothing else keeps this process alive.
  const alive = setInterval(() => undefined, 1000);
  try {
    const tool = offline.createOfflineToolContext(
      inv.flags.duration('timeout'),
      (p) => meter.update(p.bytes, p.totalBytes),
      dataDir,
    );
    const result = await work(offline, { ...tool, salvage });
    if (salvage !== undefined && salvage.count > 0)
      writeStderr(`corrupt regions skipped: ${salvage.count}; all other data was recovered\n`);
    return result;
  } catch (error) {
    if (!(error instanceof offline.OfflineToolError)) throw error;
    throw new CommandError(error.exitCode, error.message, { cause: error });
  } finally {
    clearInterval(alive);
    meter.end();
  }
}

/** A result, in the formats of etcdutl. */
export interface OfflineToolResult {
  readonly simple: readonly string[];
  readonly json: object;
  readonly fields: readonly (readonly [string, string | number])[];
  readonly header: readonly string[];
}

function readToolFormat({ flags, isTsetcd }: CommandInvocation): string {
  const format = flags.string('write-out');
  return isTsetcd && format === 'grid' ? 'table' : format;
}

/** @throws CommandError for a format that etcdutl does not support */
export async function printOfflineToolResult(inv: CommandInvocation, finding: OfflineToolResult): Promise<void> {
  switch (readToolFormat(inv)) {
    case 'simple':
      return writeStdout(`${finding.simple.join(', ')}\n`);
    case 'json':
      return writeStdout(`${JSON.stringify(finding.json)}\n`);
    case 'fields':
      return writeStdout(finding.fields.map(([name, value]) => `"${name}" : ${value}\n`).join(''));
    case 'table': {
      const { renderBoxTable } = await import('../printers/box-table.ts');
      const columns = inv.isTsetcd ? process.stdout.columns : undefined;
      return writeStdout(
        renderBoxTable(finding.header, [finding.simple], { align: 'right', columns, mayTranspose: true }),
      );
    }
    case 'protobuf':
      throw new CommandError(ExitCode.BadFeature, 'protobuf not supported as output format');
    default:
      throw new CommandError(ExitCode.BadFeature, 'unsupported output format');
  }
}

/** Refuses an unknown format before the work is done. @throws CommandError */
export function checkToolOutputFormat(inv: CommandInvocation): void {
  if (!['simple', 'json', 'fields', 'table', 'protobuf'].includes(readToolFormat(inv)))
    throw new CommandError(ExitCode.BadFeature, 'unsupported output format');
}
