// Tests that server flags, environment variables and config files are handled as in etcd, with etcd's error messages.
import { describe, expect, it } from 'vitest';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import { serverFlagTable } from '../../../../src/server/config/flag-table.ts';
import { ConfigError } from '../../../../src/server/config/config-error.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import { parseConfigYaml } from '../../../../src/server/config/config-yaml.ts';
import { serverHelpText } from '../../../../src/server/config/usage.ts';
import { withReason } from '../../../support/error-reason.ts';

interface Given {
  readonly argv?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly file?: string;
}

const read = ({ argv = [], env = {}, file }: Given): ReturnType<typeof readServerOptions> =>
  readServerOptions({
    argv,
    env,
    readFile: (path) => {
      if (file === undefined) throw new Error(`open ${path}: no such file or directory`);
      return file;
    },
    parseYaml: parseConfigYaml,
  });

const config = (given: Given): ServerConfig => buildServerConfig(read(given)).config;

const refusal = (given: Given): { kind: string; message: string } => {
  try {
    config(given);
  } catch (error) {
    if (error instanceof ConfigError) return { kind: error.kind, message: error.message };
    throw error;
  }
  throw new Error('was taken');
};

describe('server flag parsing', () => {
  it('accepts one or two dashes, values after = or a space, and bare booleans', () => {
    const c = config({
      argv: ['-name=a', '--data-dir', 'd', '--pre-vote=false', '--unsafe-no-fsync', '--snapshot-count', '7'],
    });
    expect([c.name, c.dataDir, c.preVote, c.unsafeNoFsync, c.snapshotCount]).toEqual(['a', 'd', false, true, 7]);
  });

  it.each([
    [['--bogus'], 'flag provided but not defined: -bogus'],
    [['--name'], 'flag needs an argument: -name'],
    [['---name'], 'bad flag syntax: ---name'],
    [['--snapshot-count=x'], 'invalid value "x" for flag -snapshot-count: parse error'],
    [['--max-wals=-1'], 'invalid value "-1" for flag -max-wals: parse error'],
    [['--pre-vote=maybe'], 'invalid boolean value "maybe" for -pre-vote: parse error'],
    [['--backend-batch-interval', '5'], 'invalid value "5" for flag -backend-batch-interval: parse error'],
    [
      ['--listen-client-urls', 'foo'],
      'invalid value "foo" for flag -listen-client-urls: URL scheme must be http, https, unix, or unixs: foo',
    ],
    [
      ['--listen-client-urls', 'http://127.0.0.1'],
      'invalid value "http://127.0.0.1" for flag -listen-client-urls: URL address does not have the form "host:port": http://127.0.0.1',
    ],
    [
      ['--listen-client-urls', 'http://127.0.0.1:1/path'],
      'invalid value "http://127.0.0.1:1/path" for flag -listen-client-urls: URL must not contain a path: http://127.0.0.1:1/path',
    ],
    [['--initial-cluster-state', 'foo'], 'invalid value "foo" for flag -initial-cluster-state: invalid value'],
    [['--v2-deprecation', 'not-yet'], 'invalid value "not-yet" for flag -v2-deprecation: invalid value "not-yet"'],
    [
      ['--feature-gates', 'Foo=true'],
      'invalid value "Foo=true" for flag -feature-gates: unrecognized feature gate: Foo',
    ],
    [['--feature-gates', 'Foo'], 'invalid value "Foo" for flag -feature-gates: missing bool value for Foo'],
  ])('rejects %j with a usage error', (argv, message) => {
    expect(refusal({ argv })).toEqual({ kind: 'usage', message });
  });

  it.each([
    [['foo'], '"foo" is not a valid flag'],
    [
      ['--election-timeout', '200'],
      '--election-timeout[200ms] should be at least as 5 times as --heartbeat-interval[100ms]',
    ],
    [['--election-timeout', '60000'], '--election-timeout[60000ms] is too long, and should be set less than 50000ms'],
    [['--heartbeat-interval', '0'], '--heartbeat-interval must be >0 (set to 0ms)'],
    [
      ['--listen-client-urls', 'http://127.0.0.1:1'],
      '--advertise-client-urls is required when --listen-client-urls is set explicitly',
    ],
    [['--listen-peer-urls', 'http://foo.bar:1'], 'expected IP in URL for binding (http://foo.bar:1)'],
    [['--auto-compaction-mode', 'foo'], 'unknown auto-compaction-mode "foo"'],
    [['--log-format', 'foo'], 'unknown log format: foo, supported values json, console'],
    [['--logger', 'foo'], 'unknown logger option "foo"'],
    [
      ['--discovery-fallback', 'proxy'],
      'v2 proxy is deprecated, and --discovery-fallback can\'t be configured as "proxy"',
    ],
    [['--config-file', '/none'], 'open /none: no such file or directory'],
  ])('rejects %j with a validation error', (argv, message) => {
    const found = refusal({ argv });
    expect(found.message).toBe(message);
    expect(found.kind).toBe('verify');
  });

  it.each([[['--memory-mlock']], [['--log-outputs', 'systemd/journal']]])('rejects %j as unsupported', (argv) => {
    const why = serverFlagTable.find(({ name }) => `--${name}` === argv[0])?.reason ?? 'stderr';
    expect(() => config({ argv })).toThrow(withReason('unsupportedFlag', argv.join(' '), why));
    expect(refusal({ argv }).kind).toBe('verify');
  });

  it('rejects an unsupported flag only when it is set to a non-default value', () => {
    expect(() => config({ argv: ['--memory-mlock=false', '--cert-file='] })).not.toThrow();
    for (const flag of serverFlagTable) {
      if (flag.reason === undefined || flag.kind !== 'bool') continue;
      const other = flag.value === 'true' ? 'false' : 'true';
      expect(() => config({ argv: [`--${flag.name}=${other}`] })).toThrow(
        withReason('unsupportedFlag', `--${flag.name}`),
      );
    }
  });

  it('accepts and ignores obsolete flags', () => {
    expect(() => config({ argv: ['--snapshot', '--vv=true'] })).not.toThrow();
  });
});

describe('server configuration', () => {
  it('has the same defaults as etcd', () => {
    const c = config({});
    expect(c).toMatchObject({
      name: 'default',
      dataDir: 'default.etcd',
      listenClientUrls: ['http://localhost:2379'],
      listenPeerUrls: ['http://localhost:2380'],
      quotaBackendBytes: 2147483648,
      snapshotCount: 10_000,
      heartbeatMs: 100,
      electionMs: 1000,
      maxTxnOps: 128,
      maxRequestBytes: 1572864,
      watchProgressNotifyMs: 600_000,
      compactionBatchLimit: 1000,
      compactionSleepMs: 10,
      autoCompactionMode: '',
    });
    expect([...c.initialCluster]).toEqual([['default', ['http://localhost:2380']]]);
    expect(Object.isFrozen(c)).toBe(true);
  });

  it('derives the default --initial-cluster from --name', () => {
    expect([...config({ argv: ['--name', 'a'] }).initialCluster.keys()]).toEqual(['a']);
    expect([...config({ argv: ['--name', 'a', '--initial-cluster', 'b=http://x:1'] }).initialCluster.keys()]).toEqual([
      'b',
    ]);
  });

  it('advertises the host’s address by default when listening on 0.0.0.0', () => {
    const at = (host: string | undefined, ...argv: string[]): ReturnType<typeof buildServerConfig> =>
      buildServerConfig(read({ argv }), () => host);
    const everywhere = ['--listen-peer-urls=http://0.0.0.0:31946', '--listen-client-urls=http://0.0.0.0:31947'];
    const clients = '--advertise-client-urls=http://localhost:2379';
    const { config: c, remarks } = at('192.0.2.2', ...everywhere, clients);
    expect([c.initialAdvertisePeerUrls, c.advertiseClientUrls]).toEqual([
      ['http://192.0.2.2:31946'],
      ['http://192.0.2.2:31947'],
    ]);
    expect([...c.initialCluster]).toEqual([['default', ['http://192.0.2.2:31946']]]);
    expect(remarks.filter((r) => r.message === 'detected default host for advertise')).toEqual([
      { level: 'info', message: 'detected default host for advertise', fields: { host: '192.0.2.2' } },
    ]);
    expect(at('fd00::2', ...everywhere, clients).config.initialAdvertisePeerUrls).toEqual(['http://[fd00::2]:31946']);
    // The host's address is not used if the URLs are explicit, the member listens on one address, or the host has no
    // network.
    const told = at(
      '192.0.2.2',
      ...everywhere,
      '--initial-advertise-peer-urls=http://m1:2380',
      '--advertise-client-urls=http://m1:2379',
    );
    expect([told.config.initialAdvertisePeerUrls, told.config.advertiseClientUrls]).toEqual([
      ['http://m1:2380'],
      ['http://m1:2379'],
    ]);
    expect(at('192.0.2.2').config.initialAdvertisePeerUrls).toEqual(['http://localhost:2380']);
    expect(at(undefined, ...everywhere, clients).config.advertiseClientUrls).toEqual(['http://localhost:2379']);
  });

  it('clamps 64-bit integers to MAX_SAFE_INTEGER and rejects overflow', () => {
    const c = config({
      argv: ['--quota-backend-bytes=9223372036854775807', '--snapshot-count=0xffff_ffff_ffff_ffff', '--max-wals=0o17'],
    });
    expect([c.quotaBackendBytes, c.snapshotCount, c.maxWals]).toEqual([
      Number.MAX_SAFE_INTEGER,
      Number.MAX_SAFE_INTEGER,
      15,
    ]);
    expect(refusal({ argv: ['--quota-backend-bytes=9223372036854775808'] }).message).toContain('value out of range');
  });

  it('parses --auto-compaction-retention as hours, a duration or revisions', () => {
    const of = (...argv: string[]): unknown[] => {
      const c = config({ argv });
      return [c.autoCompactionMode, c.autoCompactionRetentionValue];
    };
    expect(of('--auto-compaction-retention', '2')).toEqual(['periodic', 7_200_000]);
    expect(of('--auto-compaction-retention', '90s')).toEqual(['periodic', 90_000]);
    expect(of('--auto-compaction-retention', '1000', '--auto-compaction-mode', 'revision')).toEqual(['revision', 1000]);
    expect(refusal({ argv: ['--auto-compaction-retention', 'x'] }).message).toBe(
      'error parsing CompactionRetention: time: invalid duration "x"',
    );
  });

  it('applies AllAlpha only to feature gates that are not set explicitly', () => {
    const c = config({ argv: ['--feature-gates', 'AllAlpha=true,CompactHashCheck=false'] });
    expect([c.initialCorruptCheck, c.compactHashCheckEnabled, c.leaseCheckpoint]).toEqual([true, false, true]);
    expect(refusal({ argv: ['--feature-gates', 'LeaseCheckpointPersist=true'] }).kind).toBe('verify');
  });
});

it('an advertised URL with an unescaped IPv6 zone or an empty host is rejected', () => {
  expect(refusal({ argv: ['--advertise-client-urls=http://[fe80::1%eth0]:2379'] }).message).toBe(
    'invalid value "http://[fe80::1%eth0]:2379" for flag -advertise-client-urls: parse "http://[fe80::1%eth0]:2379": invalid URL escape "%et"',
  );
  expect(() => config({ argv: ['--advertise-client-urls=http://[fe80::1%25eth0]:2379'] })).not.toThrow();
  expect(refusal({ argv: ['--advertise-client-urls=http://:2379'] })).toEqual({
    kind: 'verify',
    message:
      '--advertise-client-urls "http://:2379" must be in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket" (unexpected empty host (http://:2379))',
  });
  expect(refusal({ argv: ['--initial-advertise-peer-urls=http://:2380'] }).message).toBe(
    '--initial-advertise-peer-urls "http://:2380" must be "host:port" (unexpected empty host (http://:2380))',
  );
});

describe('ETCD_* environment variables', () => {
  it('set options that no flag sets', () => {
    const options = read({
      argv: ['--name', 'a'],
      env: { ETCD_DATA_DIR: 'd', ETCD_MAX_TXN_OPS: '3', ETCD_QUOTA_BACKEND_BYTES: '' },
    });
    const { config: c, remarks } = buildServerConfig(options);
    expect([c.name, c.dataDir, c.maxTxnOps]).toEqual(['a', 'd', 3]);
    expect(remarks.filter((r) => r.message === 'recognized and used environment variable')).toHaveLength(2);
  });

  it('conflict with the corresponding flag even if the values are equal', () => {
    const found = refusal({ argv: ['--name', 'a'], env: { ETCD_NAME: 'a' } });
    expect(found.kind).toBe('fatal');
    expect(found.message).toContain('conflicting environment variable is shadowed');
  });

  it('cause a warning if unknown and an error if their value is invalid', () => {
    const { remarks } = read({ env: { ETCD_NAMEX: 'x', OTHER: 'y' } });
    expect(remarks).toContainEqual({
      level: 'warn',
      message: 'unrecognized environment variable',
      fields: { 'environment-variable': 'ETCD_NAMEX=x' },
    });
    expect(refusal({ env: { ETCD_SNAPSHOT_COUNT: 'x' } }).message).toBe(
      'invalid value "x" for ETCD_SNAPSHOT_COUNT: parse error',
    );
  });
});

describe('--config-file', () => {
  it('ignores other flags, environment variables and unknown keys', () => {
    const given = {
      argv: ['--config-file', 'c.yml', '--name', 'flag'],
      env: { ETCD_DATA_DIR: 'env' },
      file: 'name: file\nheartbeat-interval: 200\nelection-timeout: 2000\nwatch-progress-notify-interval: 5000000000\nbogus: 1\nlog-outputs: [stdout]\n',
    };
    const c = config(given);
    expect([c.name, c.dataDir, c.heartbeatMs, c.watchProgressNotifyMs]).toEqual(['file', 'file.etcd', 200, 5000]);
    expect(read(given).values.get('log-outputs')).toEqual(['stdout']);
  });

  it('can be set by ETCD_CONFIG_FILE and accepts nested keys', () => {
    const c = config({
      env: { ETCD_CONFIG_FILE: 'c.yml' },
      file: 'socket-options:\n  reuse-address: true\nclient-transport-security:\n  cert-file: ""\n',
    });
    expect(c.name).toBe('default');
  });

  it('is parsed as YAML 1.1, as in etcd', () => {
    const c = config({
      argv: ['--config-file', 'c.yml'],
      file: [
        'pre-vote: no',
        'enable-pprof: on',
        'quota-backend-bytes: 0100000000',
        'snapshot-count: 20_000',
        'metrics: basic',
        'metrics: extensive',
        // These values stay strings, although YAML 1.1 would read them as a number and a date.
        'initial-cluster-token: 1:20',
        'name: 2001-12-14',
      ].join('\n'),
    });
    expect([c.preVote, c.enablePprof, c.quotaBackendBytes, c.snapshotCount]).toEqual([false, true, 16777216, 20000]);
    expect([c.metricsLevel, c.initialClusterToken, c.name]).toEqual(['extensive', '1:20', '2001-12-14']);
  });

  it('matches keys case-insensitively, including client-cert-auth', () => {
    const c = config({
      argv: ['--config-file', 'c.yml'],
      file: 'Pre-Vote: false\nclient-transport-security:\n  Client-Cert-Auth: true\n  Trusted-CA-File: ca.crt\nNAME: other\nname: this\n',
    });
    expect([c.preVote, c.clientTls.clientCertAuth, c.clientTls.trustedCaFile, c.name]).toEqual([
      false,
      true,
      'ca.crt',
      'this',
    ]);
  });

  it('reads the allowed client common names from allowed-cn', () => {
    const file = 'client-transport-security:\n  client-cert-auth: true\n  allowed-cn: [root, apiserver]\n';
    expect(config({ argv: ['--config-file', 'c.yml'], file }).clientTls.allowedCommonNames).toEqual([
      'root',
      'apiserver',
    ]);
  });

  it('reads only the first YAML document', () => {
    expect(config({ argv: ['--config-file', 'c.yml'], file: '---\nname: first\n---\nname: [\n' }).name).toBe('first');
  });

  it('does not require advertise-client-urls with listen-client-urls, unlike the flags', () => {
    const file = 'listen-client-urls: http://127.0.0.1:4001\n';
    expect(config({ argv: ['--config-file', 'c.yml'], file }).advertiseClientUrls).toEqual(['http://localhost:2379']);
    expect(refusal({ argv: ['--listen-client-urls', 'http://127.0.0.1:4001'] }).message).toContain(
      '--advertise-client-urls is required',
    );
  });

  it.each([
    [': : x', 'error converting YAML to JSON: yaml: '],
    [
      '{\n  "name": "a", // first\n  "data-dir": "/d"\n}',
      "error converting YAML to JSON: yaml: line 2: did not find expected ',' or '}'",
    ],
    ['name: 5', 'cannot unmarshal number into Go struct field configYAML.Config.name of type string'],
    [
      'watch-progress-notify-interval: 10s',
      'cannot unmarshal string into Go struct field configYAML.Config.watch-progress-notify-interval of type time.Duration',
    ],
    [
      'listen-client-urls: [x]',
      'cannot unmarshal array into Go struct field configYAML.configJSON.listen-client-urls of type string',
    ],
    [
      'snapshot-count: -1',
      'cannot unmarshal number -1 into Go struct field configYAML.Config.snapshot-count of type uint64',
    ],
    [
      'log-outputs: stderr',
      'cannot unmarshal string into Go struct field configYAML.Config.log-outputs of type []string',
    ],
    ['feature-gates: Foo=true', 'unrecognized feature gate: Foo'],
  ])('rejects the content %j', (file, message) => {
    const found = refusal({ argv: ['--config-file', 'c.yml'], file });
    expect(found.kind).toBe('verify');
    expect(found.message).toContain(message);
  });
});

it('--help names every flag', () => {
  const text = serverHelpText('etcd');
  for (const flag of serverFlagTable)
    if (flag.kind !== 'ignored' && flag.section !== 'Meta') expect(text).toContain(`--${flag.name} `);
});

it('a config file with k3s’s socket options is accepted with a warning about reuse-port', () => {
  const file = 'socket-options:\n  reuse-address: true\n  reuse-port: true\n';
  const { remarks } = buildServerConfig(read({ argv: ['--config-file=f'], file }));
  expect(remarks).toContainEqual(expect.objectContaining({ level: 'warn', fields: { event: 'reusePortIgnored' } }));
});

it.each([
  [['--auto-free-space'], true],
  [['--auto-free-space', '--auto-compaction-retention=1h'], false],
  [[], false],
])('%j warns that nothing is compacted: %s', (argv, isWarned) => {
  const { remarks } = buildServerConfig(read({ argv }));
  expect(remarks.some(({ fields }) => fields['event'] === 'autoFreeSpaceWithoutRetention')).toBe(isWarned);
});

it('--audit-log-prefixes audits a prefix after a comma and a space', () => {
  const { config } = buildServerConfig(read({ argv: ['--audit-log=a', '--audit-log-prefixes=app/, secrets/'] }));
  expect(config.audit?.prefixes).toEqual(['app/', ' secrets/', 'secrets/']);
});

describe('feature gates and empty values', () => {
  it('merges repeated --feature-gates, where the last value of a gate wins', () => {
    const gates = ['InitialCorruptCheck=true,LeaseCheckpoint=true,', ',CompactHashCheck=true', 'LeaseCheckpoint=false'];
    const { featureGates } = config({ argv: gates.map((one) => `--feature-gates=${one}`) });
    expect(Object.fromEntries(featureGates)).toMatchObject({
      InitialCorruptCheck: true,
      CompactHashCheck: true,
      LeaseCheckpoint: false,
    });
  });

  it('takes the default for an empty cluster state or log format', () => {
    const given = { argv: ['--config-file=f'], file: "initial-cluster-state: ''\nlog-format: ''" };
    expect(config(given).initialClusterState).toBe('new');
    for (const options of [read(given), read({ argv: ['--log-format='] })])
      expect(options.values.get('log-format')).toBe('json');
  });
});
