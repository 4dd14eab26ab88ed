/** Reads the configuration files of the AWS tools, with the profile loader of AWS's SDK. */
import { existsSync } from 'node:fs';
import { readLimitedFile } from '../../../host/platform/read-limited.ts';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { decodeText } from '../../../base/text/file-text.ts';
import { BackupError } from '../../backup-error.ts';

export type AwsEnvironment = Readonly<Partial<Record<string, string>>>;

/** Values by name, in lower case. A nested setting has its parent's name in front: `s3.endpoint_url`. */
export type AwsConfigSection = Readonly<Partial<Record<string, string>>>;

export interface AwsProfile {
  readonly name: string;
  /** The merged settings of both files. The credentials file takes precedence. */
  readonly settings: AwsConfigSection;
  /** All profiles by name, and `[services NAME]` as `services.NAME`. */
  readonly sections: Readonly<Partial<Record<string, AwsConfigSection>>>;
  /** Why one of the files cannot be read although it exists. Thrown only if a setting from it may be needed. */
  readonly problem: BackupError | undefined;
  readonly files: { readonly configFilepath: string; readonly filepath: string };
}

export async function readAwsProfile(env: AwsEnvironment): Promise<AwsProfile> {
  const name = env['AWS_PROFILE'] || env['AWS_DEFAULT_PROFILE'] || 'default';
  const files = {
    configFilepath: resolvePath(env['AWS_CONFIG_FILE'] || '~/.aws/config'),
    filepath: resolvePath(env['AWS_SHARED_CREDENTIALS_FILE'] || '~/.aws/credentials'),
  };
  let problem: BackupError | undefined;
  const read = (file: string): SectionLines => {
    try {
      return toSdkSpelling(decodeText(readLimitedFile(file)), name);
    } catch (cause) {
      // As for the AWS tools, a file in a directory that cannot be entered is absent. systemd's ProtectHome causes that.
      if (existsSync(file))
        problem ??= new BackupError(`${file} cannot be read: ${(cause as Error).message}`, undefined, { cause });
      return new Map();
    }
  };
  const text = mergeFiles(read(files.configFilepath), read(files.filepath));
  if (text === '') return { name, settings: {}, sections: {}, problem, files };
  const sdk = await import('./aws-sdk.ts');
  // The SDK would read each file only once, and take an unreadable one for empty. So it gets the text of both from here.
  sdk.externalDataInterceptor.interceptFile(files.filepath, '');
  sdk.externalDataInterceptor.interceptFile(files.configFilepath, text);
  const sections = await sdk.parseKnownFiles(files);
  return { name, settings: sections[name] ?? {}, sections, problem, files };
}

function resolvePath(path: string): string {
  return path.startsWith('~/') ? join(homedir(), path.slice(2)) : path;
}

/** The lines of a file by heading: `NAME`, or else `profile.NAME`, `services.NAME` and so on. */
type SectionLines = Map<string, string[]>;

/**
 * The SDK skips or misreads lines that the AWS CLI accepts, such as `Endpoint_URL: …` and indented ones, and skips lines
 * that the CLI refuses. Either could send requests to Amazon instead of the configured service.
 * @throws Error for an invalid line in a section that the profile may use
 */
function toSdkSpelling(text: string, profile: string): SectionLines {
  const sections: SectionLines = new Map();
  let section: string | undefined;
  /** The indentation of a setting without a value. Deeper lines are nested in it. */
  let parentIndent = Infinity;
  for (const [i, line] of text.split(/\r?\n/).entries()) {
    if (/^\s*([#;]|$)/.test(line)) continue;
    const heading = /^\s*\[\s*(?:(profile|services|sso-session)\s+)?(["']?)(.+?)\2\s*\]/.exec(line);
    if (heading !== null) {
      [section, parentIndent] = [[heading[1], heading[3]].filter(Boolean).join('.'), Infinity];
      continue;
    }
    const [, indent = '', name = '', value = ''] = /^(\s*)([^\s=:]+)\s*[=:]\s*(.*)/.exec(line) ?? [];
    const isUsed = section === profile || section === `profile.${profile}` || section?.startsWith('services.');
    if (section === undefined || (name === '' && isUsed))
      throw new Error(`line ${i + 1} is not a valid setting; a line is NAME = VALUE, below a [PROFILE]`);
    if (name === '') continue;
    const isNested = indent.length > parentIndent;
    const hasValue = /^[^#;]/.test(value);
    if (!isNested) parentIndent = hasValue ? Infinity : indent.length;
    const key = name.toLowerCase().replace('aws_security_token', 'aws_session_token');
    // The SDK would cut a command at ` ;` or ` #`. `runCredentialProcess` decodes it.
    const written = key === 'credential_process' ? encodeURIComponent(value.trim()) : value;
    // For the SDK, a nested setting without a value would become the parent of the following ones.
    if (hasValue || !isNested)
      sections.getOrInsert(section, []).push(`${isNested ? ' ' : ''}${key}=${hasValue ? written : ''}`);
  }
  return sections;
}

/** Writes both files as one, in which later settings win. A key never gets the session token of another key. */
function mergeFiles(config: SectionLines, credentials: SectionLines): string {
  const hasKind = (heading: string): boolean => /^(profile|services|sso-session)\./.test(heading);
  const isKeyPart = (line: string): boolean => /^aws_(access_key_id|secret_access_key|session_token)=/.test(line);
  const lines: string[] = [];
  for (const [heading, settings] of config) {
    if (!hasKind(heading) && config.has(`profile.${heading}`)) continue;
    const overrides = credentials.get(heading.replace(/^profile\./, '')) ?? [];
    const hasOtherKey = overrides.some((line) => line.startsWith('aws_access_key_id='));
    lines.push(hasKind(heading) ? `[${heading}]` : `[profile.${heading}]`);
    lines.push(...settings.filter((line) => !(hasOtherKey && isKeyPart(line))));
  }
  for (const [heading, settings] of credentials) if (!hasKind(heading)) lines.push(`[profile.${heading}]`, ...settings);
  return lines.join('\n');
}
