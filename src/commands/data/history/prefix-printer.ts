/** Prints the history of a prefix as it is read, with the commands that undo its large changes. */
import { pluralizeCount } from '../../../base/text/plural.ts';
import { formatPrefix } from '../../../base/text/prefix.ts';
import { argumentToBytes, bytesToArgument, quote, quoteIfUnprintable } from '../../../base/text/quote.ts';
import { quoteShellWord } from '../../../base/text/shell-word.ts';
import { DeletionOperations, type LargestDeletion } from '../../../bulk/history/deletion-operations.ts';
import type { DeletionRun, HistoryEntry } from '../../../bulk/history/entries.ts';
import { withBackupFlags } from '../../backup/backup-flags.ts';
import type { CommandInvocation } from '../../cli/invocation.ts';
import { formatIsoTime } from '../../kv/revision-info.ts';
import { changeJsonStyle, createChangeSink, usesDefaultFormat } from '../../printers/changes.ts';
import type { PrintOptions } from '../../printers/print-options.ts';
import type { Printer } from '../../printers/printer.ts';
import { isTerminal } from '../../process/caller.ts';
import { writeStderr, writeStdout } from '../../process/output.ts';
import type { HistoryFlags } from './flags.ts';
import { needsLeasedKeys } from './leased-undo.ts';
import { prefixRange } from '../../kv/key-range.ts';
import { asChange, formatLeaseSuffix, valueText } from './format.ts';
import {
  formatRevertCommand,
  formatRevertFlag,
  formatRollbackCommand,
  laterDeletionsNote,
} from '../../kv/undo-command.ts';

/** On a terminal, longer values are cut. */
const shownValueCharsMax = 60;
const headings = ['REVISION', 'TIME', 'USER', 'CHANGE', 'KEY AND VALUE'];

type UndoKind = 'deletedKey' | 'deletedKeys' | 'writes';

export interface EntryPrinter {
  /** Whether large revisions are to be summarized. */
  readonly summarizes: boolean;
  print(entries: readonly HistoryEntry[]): void;
  end(): Promise<void> | void;
}

/** @throws CommandError if the format cannot show changes */
export function createEntryPrinter(
  inv: CommandInvocation<HistoryFlags>,
  printer: Printer,
  prefix: Uint8Array,
): EntryPrinter {
  if (usesDefaultFormat(printer)) return new TextPrinter(inv, printer.options, prefix);
  const sink = createChangeSink(printer, ['event', 'time', 'user']);
  const style = changeJsonStyle(printer);
  return {
    summarizes: false,
    print: (entries) => entries.forEach((entry) => sink.add(asChange(entry, style, true))),
    end: () => sink.end(),
  };
}

/** The given flags that locate and decrypt backups, for a command to paste. */
export const repeatBackupFlags = ({ flags }: CommandInvocation<HistoryFlags>): string[] =>
  [...withBackupFlags([]).map(({ name }) => name), 'backup' as const]
    .filter((name) => flags.source(name) === 'flag')
    .map((name) => `--${name}=${quoteShellWord(flags.typed(name))}`);

const formatRevisions = (from: number, to: number): string =>
  from === to ? `revision ${from}` : `revisions ${from} to ${to}`;

class TextPrinter implements EntryPrinter {
  readonly summarizes = isTerminal(1);
  readonly #inv: CommandInvocation<HistoryFlags>;
  readonly #options: PrintOptions;
  readonly #prefix: Uint8Array;
  readonly #deletions = new DeletionOperations();
  /** Columns only grow, since earlier lines are already printed. */
  #widths: number[] | undefined;
  /** The kinds of the printed undos that are no reverts, and so also affect later changes. */
  readonly #printedUndos = new Set<UndoKind>();

  constructor(inv: CommandInvocation<HistoryFlags>, options: PrintOptions, prefix: Uint8Array) {
    this.#inv = inv;
    this.#options = options;
    this.#prefix = prefix;
  }

  print(entries: readonly HistoryEntry[]): void {
    if (entries.length === 0) return;
    for (const entry of entries) this.#deletions.add(entry);
    const rows = entries.map((entry) => [
      String(entry.kv.modRevision),
      entry.written?.time === undefined ? '-' : formatIsoTime(entry.written.time),
      quoteIfUnprintable(argumentToBytes(entry.written?.user || '-')),
      ...this.#describe(entry),
    ]);
    if (this.#widths === undefined && this.#options.headings === true) rows.unshift(headings);
    const widths = headings
      .slice(0, -1)
      .map((_, i) => rows.reduce((most, row) => Math.max(most, row[i]?.length ?? 0), this.#widths?.[i] ?? 0));
    this.#widths = widths;
    writeStdout(rows.map((row) => `${row.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join('  ')}\n`).join(''));
  }

  async end(): Promise<void> {
    if (!isTerminal(2)) return;
    if (this.#widths === undefined) writeStderr('no changes found\n');
    const largest = this.#deletions.finish();
    if (largest !== undefined) await this.#printLargest(largest);
    if (this.#printedUndos.has('deletedKeys'))
      writeStderr(`hint: an undo recreates the deleted keys, ${laterDeletionsNote}; --dry-run lists them\n`);
    if (this.#printedUndos.has('writes'))
      writeStderr(
        'hint: an undo without --skip-existing also reverts later changes under its prefix; --dry-run lists them\n',
      );
  }

  async #printLargest({ operation, run }: LargestDeletion): Promise<void> {
    const { from, to, keys, prefix } = operation;
    // A revert would also undo the puts of those revisions, which only belong to the deletion in a rename.
    const revertsRun = this.#canRevert && !run.hasPuts;
    const reverts = this.#canRevert && (!operation.hasPuts || operation.isMove);
    // If one operation deleted most of the keys, the rest are probably another client's, so only its undo is a command.
    const isLoop = run.keys >= 2 * keys;
    if (isLoop)
      writeStderr(
        `hint: ${run.keys} keys were deleted at about the same time (${formatRevisions(run.from, run.to)}), by one client or several. ` +
          `To restore them all:\n  ${this.#formatUndo('deletedKeys', run.prefix, run, await this.#needsLeasedKeys(run, revertsRun), revertsRun)}\n`,
      );
    const hasLeases = await this.#needsLeasedKeys(operation, reverts);
    const count = isLoop ? `only ${keys} of those keys` : pluralizeCount(keys, 'key');
    writeStderr(
      `hint: to undo the largest deletion shown (${count}, ${formatRevisions(from, to)}):\n  ${this.#formatUndo(keys === 1 ? 'deletedKey' : 'deletedKeys', prefix, operation, hasLeases, reverts)}\n`,
    );
    if (isLoop || run.keys === keys) return;
    const flag = revertsRun
      ? formatRevertFlag({ first: run.from, last: run.to })
      : `--to=${run.from - 1}${reverts ? ' --skip-existing' : ''}`;
    writeStderr(
      `hint: that leaves out ${pluralizeCount(run.keys - keys, 'key')} that another client may have deleted at about the same time. ` +
        `To restore all, use the prefix ${quote(formatPrefix(bytesToArgument(this.#limitPrefix(run.prefix))))} and ${flag}${(await this.#needsLeasedKeys(run, revertsRun)) ? ' --include-leased' : ''}\n`,
    );
  }

  /** A revert needs the cluster's own history. */
  get #canRevert(): boolean {
    return !this.#inv.flags.given('from');
  }

  async #needsLeasedKeys(run: DeletionRun, reverts: boolean): Promise<boolean> {
    // A backup cannot show which of the deleted keys have a lease that is still alive.
    if (!this.#canRevert) return true;
    // A rollback recreates the keys of the one revision after its target with their leases anyway.
    if (!reverts && run.from === run.to) return false;
    return needsLeasedKeys(this.#inv, prefixRange(this.#limitPrefix(run.prefix)), run);
  }

  #describe({ kv, deleted, summary, counts: all }: HistoryEntry): [change: string, details: string] {
    if (summary === undefined) {
      const key = quoteIfUnprintable(kv.key);
      if (deleted) return ['delete', key];
      const value = valueText(kv.value, this.#options);
      const shown =
        this.summarizes && value.length > shownValueCharsMax ? `${value.slice(0, shownValueCharsMax)}…` : value;
      return ['put', `${key}  ${shown}${formatLeaseSuffix(kv)}`];
    }
    const kinds = (['created', 'changed', 'deleted'] as const).filter((kind) => summary[kind] > 0);
    const counts = kinds.map((kind) => `${pluralizeCount(summary[kind], 'key')} ${kind}`).join(', ');
    const where = summary.prefix.length === 0 ? '' : ` under ${quoteIfUnprintable(summary.prefix)}`;
    // An undo from backups deletes nothing.
    const writes = summary.changed + (this.#inv.flags.given('from') ? 0 : summary.created);
    const undo =
      writes + summary.deleted === 0
        ? ''
        : `\n  undo: ${this.#formatUndo(writes > 0 ? 'writes' : 'deletedKeys', summary.prefix, { from: kv.modRevision, to: kv.modRevision }, writes === 0 || all?.hasLeases === true)}`;
    return [summary.deleted === 0 ? 'put' : kinds.length === 1 ? 'delete' : 'txn', `${counts}${where}${undo}`];
  }

  #formatUndo(
    kind: UndoKind,
    common: Uint8Array,
    { from: first, to: last }: Pick<DeletionRun, 'from' | 'to'>,
    hasLeases: boolean,
    reverts = this.#canRevert,
  ): string {
    const inv = this.#inv;
    const change = { prefixes: [this.#limitPrefix(common)], one: kind === 'deletedKey', hasLeases };
    if (reverts) return formatRevertCommand(inv, change, { first, last });
    this.#printedUndos.add(kind);
    return formatRollbackCommand(inv, change, {
      first,
      skipExisting: kind !== 'writes',
      backupFlags: repeatBackupFlags(inv),
    });
  }

  #limitPrefix(common: Uint8Array): Uint8Array {
    return common.length > this.#prefix.length ? common : this.#prefix;
  }
}
