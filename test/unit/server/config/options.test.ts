// Tests the precedence of server options: the command line, then the environment. A config file replaces both.
import { describe, expect, it } from 'vitest';
import { ConfigError } from '../../../../src/server/config/config-error.ts';
import { type RawServerOptions, readServerOptions } from '../../../../src/server/config/options.ts';

interface Given {
  readonly argv?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The parsed content of the config file. */
  readonly file?: unknown;
}

const asked: string[] = [];
const read = ({ argv = [], env = {}, file }: Given): RawServerOptions =>
  readServerOptions({ argv, env, readFile: (path) => (asked.push(path), ''), parseYaml: () => file });
const warnings = (given: Given): unknown[] =>
  read(given)
    .remarks.filter((r) => r.level === 'warn')
    .map((r) => Object.values(r.fields)[0]);

describe('readServerOptions: config file', () => {
  it('prefers --config-file to ETCD_CONFIG_FILE and ignores an empty path', () => {
    const file = { name: 'file' };
    for (const [given, paths, name] of [
      [{ env: { ETCD_CONFIG_FILE: 'e' } }, ['e'], 'file'],
      [{ env: { ETCD_CONFIG_FILE: 'e' }, argv: ['--config-file=f'] }, ['f'], 'file'],
      [{ env: { ETCD_CONFIG_FILE: '' } }, [], 'default'],
      [{ env: { ETCD_CONFIG_FILE: 'e' }, argv: ['--config-file='] }, [], 'default'],
    ] as const) {
      asked.length = 0;
      const options = read({ ...given, file });
      expect([asked, options.configFile, options.values.get('name')]).toEqual([paths, paths[0], name]);
    }
  });

  it('accepts an empty file and rejects one that is not a mapping', () => {
    for (const file of [null, undefined, {}]) expect(read({ argv: ['--config-file=f'], file }).given.size).toBe(0);
    for (const [file, type] of [
      [[], 'array'],
      ['x', 'string'],
      [true, 'bool'],
    ] as const)
      expect(() => read({ argv: ['--config-file=f'], file })).toThrow(
        `cannot unmarshal ${type} into Go value of type embed.configYAML`,
      );
  });

  it('leaves values that are null at their defaults', () => {
    const file = { name: null, 'client-transport-security': null };
    expect(read({ argv: ['--config-file=f'], file }).given.size).toBe(0);
  });

  it('warns about unknown keys only', () => {
    const file = {
      name: 'm',
      'Client-Transport-Security': { 'Cert-File': 'c', 'client-crl-file': 'x', 'trusted-ca': 'y' },
      PeerTLSInfo: { CRLFile: 'z' },
      'enable-v2': true,
    };
    const options = read({ argv: ['--config-file=f'], file });
    expect(warnings({ argv: ['--config-file=f'], file })).toEqual([
      'Client-Transport-Security.client-crl-file',
      'Client-Transport-Security.trusted-ca',
      'enable-v2',
    ]);
    expect([options.values.get('cert-file'), options.values.get('peer-crl-file')]).toEqual(['c', 'z']);
  });

  // Config file keys that match no flag name. They are the JSON tags of etcd 3.7's `Config`, `configJSON`,
  // `securityConfig`, `SocketOpts`, `DiscoveryConfig` and `ConfigSpec`.
  it.each([
    ['client-transport-security.allowed-cn', ['root'], 'client-cert-allowed-cn'],
    ['client-transport-security.skip-client-san-verification', true, 'client-skip-client-san-verification'],
    ['discovery-config.client.secure.server-name', 'registry', 'discovery-server-name'],
    ['discovery-config.client.auth.token', 't', 'discovery-auth-token'],
    ['discovery-config.client.max-request-bytes', 5, 'discovery-max-request-bytes'],
    ['discovery-config.client.max-recv-bytes', 6, 'discovery-max-recv-bytes'],
    ['grpc-additional-server-options', [], 'grpc-additional-server-options'],
  ])('accepts the key %s, which has no flag', (key, value, name) => {
    const file = key.split('.').reduceRight<unknown>((inner, part) => ({ [part]: inner }), value);
    expect(read({ argv: ['--config-file=f'], file }).values.get(name)).toEqual(value);
    expect(warnings({ argv: ['--config-file=f'], file })).toEqual([]);
    expect(() => read({ argv: [`--${name}=x`] })).toThrow(`flag provided but not defined: -${name}`);
  });

  it.each([
    [{ 'pre-vote': 'yes' }, 'cannot unmarshal string into Go struct field configYAML.Config.pre-vote of type bool'],
    [
      { 'max-request-bytes': -1 },
      'cannot unmarshal number -1 into Go struct field configYAML.Config.max-request-bytes of type uint',
    ],
    [
      { 'max-learners': 1.5 },
      'cannot unmarshal number 1.5 into Go struct field configYAML.Config.max-learners of type int',
    ],
    [
      { 'log-outputs': [1] },
      'cannot unmarshal number into Go struct field configYAML.Config.log-outputs of type string',
    ],
    [{ 'listen-peer-urls': 'x' }, 'unexpected error setting up listen-peer-urls: '],
    [
      { 'client-transport-security': 'x' },
      'cannot unmarshal string into Go struct field configYAML.configJSON.client-transport-security of type embed.securityConfig',
    ],
    [
      { 'socket-options': ['x'] },
      'cannot unmarshal array into Go struct field configYAML.Config.socket-options of type transport.SocketOpts',
    ],
    [
      { 'client-transport-security': { 'allowed-cn': 'root' } },
      'cannot unmarshal string into Go struct field securityConfig.configJSON.client-transport-security.allowed-cn of type []string',
    ],
    [
      { 'discovery-config': { client: { secure: 'x' } } },
      'cannot unmarshal string into Go struct field ConfigSpec.Config.discovery-config.client.secure of type clientv3.SecureConfig',
    ],
    [
      { 'grpc-additional-server-options': ['x'] },
      'cannot unmarshal string into Go struct field configYAML.Config.grpc-additional-server-options of type grpc.ServerOption',
    ],
  ])('refuses %j', (file, message) => {
    expect(() => read({ argv: ['--config-file=f'], file })).toThrow(message);
  });

  it('accepts negative values for signed options and clamps to MAX_SAFE_INTEGER', () => {
    const { values } = read({
      argv: ['--config-file=f'],
      file: { 'quota-backend-bytes': -1, 'snapshot-count': 2 ** 63 },
    });
    expect([values.get('quota-backend-bytes'), values.get('snapshot-count')]).toEqual([-1, Number.MAX_SAFE_INTEGER]);
  });
});

describe('readServerOptions: command line', () => {
  it.each([
    [['--name=a', 'x'], '"x" is not a valid flag'],
    [['--name=a', '--', 'x'], '"x" is not a valid flag'],
    [['-', '--name=a'], '"-" is not a valid flag'],
    [['--=a'], 'bad flag syntax: --=a'],
  ])('rejects %j', (argv, message) => {
    expect(() => read({ argv })).toThrow(new ConfigError('verify', message).message);
  });

  it('accepts a trailing -- and uses the last value of a repeated flag', () => {
    expect(read({ argv: ['--name=a', '--name', 'b', '--'] }).values.get('name')).toBe('b');
  });

  it('skips the environment and config file with --help or --version', () => {
    asked.length = 0;
    for (const flag of ['--help', '-h', '--version'])
      expect(read({ argv: [flag, 'x'], env: { ETCD_CONFIG_FILE: 'e', ETCD_NAME: 'a' } }).values.get('name')).toBe(
        'default',
      );
    expect(asked).toEqual([]);
  });
});

describe('readServerOptions: environment', () => {
  it('warns about unknown ETCD_* variables but not about those of other programs', () => {
    const others = { ETCD_UNSUPPORTED_ARCH: 'arm', ETCD_VERIFY: 'all', ETCDCTL_API: '3', HOME: '/', ETCD_EMPTY: '' };
    expect(warnings({ env: { ...others, ETCD_NAMEX: 'x', ETCD_VERSION: '3' } })).toEqual([
      'ETCD_VERSION',
      'ETCD_NAMEX=x',
    ]);
  });

  it('redacts passwords when it logs the variables it used', () => {
    const { remarks, values } = read({ env: { ETCD_DISCOVERY_PASSWORD: 'very-secret', ETCD_NAME: 'a' } });
    expect([values.get('discovery-password'), values.get('name')]).toEqual(['very-secret', 'a']);
    expect(JSON.stringify(remarks)).not.toContain('very-secret');
    expect(JSON.stringify(remarks)).toContain('"variable-value":"a"');
  });
});
