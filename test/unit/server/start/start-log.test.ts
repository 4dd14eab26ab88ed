// Tests the fields of a member's start-up log. Tools parse them, and they must contain no secrets.
import { describe, expect, it } from 'vitest';
import type { MemberFacade } from '../../../../src/server/consensus/facade.ts';
import { logBackendQuota, logMemberServing, logServerStart } from '../../../../src/server/start/start-log.ts';
import { configFromArgs, recordingLog } from '../bootstrap/harness.ts';
import type { ServerOptions } from '../../../../src/server/server-types.ts';

const runtime = { name: 'node', os: 'linux', arch: 'amd64', cpus: 4, argv: [] };

function startFields(args: readonly string[] = [], initialized = false): Readonly<Record<string, unknown>> {
  const { log, lines } = recordingLog();
  logServerStart({ config: configFromArgs(args), log, runtime } as unknown as ServerOptions, initialized);
  expect(lines.map((l) => l.message)).toEqual(['starting an etcd server']);
  return lines[0]?.fields ?? {};
}

describe('logServerStart', () => {
  it("logs etcd's default values when no flags are set", () => {
    expect(startFields()).toMatchObject({
      'max-cpu-set': 4,
      'member-initialized': false,
      'member-dir': 'data/member',
      'heartbeat-interval': '100ms',
      'election-timeout': '1s',
      'initial-cluster': 'default=http://localhost:2380',
      'initial-cluster-token': 'etcd-cluster',
      'feature-gates': '',
      'auto-compaction-mode': 'periodic',
      'auto-compaction-retention': '0s',
      'auto-compaction-interval': '0s',
      'discovery-token': '',
      'discovery-endpoints': '',
      'discovery-dial-timeout': '2s',
      'discovery-request-timeout': '5s',
      'discovery-keepalive-time': '2s',
      'discovery-keepalive-timeout': '6s',
      'discovery-insecure-transport': true,
      'discovery-insecure-skip-tls-verify': false,
    });
  });

  it('logs an empty initial cluster for an initialized member', () => {
    expect(startFields([], true)).toMatchObject({
      'member-initialized': true,
      'initial-cluster': '',
      'initial-cluster-token': '',
    });
  });

  it('logs non-default feature gates and auto-compaction settings', () => {
    const gates = '--feature-gates=CompactHashCheck=true,FastLeaseKeepAlive=true';
    expect(startFields([gates, '--auto-compaction-retention=2'])).toMatchObject({
      'feature-gates': 'CompactHashCheck=true',
      'auto-compaction-mode': 'periodic',
      'auto-compaction-retention': '2h0m0s',
      'auto-compaction-interval': '2h0m0s',
    });
    // As in etcd, a number of revisions is logged as a duration of that many nanoseconds.
    expect(startFields(['--auto-compaction-mode=revision', '--auto-compaction-retention=1000'])).toMatchObject({
      'auto-compaction-mode': 'revision',
      'auto-compaction-retention': '1µs',
    });
  });

  it('logs the discovery settings without the password', () => {
    const fields = startFields([
      '--discovery-token=t',
      '--discovery-endpoints=http://d:1,http://d:2',
      '--discovery-user=u',
      '--discovery-password=very-secret',
      '--discovery-insecure-transport=false',
    ]);
    expect(fields).toMatchObject({
      'discovery-token': 't',
      'discovery-endpoints': 'http://d:1,http://d:2',
      'discovery-user': 'u',
      'discovery-insecure-transport': false,
    });
    expect(JSON.stringify(fields)).not.toContain('very-secret');
  });
});

it.each([
  [-1, 'disabled backend quota'],
  [2 ** 31, 'enabled backend quota with default value'],
  [2 ** 31 + 1, 'enabled backend quota'],
])('logBackendQuota logs a quota of %i bytes as "%s"', (bytes, message) => {
  const { log, lines } = recordingLog();
  logBackendQuota({ ...configFromArgs(), quotaBackendBytes: bytes }, log);
  expect(lines).toMatchObject([{ message, fields: { 'quota-size-bytes': bytes } }]);
});

it('logMemberServing logs the cluster version, or to_be_decided while it is unknown', () => {
  const fieldsAt = (version: string | undefined): unknown => {
    const { log, lines } = recordingLog();
    logMemberServing(
      { config: configFromArgs(), log } as ServerOptions,
      { memberId: 1n, clusterId: 9n, cluster: { version } } as unknown as MemberFacade,
    );
    return lines[0]?.fields;
  };
  expect(fieldsAt(undefined)).toEqual({
    'local-member-id': 1n,
    'local-server-version': expect.anything(),
    'cluster-version': 'to_be_decided',
  });
  expect(fieldsAt('3.7.0')).toMatchObject({ 'cluster-id': 9n, 'cluster-version': '3.7.0' });
});
