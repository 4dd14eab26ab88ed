// Tests how buildServerConfig handles individual flag values: defaults, limits and start-up notices.
import { describe, expect, it } from 'vitest';
import { buildServerConfig, type ServerConfigResult } from '../../../../src/server/config/build-config.ts';
import { parseZapLogLevel } from '../../../../src/server/config/verify-flags.ts';
import { parseInitialCluster } from '../../../../src/server/config/member-settings.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import { parseLogRotation } from '../../../../src/server/config/log-rotation.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { withReason } from '../../../support/error-reason.ts';

const built = (...argv: readonly string[]): ServerConfigResult =>
  buildServerConfig(readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }));

describe('buildServerConfig: flag values', () => {
  it.each<[flag: string, key: keyof ServerConfig, values: Readonly<Record<string, unknown>>]>([
    ['snapshot-count', 'snapshotCount', { 0: 10_000, 1: 1, 2: 2 }],
    ['quota-backend-bytes', 'quotaBackendBytes', { 0: 2 ** 31, 1: 1, '-1': -1 }],
    ['backend-batch-interval', 'backendBatchIntervalMs', { '-1s': 100, '0s': 100, '1ms': 1 }],
    ['backend-batch-limit', 'backendBatchLimit', { '-1': 10_000, 0: 10_000, 1: 1 }],
    ['backend-cache-bytes', 'backendCacheBytes', { 1: 1, 8589934592: 2 ** 33 }],
    ['snapshot-send-bytes-per-second', 'snapshotSendBytesPerSecond', { 0: 0, 1000: 1000 }],
    ['compaction-batch-limit', 'compactionBatchLimit', { '-1': 1000, 0: 1000, 1: 1 }],
    ['compaction-sleep-interval', 'compactionSleepMs', { '-1s': 10, '0s': 10, '1ms': 1 }],
    [
      'watch-progress-notify-interval',
      'watchProgressNotifyMs',
      { '-1s': 600_000, '0s': 600_000, '1ms': 100, '100ms': 100, '101ms': 101 },
    ],
    ['raft-read-timeout', 'raftReadTimeoutMs', { '1s': 5000, '5001ms': 5001 }],
    ['raft-write-timeout', 'raftWriteTimeoutMs', { '1s': 5000, '5001ms': 5001 }],
    ['cors', 'cors', { '': [], '*': ['*'], 'http://a:1': ['http://a:1'] }],
    ['host-whitelist', 'hostWhitelist', { '': ['*'], 'a,b': ['a', 'b'] }],
    ['metrics', 'metricsLevel', { extensive: 'extensive', basic: 'basic' }],
    ['max-learners', 'maxLearners', { 0: 0, 3: 3 }],
    ['heartbeat-interval', 'heartbeatMs', { 1: 1, 200: 200 }],
    ['election-timeout', 'electionMs', { 500: 500, 50_000: 50_000 }],
    ['compact-hash-check-time', 'compactHashCheckTimeMs', { '1ms': 1 }],
  ])('maps boundary values of --%s to the configuration', (flag, key, values) => {
    for (const [text, value] of Object.entries(values))
      expect(built(`--${flag}=${text}`).config[key], text).toEqual(value);
  });

  it.each([
    ['--max-learners=-1', 'membership: too many learner members in cluster'],
    ['--election-timeout=0', '--election-timeout must be >0 (set to 0ms)'],
    ['--election-timeout=499', 'should be at least as 5 times'],
    ['--election-timeout=50001', 'is too long'],
    ['--compact-hash-check-time=0s', '--compact-hash-check-time must be >0 (set to 0s)'],
    ['--auto-compaction-mode=', 'undefined auto-compaction-mode'],
    ['--listen-metrics-urls=http://127.0.0.1:65536', 'listen tcp: address 65536: invalid port'],
    ['--console-listen-urls=http://some.name:1', 'expected IP in URL for binding (http://some.name:1)'],
    ['--console-listen-urls=https://127.0.0.1:1', withReason('consoleCertificateMissing', '--cert-file', '--key-file')],
    [
      '--console-public-urls=https://a.test/path',
      withReason('invalidConsolePublicUrl', '--console-public-urls', 'https://a.test/path'),
    ],
    ['--log-outputs=default,stdout', 'multi logoutput for "default" is not supported yet'],
    ['--log-level=loud', 'panic: unrecognized level: "loud"'],
    ['--discovery-token=t', 'both --discovery-token and --discovery-endpoints must be set'],
    ['--discovery-endpoints=http://a:1', 'both --discovery-token and --discovery-endpoints must be set'],
  ])('rejects %s', (flag, message) => {
    expect(() => built(flag)).toThrow(message);
  });

  it('accepts listen URLs with ports from 1 to 65535', () => {
    for (const url of ['http://127.0.0.1:65535', 'http://[::1]:1', 'http://localhost:1', 'unix://a:1'])
      expect(built(`--listen-metrics-urls=${url}`).config.listenMetricsUrls).toEqual([url]);
  });
});

describe('buildServerConfig: startup notices', () => {
  const GiB = 2 ** 30;
  it('does not warn about the defaults', () => {
    expect(built().remarks.filter((r) => r.level === 'warn')).toEqual([]);
  });

  it.each<[message: string, told: readonly string[], silent: readonly string[]]>([
    ["it isn't recommended to use default name", ['--name=default'], ['--name=a']],
    ["'data-dir' was empty", [], ['--data-dir=d']],
    ['--max-snapshots is deprecated', ['--max-snapshots=5'], []],
    ['--v2-deprecation is deprecated', ['--v2-deprecation=write-only'], []],
    ['quota exceeds the maximum value', [`--quota-backend-bytes=${8 * GiB + 1}`], [`--quota-backend-bytes=${8 * GiB}`]],
    [
      'exceeded recommended request limit',
      [`--max-request-bytes=${10 * 2 ** 20 + 1}`],
      [`--max-request-bytes=${10 * 2 ** 20}`],
    ],
    [
      'adjusting watch progress notify interval to minimum period',
      ['--watch-progress-notify-interval=99ms'],
      ['--watch-progress-notify-interval=100ms'],
    ],
    [
      'adjusting watch progress notify interval',
      ['--watch-progress-notify-interval=1ms'],
      ['--watch-progress-notify-interval=0s'],
    ],
    [
      'Detected that checkpointing is enabled without persistence',
      ['--feature-gates=LeaseCheckpoint=true'],
      ['--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true'],
    ],
    ['Detected that checkpointing', ['--feature-gates=LeaseCheckpoint=true'], []],
    ['unsafe no-fsync is enabled', ['--unsafe-no-fsync'], []],
    ['Running http and grpc server on single port', [], ['--listen-client-http-urls=http://127.0.0.1:1']],
    [
      'ignoring TLS cipher suites that',
      ['--cipher-suites=TLS_RSA_WITH_3DES_EDE_CBC_SHA'],
      ['--cipher-suites=TLS_AES_128_GCM_SHA256'],
    ],
    ['ignoring peer auto TLS since certs given', ['--peer-auto-tls', '--peer-key-file=k'], ['--peer-auto-tls']],
    ['scheme is HTTP while key and cert files are present', ['--peer-cert-file=c'], []],
    ['scheme is HTTP while --peer-client-cert-auth is enabled', ['--peer-client-cert-auth'], []],
  ])('logs “%s” only for the flags that cause it', (message, reported, silent) => {
    const count = (argv: readonly string[]): number =>
      built(...argv).remarks.filter((r) => r.message.startsWith(message)).length;
    expect([count(reported), count(silent)]).toEqual([1, 0]);
  });
});

describe('initial cluster flags', () => {
  it('parseInitialCluster groups URLs by name and rejects a name without a URL', () => {
    expect([...parseInitialCluster('b=http://b:2,a=http://a:1,,b=http://b:1')]).toEqual([
      ['b', ['http://b:1', 'http://b:2']],
      ['a', ['http://a:1']],
    ]);
    expect([...parseInitialCluster('=http://a:1')]).toEqual([['', ['http://a:1']]]);
    expect(() => parseInitialCluster('a')).toThrow(
      'error setting up initial cluster: URL scheme must be http, https, unix, or unixs: ',
    );
  });

  it('conflicting discovery flags and empty discovery endpoints are rejected', () => {
    const token = ['--discovery-token=t', '--discovery-endpoints=http://a:1'];
    expect(built(...token).config).toMatchObject({
      discovery: { kind: 'token', token: 't', endpoints: ['http://a:1'] },
    });
    expect(built(...token).config.initialCluster.size).toBe(0);
    expect(built('--discovery-srv=example.org').config).toMatchObject({
      discovery: { kind: 'srv', domain: 'example.org' },
    });
    for (const other of ['--discovery-srv=example.org', '--initial-cluster=default=http://localhost:2380'])
      expect(() => built(...token, other)).toThrow('multiple discovery or bootstrap flags are set');
    expect(() => built('--discovery-token=t', '--discovery-endpoints=http://a:1,')).toThrow(
      'must not contain empty endpoints',
    );
  });
});

describe('tracing', () => {
  it('is off by default and validates the sampling rate only when enabled', () => {
    expect(built('--distributed-tracing-sampling-rate=-1').config.tracing).toBeUndefined();
    const of = (rate: number): unknown =>
      built('--enable-distributed-tracing', `--distributed-tracing-sampling-rate=${rate}`).config.tracing
        ?.samplesPerMillion;
    expect([of(0), of(1_000_000)]).toEqual([0, 1_000_000]);
    expect(() => of(-1)).toThrow('tracing sampling rate must be positive');
    expect(() => of(1_000_001)).toThrow('tracing sampling rate must be less than 1000000');
  });

  it('uses localhost:4317 unless a collector address is given', () => {
    const address = (...argv: string[]): string | undefined =>
      built('--enable-distributed-tracing', ...argv).config.tracing?.address;
    expect(address('--distributed-tracing-address=')).toBe('localhost:4317');
    expect(address('--distributed-tracing-address=c:1')).toBe('c:1');
  });
});

describe('logging configuration', () => {
  it('parses zap log levels in lower or upper case', () => {
    expect(['', 'info', 'WARN', 'warning', 'fatal', 'Info', 'loud'].map(parseZapLogLevel)).toEqual([
      'info',
      'info',
      'warn',
      'warn',
      'fatal',
      undefined,
      undefined,
    ]);
  });

  it('parses rotation limits for size, age and file count', () => {
    const MiB = 2 ** 20;
    const none = { bytesMax: 100 * MiB, daysMax: 0, filesMax: 0, localTime: false, compress: false };
    for (const text of ['{}', 'null', '{"maxsize":0}']) expect(parseLogRotation(['/f'], text)).toEqual(none);
    const all = '{"MaxSize":1,"maxage":2,"maxbackups":3,"localtime":true,"compress":true,"filename":"x"}';
    expect(parseLogRotation(['stderr', '/f'], all)).toEqual({
      bytesMax: MiB,
      daysMax: 2,
      filesMax: 3,
      localTime: true,
      compress: true,
    });
  });

  it.each([
    [['/a', '/b'], '{}', 'requires a single file path'],
    [['stderr'], '{}', 'requires a single file path'],
    [['/a'], '', 'unexpected end of JSON input'],
    [['/a'], ' x', "invalid character 'x' looking for beginning of value"],
    [['/a'], '[]', 'cannot unmarshal array into Go value of type embed.logRotationConfig'],
    [
      ['/a'],
      '{"maxsize":"1"}',
      'cannot unmarshal string into Go struct field logRotationConfig.Logger.maxsize of type int',
    ],
    [['/a'], '{"maxage":1.5}', 'cannot unmarshal number 1.5 into'],
    [
      ['/a'],
      '{"compress":1}',
      'cannot unmarshal number into Go struct field logRotationConfig.Logger.compress of type bool',
    ],
    [
      ['/a'],
      '{"filename":{}}',
      'cannot unmarshal object into Go struct field logRotationConfig.Logger.filename of type string',
    ],
  ])('rejects log outputs %j with rotation config %j', (outputs, text, message) => {
    expect(() => parseLogRotation(outputs, text)).toThrow(message);
  });

  it('enables the audit log only when --audit-log is set', () => {
    expect(built().config.audit).toBeUndefined();
    const { audit } = built('--audit-log=/a', '--audit-log-prefixes=x,y').config;
    expect(audit).toMatchObject({ file: '/a', prefixes: ['x', 'y'], rotation: { bytesMax: 100 * 2 ** 20 } });
    expect(() => built('--audit-log=/a', '--audit-log-rotation-config-json=x')).toThrow(
      '--audit-log: improperly formatted',
    );
  });
});
