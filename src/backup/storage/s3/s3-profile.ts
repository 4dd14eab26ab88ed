/**
 * Reads the configuration files of the AWS tools. Source: AWS CLI user guide, "Configuration and credential file
 * settings". Indented lines are read as in botocore's configloader.
 */
import { existsSync } from 'node:fs';
import { readLimitedFile } from '../../../host/platform/read-limited.ts';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { decodeTextWithBom } from '../../../base/text/file-text.ts';
import { BackupError } from '../../backup-error.ts';

export type AwsEnvironment = Readonly<Partial<Record<string, string>>>;

/**
 * Values by name, in lower case. A nested setting has its parent's name in front:
 * `s3.endpoint_url`.
 */
export type AwsConfigSection = ReadonlyMap<string, string>;

export interface AwsProfile {
  readonly name: string;
  /** False if neither file has the profile. */
  readonly found: boolean;
  /** The merged settings of both files. The credentials file takes precedence. */
  readonly settings: AwsConfigSection;
  /**
   * The settings of each file separately. An access key id and its secret must come from the same
   * file.
   */
  readonly config: AwsConfigSection;
  readonly credentials: AwsConfigSection;
  /** The settings of the `[services NAME]` section that the profile selects. */
  readonly services: AwsConfigSection;
  /**
   * Why one of the files cannot be read although it exists. Thrown only if a setting from it may be
   * needed.
   */
  readonly problem: BackupError | undefined;
  /** Paths for error messages. */
  readonly files: { readonly config: string; readonly credentials: string };
}

export function readAwsProfile(env: AwsEnvironment): AwsProfile {
  const name = env['AWS_PROFILE'] || env['AWS_DEFAULT_PROFILE'] || 'default';
  const files = {
    config: resolvePath(env['AWS_CONFIG_FILE'] || '~/.aws/config'),
    credentials: resolvePath(env['AWS_SHARED_CREDENTIALS_FILE'] || '~/.aws/credentials'),
  };
  let problem: BackupError | undefined;
  const read = (file: string): ReadonlyMap<string, AwsConfigSection> => {
    try {
      return readSections(file, name);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      problem ??= error;
      return new Map();
    }
  };
  const sections = read(files.config);
  const config = sections.get(`profile ${name}`) ?? sections.get(name);
  const credentials = read(files.credentials).get(name);
  const settings = new Map([...(config ?? []), ...(credentials ?? [])]);
  return {
    name,
    found: config !== undefined || credentials !== undefined,
    settings,
    config: config ?? new Map(),
    credentials: credentials ?? new Map(),
    services: sections.get(`services ${settings.get('services') ?? ''}`) ?? new Map(),
    problem,
    files,
  };
}

function resolvePath(path: string): string {
  return path.startsWith('~/') ? join(homedir(), path.slice(2)) : path;
}

function readSections(file: string, profile: string): ReadonlyMap<string, AwsConfigSection> {
  let text: string;
  try {
    text = decodeTextWithBom(readLimitedFile(file));
  } catch (error) {
    // As for the AWS tools, a file in a directory that cannot be entered is absent. systemd's ProtectHome causes that.
    if (!existsSync(file)) return new Map();
    const { message } = error as Error;
    throw new BackupError(`${file} cannot be read: ${message}`, undefined, { cause: error });
  }
  return parseAwsConfigSections(
    text,
    file,
    (name) => [profile, `profile ${profile}`].includes(name) || name.startsWith('services '),
  );
}

/**
 * @param isUsed  whether a section's settings are needed. Only other sections may have values of several lines
 * @throws BackupError for an invalid line, since AWS's programs refuse such a file too
 */
export function parseAwsConfigSections(
  text: string,
  file: string,
  isUsed = (_section: string): boolean => true,
): ReadonlyMap<string, AwsConfigSection> {
  const sections = new Map<string, Map<string, string>>();
  let section: Map<string, string> | undefined;
  let sectionName = '';
  /** The last top-level setting. `isOpen` means that its value is empty, so indented nested settings may follow. */
  let above = { name: '', indent: 0, isOpen: false };
  for (const [i, line] of text
    .replace(/^\uFEFF/, '')
    .split(/\r?\n/)
    .entries()) {
    // A comment begins a line or follows a space, except in a command line.
    const content = (/^\s*credential_process\b/i.test(line) ? line : line.replace(/(^|\s)[#;].*$/, '')).trimEnd();
    if (content === '') continue;
    const indent = content.search(/\S/);
    const isBelow = above.name !== '' && indent > above.indent;
    if (isBelow && !isUsed(sectionName)) continue;
    // botocore ignores text after a heading, and allows spaces in a name.
    const heading = isBelow ? undefined : /^\s*\[(.+)\]/.exec(content)?.[1];
    if (heading !== undefined) {
      sectionName = normalizeHeading(heading);
      section = sections.get(sectionName) ?? new Map();
      sections.set(sectionName, section);
      above = { name: '', indent: 0, isOpen: false };
      continue;
    }
    const [, key = '', value = ''] = /^\s*([^\s=:][^=:]*)[=:]\s*(.*)$/.exec(content) ?? [];
    const name = key.trimEnd().toLowerCase();
    // In a section that is needed, a name with a space is a mistake, such as `export AWS_REGION=…`.
    if (name === '' || section === undefined || (/\s/.test(name) && isUsed(sectionName)))
      throw new BackupError(
        `line ${i + 1} of ${file} is not a valid setting`,
        'a line is NAME = VALUE, below a [PROFILE]',
      );
    // AWS's programs would read this line as part of the value above it.
    if (isBelow && !above.isOpen)
      throw new BackupError(`line ${i + 1} of ${file} is indented further than ${above.name} above it`);
    if (isBelow) section.set(`${above.name}.${name}`, value);
    else {
      section.set(name, value);
      above = { name, indent, isOpen: value === '' };
    }
  }
  return sections;
}

/** Removes the quotes of `profile "a b"`, and extra spaces as in `profile   a`. */
function normalizeHeading(text: string): string {
  const [, kind = '', name = ''] = /^\s*(profile|services|sso-session)\s+(.*?)\s*$/.exec(text) ?? [];
  return kind === '' ? text.trim() : `${kind} ${name.replace(/^(["'])(.*)\1$/, '$2')}`;
}
