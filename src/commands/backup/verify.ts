import { formatDuration } from '../../base/duration.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { type FlagSpec, defineCommand, type FlagsOf } from '../cli/spec.ts';
import { badArgsError, ExitCode } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { sortFlagsByName } from '../util/snapshot.ts';
import type { Manifest } from '../../backup/catalog.ts';
import type { FullBackupCache } from '../../backup/differential/backup-file.ts';
import { type DecryptFlags, decryptFlags, loadDecryptionKeyRing } from './key-flags.ts';
import { backupSourceFlags, type BackupContext, backupSelectionFlags, withStorage } from './open-storage.ts';
import type { DecryptionKeyRing } from '../../backup/crypto/key-ring.ts';
import { parseRestoreSelection } from './restore-selection.ts';
import { createStopSignal } from '../process/signals.ts';
import { describeStorageError, BackupError } from '../../backup/backup-error.ts';

/** The result of one check: a line of the output, or an element of `checks` in JSON. */
interface CheckResult {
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
  { backups, offline, tool, storage, quiet }: BackupContext,
  keys: DecryptionKeyRing,
  last: FullBackupCache,
  manifest: Manifest,
): Promise<string> {
  const hidden = keys.lacksKeyFor(manifest);
  if (!hidden) keys.check(manifest);
  const file = backups.withDisplayPath(await storage.open(manifest.name), manifest.name);
  let backup = file;
  try {
    const { sha256 } = await backups.hashBackupFile(file, (bytes) =>
      tool.progress?.({ what: 'verify', bytes, totalBytes: manifest.bytes }),
    );
    if (sha256 !== manifest.sha256)
      throw new BackupError('checksum mismatch: it is corrupt or was altered', undefined, {
        reason: 'backupFileCorrupt',
      });
    if (hidden) return 'checksum verified; verifying the contents requires the decryption key';
    const tracer = new backups.Fingerprinter();
    backup = await backups.attachFullBackup(storage, await keys.open(file, manifest), keys, last);
    const { revision } = await last.check({ offline, tool }, backup, tracer);
    if (revision !== manifest.revision && tracer.revision !== manifest.revision)
      throw new BackupError(`it ends with revision ${tracer.revision} instead of ${manifest.revision}`);
    return 'sound';
  } finally {
    quiet();
    backup.close();
  }
}

/**
 * Checks the age of the backups against `--max-age`. Reads only manifests and the state of continuous backups, not the
 * backed-up data.
 */
async function checkAge(
  inv: CommandInvocation<VerifyFlags>,
  { backups, storage }: BackupContext,
): Promise<CheckResult> {
  const { describeBackupFreshness, assessBackupFreshness } = await import('../../backup/freshness.ts');
  const clusterId = inv.flags.string('cluster-id');
  const files = await storage.list();
  const catalogue = await backups.readBackupCatalog(storage, files);
  for (const problem of catalogue.problems) writeStderr(`left out: ${problem}\n`);
  const manifests = catalogue.entries.filter((e) => clusterId === '' || e.clusterId === clusterId);
  if (manifests.length === 0)
    throw new BackupError(`no backup${clusterId && ` of the cluster ${clusterId}`} in ${storage.name}`, undefined, {
      reason: 'noBackups',
    });
  const spans = await backups.findRecoveryWindows(storage, files, manifests);
  const nowMs = Date.now();
  const state = assessBackupFreshness(manifests, spans, nowMs + backups.clockSkewWarningMs);
  const states = await backups.readChainStates(storage, files);
  const [stalled] = backups.findStalledChains(states, files, manifests, nowMs).values();
  const limit = { nowMs, ageMsMax: inv.flags.duration('max-age') };
  const { isOk, text } = describeBackupFreshness(
    state,
    limit,
    stalled && `${stalled.fault} (cluster ${stalled.clusterId})`,
  );
  return { check: 'age', ok: isOk, message: text };
}

async function checkRestore(inv: CommandInvocation<VerifyFlags>, all: BackupContext): Promise<CheckResult> {
  const { runTestRestore } = await import('../../backup/restore/test-restore.ts');
  const result = await runTestRestore(await parseRestoreSelection(inv, all), all, {
    quotaBytes: inv.flags.int('quota-backend-bytes'),
    createStopSignal,
  });
  const message = `test restore succeeded; revision ${result.revision}, size ${humanBytes(result.bytes)}, duration ${formatDuration(result.durationMs)}`;
  return { check: 'restore', ok: true, message, ...result };
}

/** Verifies the named backups, or all backups and changes. */
async function checkFiles(
  inv: CommandInvocation<DecryptFlags>,
  all: BackupContext,
  report: (result: CheckResult) => void,
): Promise<void> {
  const { backups, storage } = all;
  const keys = await loadDecryptionKeyRing(inv, backups);
  const last = new backups.FullBackupCache();
  let removed = 0;
  let manifests: readonly Manifest[];
  if (inv.args.length > 0)
    manifests = await Promise.all(inv.args.map((name) => backups.readManifestByName(storage, name)));
  else {
    const files = await storage.list();
    const catalogue = await backups.readBackupCatalog(storage, files);
    manifests = catalogue.entries;
    for (const message of catalogue.problems) report({ check: 'manifest', ok: false, message });
    if (manifests.length === 0)
      throw new BackupError(`no backup in ${storage.name}`, undefined, { reason: 'noBackups' });
    for await (const { isSound, text } of backups.verifyBackupChains(storage, files, manifests, Date.now()))
      report({ check: 'changes', ok: isSound, message: text });
  }
  for (const manifest of manifests) {
    const backup = manifest.name;
    try {
      report({ check: 'backup', backup, ok: true, message: await check(all, keys, last, manifest) });
    } catch (error) {
      // Verification can take hours, so a backup may be pruned meanwhile. That is an error only if the user named it.
      const ok = inv.args.length === 0 && (await backups.wasBackupRemoved(storage, manifest));
      if (ok) removed++;
      const message = ok
        ? 'skipped: it was removed during verification'
        : describeStorageError(error).replace(`${backup} `, '');
      report({ check: 'backup', backup, ok, message });
    }
  }
  last.close();
  // Pruning removes old backups only when newer ones remain, so an empty location is an error.
  if (removed > 0 && (await backups.readBackupCatalog(storage)).entries.length === 0)
    throw new BackupError(`no backup is left in ${storage.name}`, undefined, { reason: 'noBackups' });
}

const quotaFlag = {
  name: 'quota-backend-bytes',
  type: 'uint',
  usage: "with --restore: the test member's quota; by default that of the cluster that was backed up",
} as const satisfies FlagSpec;

function checkUsage({ flags, args }: CommandInvocation<VerifyFlags>): void {
  const [hasAge, isRehearsal] = [flags.given('max-age'), flags.bool('restore')];
  if (hasAge && flags.duration('max-age') <= 0) throw badArgsError('--max-age must be positive, such as 10m');
  if (args.length > 0 && (hasAge || isRehearsal))
    throw badArgsError(
      '--max-age and --restore take no backup names as arguments; select the backup to restore with --backup',
    );
  for (const { name } of [...backupSelectionFlags, quotaFlag])
    if (flags.given(name) && !isRehearsal && !(hasAge && name === 'cluster-id'))
      throw badArgsError(`--${name} requires --restore`);
}

const verifyFlags = sortFlagsByName([
  ...decryptFlags,
  ...backupSourceFlags,
  ...backupSelectionFlags,
  quotaFlag,
  {
    name: 'max-age',
    type: 'duration',
    value: 'TIME',
    usage: 'check only that the newest restorable state is at most this old, such as 10m',
  },
  {
    name: 'restore',
    type: 'bool',
    usage: 'test a restore: restore to a temporary directory, start a member and write to it',
  },
]);
type VerifyFlags = FlagsOf<typeof verifyFlags>;

export const backupVerifyCommand = defineCommand({
  name: 'verify',
  args: '[name ...]',
  summary: 'Check that backups are intact, recent and restorable',
  about: [
    'Reads the named backups, or all of them, and verifies their checksums and every record. Without the key, only the checksum of an encrypted backup is verified. Exits with status 1 if a backup cannot be restored, or if there is none.',
    'With --max-age it reads only the catalog, and exits with status 1 if the newest restorable state is older, or if its continuous backup has stalled.',
    'With --restore it restores the newest state, or the one that --at, --revision or --backup selects, to a temporary directory, starts a member without ports, and writes to it. It prints the revision, the size and the duration.',
  ],
  examples: [
    { command: 'backup verify --from=/mnt/backups', about: 'all of them, once a month' },
    { command: 'backup verify --from=s3://backups/etcd etcd-20260102T030405Z-0a1b2c3d.db', about: 'one of them' },
    { command: 'backup verify --from=/mnt/backups --max-age=10m', about: 'a cheap check for cron and monitoring' },
    { command: 'backup verify --from=/mnt/backups --restore', about: 'test a restore' },
  ],
  flags: verifyFlags,
  required: ['from'],
  run: (inv) =>
    withStorage(inv, 'from', async (all) => {
      checkUsage(inv);
      const isJson = (await inv.printer()).format === 'json';
      const checks: CheckResult[] = [];
      const report = (result: CheckResult): void => {
        checks.push(result);
        // Scripts parse the word "sound".
        const message = process.stdout.isTTY === true ? result.message.replace(/\bsound$/, 'verified') : result.message;
        if (!isJson) writeStdout(`${result.backup === undefined ? '' : `${result.backup}: `}${message}\n`);
      };
      if (inv.flags.given('max-age')) report(await checkAge(inv, all));
      if (inv.flags.bool('restore')) report(await checkRestore(inv, all));
      if (checks.length === 0) await checkFiles(inv, all, report);
      const ok = checks.every((result) => result.ok);
      if (isJson) writeStdout(`${JSON.stringify({ ok, checks })}\n`);
      return ok ? 0 : ExitCode.Error;
    }),
});
