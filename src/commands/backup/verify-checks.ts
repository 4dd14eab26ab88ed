/** The checks of `backup verify`. */
import { formatDuration } from '../../base/duration.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { type Manifest, readBackupCatalog, readManifestByName, wasBackupRemoved } from '../../backup/catalog.ts';
import { FullBackupCache, attachFullBackup } from '../../backup/backup-file.ts';
import type { DecryptFlags } from './key-flags.ts';
import { loadDecryptionKeyRing } from './load-keys.ts';
import type { BackupContext, BackupSelectionFlags } from './open-storage.ts';
import type { DecryptionKeyRing } from '../../backup/crypto/key-ring.ts';
import { createStopSignal } from '../process/signals.ts';
import { describeStorageError, BackupError } from '../../backup/backup-error.ts';
import { Fingerprinter } from '../../backup/lineage/fingerprint.ts';
import { hashBackupFile } from '../../backup/take-backup.ts';
import { verifyBackupChains } from '../../backup/continuous/verify-chains.ts';
import { withDisplayPath } from '../../backup/file-overlay.ts';
import { checkBackupFreshness } from '../../backup/check-freshness.ts';

/** The result of one check: a line of the output, or an element of `checks` in JSON. */
export interface CheckResult {
  readonly check: 'age' | 'restore' | 'manifest' | 'changes' | 'backup';
  readonly ok: boolean;
  readonly message: string;
  readonly backup?: string;
}

/**
 * Verifies one backup, and returns the text to print for it.
 * @throws if the backup is corrupt
 */
async function check(
  { offline, tool, storage, quiet }: BackupContext,
  keys: DecryptionKeyRing,
  last: FullBackupCache,
  manifest: Manifest,
): Promise<string> {
  const hidden = keys.lacksKeyFor(manifest);
  if (!hidden) keys.check(manifest);
  const file = withDisplayPath(await storage.open(manifest.name), manifest.name);
  let backup = file;
  try {
    const { sha256 } = await hashBackupFile(file, (bytes) =>
      tool.progress?.({ what: 'verify', bytes, totalBytes: manifest.bytes }),
    );
    if (sha256 !== manifest.sha256)
      throw new BackupError('checksum mismatch: it is corrupt or was altered', undefined, {
        reason: 'backupFileCorrupt',
      });
    if (hidden) return 'checksum verified; verifying the contents requires the decryption key';
    const tracer = new Fingerprinter();
    backup = await attachFullBackup(storage, await keys.open(file, manifest), keys, last);
    const { revision } = await last.check({ offline, tool }, backup, tracer);
    if (revision !== manifest.revision && tracer.revision !== manifest.revision)
      throw new BackupError(`it ends with revision ${tracer.revision} instead of ${manifest.revision}`);
    return 'sound';
  } finally {
    quiet();
    backup.close();
  }
}

/** Checks the age of the backups against `--max-age`. */
export async function checkAge(
  inv: CommandInvocation<{ 'cluster-id': 'string'; 'max-age': 'duration' }>,
  { storage }: BackupContext,
): Promise<CheckResult> {
  const query = {
    clusterId: inv.flags.string('cluster-id'),
    nowMs: Date.now(),
    ageMsMax: inv.flags.duration('max-age'),
  };
  const { isOk, text } = await checkBackupFreshness(storage, query, (line) => writeStderr(`${line}\n`));
  return { check: 'age', ok: isOk, message: text };
}

export async function checkRestore(
  inv: CommandInvocation<BackupSelectionFlags & DecryptFlags & { 'quota-backend-bytes': 'uint' }>,
  all: BackupContext,
): Promise<CheckResult> {
  const { runTestRestore } = await import('../../backup/restore/test-restore.ts');
  const { parseRestoreSelection } = await import('./restore-selection.ts');
  const result = await runTestRestore(await parseRestoreSelection(inv), all, {
    quotaBytes: inv.flags.int('quota-backend-bytes'),
    createStopSignal,
  });
  const message = `test restore succeeded; revision ${result.revision}, size ${humanBytes(result.bytes)}, duration ${formatDuration(result.durationMs)}`;
  return { check: 'restore', ok: true, message, ...result };
}

/** Verifies the named backups, or all backups and changes. */
export async function checkFiles(
  inv: CommandInvocation<DecryptFlags>,
  all: BackupContext,
  report: (result: CheckResult) => void,
): Promise<void> {
  const { storage } = all;
  const keys = await loadDecryptionKeyRing(inv);
  const last = new FullBackupCache();
  let removed = 0;
  let manifests: readonly Manifest[];
  if (inv.args.length > 0) manifests = await Promise.all(inv.args.map((name) => readManifestByName(storage, name)));
  else {
    const files = await storage.list();
    const catalogue = await readBackupCatalog(storage, files);
    manifests = catalogue.entries;
    for (const { message } of catalogue.problems) report({ check: 'manifest', ok: false, message });
    if (manifests.length === 0)
      throw (
        catalogue.unread?.values().next().value ??
        new BackupError(`no backup in ${storage.name}`, undefined, { reason: 'noBackups' })
      );
    for await (const { isSound, text } of verifyBackupChains(storage, files, manifests, Date.now()))
      report({ check: 'changes', ok: isSound, message: text });
  }
  for (const manifest of manifests) {
    const backup = manifest.name;
    try {
      report({ check: 'backup', backup, ok: true, message: await check(all, keys, last, manifest) });
    } catch (error) {
      // Verification can take hours, so a backup may be pruned meanwhile. That is an error only if the user named it.
      const ok = inv.args.length === 0 && (await wasBackupRemoved(storage, manifest));
      if (ok) removed++;
      const message = ok
        ? 'skipped: it was removed during verification'
        : describeStorageError(error).replace(`${backup} `, '');
      report({ check: 'backup', backup, ok, message });
    }
  }
  last.close();
  // Pruning removes old backups only when newer ones remain, so an empty location is an error.
  if (removed > 0 && (await readBackupCatalog(storage)).entries.length === 0)
    throw new BackupError(`no backup is left in ${storage.name}`, undefined, { reason: 'noBackups' });
}
