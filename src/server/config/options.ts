/**
 * Reads option values from the command line and the environment, or from a config file instead of
 * both.
 */
import { ConfigError } from './config-error.ts';
import { type ConfigFileSource, parseConfigFile } from './config-file.ts';
import { flagEnvVarName, configFileOnlySettings, serverFlagTable } from './flag-table.ts';
import { type ServerFlagValue, parseFlagValue, FlagValueError } from './flag-values.ts';
import { maskSetting } from '../../base/text/secrets.ts';

/** A message to log once the logger has been created. */
export interface DeferredLogMessage {
  readonly level: 'info' | 'warn';
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface RawServerOptions {
  /** All values by flag name, including defaults. */
  readonly values: ReadonlyMap<string, ServerFlagValue>;
  /** Names of the flags that were given explicitly. */
  readonly given: ReadonlySet<string>;
  readonly configFile: string | undefined;
  /** The flags, with dashes, and the variables that have no effect because of the file. */
  readonly ignored?: readonly string[];
  readonly remarks: readonly DeferredLogMessage[];
}

export interface ServerOptionSources extends ConfigFileSource {
  /** Arguments after `server`. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
}

const flagsByName = new Map(serverFlagTable.map((f) => [f.name, f]));

/** @throws ConfigError */
export function readServerOptions(sources: ServerOptionSources): RawServerOptions {
  const { given, rest } = parseArgv(sources.argv);
  const remarks: DeferredLogMessage[] = [];
  if (given.get('version') === true || given.get('help') === true || given.get('h') === true)
    return finish(given, undefined, remarks);
  if (rest.length > 0) throw new ConfigError('verify', `${JSON.stringify(rest[0])} is not a valid flag`);

  const path = given.get('config-file') ?? sources.env.ETCD_CONFIG_FILE;
  if (typeof path === 'string' && path !== '') {
    const { values, unknown } = parseConfigFile(path, sources);
    remarks.push({
      level: 'info',
      message:
        'loaded server configuration, other configuration command line flags and environment variables will be ignored if provided',
      fields: { path },
    });
    for (const key of unknown)
      remarks.push({ level: 'warn', message: 'unrecognized key in the configuration file', fields: { key, path } });
    const settings = serverFlagTable.filter((f) => f.section !== 'Meta' && f.name !== 'config-file').map((f) => f.name);
    const ignored = [
      ...settings.filter((name) => given.has(name)).map((name) => `--${name}`),
      ...settings.map(flagEnvVarName).filter((variable) => (sources.env[variable] ?? '') !== ''),
    ];
    if (ignored.length > 0)
      remarks.push({
        level: 'warn',
        message: 'flags and variables are ignored because a configuration file is used; set them in that file',
        fields: { ignored: ignored.join(', '), path },
      });
    return { ...finish(values, path, remarks), ignored };
  }
  readEnvironment(sources.env, given, remarks);
  return finish(given, undefined, remarks);
}

function finish(
  given: Map<string, ServerFlagValue>,
  configFile: string | undefined,
  remarks: readonly DeferredLogMessage[],
): RawServerOptions {
  const values = new Map<string, ServerFlagValue>();
  for (const flag of [...serverFlagTable, ...configFileOnlySettings])
    if (flag.kind !== 'ignored') values.set(flag.name, parseFlagValue(flag, flag.value));
  for (const [name, value] of given) values.set(name, value);
  return { values, given: new Set(given.keys()), configFile, remarks };
}

/**
 * Parses arguments like Go's `flag` package. A flag starts with one or two dashes, and takes its value as `-name=value`
 * or `-name value`; a boolean flag takes a value only with `=`. Parsing stops at the first argument that is not a flag.
 */
function parseArgv(argv: readonly string[]): { given: Map<string, ServerFlagValue>; rest: readonly string[] } {
  const given = new Map<string, ServerFlagValue>();
  for (let i = 0; i < argv.length; i++) {
    const arg = argv[i] ?? '';
    if (arg.length < 2 || !arg.startsWith('-')) return { given, rest: argv.slice(i) };
    if (arg === '--') return { given, rest: argv.slice(i + 1) };
    const body = arg.slice(arg.startsWith('--') ? 2 : 1);
    if (body.startsWith('-') || body.startsWith('=')) throw new ConfigError('usage', `bad flag syntax: ${arg}`);
    const at = body.indexOf('=');
    const name = at < 0 ? body : body.slice(0, at);
    const flag = flagsByName.get(name);
    if (flag === undefined) throw new ConfigError('usage', `flag provided but not defined: -${name}`);
    let text = at < 0 ? undefined : body.slice(at + 1);
    if (flag.kind === 'bool' || flag.kind === 'ignored') {
      text ??= 'true';
    } else if (text === undefined) {
      text = argv[++i];
      if (text === undefined) throw new ConfigError('usage', `flag needs an argument: -${name}`);
    }
    if (flag.kind === 'ignored') continue;
    try {
      // As in etcd, the last value of a repeated flag counts, except that gates and quotas accumulate.
      const earlier = name === 'quota-prefix-bytes' ? ((given.get(name) ?? []) as readonly string[]) : [];
      const [before, value] = [given.get(name), parseFlagValue(flag, [...earlier, text].join(','))];
      given.set(name, before instanceof Map && value instanceof Map ? new Map([...before, ...value]) : value);
    } catch (error) {
      if (!(error instanceof FlagValueError)) throw error;
      throw new ConfigError(
        'usage',
        flag.kind === 'bool'
          ? `invalid boolean value ${JSON.stringify(text)} for -${name}: ${error.message}`
          : `invalid value ${JSON.stringify(text)} for flag -${name}: ${error.message}`,
      );
    }
  }
  return { given, rest: [] };
}

/** `ETCD_` variables that belong to related programs, not to the server. */
const nonServerEnvVars = new Set(['ETCD_CONFIG_FILE', 'ETCD_UNSUPPORTED_ARCH', 'ETCD_VERIFY', 'ETCD_TEST_DIR']);

function readEnvironment(
  env: ServerOptionSources['env'],
  given: Map<string, ServerFlagValue>,
  remarks: DeferredLogMessage[],
): void {
  const used = new Set<string>();
  for (const flag of serverFlagTable) {
    const variable = flagEnvVarName(flag.name);
    const text = env[variable];
    if (text === undefined || text === '' || flag.section === 'Meta') continue;
    used.add(variable);
    if (given.has(flag.name)) {
      throw new ConfigError(
        'fatal',
        'conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))',
        { 'environment-variable': variable },
      );
    }
    if (flag.kind === 'ignored') continue;
    try {
      given.set(flag.name, parseFlagValue(flag, text));
    } catch (error) {
      if (!(error instanceof FlagValueError)) throw error;
      throw new ConfigError('verify', `invalid value ${JSON.stringify(text)} for ${variable}: ${error.message}`);
    }
    remarks.push({
      level: 'info',
      message: 'recognized and used environment variable',
      fields: {
        'variable-name': variable,
        'variable-value': /(password|user)$/.test(flag.name) ? maskSetting(flag.name, text) : text,
      },
    });
  }
  if (env.ETCD_VERSION !== undefined && env.ETCD_VERSION !== '') {
    remarks.push({
      level: 'warn',
      message: 'cannot set special environment variable',
      fields: { key: 'ETCD_VERSION', value: env.ETCD_VERSION },
    });
    used.add('ETCD_VERSION');
  }
  for (const [variable, text] of Object.entries(env)) {
    if (
      !variable.startsWith('ETCD_') ||
      used.has(variable) ||
      nonServerEnvVars.has(variable) ||
      text === undefined ||
      text === ''
    )
      continue;
    remarks.push({
      level: 'warn',
      message: 'unrecognized environment variable',
      fields: { 'environment-variable': `${variable}=${maskSetting(variable, text)}` },
    });
  }
}
