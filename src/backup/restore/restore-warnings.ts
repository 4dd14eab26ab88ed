/** Finds reasons why the restored state may not be exactly the one that the user wants. */
import { backupChainId, type Manifest, readBackupCatalog } from '../catalog.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { lastChangeSegment, groupSegmentsByChain } from '../continuous/chain.ts';
import { chainStateFileName, type BackupChainState } from '../continuous/chain-state.ts';
import type { BackupChangeLog } from './replayed-store.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';
import { segmentNameResolutionMs, backupRevision, segmentsAfter } from './chain-path.ts';

/**
 * Compares the clocks of all machines that recorded the changes. Returns messages if they disagree
 * about what had been changed by the chosen time.
 */
export function clockSkewWarnings(
  manifest: Manifest,
  files: readonly StorageFileInfo[],
  changes: BackupChangeLog,
  atMs: number,
): string[] {
  const { revision } = changes;
  const base = backupRevision(manifest);
  const segments = groupSegmentsByChain(files).get(backupChainId(manifest) ?? '') ?? [];
  const way = new Set(segmentsAfter(manifest, segments, changes.inexact));
  const nowMs = Date.now();
  const others = segments.filter(
    (segment) => !way.has(segment) && !changes.inexact.has(segment.name) && segment.timeMs <= nowMs,
  );
  const from = others.find(({ to, timeMs }) => to <= revision && timeMs > atMs)?.from;
  const isLeftOut = ({ to, timeMs }: ParsedSegmentName): boolean =>
    to > revision && timeMs > manifest.timeMs && timeMs + segmentNameResolutionMs <= atMs;
  const to = others.findLast(isLeftOut)?.to;
  // Omit `--backup` for a revision before this base backup, since only another backup can reach it.
  const flags = (last: number): string => `${last < base ? '' : `--backup=${manifest.name} `}--revision=${last}`;
  return [
    ...(from === undefined
      ? []
      : [
          `a clock was wrong: changes from revision ${from} on may be later than --at; ${flags(from - 1)} leaves them out`,
        ]),
    ...(to === undefined
      ? []
      : [
          `according to the clock of another machine, revision ${to} had also been written by the time given with --at; ${flags(to)} selects it`,
        ]),
  ];
}

/**
 * Returns a warning if the last changes that a backup job wrote are missing from the location. This happens if the
 * location was copied while the job was writing to it, or if the backups were copied without the change segments.
 * @param state  undefined if the location has neither the chain state file nor any segment
 */
export async function warnOfMissingChainEnd(
  storage: BackupStorage,
  listed: readonly StorageFileInfo[],
  chainId: string,
  state: BackupChainState | undefined,
): Promise<string | undefined> {
  if (state === undefined)
    return `the changes of a continuous backup (${chainStateFileName(chainId)}, *.changes) are missing in ${storage.name}: they were not copied, or were deleted`;
  const { revision } = state;
  const lastIn = (files: readonly StorageFileInfo[]): number =>
    lastChangeSegment(groupSegmentsByChain(files).get(chainId) ?? [])?.to ?? 0;
  if (lastIn(listed) >= revision) return undefined;
  // List the files again, since a backup job may have written more before it updated the state.
  const files = await storage.list();
  const bases = (await readBackupCatalog(storage, files)).entries
    .filter((e) => backupChainId(e) === chainId)
    .map(backupRevision);
  const last = bases.reduce((a, b) => Math.max(a, b), lastIn(files));
  if (last >= revision) return undefined;
  return `changes from revision ${last + 1} to ${revision} were written, but are missing in ${storage.name}: the location was not copied completely, or files were deleted`;
}

/** Describes since when and why a continuous backup has been stalled. Undefined if it is not stalled. */
export function describeRecorderStall({ fault, timeMs, revision }: BackupChainState): string | undefined {
  return (
    fault &&
    `the continuous backup has recorded no changes since ${new Date(timeMs).toISOString()}, revision ${revision}: ${fault}`
  );
}
