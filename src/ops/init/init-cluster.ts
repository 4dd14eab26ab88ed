/**
 * `cluster init`: writes one directory per member, one for the backup job, and one for the administrator. The members'
 * directories are the only list of members. A directory appears complete or not at all, and is never written again.
 * Any of them can be written from `admin` alone.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempDisposableSync } from 'node:fs';
import { readLimitedFile } from '../../host/platform/read-limited.ts';
import { basename, join, resolve } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { OperationError } from '../../base/operation-error.ts';
import { writeFileAtomically } from '../../host/disk/atomic-write.ts';
import { renamePath } from '../../host/platform/file-system.ts';
import { CertificateError } from '../certificates/common.ts';
import { caFileNames, createCa, issueCertificate } from '../certificates/issue.ts';
import { isSetupScriptOutdated, readContextName, readMembers, toOperationError } from './cluster-directory.ts';
import * as files from './cluster-files.ts';
import {
  adminDir,
  backupDir,
  checkDistinct,
  type MemberSpec,
  parseHostAndPorts,
  parseMemberSpec,
  usageError,
  userNames,
} from './member-spec.ts';
import { parseEnvironmentFile, readScrapeTarget } from './settings-text.ts';
import { decodeSecretText, decodeText } from '../../base/text/file-text.ts';
import { splitHostPort } from '../../base/host-port.ts';

export interface InitOptions {
  readonly dir: string;
  readonly members: readonly string[];
  /** Undefined for the defaults. */
  readonly backupTo: string | undefined;
  readonly backupHost: string | undefined;
  readonly nowMs: number;
}

export interface InitResult {
  /** Whether the members bootstrap a cluster, since no other member has a directory. */
  readonly isNewCluster: boolean;
  /** Whether `admin` was there before. */
  readonly hadAdmin: boolean;
  /** Whether `--update-scripts` must run before `setup.sh --add-members`. */
  readonly needsScriptUpdate: boolean;
  readonly warnings: readonly string[];
  /** The members whose directories were written. */
  readonly added: readonly MemberSpec[];
  readonly context: string;
  readonly backup: files.BackupJobSpec;
}

const caDirs = { client: 'pki', peer: 'peer-pki' } as const;
const caDays = 3650;
const certificateDays = 365;

/** @throws OperationError, and then leaves no new directory in `dir` */
export async function initCluster(options: InitOptions): Promise<InitResult> {
  try {
    const plan = planInit(options);
    if (plan.added.length > 0) await writeDirectories(options, plan);
    return plan;
  } catch (error) {
    if (error instanceof CertificateError) throw new OperationError('failed', error.message, { reason: error.reason });
    throw toOperationError(error);
  }
}

interface InitPlan extends InitResult {
  /** The settings of each added member, by name. */
  readonly settings: ReadonlyMap<string, files.MemberSettings>;
  readonly token: string;
  /** The directories to create, in this order. */
  readonly names: readonly string[];
}

function planInit(options: InitOptions): InitPlan {
  const { dir } = options;
  const wanted = options.members.map(parseMemberSpec);
  checkDistinct(wanted);
  const requested = parseBackupJob(options);
  const found = readMembers(dir);
  const existing = found.map(({ spec }) => spec);
  const added = wanted.filter((m) => !existing.some((e) => JSON.stringify(e) === JSON.stringify(m)));
  checkDistinct(
    [...existing, ...added],
    `; to replace a member, first delete its directory in ${dir}. For new machines after all were lost, delete all members' directories`,
  );
  const [model] = found;
  const isNewCluster = model === undefined;
  const [hadAdmin, hadJob] = [existsSync(join(dir, adminDir, caDirs.client)), existsSync(join(dir, backupDir))];
  const backup = hadAdmin ? readBackupJob(options, requested) : requested;
  const isPortTaken = (m: MemberSpec): boolean =>
    m.host === backup.host && [m.clientPort, m.peerPort, m.metricsPort].includes(backup.port);
  if (isNewCluster && added.some(isPortTaken))
    throw usageError('invalidPort', `a member uses the backup job's port ${backup.port}: pass --backup-host HOST:PORT`);
  const names = added.map(({ name }) => name);
  if (isNewCluster) names.push(...(hadAdmin ? (hadJob ? [] : [backupDir]) : [backupDir, adminDir]));
  const taken = names.map((name) => join(dir, name)).find((path) => existsSync(path));
  if (taken !== undefined)
    throw usageError(
      'fileExists',
      `${taken} already exists: bring back the cluster's other files, or choose another --dir`,
    );
  const token = randomUUID();
  const warnings = listInstallProblems(
    [...existing, ...added],
    added,
    names.includes(backupDir) ? backup.location : '',
  );
  const settings = new Map<string, files.MemberSettings>();
  for (const member of added) {
    const adapted = isNewCluster
      ? { settings: files.buildBootstrapSettings(added, token), warnings: [] }
      : files.adaptSettings(files.buildJoinSettings(model.settings, { existing, added }), {
          model: model.spec,
          member,
        });
    settings.set(member.name, adapted.settings);
    warnings.push(...adapted.warnings);
  }
  const context =
    readContextName(dir) ?? /[a-z\d].{0,63}/i.exec(basename(resolve(dir)).replace(/[^\w.-]/g, '-'))?.[0] ?? 'cluster';
  const needsScriptUpdate = !isNewCluster && isSetupScriptOutdated(dir);
  return { isNewCluster, hadAdmin, needsScriptUpdate, warnings, added, context, backup, settings, token, names };
}

/** What install.sh will refuse. The files are still of use to somebody who starts the programs in another way. */
function listInstallProblems(all: readonly MemberSpec[], added: readonly MemberSpec[], location: string): string[] {
  const shared = added.filter((m) => all.some((other) => other !== m && other.host === m.host));
  const problems = [...new Set(shared.map(({ host }) => host))].map(
    (host) => `several members have the host ${host}, but install.sh installs only one on a machine`,
  );
  if (/^\/(tmp|var\/tmp|home|root)(\/|$)/.test(location))
    problems.push(`systemd hides ${location} from the backup job, so its install.sh will refuse this --backup-to`);
  return problems;
}

function parseBackupJob({
  backupTo = '/var/backups/tsetcd',
  backupHost = '127.0.0.1',
}: InitOptions): files.BackupJobSpec {
  // systemd would interpret the excluded characters.
  if (!/^(\/|s3:\/\/)[^'"\\%\p{Cc}]+$/u.test(backupTo))
    throw usageError(
      'invalidBackupLocation',
      '--backup-to must be an absolute path or s3://BUCKET/PREFIX, without quotes, \\ and %',
    );
  const { host, ports } = parseHostAndPorts(backupHost, 1);
  return { location: backupTo, host, port: ports[0] ?? 2382 };
}

/** The backup job of an existing cluster. @throws OperationError if the flags contradict its settings */
function readBackupJob({ dir, backupTo, backupHost }: InitOptions, job: files.BackupJobSpec): files.BackupJobSpec {
  const [jobFile, scrapeFile] = [join(dir, backupDir, 'backup.env'), join(dir, adminDir, 'prometheus.yml')];
  const saved = existsSync(jobFile)
    ? parseEnvironmentFile(decodeSecretText(readLimitedFile(jobFile))).variables
    : undefined;
  const location = saved?.get('BACKUP_LOCATION') ?? job.location;
  const isMoved =
    backupHost && saved !== undefined && saved.get('BACKUP_METRICS') !== files.formatBackupMetricsUrl(job);
  if (isMoved || (backupTo && location !== backupTo))
    throw usageError(
      'backupJobDiffers',
      `the backup job already has other settings: change them in ${join(dir, backupDir)}`,
    );
  // Only the scrape job names the machine.
  const target =
    existsSync(scrapeFile) && readScrapeTarget(decodeText(readLimitedFile(scrapeFile), scrapeFile), 'etcd-backup');
  return { ...job, ...(backupHost === undefined ? splitHostPort(String(target)) : {}), location };
}

async function writeDirectories({ dir, nowMs }: InitOptions, plan: InitPlan): Promise<void> {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  using temporary = mkdtempDisposableSync(join(dir, '.init-'));
  const staging = temporary.path;
  const admin = join(plan.names.includes(adminDir) ? staging : dir, adminDir);
  if (plan.names.includes(adminDir)) await writeAdmin(admin, plan, nowMs);
  if (plan.names.includes(backupDir)) await writeBackupJob(join(staging, backupDir), admin, plan, nowMs);
  for (const member of plan.added) {
    writeFiles(join(staging, member.name), files.renderMemberFiles(member, plan.settings.get(member.name) ?? {}));
    for (const ca of Object.values(caDirs))
      await issueWithCa(join(admin, ca), {
        outDir: join(staging, member.name, ca),
        name: 'member',
        // A common name is also a user name, and a member must not get the permissions of a user of its name.
        commonName: `member:${member.name}`,
        // Connections between loopback addresses come from 127.0.0.1.
        hosts: member.host.startsWith('127.') ? [member.host, '127.0.0.1'] : [member.host],
        nowMs,
      });
  }
  for (const name of plan.names) renamePath(join(staging, name), join(dir, name));
}

async function writeAdmin(dir: string, { added, backup, context }: InitPlan, nowMs: number): Promise<void> {
  writeFiles(dir, {
    ...files.renderAdminFiles(backup, added, context),
    'identity.txt': `${await generateX25519Identity()}\n`,
  });
  // A name of its own lets a client trust this CA beside one of 0.3.0, whose certificates lack key identifiers.
  const suffix = randomUUID().slice(0, 8);
  for (const [side, ca] of Object.entries(caDirs))
    await createCa(join(dir, ca), { name: `tsetcd ${side} CA ${suffix}`, days: caDays, nowMs, force: false });
  const pki = join(dir, caDirs.client);
  for (const name of userNames.filter((user) => user !== 'backup'))
    await issueWithCa(pki, { outDir: pki, name, commonName: name, hosts: [], nowMs });
}

async function writeBackupJob(dir: string, admin: string, plan: InitPlan, nowMs: number): Promise<void> {
  const path = join(admin, 'identity.txt');
  const identity = /^\s*(AGE-SECRET-KEY-\S+)/m.exec(decodeSecretText(readLimitedFile(path)))?.[1] ?? '';
  const recipient = await identityToRecipient(identity).catch(() => {
    throw usageError('invalidIdentity', `${path} does not hold the backups' private key`);
  });
  writeFiles(dir, {
    ...files.renderBackupFiles(plan.backup, plan.added, plan.hadAdmin ? undefined : plan.token),
    'recipients.txt': `${recipient}\n`,
  });
  const outDir = join(dir, caDirs.client);
  await issueWithCa(join(admin, caDirs.client), { outDir, name: 'backup', commonName: 'backup', hosts: [], nowMs });
}

/** Issues a certificate, and puts the CA's certificate beside it. One without hosts is for a user. */
async function issueWithCa(
  caDir: string,
  request: { outDir: string; name: string; commonName: string; hosts: readonly string[]; nowMs: number },
): Promise<void> {
  writeFiles(request.outDir, { [caFileNames.cert]: readLimitedFile(join(caDir, caFileNames.cert)).toString() });
  const purpose = request.hosts.length === 0 ? 'client' : 'member';
  await issueCertificate(caDir, { ...request, purpose, days: certificateDays, force: false });
}

function writeFiles(dir: string, contents: files.TextFiles): void {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  for (const [name, text] of Object.entries(contents)) {
    // A bucket's credentials are added to backup.env.
    const isSecret = name === 'identity.txt' || name === 'backup.env';
    writeFileAtomically(join(dir, name), text, { mode: isSecret ? 0o600 : name.endsWith('.sh') ? 0o755 : 0o644 });
  }
}
