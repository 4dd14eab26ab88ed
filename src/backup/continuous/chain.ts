/** Groups change segments into backup chains, and finds those that lead from a base backup to a point in time. */
import { describeStorageError } from '../backup-error.ts';
import { backupChainId, backupCompleteUntilMs, type Manifest, parseBackupFileName } from '../catalog.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { chainStateFileName, chainStateFilePattern, type BackupChainState, parseChainState } from './chain-state.ts';
import { parseSegmentFile, parseSegmentName, type ParsedSegmentName } from './segment.ts';
import { readWholeStorageFile } from '../restore/replayed-store.ts';
import { isStorageUnavailable } from '../storage/storage-errors.ts';

/** Cache of parsed segment names, since a directory listing may have a million files. */
const parsedListings = new WeakMap<readonly StorageFileInfo[], ReadonlyMap<string, readonly ParsedSegmentName[]>>();

/** All change segments in a backup location, grouped by chain and sorted by revision. */
export function groupSegmentsByChain(
  files: readonly StorageFileInfo[],
): ReadonlyMap<string, readonly ParsedSegmentName[]> {
  const known = parsedListings.get(files);
  if (known !== undefined) return known;
  const chains = new Map<string, ParsedSegmentName[]>();
  for (const { name } of files) {
    const segment = parseSegmentName(name);
    if (segment === undefined) continue;
    chains.getOrInsert(segment.chainId, []).push(segment);
  }
  for (const segments of chains.values()) segments.sort((a, b) => a.from - b.from || a.to - b.to);
  parsedListings.set(files, chains);
  return chains;
}

/**
 * Returns the segments that follow `revision` without a gap. Segments from two machines may overlap, so it chooses as
 * few as possible.
 * @param segments  segments of one chain, sorted as in `groupSegmentsByChain`
 * @param sinceMs  a segment dated before this time was written while a clock was wrong. Such a segment is chosen only
 * if no other segment has its changes
 * @param inexact  names of segments with inexact times, which are also chosen only as a last resort
 */
export function contiguousSegmentsAfter(
  segments: readonly ParsedSegmentName[],
  revision: number,
  sinceMs = -Infinity,
  inexact: ReadonlySet<string> = new Set(),
): ParsedSegmentName[] {
  const found: ParsedSegmentName[] = [];
  let last = revision;
  /**
   * Candidates for the segment that follows revision `last`. `any` is the one with the highest end revision; `timed` is
   * the same among segments with a plausible time.
   */
  let [any, timed]: (ParsedSegmentName | undefined)[] = [];
  const goOn = (): boolean => {
    const next = timed ?? any;
    if (next === undefined) return false;
    found.push(next);
    last = next.to;
    if (any !== undefined && any.to <= last) any = undefined;
    timed = undefined;
    return true;
  };
  for (const segment of segments) {
    while (segment.from > last + 1) if (!goOn()) return found;
    if (segment.to <= last) continue;
    if (isFurther(segment, any)) any = segment;
    if (segment.timeMs > sinceMs && !inexact.has(segment.name) && isFurther(segment, timed)) timed = segment;
  }
  while (goOn());
  return found;
}

/**
 * Whether segment `a` ends after `b`. On a tie the later timestamp wins: if two machines' clocks differ, restoring too
 * few changes is safer than restoring too many.
 */
const isFurther = (a: ParsedSegmentName, b: ParsedSegmentName | undefined): boolean =>
  b === undefined || a.to > b.to || (a.to === b.to && a.timeMs > b.timeMs);

/** The state of each chain by id; see `readChainState`. */
export async function readChainStates(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
): Promise<Map<string, BackupChainState>> {
  const states = new Map<string, BackupChainState>();
  for (const chainId of new Set([
    ...files.flatMap(({ name }) => chainStateFilePattern.exec(name)?.[1] ?? []),
    ...groupSegmentsByChain(files).keys(),
  ])) {
    const state = await readChainState(storage, files, chainId);
    if (state !== undefined) states.set(chainId, state);
  }
  return states;
}

/**
 * The state from the chain state file or the last segment, whichever has the higher revision. Corrupt and refused
 * files are ignored.
 * @throws if the storage does not answer
 */
export async function readChainState(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
  chainId: string,
): Promise<BackupChainState | undefined> {
  const state = await ignoreUnreadable(async () => {
    const text = await storage.read(chainStateFileName(chainId));
    return text === undefined ? undefined : parseChainState(text, chainStateFileName(chainId));
  });
  const last = lastChangeSegment(groupSegmentsByChain(files).get(chainId) ?? []);
  if (last === undefined || (state !== undefined && state.revision >= last.to)) return state;
  const note = await readSegmentState(storage, last);
  return note && state?.bases
    ? { ...note, bases: state.bases, ...(state.sums && { sums: state.sums }) }
    : (note ?? state);
}

/**
 * Returns the time up to which `base` and its chain's changes up to `revision` have every write. The names of segments
 * cannot tell: they show when changes arrived, which may be long after later writes were made.
 * @param state  the chain's newest state. It may be ahead of `revision` after a gap, or if a job is writing
 */
export async function readStoredUntilMs(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
  { base, revision }: { readonly base: Manifest; readonly revision: number },
  state: BackupChainState,
): Promise<number> {
  if (state.revision <= revision) return Math.max(backupCompleteUntilMs(base), state.timeMs);
  const segments = revision > base.revision ? groupSegmentsByChain(files).get(backupChainId(base) ?? '') : undefined;
  const last = segments?.findLast(({ to }) => to === revision);
  const note = last && (await readSegmentState(storage, last));
  return Math.max(backupCompleteUntilMs(base), note?.timeMs ?? 0);
}

const readSegmentState = (storage: BackupStorage, { name }: ParsedSegmentName): Promise<BackupChainState | undefined> =>
  ignoreUnreadable(async () => parseSegmentFile(await readWholeStorageFile(storage, name), name).note);

/** Returns undefined if a file is refused or corrupt, so that other chains stay usable. */
async function ignoreUnreadable<T>(read: () => Promise<T>): Promise<T | undefined> {
  try {
    return await read();
  } catch (error) {
    if (isStorageUnavailable(error)) throw error;
    // Called only because it rethrows anything that is not a storage error, such as a bug.
    describeStorageError(error);
    return undefined;
  }
}

/**
 * Returns the ids of chains with a base backup that has no readable manifest. The changes of these chains must be kept:
 * they are needed again if `backup relist` rebuilds the manifest.
 */
export async function findChainsMissingManifest(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
  manifests: readonly Manifest[],
): Promise<Set<string>> {
  const listed = new Set(manifests.map(({ name }) => name));
  const alone = new Set(
    files.map(({ name }) => name).filter((name) => parseBackupFileName(name)?.kind === 'db' && !listed.has(name)),
  );
  if (alone.size === 0) return new Set();
  const states = [...(await readChainStates(storage, files))];
  return new Set(
    states.filter(([, { bases = [] }]) => bases.some((name) => alone.has(name))).map(([chainId]) => chainId),
  );
}

/** The segment with the highest revision. */
export const lastChangeSegment = (segments: readonly ParsedSegmentName[]): ParsedSegmentName | undefined =>
  segments.reduce((a, b) => (b.to > (a?.to ?? 0) ? b : a), segments[0]);
