/**
 * `history KEY --from LOCATION`: the changes of a key according to the backups of one cluster,
 * including changes that the cluster has compacted.
 */
import { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { KeyChange } from '../../bulk/key-history.ts';
import type { RevisionTimeAndUser } from '../../client/revision-metadata.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { BackupError } from '../../backup/backup-error.ts';
import { type Manifest, readBackupCatalog, readManifestByName } from '../../backup/catalog.ts';
import type { DecryptFlags } from './key-flags.ts';
import { loadDecryptionKeyRing } from './load-keys.ts';
import { FullBackupCache, openBackup } from '../../backup/differential/backup-file.ts';
import type { DecryptionKeyRing } from '../../backup/crypto/key-ring.ts';
import { type BackupContext, withStorage, type StorageFlags } from './open-storage.ts';
import { findDivergedBackup } from '../../backup/restore/restore-advice.ts';
import { planRestore, RestoreGraph } from '../../backup/restore/restore-planner.ts';
import { backupHistoryId } from '../../backup/lineage/fingerprint.ts';
import { groupSegmentsByChain, readChainStates } from '../../backup/continuous/chain.ts';
import { findSegmentAfterGap, areSegmentsPruned, backupRevision } from '../../backup/restore/chain-path.ts';
import { openSnapshotAsStore } from '../../backup/restore/store-snapshot.ts';
import { BrokenChainError, readChangesWithRelisting } from '../../backup/restore/read-changes.ts';
import type { ReplayTarget } from '../../backup/restore/replayed-store.ts';
import type { ChangedRow } from '../../backup/continuous/segment-records.ts';
import { SegmentScratchFile } from '../../backup/restore/scratch-file.ts';
import { warnOfMissingChainEnd } from '../../backup/restore/restore-warnings.ts';
import { verifyBeforeRestore } from '../../backup/restore/verified-restore-point.ts';
import { clockSkewWarningMs } from '../../backup/take-backup.ts';

export interface BackupKeyHistory {
  /** The key's changes, from oldest to newest. */
  readonly changes: readonly KeyChange[];
  /** Times of the changes that a continuous backup recorded. Changes found only in snapshots have no known time. */
  readonly known: ReadonlyMap<number, RevisionTimeAndUser>;
}

/** @throws CommandError */
export function readKeyHistoryFromBackups(
  inv: CommandInvocation<StorageFlags & DecryptFlags & { backup: 'string'; 'cluster-id': 'string' }>,
  key: Uint8Array,
): Promise<BackupKeyHistory> {
  return withStorage(inv, 'from', async (all) => {
    const { storage, quiet } = all;
    const files = await storage.list();
    const catalogue = await readBackupCatalog(storage, files);
    const graph = new RestoreGraph(catalogue.entries, files, Date.now() + clockSkewWarningMs);
    const name = inv.flags.string('backup');
    const newest =
      name === ''
        ? planRestore(graph, { clusterId: inv.flags.string('cluster-id') }, storage.name)[0].base
        : await readManifestByName(storage, name);
    const keys = await loadDecryptionKeyRing(inv);
    const reader = new KeyHistoryReader(all, keys, key);
    const isOwn = (e: Manifest): boolean => backupHistoryId(e) === backupHistoryId(newest);
    // Also use all backups that share a continuous backup chain with the selected ones. A chain's first base backup may
    // have a different history id although it belongs to the same cluster; see `restore-planner.ts`.
    const chains = new Set(catalogue.entries.filter(isOwn).flatMap((e) => e.line ?? []));
    const same = catalogue.entries.filter((e) => isOwn(e) || chains.has(e.line ?? ''));
    const sound = same.filter((e) => e.corrupt !== true);
    let hasRead = false;
    let first: unknown;
    const used = (sound.length > 0 ? sound : same).sort((a, b) => a.revision - b.revision);
    for (const backup of used)
      try {
        await reader.read(backup, used);
        hasRead = true;
      } catch (error) {
        // A backup that is corrupt or encrypted with another key must not hide the others.
        if (!(error instanceof BackupError)) throw error;
        first ??= error;
        reader.problems.push(error.message);
      }
    reader.close();
    if (!hasRead) throw first;
    reader.changes.sort((a, b) => a.kv.modRevision - b.kv.modRevision);
    const states = await readChainStates(storage, files);
    for (const chainId of new Set(used.flatMap((e) => e.line ?? []))) {
      const state = states.get(chainId);
      const isUnread = state === undefined || state.revision > reader.reached;
      const missing = isUnread ? await warnOfMissingChainEnd(storage, files, chainId, state) : undefined;
      if (missing !== undefined) reader.problems.push(missing);
    }
    quiet();
    for (const problem of reader.problems) writeStderr(`${problem}\n`);
    const before = findDivergedBackup(
      newest,
      catalogue.entries.filter((e) => e.clusterId === newest.clusterId).map((e) => graph.pathFrom(e)),
    );
    if (before !== undefined) {
      const { name: last, time } = before.entry;
      writeStderr(`${before.text} ${last} of ${time}; --backup=${last} shows the key's value in that backup\n`);
    }
    if (hasGap(reader.changes))
      writeStderr('some changes between the listed versions are missing: no backup of this history has them\n');
    const last = reader.changes.at(-1);
    if (last?.deleted === false && last.kv.modRevision <= reader.absentAt)
      writeStderr(`the key was deleted by revision ${reader.absentAt}: no backup of this history has that change\n`);
    return reader;
  });
}

/** Whether versions of the key are missing between two changes. */
function hasGap(changes: readonly KeyChange[]): boolean {
  return changes.some(({ kv, deleted }, i) => {
    const before = changes[i - 1];
    if (before === undefined || deleted) return false;
    return kv.version !== (before.deleted ? 1 : before.kv.version + 1);
  });
}

class KeyHistoryReader implements BackupKeyHistory {
  readonly changes: KeyChange[] = [];
  readonly known = new Map<number, RevisionTimeAndUser>();
  /** Why some changes could not be read. */
  readonly problems: string[] = [];
  /** The revision of the newest backup that does not contain the key; 0 if there is none. */
  absentAt = 0;
  readonly #all: BackupContext;
  readonly #keys: DecryptionKeyRing;
  readonly #key: Uint8Array;
  /** Avoids fetching and reading the same full backup again for each differential backup. */
  readonly #last = new FullBackupCache();
  /** All changes up to this revision have been read, except those in the revision ranges listed in `#gaps`. */
  #reached = 0;
  /** Revisions whose changes are missing or corrupt. The next backup may still have them. */
  #gaps: { readonly from: number; readonly to: number }[] = [];
  /** For each backup chain, the revision after which it has no further changes. */
  readonly #chainEnds = new Map<string, number>();

  constructor(all: BackupContext, keys: DecryptionKeyRing, key: Uint8Array) {
    this.#all = all;
    this.#keys = keys;
    this.#key = key;
  }

  /**
   * Adds the key's changes from a backup and from the change segments that follow it. Skips changes that were already
   * found in earlier backups.
   * @param all  all backups that are being read, sorted by revision
   */
  async read(backup: Manifest, all: readonly Manifest[]): Promise<void> {
    const revision = backupRevision(backup);
    if (revision > this.#reached || this.#gaps.some(({ from }) => from <= revision)) await this.#readRows(backup, all);
    // The backup's chain may have later changes, even if the backup itself has nothing new.
    const { line } = backup;
    if (line === undefined || this.#chainEnds.get(line) === this.#reached) return;
    let after: number | undefined = this.#reached;
    while (after !== undefined) after = await this.#readChanges({ ...backup, revision: after }, all);
    this.#chainEnds.set(line, this.#reached);
  }

  /**
   * Adds the key's changes from the change segments after `from.revision`.
   * @param from  the backup's manifest, with `revision` set to the revision after which to read
   * @returns the revision after which changes resume, if missing or corrupt changes leave a gap
   */
  async #readChanges(from: Manifest, all: readonly Manifest[]): Promise<number | undefined> {
    const { storage, tool } = this.#all;
    const scratch = new SegmentScratchFile(tool.disk);
    try {
      const listed = await storage.list();
      const read = (target: ReplayTarget): ReturnType<typeof readChangesWithRelisting> =>
        readChangesWithRelisting(from, { storage, files: listed, keys: this.#keys, scratch, target });
      let problem: string | undefined;
      const { changes, files } = await read({}).catch((error: unknown) => {
        if (!(error instanceof BrokenChainError)) throw error;
        problem = error.what;
        return read({ revision: error.reached });
      });
      for (const change of changes.records())
        for (const row of change.rows)
          if (this.#add(change.main, row) && changes.hasTimeOf(change))
            this.known.set(change.main, { time: new Date(change.timeMs), user: '' });
      this.#reached = changes.revision;
      const bases = all.filter((e) => e.line === from.line);
      const next = findSegmentAfterGap(groupSegmentsByChain(files).get(from.line ?? '') ?? [], this.#reached, bases);
      if (next !== undefined) {
        if (!areSegmentsPruned(from, this.#reached, bases, next))
          problem ??= `changes from revision ${this.#reached + 1} to ${next.from - 1} are missing in ${storage.name}, or corrupt`;
        this.#gaps.push({ from: this.#reached + 1, to: next.from - 1 });
      }
      if (problem !== undefined) this.problems.push(problem);
      return next === undefined ? undefined : next.from - 1;
    } finally {
      scratch.close();
    }
  }

  async #readRows(backup: Manifest, all: readonly Manifest[]): Promise<void> {
    const { storage } = this.#all;
    this.#keys.check(backup);
    const file = await openBackup(storage, backup, this.#keys, this.#last);
    try {
      await verifyBeforeRestore(this.#all, file, backup, undefined, this.#last);
      const { differential } = file;
      // For a differential backup, skip the records of its full backup if they were already read. Read them anyway if
      // this may be the last backup, since only the complete set of records can show that the key no longer exists.
      const isLast = backup.line !== undefined || all.every((e) => e.revision <= backup.revision);
      const hasOlder =
        differential !== undefined &&
        differential.since.revision <= this.#reached &&
        this.#gaps.length === 0 &&
        !isLast;
      const rows = openSnapshotAsStore(hasOlder ? differential.snapshot : file).rows();
      let hasKey = false;
      for (let row = rows.next(); row !== undefined; row = rows.next()) {
        if (!equalBytes(KeyValue.decode(row.value).key, this.#key)) continue;
        hasKey = true;
        if (this.#lacks(row.main)) this.#add(row.main, row);
      }
      if (!hasKey && !hasOlder) this.absentAt = backupRevision(backup);
      this.#reached = Math.max(this.#reached, backupRevision(backup));
      // Stop looking for missing changes up to this backup's revision. If this backup lacks them, they were compacted,
      // so later backups lack them too.
      this.#gaps = this.#gaps.filter(({ to }) => to > backupRevision(backup));
    } finally {
      file.close();
    }
  }

  /** The last revision that was read. */
  get reached(): number {
    return this.#reached;
  }

  close(): void {
    this.#last.close();
  }

  #lacks(main: number): boolean {
    return main > this.#reached || this.#gaps.some(({ from, to }) => main >= from && main <= to);
  }

  #add(main: number, { tombstone, value }: ChangedRow): boolean {
    const kv = KeyValue.decode(value);
    if (!equalBytes(kv.key, this.#key)) return false;
    this.changes.push({ kv: { ...kv, modRevision: main }, deleted: tombstone });
    return true;
  }
}
