/**
 * `cluster init`: writes one directory per member, one for the backup job, and one for the administrator. The members'
 * directories are the only list of members. A directory appears complete or not at all, and is never written again.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { OperationError } from '../../base/operation-error.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { writeFileAtomically } from '../../host/disk/atomic-write.ts';
import { renamePath } from '../../host/platform/file-system.ts';
import { parseConfigYaml } from '../../server/config/config-yaml.ts';
import { CertificateError } from '../certificates/common.ts';
import { caFileNames, createCa, issueCertificate } from '../certificates/issue.ts';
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

export interface InitOptions {
  readonly dir: string;
  readonly members: readonly string[];
  /** Undefined for the defaults. */
  readonly backupTo: string | undefined;
  readonly backupHost: string | undefined;
  readonly nowMs: number;
}

export interface InitResult {
  readonly isNewCluster: boolean;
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
    throw (error as NodeJS.ErrnoException).syscall === undefined
      ? error
      : new OperationError('io', formatIoError(error));
  }
}

interface InitPlan extends InitResult {
  readonly settings: files.MemberSettings;
  /** The directories to create, in this order. */
  readonly names: readonly string[];
}

function planInit(options: InitOptions): InitPlan {
  const { dir } = options;
  const wanted = options.members.map(parseMemberSpec);
  checkDistinct(wanted);
  const backup = parseBackupJob(options);
  const found = readMembers(dir);
  const existing = found.map(({ spec }) => spec);
  const added = wanted.filter((m) => !existing.some((e) => JSON.stringify(e) === JSON.stringify(m)));
  checkDistinct(
    [...existing, ...added],
    `; to replace a member of a running cluster, first delete its directory in ${dir}. If the cluster has never run, start again with another --dir`,
  );
  const model = found[0]?.settings;
  const isNewCluster = model === undefined;
  if (!isNewCluster) checkBackupUnchanged(options, backup);
  else if (added.some((m) => m.host === backup.host && [m.clientPort, m.peerPort, m.metricsPort].includes(backup.port)))
    throw usageError('invalidPort', `a member uses the backup job's port ${backup.port}: pass --backup-host HOST:PORT`);
  const names = [...added.map(({ name }) => name), ...(isNewCluster ? [backupDir, adminDir] : [])];
  const taken = names.map((name) => join(dir, name)).find((path) => existsSync(path));
  if (taken !== undefined)
    throw usageError('fileExists', `${taken} already exists: bring back the members' files, or choose another --dir`);
  const settings = isNewCluster
    ? files.buildBootstrapSettings(added, randomUUID())
    : files.buildJoinSettings(model, { existing, added });
  const context = /[a-z\d].{0,63}/i.exec(basename(resolve(dir)).replace(/[^\w.-]/g, '-'))?.[0] ?? 'cluster';
  return { isNewCluster, added, context, backup, settings, names };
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

function checkBackupUnchanged({ dir, backupTo, backupHost }: InitOptions, job: files.BackupJobSpec): void {
  const path = join(dir, backupDir, 'backup.env');
  const lines = [backupTo && files.formatBackupLocation(job), backupHost && files.formatBackupMetrics(job)];
  if (lines.some((line) => line !== undefined && !readFileSync(path, 'utf8').includes(line)))
    throw usageError(
      'backupJobDiffers',
      `the backup job already has other settings: change them in ${join(dir, backupDir)}`,
    );
}

function readMembers(dir: string): { spec: MemberSpec; settings: files.MemberSettings }[] {
  const paths = (existsSync(dir) ? readdirSync(dir).sort() : []).map((name) => join(dir, name, files.configFileName));
  return paths
    .filter((path) => existsSync(path))
    .map((path) => {
      try {
        const settings = parseConfigYaml(readFileSync(path, 'utf8')) as files.MemberSettings;
        const url = (key: string): URL => new URL(String(settings[key]).replace(/,.*/, ''));
        const ports = `${url('initial-advertise-peer-urls').port}:${url('listen-metrics-urls').port}`;
        return {
          spec: parseMemberSpec(`${String(settings['name'])}=${url('advertise-client-urls').host}:${ports}`),
          settings,
        };
      } catch (error) {
        throw usageError(
          'invalidMemberFile',
          `cannot read a member's name and URLs from ${path}: ${(error as Error).message}`,
        );
      }
    });
}

async function writeDirectories({ dir, nowMs }: InitOptions, plan: InitPlan): Promise<void> {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const staging = mkdtempSync(join(dir, '.init-'));
  try {
    if (plan.isNewCluster) await writeAdministration(staging, plan, nowMs);
    for (const member of plan.added) {
      writeFiles(join(staging, member.name), files.renderMemberFiles(member, plan.settings));
      for (const ca of Object.values(caDirs))
        await issueWithCa(join(plan.isNewCluster ? staging : dir, adminDir, ca), {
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
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
}

/** Writes the directories of the administrator and the backup job. */
async function writeAdministration(
  dir: string,
  { added, backup, context, settings }: InitPlan,
  nowMs: number,
): Promise<void> {
  const identity = await generateX25519Identity();
  writeFiles(join(dir, adminDir), {
    ...files.renderAdminFiles(backup, added, context),
    'identity.txt': `${identity}\n`,
  });
  writeFiles(join(dir, backupDir), {
    ...files.renderBackupFiles(backup, added, String(settings['initial-cluster-token'])),
    'recipients.txt': `${await identityToRecipient(identity)}\n`,
  });
  for (const [side, ca] of Object.entries(caDirs))
    await createCa(join(dir, adminDir, ca), { name: `tsetcd ${side} CA ${randomUUID().slice(0, 8)}`, days: caDays, nowMs, force: false });
  for (const name of userNames) {
    const outDir = join(dir, name === 'backup' ? backupDir : adminDir, caDirs.client);
    await issueWithCa(join(dir, adminDir, caDirs.client), { outDir, name, commonName: name, hosts: [], nowMs });
  }
}

/** Issues a certificate, and puts the CA's certificate beside it. One without hosts is for a user. */
async function issueWithCa(
  caDir: string,
  request: { outDir: string; name: string; commonName: string; hosts: readonly string[]; nowMs: number },
): Promise<void> {
  writeFiles(request.outDir, { [caFileNames.cert]: readFileSync(join(caDir, caFileNames.cert), 'utf8') });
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
