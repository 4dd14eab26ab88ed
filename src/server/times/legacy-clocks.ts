/**
 * Reads the legacy file `revision-clocks`, in which earlier versions recorded which clock each revision's time came
 * from. Revision times that the file shows to be unreliable become unknown, and the member then removes the file.
 *
 *     {"format":1,"stretches":[{"first":2,"boot":"…","offsetMs":1798057552898}, …]}
 */
import { type Disk, DiskError } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { runStepsToCompletion } from '../../base/slicing/time-slices.ts';
import { clearTimes } from '../../store/times/rebuild.ts';
import type { RevisionTimesTable } from '../../store/times/times-table.ts';
import { clockSkewToleranceMs } from '../../store/times/select-revision.ts';

/** The file's name in the directory `member`. */
export const legacyClocksFileName = 'revision-clocks';
/** Maximum size of the file. Earlier versions wrote at most 200 entries of about 100 bytes each. */
const fileBytesMax = 64 * 1024;

/** A run of revisions whose times came from the same clock: from `first` up to the next run. */
interface ClockStretch {
  readonly first: number;
  /**
   * Identifies the boot of the machine during which the times were recorded. The value `many` marks them unreliable.
   */
  readonly boot: string;
  /** The wall clock time at boot, ms since the epoch. It changes when the clock is set. */
  readonly offsetMs: number;
}

export function clearDoubtfulTimes(
  table: RevisionTimesTable,
  { disk, log, dir }: { readonly disk: Disk; readonly log: Log; readonly dir: string },
): RevisionTimesTable {
  const stretches = readStretches(disk, log, `${dir}/${legacyClocksFileName}`);
  let result = table;
  for (const [i, stretch] of stretches.entries()) {
    if (!isDoubtful(stretch, stretches)) continue;
    const steps = clearTimes(result, { first: stretch.first, last: (stretches[i + 1]?.first ?? Infinity) - 1 });
    result = runStepsToCompletion(steps);
  }
  return result;
}

/**
 * Whether the times of a range of revisions are unreliable, because the clock was corrected later in the same boot. The
 * clock's latest setting is assumed to be right. A clock that only jumped forward is not treated as corrected, since
 * resuming a paused virtual machine looks the same.
 */
function isDoubtful({ first, boot, offsetMs }: ClockStretch, all: readonly ClockStretch[]): boolean {
  if (boot === 'many') return true;
  const sameBoot = all.filter((other) => other.boot === boot);
  const aheadMs = offsetMs - (sameBoot.at(-1)?.offsetMs ?? offsetMs);
  if (Math.abs(aheadMs) <= clockSkewToleranceMs) return false;
  return (
    aheadMs > 0 || sameBoot.some((other) => other.first < first && other.offsetMs > offsetMs + clockSkewToleranceMs)
  );
}

function readStretches(disk: Disk, log: Log, path: string): readonly ClockStretch[] {
  try {
    const stat = disk.stat(path);
    if (stat === undefined || stat.bytes > fileBytesMax) return [];
    const bytes = Buffer.alloc(stat.bytes);
    const file = disk.open(path, { write: false });
    try {
      file.read(bytes, 0);
    } finally {
      file.close();
    }
    const content = JSON.parse(bytes.toString()) as { format?: unknown; stretches?: unknown } | null;
    return content?.format === 1 && Array.isArray(content.stretches) ? content.stretches.filter(isClockStretch) : [];
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof SyntaxError)) throw error;
    log.warn(
      'failed to read the file that records changes of the system clock; times of earlier revisions may be wrong',
      {
        path,
        error: error.message,
      },
    );
    return [];
  }
}

function isClockStretch(value: unknown): value is ClockStretch {
  const { first, boot, offsetMs } = (value ?? {}) as Partial<Record<keyof ClockStretch, unknown>>;
  return typeof boot === 'string' && Number.isSafeInteger(first) && Number.isFinite(offsetMs);
}
