/**
 * Chooses which log segments to rewrite without their compacted (dead) rows, and in which order when the disk is nearly
 * full. All functions are pure.
 */

/** The properties of a segment file that matter here. */
export interface RewriteCandidate {
  readonly first: number;
  readonly last: number;
  readonly sealed: boolean;
  /** Whether the file was never rewritten. */
  readonly original: boolean;
  /** The size of the segment's content, in bytes. */
  readonly end: number;
  /** The total size of the segment's rows. A rewrite drops the other records, such as commits and bucket images. */
  readonly rowBytes: number;
  /** The total size of the segment's compacted (dead) rows, in bytes. */
  readonly deadBytes: number;
}

export interface RewriteLimits {
  /** Size at which a segment is closed. */
  readonly segmentBytes: number;
  /** Fraction of dead bytes above which a segment is rewritten; 0 = any dead byte. */
  readonly share: number;
  /** Only segments with lower numbers are rewritten. */
  readonly before: number;
}

/** Fraction of dead bytes above which a segment is rewritten in the background. */
const deadShare = 0.5;
/**
 * The limit for compacted (dead) rows in the whole log: this fraction of the log's size, or the size of `deadSegments`
 * segments if that is more. Above the limit, segments are rewritten before they are half dead. Otherwise, a large store
 * whose keys all change equally often would grow for hours before its first rewrite.
 */
const deadShareOfAll = 0.1;
const deadSegments = 16;
/** A segment with fewer dead bytes than this fraction of the segment size is never rewritten. */
const minShare = 1 / 64;
/** From this size on, the records other than rows are worth a rewrite. */
const otherRecords = { shareMin: 3 / 4, bytesMin: 1024 * 1024 };
/** This many adjacent small files are merged into one, even if none of them alone is worth a rewrite. */
const smallFiles = 8;
/**
 * The space that a rewrite must leave free for concurrent writes. A longer copy sees more of them, so the margin is a
 * fraction of the copy, with a minimum in bytes, and a maximum as a fraction of the segment size. The margin also
 * covers the only index pages that a rewrite dirties: the new file's dead-row bitmap, at most 1/256 of the copy.
 */
const margin = { shareOfCopy: 1 / 2, bytesMin: 1024 * 1024, segmentShareMax: 1 / 4 };

/**
 * Groups of neighbouring files that should be rewritten together. `excluded` files stay as they
 * are.
 */
export function planRewriteGroups<F extends RewriteCandidate>(
  files: readonly F[],
  { segmentBytes, share, before }: RewriteLimits,
  excluded: (file: F) => boolean,
): F[][] {
  const minDead = share === 0 ? 1 : segmentBytes * minShare;
  const groups: F[][] = [];
  let group: F[] = [];
  let live = 0;
  let worth = false;
  const flush = (): void => {
    if (worth || group.length >= smallFiles) groups.push(group);
    group = [];
    live = 0;
    worth = false;
  };
  for (const f of files) {
    if (f.last >= before || !f.sealed || excluded(f)) {
      flush();
      continue;
    }
    const qualifies = obsoleteBytes(f) >= minDead && obsoleteBytes(f) >= share * f.end;
    const left = liveBytes(f);
    if (!qualifies && left > segmentBytes / 8) {
      flush();
      continue;
    }
    if (group.length > 0 && live + left > segmentBytes) flush();
    group.push(f);
    live += left;
    worth ||= qualifies;
  }
  flush();
  return groups;
}

/** The current fraction of dead bytes above which segments are rewritten in the background. */
export function rewriteDeadShareThreshold<F extends RewriteCandidate>(
  files: readonly F[],
  segmentBytes: number,
  excluded: (file: F) => boolean,
): number {
  const candidates = files.filter((f) => f.sealed && !excluded(f));
  const sum = (of: (f: F) => number): number => candidates.reduce((all, f) => all + of(f), 0);
  let excess = sum((f) => f.deadBytes) - Math.max(sum((f) => f.end) * deadShareOfAll, segmentBytes * deadSegments);
  if (excess <= 0) return deadShare;
  const shareOf = (f: F): number => f.deadBytes / f.end;
  // Segments with the highest fraction of dead bytes free the most space per byte copied.
  for (const f of candidates.sort((a, b) => shareOf(b) - shareOf(a))) {
    excess -= f.deadBytes;
    if (excess <= 0) return Math.min(deadShare, shareOf(f));
  }
  return deadShare;
}

/**
 * Chooses the segments to rewrite next: the first group, if there is enough disk space for its copy. Otherwise chooses
 * the single segment with the fewest bytes to copy, whose rewrite frees space for further ones.
 * @returns no files if not even that segment fits; `needed` is then the space required
 */
export function chooseNextRewrite<F extends RewriteCandidate>(
  groups: readonly (readonly F[])[],
  segmentBytes: number,
  freeBytes: number,
): { readonly files: readonly F[] | undefined; readonly needed: number } {
  const first = groups[0] ?? [];
  const needed = rewriteSpaceBytes(first, segmentBytes);
  if (needed <= freeBytes) return { files: first, needed };
  const smallest = groups
    .flat()
    .filter((f) => obsoleteBytes(f) > 0)
    .sort((a, b) => copiedBytes(a) - copiedBytes(b))[0];
  if (smallest === undefined) return { files: undefined, needed };
  const alone = rewriteSpaceBytes([smallest], segmentBytes);
  return { files: alone <= freeBytes ? [smallest] : undefined, needed: alone };
}

/** The free space that the rewrite of some files needs: their copy, and the margin. */
export function rewriteSpaceBytes(files: readonly RewriteCandidate[], segmentBytes: number): number {
  const copy = files.reduce((sum, f) => sum + copiedBytes(f), 0);
  return copy + rewriteMarginBytes(copy, segmentBytes);
}

export function rewriteMarginBytes(copyBytes: number, segmentBytes: number): number {
  const scaled = Math.max(Math.ceil(copyBytes * margin.shareOfCopy), margin.bytesMin);
  return Math.min(scaled, segmentBytes * margin.segmentShareMax);
}

/**
 * The dead rows of a segment. If it consists mostly of other records, such as replaced roles, those count too. The
 * other records of a rewritten file are kill records, which another rewrite may have to keep as well.
 */
export function obsoleteBytes(f: RewriteCandidate): number {
  const otherBytes = f.original ? f.end - f.rowBytes : 0;
  return f.deadBytes + (otherBytes >= Math.max(otherRecords.bytesMin, otherRecords.shareMin * f.end) ? otherBytes : 0);
}

function liveBytes(f: RewriteCandidate): number {
  return f.end - obsoleteBytes(f);
}

function copiedBytes(f: RewriteCandidate): number {
  return f.rowBytes - f.deadBytes;
}
