import type { CommandInvocation } from '../cli/invocation.ts';
import { type FlagSpec, defineCommand, type FlagsOf, longRead } from '../cli/spec.ts';
import { badArgsError, ExitCode } from '../process/exit.ts';
import { writeStdout } from '../process/output.ts';
import { sortFlagsByName } from '../util/snapshot.ts';
import { decryptFlags } from './key-flags.ts';
import { backupSourceFlags, backupSelectionFlags, withStorage } from './open-storage.ts';
import type { CheckResult } from './verify-checks.ts';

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
  longWork: longRead,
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
      const { checkAge, checkFiles, checkRestore } = await import('./verify-checks.ts');
      const isJson = (await inv.printer()).format === 'json';
      const checks: CheckResult[] = [];
      const report = (result: CheckResult): void => {
        checks.push(result);
        if (!isJson) writeStdout(`${result.backup === undefined ? '' : `${result.backup}: `}${result.message}\n`);
      };
      if (inv.flags.given('max-age')) report(await checkAge(inv, all));
      if (inv.flags.bool('restore')) report(await checkRestore(inv, all));
      if (checks.length === 0) await checkFiles(inv, all, report);
      const ok = checks.every((result) => result.ok);
      if (isJson) writeStdout(`${JSON.stringify({ ok, checks })}\n`);
      return ok ? 0 : ExitCode.Error;
    }),
});
