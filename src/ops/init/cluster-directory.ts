/** Reads and updates an existing directory of `cluster init`. Its scripts call this through `--script-task`. */
import { existsSync, readdirSync, realpathSync, statSync, writeFileSync } from 'node:fs';
import { readLimitedFile } from '../../host/platform/read-limited.ts';
import { join } from 'node:path';
import { bracketHost, splitHostPort } from '../../base/host-port.ts';
import { OperationError } from '../../base/operation-error.ts';
import { decodeTextFile, detectUtf16Bom } from '../../base/text/file-text.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { normalizeMemberUrl } from '../../base/text/member-url.ts';
import { writeFileAtomically } from '../../host/disk/atomic-write.ts';
import { configFileName, type MemberSettings } from './cluster-files.ts';
import deploy from './deploy-files.json' with { type: 'json' };
import { adminDir, backupDir, type MemberSpec, parseMemberSpec, usageError } from './member-spec.ts';
import type { DirectoryMember } from './membership-plan.ts';
import * as text from './settings-text.ts';

export interface MemberFile {
  readonly path: string;
  readonly spec: MemberSpec;
  readonly settings: MemberSettings;
}

/** Turns the errors of files into errors for the user. */
export function toOperationError(error: unknown): unknown {
  if ((error as NodeJS.ErrnoException).syscall === undefined) return error;
  return new OperationError('io', formatIoError(error));
}

export function readMembers(dir: string): MemberFile[] {
  return mapMemberFiles(dir, (settings, path) => {
    const { host, port } = readAddress(settings, 'advertise-client-urls');
    const ports = [port, readAddress(settings, 'initial-advertise-peer-urls').port];
    if (settings['listen-metrics-urls']) ports.push(readAddress(settings, 'listen-metrics-urls').port);
    if (settings['name'] === undefined) throw new Error('name is not set');
    const spec = parseMemberSpec(`${String(settings['name'])}=${bracketHost(host)}:${ports.join(':')}`);
    return { path, settings, spec };
  });
}

/** Reads each member's settings. A hidden directory is not a member's. */
function mapMemberFiles<T>(dir: string, read: (settings: MemberSettings, path: string) => T): T[] {
  const names = (existsSync(dir) ? readdirSync(dir).sort() : []).filter((name) => !name.startsWith('.'));
  const paths = names.map((name) => join(dir, name, configFileName)).filter((path) => existsSync(path));
  return paths.map((path) => {
    try {
      return read(text.parseMemberSettings(decodeTextFile(readLimitedFile(path))), path);
    } catch (error) {
      throw usageError(
        'invalidMemberFile',
        `cannot read a member's name and URLs from ${path}: ${(error as Error).message}`,
      );
    }
  });
}

const findAddress = (urls: unknown): ReturnType<typeof splitHostPort> =>
  splitHostPort(/(?:^|,)\s*https?:\/\/([^,/\s]*)/.exec(String(urls))?.[1] ?? '');

function readAddress(settings: MemberSettings, key: string): { host: string; port: number } {
  const found = findAddress(settings[key]);
  if (found === undefined) throw new Error(`${key} must be a URL with a port`);
  return found;
}

/** Reads only what setup.sh needs, since an administrator may have set URLs that `cluster init` would not write. */
function readMemberUrls(dir: string, except: readonly string[]): { path: string; urls: string; targets: string[] }[] {
  return mapMemberFiles(dir, (settings, path) => {
    if (except.includes(String(settings['name']))) return [];
    const { host } = readAddress(settings, 'advertise-client-urls');
    const metrics = findAddress(settings['listen-metrics-urls']);
    const urls = String(settings['advertise-client-urls']).replace(/\s/g, '');
    return [{ path, urls, targets: metrics === undefined ? [] : [`${bracketHost(host)}:${metrics.port}`] }];
  }).flat();
}

/** Each member's name and URLs, as it would advertise them. */
export function readDirectoryMembers(dir: string): DirectoryMember[] {
  return mapMemberFiles(dir, (settings) => {
    const readUrls = (key: string): string[] => {
      readAddress(settings, key);
      return String(settings[key]).split(',').map(normalizeMemberUrl).sort();
    };
    if (settings['name'] === undefined) throw new Error('name is not set');
    const clientUrls = readUrls('advertise-client-urls');
    // A new member's `join` lists only the others. Once it has joined, `recordMembers` adds its own URL.
    const joined = settings['join'] === undefined ? clientUrls : String(settings['join']).split(',');
    return {
      name: String(settings['name']),
      clientUrls,
      peerUrls: readUrls('initial-advertise-peer-urls'),
      isNew: !joined.some((url) => clientUrls.includes(normalizeMemberUrl(url))),
    };
  });
}

/** The members' client URLs, separated by commas. @throws OperationError if there is no member */
export function readEndpoints(dir: string, except: readonly string[] = []): string {
  const members = readMemberUrls(dir, except);
  if (members.length === 0)
    throw usageError('noMembers', `no member's directory is in ${dir}: write them with cluster init NAME=HOST`);
  return members.map(({ urls }) => urls).join(',');
}

/**
 * Records that the cluster exists: updates every list of members, so that no member's file can bootstrap another.
 * @param except  the names of members that are not in the cluster
 * @returns warnings
 */
export function recordMembers(dir: string, except: readonly string[] = []): string[] {
  const members = readMemberUrls(dir, except);
  const endpoints = readEndpoints(dir, except);
  for (const { path } of members)
    editFile(path, (old) =>
      text.forbidBootstrap(members.length > 1 ? text.setSetting(old, 'join', endpoints, 'initial-cluster') : old),
    );
  const warnings: string[] = [];
  const [jobFile, scrapeFile] = [join(dir, backupDir, 'backup.env'), join(dir, adminDir, 'prometheus.yml')];
  if (existsSync(jobFile)) editFile(jobFile, (old) => text.setVariable(old, 'ETCDCTL_ENDPOINTS', endpoints));
  const targets = members.flatMap((member) => member.targets);
  if (existsSync(scrapeFile))
    editFile(scrapeFile, (old) => {
      const edited = text.setScrapeTargets(old, targets);
      if (edited === undefined) warnings.push(`cannot find the members in ${scrapeFile}: set ${targets.join(', ')}`);
      return edited ?? old;
    });
  return warnings;
}

/** Replaces an installed file atomically, since its member may be starting. */
export function forbidBootstrapIn(path: string): void {
  editFile(path, text.forbidBootstrap, { write: writeFileAtomically });
}

/** @throws OperationError if systemd cannot read the file */
export function readEnvironmentFile(path: string): text.EnvironmentFile {
  const bytes = readLimitedFile(path);
  if (detectUtf16Bom(bytes) !== undefined || /^\ufeff\w/.test(bytes.toString()))
    throw usageError('invalidEncoding', `systemd cannot read ${path}: save it as UTF-8, without a byte order mark`);
  return text.parseEnvironmentFile(bytes.toString());
}

/** The name of the context, which the administrator may have changed in setup.sh. */
export function readContextName(dir: string): string | undefined {
  const path = join(dir, adminDir, 'setup.sh');
  return existsSync(path) ? /^context=['"]?([\w.-]+)/m.exec(readLimitedFile(path).toString())?.[1] : undefined;
}

/** Whether the stored setup.sh would ignore `--add-members`, or the names after it, and so needs `--update-scripts`. */
export function isSetupScriptOutdated(dir: string): boolean {
  const path = join(dir, adminDir, 'setup.sh');
  return existsSync(path) && !readLimitedFile(path).toString().includes('add-named-members');
}

/**
 * Replaces the scripts of an earlier version, and corrects its units. Each former file is kept as NAME.before.
 * @returns the paths of the changed files
 */
export function updateScripts(dir: string): string[] {
  const context = readContextName(dir);
  if (context === undefined) throw usageError('notClusterDirectory', `${dir} has no admin/setup.sh of cluster init`);
  const edits: (readonly [string, (old: string) => string])[] = [
    [join(dir, adminDir, 'setup.sh'), () => deploy.setupScript.replace('@CONTEXT@', context)],
    ...readdirSync(dir).flatMap((name): typeof edits => [
      [join(dir, name, 'install.sh'), () => deploy.installScript],
      // A unit may have the administrator's changes, so it is edited. A removed member exits with 0, and must stay down.
      [
        join(dir, name, 'tsetcd.service'),
        (old) => old.replace(/^(RestartPreventExitStatus=)(?=2 20 21)/m, (key) => `${key}0 `),
      ],
    ]),
  ];
  try {
    return edits
      .filter(([path, edit]) => existsSync(path) && editFile(path, edit, { copySuffix: '.before' }))
      .map(([path]) => path);
  } catch (error) {
    throw toOperationError(error);
  }
}

/**
 * Edits a text file, and keeps its mode and line ends. UTF-16 becomes UTF-8. By default it writes in place, which also
 * keeps the file's owner, its group and any bind mount of it.
 * @returns whether the text has changed
 */
function editFile(
  path: string,
  edit: (old: string) => string,
  {
    copySuffix,
    write = writeFileSync,
  }: { copySuffix?: string; write?: (path: string, bytes: Buffer, options: { mode: number }) => void } = {},
): boolean {
  const bytes = readLimitedFile(path);
  const encoding = detectUtf16Bom(bytes);
  // Latin-1 keeps the bytes of an environment file's comments, which systemd accepts in any encoding.
  const isRaw = encoding === undefined && path.endsWith('.env');
  const old = isRaw ? bytes.toString('latin1').replaceAll('\r\n', '\n') : decodeTextFile(bytes);
  const edited = edit(old);
  if (edited === old) return false;
  const mode = statSync(path).mode & 0o777;
  if (copySuffix !== undefined) writeFileSync(path + copySuffix, bytes, { mode });
  const lines = bytes.includes('\r\n') && !path.endsWith('.sh') ? edited.replaceAll('\n', '\r\n') : edited;
  write(realpathSync(path), Buffer.from(lines, isRaw ? 'latin1' : 'utf8'), { mode });
  return true;
}
