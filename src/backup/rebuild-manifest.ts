/** Rebuilds a missing manifest from the backup file and the other manifests in the location. */
import { randomBytes } from 'node:crypto';
import {
  type Manifest,
  manifestFileName,
  encodeManifest,
  parseManifest,
  parseBackupFileName,
  readBackupCatalog,
  timeFromBackupId,
} from './catalog.ts';
import type { BackupChainState } from './continuous/chain-state.ts';
import { readChainStates } from './continuous/chain.ts';
import { type DecryptionKeyRing, detectEncryptionKeyId } from './crypto/key-ring.ts';
import { type DecryptedBackup, attachFullBackup } from './backup-file.ts';
import { hashBackupFile } from './take-backup.ts';
import type { BackupStorage } from './storage/storage.ts';
import { manifestListsAsContained, buildContainmentFields, deriveMarkerId } from './lineage/containment-proof.ts';
import { Fingerprinter } from './lineage/fingerprint.ts';
import { withDisplayPath } from './file-overlay.ts';

const unknown = 'unknown';

export interface RebuildManifestOptions {
  readonly keys: DecryptionKeyRing;
  /** The cluster id to use if none can be derived from related backups or chains in the location; may be empty. */
  readonly clusterId: string;
  /**
   * Reads a snapshot completely and passes its content to the fingerprinter.
   * @throws if the snapshot could not be restored
   */
  check(backup: DecryptedBackup, tracer: Fingerprinter): Promise<{ readonly revision: number }>;
}

/**
 * Writes a manifest for the backup.
 * @throws if the backup cannot be restored
 */
export async function rebuildManifest(
  storage: BackupStorage,
  name: string,
  { keys, clusterId, check }: RebuildManifestOptions,
): Promise<Manifest> {
  const backupId = parseBackupFileName(name)?.backupId ?? '';
  const files = await storage.list();
  const { entries } = await readBackupCatalog(storage, files);
  const file = withDisplayPath(await storage.open(name), name);
  try {
    const sum = await hashBackupFile(file);
    // The file is a chain's base backup only if its checksum matches too, where known. Replaying the chain's changes
    // onto a different file of the same name would mix two stores.
    const isBase = ({ bases, sums }: BackupChainState): boolean =>
      bases?.includes(name) === true && (sums?.[name] ?? sum.sha256) === sum.sha256;
    const [chainId, chainState] = [...(await readChainStates(storage, files))].find(([, state]) => isBase(state)) ?? [];
    const keyId = detectEncryptionKeyId(file);
    const sealed = keyId === undefined ? {} : { keyId };
    const tracer = new Fingerprinter(entries.flatMap((e) => (e.trace === undefined ? [] : [{ ...e, trace: e.trace }])));
    const backup = await attachFullBackup(storage, await keys.open(file, { name, ...sealed }), keys);
    const found = await check(backup, tracer);
    const revision = Math.max(found.revision, tracer.revision);
    const corrupt = tracer.mayBeCorrupt;
    const from = tracer.findPredecessor(revision);
    const history = from === undefined ? randomBytes(8).toString('hex') : from.history;
    const container = entries.find((e) => manifestListsAsContained(e, sum));
    const ids = [from?.clusterId, container?.clusterId, chainState?.clusterId, clusterId];
    const text = encodeManifest({
      name,
      time: timeFromBackupId(backupId),
      // An earlier manifest may have been rebuilt without a cluster id.
      clusterId: ids.find((id) => id !== undefined && id !== '' && id !== unknown) ?? unknown,
      memberId: unknown,
      host: unknown,
      version: unknown,
      revision,
      ...sum,
      ...sealed,
      ...(history === undefined ? {} : { history }),
      ...(backup.differential === undefined ? {} : { since: backup.differential.since.name }),
      mark: deriveMarkerId(name),
      // As in `identifyBackupHistory`, a corrupt member's backup never counts as containing a healthy member's.
      ...buildContainmentFields(
        tracer.contained().filter((e) => !corrupt || e.corrupt === true),
        entries,
        backup.differential?.since.name,
      ),
      ...(corrupt ? { corrupt } : {}),
      ...(chainId === undefined ? {} : { line: chainId }),
      trace: tracer.trace(keyId !== undefined),
    });
    await storage.write(manifestFileName(backupId), text);
    return parseManifest(manifestFileName(backupId), text);
  } finally {
    file.close();
  }
}
