/** Groups change segments into backup chains, and finds those that lead from a base backup to a point in time. */
import { describeStorageError } from '../backup-error.ts';
import { type Manifest, parseBackupFileName } from '../catalog.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { chainStateFileName, chainStateFilePattern, type BackupChainState, parseChainState } from './chain-state.ts';
import { parseSegmentFile, parseSegmentName, type ParsedSegmentName } from './segment.ts';
import { readWholeStorageFile } from '../restore/replayed-store.ts';

/** A listing may have a million names, so each is parsed once. */
const parsedListings = new WeakMap<readonly StorageFileInfo[], ReadonlyMap<string, readonly ParsedSegmentName[]>>();

/** All change segments in a backup location, grouped by chain and sorted by revision. */
export function groupSegmentsByChain(
  files: readonly StorageFileInfo[],
): ReadonlyMap<string, readonly ParsedSegmentName[]> {
  const known = parsedListings.get(files);
  if (known !== undefined) return known;
  const lines = new Map<string, ParsedSegmentName[]>();
  for (const { name } of files) {
    const piece = parseSegmentName(name);
    if (piece === undefined) continue;
    const line = lines.get(piece.line);
    if (line === undefined) lines.set(piece.line, [piece]);
    else line.push(piece);
  }
  for (const line of lines.values()) line.sort((a, b) => a.from - b.from || a.to - b.to);
  parsedListings.set(files, lines);
  return lines;
}

/**
 * Returns the segments that follow a revision without a gap. Chooses as few as possible, since segments from two
 * machines may overlap.
 * @param pieces  segments of one chain, sorted as in `groupSegmentsByChain`
 * @param sinceMs  a segment with an earlier time was written while a clock was wrong; it is chosen only if no other has
 * its changes
 * @param inexact  names of segments with inexact times, which are also chosen only as a last resort
 */
export function contiguousSegmentsAfter(
  pieces: readonly ParsedSegmentName[],
  revision: number,
  sinceMs = -Infinity,
  inexact: ReadonlySet<string> = new Set(),
): ParsedSegmentName[] {
  const found: ParsedSegmentName[] = [];
  let last = revision;
  /** The segment after `last` that reaches furthest, and the furthest one with a plausible time. */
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
  for (const piece of pieces) {
    while (piece.from > last + 1) if (!goOn()) return found;
    if (piece.to <= last) continue;
    if (isFurther(piece, any)) any = piece;
    if (piece.timeMs > sinceMs && !inexact.has(piece.name) && isFurther(piece, timed)) timed = piece;
  }
  while (goOn());
  return found;
}

/** If the clocks of two machines differ, prefer restoring too few changes to restoring too many. */
const isFurther = (a: ParsedSegmentName, b: ParsedSegmentName | undefined): boolean =>
  b === undefined || a.to > b.to || (a.to === b.to && a.timeMs > b.timeMs);

/** The state of each chain by id; see `readChainState`. */
export async function readChainStates(
  place: BackupStorage,
  files: readonly StorageFileInfo[],
): Promise<Map<string, BackupChainState>> {
  const states = new Map<string, BackupChainState>();
  for (const line of new Set([
    ...files.flatMap(({ name }) => chainStateFilePattern.exec(name)?.[1] ?? []),
    ...groupSegmentsByChain(files).keys(),
  ])) {
    const state = await readChainState(place, files, line);
    if (state !== undefined) states.set(line, state);
  }
  return states;
}

/**
 * The state from the chain state file or the last segment, whichever has the higher revision. Unreadable files are
 * ignored.
 */
export async function readChainState(
  place: BackupStorage,
  files: readonly StorageFileInfo[],
  line: string,
): Promise<BackupChainState | undefined> {
  const state = await ignoreUnreadable(async () => {
    const text = await place.read(chainStateFileName(line));
    return text === undefined ? undefined : parseChainState(text, chainStateFileName(line));
  });
  const last = lastChangeSegment(groupSegmentsByChain(files).get(line) ?? []);
  if (last === undefined || (state !== undefined && state.revision >= last.to)) return state;
  const note = await ignoreUnreadable(
    async () => parseSegmentFile(await readWholeStorageFile(place, last.name), last.name).note,
  );
  return note && state?.bases
    ? { ...note, bases: state.bases, ...(state.sums && { sums: state.sums }) }
    : (note ?? state);
}

/** Returns undefined if a file cannot be read or parsed, so that other chains stay usable. */
async function ignoreUnreadable<T>(read: () => Promise<T>): Promise<T | undefined> {
  try {
    return await read();
  } catch (error) {
    // This call rethrows programming errors.
    describeStorageError(error);
    return undefined;
  }
}

/**
 * Chains with a base backup that has no readable manifest. `relist` may rebuild the manifest, and the chain's changes
 * are then needed again.
 */
export async function findChainsMissingManifest(
  place: BackupStorage,
  files: readonly StorageFileInfo[],
  entries: readonly Manifest[],
): Promise<Set<string>> {
  const listed = new Set(entries.map(({ name }) => name));
  const alone = new Set(
    files.map(({ name }) => name).filter((name) => parseBackupFileName(name)?.kind === 'db' && !listed.has(name)),
  );
  if (alone.size === 0) return new Set();
  const states = [...(await readChainStates(place, files))];
  return new Set(states.filter(([, { bases = [] }]) => bases.some((name) => alone.has(name))).map(([line]) => line));
}

/** The segment with the highest revision. */
export const lastChangeSegment = (pieces: readonly ParsedSegmentName[]): ParsedSegmentName | undefined =>
  pieces.reduce((a, b) => (b.to > (a?.to ?? 0) ? b : a), pieces[0]);
