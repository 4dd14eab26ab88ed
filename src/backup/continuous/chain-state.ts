/**
 * The state of a backup chain, which another backup job needs to resume it. Each change segment contains the state as
 * of its end. The newest state is also kept in a separate file, which is updated even when nothing changes, so that a
 * restore knows that nothing is missing from an idle period:
 *
 *   etcd-0a1b2c3d.line
 */
import { hostname } from 'node:os';
import { BackupError } from '../backup-error.ts';
import type { ObservedCompaction } from './compactions.ts';
import type { ChainTailChecksums } from './tail-checksums.ts';

const formatVersion = 1;
/** The fields that are stored under another name. */
const storedNames = new Map<string, string>([
  ['nonRevisionEntries', 'idle'],
  ['authRevision', 'access'],
] satisfies [keyof BackupChainState, string][]);
const namesInCode = new Map([...storedNames].map(([name, stored]) => [stored, name]));

export interface BackupChainState {
  readonly format: typeof formatVersion;
  /** Hexadecimal. */
  readonly clusterId: string;
  /** Name of the machine that writes the chain. */
  readonly host: string;
  /** The storage has all changes up to this revision and time. */
  readonly revision: number;
  readonly timeMs: number;
  /** Checksums of the last revisions (`tail-checksums.ts`). */
  readonly tail: readonly string[];
  /**
   * Number of raft entries that did not change the store's revision. Only a restore makes this count decrease, so it is
   * used to detect restores.
   */
  readonly nonRevisionEntries: number;
  /**
   * The auth revision (`fetchAuthRevision`) at the last base backup. Absent if the cluster does not report it (etcd
   * 3.4).
   */
  readonly authRevision?: number | undefined;
  /**
   * The last known compaction. It is kept here because a segment records a compaction only when a change follows it.
   */
  readonly compaction?: ObservedCompaction | undefined;
  readonly keyId?: string;
  readonly recipients?: readonly string[];
  /**
   * Names of the chain's latest base backups, so that a rebuilt manifest can be assigned to its chain. Stored only in
   * the chain state file, not in segments.
   */
  readonly bases?: readonly string[];
  /** SHA-256 of each base backup by name, to detect a different file stored under the same name. */
  readonly sums?: Readonly<Record<string, string>>;
  /** Why the recorder is not receiving newer changes. Only in the chain state file. */
  readonly fault?: string | undefined;
}

export function buildChainState(
  tail: ChainTailChecksums,
  sealed: boolean,
  rest: Pick<BackupChainState, 'clusterId' | 'nonRevisionEntries' | 'timeMs' | 'authRevision' | 'compaction'>,
): BackupChainState {
  return { format: formatVersion, host: hostname(), revision: tail.last, tail: tail.sums(sealed), ...rest };
}

export const chainStateFilePattern = /^etcd-([0-9a-f]{8})\.line$/;
export const chainStateFileName = (chainId: string): string => `etcd-${chainId}.line`;

/** Returns the JSON that is stored in a segment or in the chain state file. */
export const formatChainState = (state: BackupChainState): string => JSON.stringify(renameFields(state, storedNames));

/** @throws BackupError */
export function parseChainState(text: Uint8Array, name: string): BackupChainState {
  let state: Partial<BackupChainState>;
  try {
    state = renameFields(Object(JSON.parse(Buffer.from(text).toString('utf8'))) as object, namesInCode);
  } catch {
    throw new BackupError(`${name} is not a valid state file of a continuous backup`);
  }
  if (typeof state.format === 'number' && state.format > formatVersion)
    throw new BackupError(`${name} was written by a newer version`, 'upgrade tsetcd', {
      reason: 'unsupportedBackupFormat',
    });
  const isSound =
    typeof state.clusterId === 'string' &&
    [state.revision, state.timeMs, state.nonRevisionEntries].every(Number.isSafeInteger) &&
    Array.isArray(state.tail) &&
    state.tail.every((sum) => typeof sum === 'string') &&
    (state.compaction === undefined ||
      [state.compaction?.compacted, state.compaction?.revision].every(Number.isSafeInteger)) &&
    (state.bases === undefined || Array.isArray(state.bases));
  if (!isSound) throw new BackupError(`${name} is not a valid state file of a continuous backup`);
  return state as BackupChainState;
}

/** Keeps the order of the fields. */
function renameFields(fields: object, names: ReadonlyMap<string, string>): object {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [names.get(name) ?? name, value]));
}
