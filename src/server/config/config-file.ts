/**
 * Reads the file of `--config-file`: etcd's keys, with the rules and messages of Go's JSON decoder.
 */
import { parseDuration } from '../../base/duration.ts';
import { ConfigError } from './config-error.ts';
import { type ServerFlagDef, configFileOnlySettings, serverFlagTable } from './flag-table.ts';
import { clampToSafeInteger } from '../../base/text/strconv.ts';
import { type ServerFlagValue, parseFlagValue, FlagValueError } from './flag-values.ts';

export interface ConfigFileSource {
  /** @throws an Error whose message is the reason, such as `open x: no such file or directory` */
  readonly readFile: (path: string) => string;
  /**
   * Parses YAML or JSON. Passed in, so that the parser is loaded only with a config file.
   * @throws an Error that names the reason
   */
  readonly parseYaml: (text: string) => unknown;
}

export interface ConfigFileValues {
  /** The values by flag name; only those that the file sets. */
  readonly values: Map<string, ServerFlagValue>;
  /** The file's unknown keys, in their original spelling. Nested keys are joined with dots. */
  readonly unknown: readonly string[];
}

type Mapping = Readonly<Record<string, unknown>>;

const settings = [...serverFlagTable, ...configFileOnlySettings].filter(
  (s) => s.key !== undefined && s.kind !== 'ignored',
);
const unmarshalPrefix = 'error unmarshaling JSON: while decoding JSON: json:';

/**
 * Config file keys that contain nested keys, outer ones first. Each maps to the Go type that etcd names in the error
 * for an invalid value.
 */
const sections = new Map([
  ['client-transport-security', 'embed.securityConfig'],
  ['peer-transport-security', 'embed.securityConfig'],
  ['socket-options', 'transport.SocketOpts'],
  ['clienttlsinfo', 'transport.TLSInfo'],
  ['peertlsinfo', 'transport.TLSInfo'],
  ['discovery-config', 'v3discovery.DiscoveryConfig'],
  ['discovery-config.client', 'clientv3.ConfigSpec'],
  ['discovery-config.client.secure', 'clientv3.SecureConfig'],
  ['discovery-config.client.auth', 'clientv3.AuthConfig'],
]);

/** @throws ConfigError */
export function parseConfigFile(path: string, source: ConfigFileSource): ConfigFileValues {
  let text: string;
  try {
    text = source.readFile(path);
  } catch (error) {
    throw new ConfigError('verify', error instanceof Error ? error.message : String(error));
  }
  const advice = /^\s*(export\s+)?ETCD_\w+=/m.test(text)
    ? "; this file has environment variables instead of YAML: load it with systemd's EnvironmentFile= or with `set -a; . FILE`, and not as a configuration file"
    : '';
  let root: unknown;
  try {
    root = source.parseYaml(text);
  } catch (error) {
    throw new ConfigError(
      'verify',
      `error converting YAML to JSON: yaml: ${error instanceof Error ? error.message : String(error)}${advice}`,
    );
  }
  const values = new Map<string, ServerFlagValue>();
  if (root === null || root === undefined) return { values, unknown: [] };
  if (!isMapping(root)) {
    throw new ConfigError(
      'verify',
      `${unmarshalPrefix} cannot unmarshal ${jsonType(root)} into Go value of type embed.configYAML${advice}`,
    );
  }
  for (const [key, type] of sections) {
    const raw = lookup(root, key.split('.'));
    if (raw !== undefined && raw !== null && !isMapping(raw)) throw typeMismatchError(key, type, jsonType(raw));
  }
  for (const setting of settings) {
    const raw = lookup(root, (setting.key as string).split('.'));
    // As in etcd, an empty state counts as missing here, although the flag refuses it.
    if (raw === '' && setting.name === 'initial-cluster-state') continue;
    if (raw !== undefined && raw !== null) values.set(setting.name, parseFileValue(setting, raw));
  }
  return { values, unknown: unknownKeys(root) };
}

const isMapping = (value: unknown): value is Mapping =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function lookup(root: Mapping, path: readonly string[]): unknown {
  let at: unknown = root;
  for (const part of path) {
    if (!isMapping(at)) return undefined;
    at = findFieldIgnoringCase(at, part);
  }
  return at;
}

/**
 * Finds a field in any case, as Go's JSON decoder does. If several differ only in case, the
 * lower-case one wins.
 */
function findFieldIgnoringCase(object: Mapping, name: string): unknown {
  if (Object.hasOwn(object, name)) return object[name];
  const same = Object.keys(object).filter((key) => key.toLowerCase() === name);
  return same.length === 0 ? undefined : object[same.sort().at(-1) as string];
}

function unknownKeys(object: Mapping, above = ''): string[] {
  return Object.entries(object).flatMap(([name, value]) => {
    const key = `${above}${name}`;
    if (sections.has(key.toLowerCase())) return isMapping(value) ? unknownKeys(value, `${key}.`) : [];
    return settings.some((s) => s.key === key.toLowerCase()) ? [] : [key];
  });
}

function jsonType(value: unknown): string {
  if (Array.isArray(value)) return 'array';
  if (typeof value === 'object') return 'object';
  return typeof value === 'boolean' ? 'bool' : typeof value;
}

/**
 * Builds Go's error for a value of the wrong type. The message names the struct that contains the field, and the
 * embedded structs that lead to it.
 */
function typeMismatchError(key: string, type: string, shown: string): ConfigError {
  const holder = sections.get(key.slice(0, Math.max(0, key.lastIndexOf('.'))));
  const part = key.includes('transport-security') || specialStringSettings.has(key) ? 'configJSON' : 'Config';
  const struct = holder?.slice(holder.indexOf('.') + 1) ?? 'configYAML';
  return new ConfigError(
    'verify',
    `${unmarshalPrefix} cannot unmarshal ${shown} into Go struct field ${struct}.${part}.${key} of type ${type}`,
  );
}

/** Settings that are lists in a config file; all other lists are one string with commas. */
const listSettings = new Set([
  'quota-prefix-bytes',
  'log-outputs',
  'cipher-suites',
  'discovery-endpoints',
  'client-cert-allowed-cn',
  'client-cert-allowed-hostname',
  'peer-cert-allowed-cn',
  'peer-cert-allowed-hostname',
]);
/** Lists of tsetcd's own that may also be one string with commas. */
const optionalListSettings = new Set(['audit-log-prefixes']);
/** Durations of tsetcd's own, which may also be written as on the command line. etcd refuses that for its keys. */
const ownDurationSettings = new Set(['scrub-interval']);
/**
 * String settings that etcd's config file reader parses itself. For these, the error for a value of the wrong type
 * differs.
 */
const specialStringSettings = new Set([
  'listen-peer-urls',
  'listen-client-urls',
  'listen-client-http-urls',
  'initial-advertise-peer-urls',
  'advertise-client-urls',
  'cors',
  'host-whitelist',
  'feature-gates',
  'listen-metrics-urls',
  'console-listen-urls',
  'console-public-urls',
]);

function parseDurationText({ key }: ServerFlagDef, text: string): number {
  const ms = parseDuration(text);
  if (ms !== undefined) return ms;
  throw new ConfigError(
    'verify',
    `invalid duration ${JSON.stringify(text)} for ${key}: write a number with a unit, such as 24h`,
  );
}

function parseFileValue(setting: ServerFlagDef, raw: unknown): ServerFlagValue {
  const wrong = (type: string, shown = jsonType(raw)): ConfigError =>
    typeMismatchError(setting.key as string, type, shown);
  if (setting.name === 'grpc-additional-server-options') {
    if (!Array.isArray(raw)) throw wrong('[]grpc.ServerOption');
    if (raw.length > 0) throw wrong('grpc.ServerOption', jsonType(raw[0]));
    return [];
  }
  switch (setting.kind) {
    case 'bool':
      if (typeof raw !== 'boolean') throw wrong('bool');
      return raw;
    case 'duration':
      if (typeof raw === 'string' && ownDurationSettings.has(setting.name)) return parseDurationText(setting, raw);
      if (typeof raw !== 'number' || !Number.isInteger(raw))
        throw wrong('time.Duration', typeof raw === 'number' ? `number ${raw}` : jsonType(raw));
      return raw / 1e6;
    case 'uint':
    case 'uint32':
    case 'int': {
      const type =
        setting.kind === 'int'
          ? 'int'
          : setting.kind === 'uint32'
            ? 'uint32'
            : setting.name.startsWith('snapshot-')
              ? 'uint64'
              : 'uint';
      if (typeof raw !== 'number') throw wrong(type);
      if (!Number.isInteger(raw) || (setting.kind !== 'int' && raw < 0)) throw wrong(type, `number ${raw}`);
      return clampToSafeInteger(raw);
    }
    case 'strings':
      if (listSettings.has(setting.name) || (optionalListSettings.has(setting.name) && Array.isArray(raw))) {
        if (!Array.isArray(raw)) throw wrong('[]string');
        return raw.map((item) => {
          if (typeof item !== 'string') throw wrong('string', jsonType(item));
          return item;
        });
      }
  }
  if (typeof raw !== 'string') throw wrong('string');
  try {
    // The cluster state is checked later, together with the other cluster settings.
    return setting.kind === 'enum' ? raw : parseFlagValue(setting, raw);
  } catch (error) {
    if (!(error instanceof FlagValueError)) throw error;
    throw new ConfigError(
      'verify',
      setting.kind === 'urls' ? `unexpected error setting up ${setting.name}: ${error.message}` : error.message,
    );
  }
}
