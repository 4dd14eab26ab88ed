import { expect, it } from 'vitest';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import { parseJoinAddress } from '../../../../src/server/config/join.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { withReason } from '../../../support/error-reason.ts';

const built = (...argv: readonly string[]) =>
  buildServerConfig(
    readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }),
    () => '10.0.0.4',
  ).config;

it('--join accepts hosts, host:port pairs and URLs, and rejects malformed endpoints', () => {
  const hosts = 'm1,m2:1234,https://m3,http://10.0.0.1:99/,[::1],fe80::1,[::1]:7';
  const { join, initialClusterState } = built('--join', hosts);
  expect(join?.endpoints).toEqual(
    ['m1:2379', 'm2:1234', 'https://m3:2379', 'http://10.0.0.1:99', '[::1]:2379', '[fe80::1]:2379', '[::1]:7'], //
  );
  expect(initialClusterState).toBe('existing');
  expect(parseJoinAddress('https://m3')).toEqual({ host: 'm3', port: 2379 });
  expect(parseJoinAddress('a b')).toBeUndefined();
  for (const bad of ['a b', 'm1:x', 'ftp://m1', 'm1/path', 'm1,'])
    expect(() => built('--join', bad), bad).toThrow(withReason('invalidJoinEndpoint', '--join'));
});

it('--join advertises the listen URLs, replacing wildcards with the host’s address', () => {
  const listen = ['--listen-peer-urls', 'http://0.0.0.0:1,http://10.0.0.9:2', '--listen-client-urls', 'http://[::]:3'];
  const joining = built('--join', 'm1', '--name', 'm4', ...listen);
  expect(joining.initialAdvertisePeerUrls).toEqual(['http://10.0.0.4:1', 'http://10.0.0.9:2']);
  expect(joining.advertiseClientUrls).toEqual(['http://10.0.0.4:3']);
  expect(built('--join', 'm1', '--advertise-client-urls', 'http://m4:9', ...listen).advertiseClientUrls).toEqual([
    'http://m4:9',
  ]);
});

it('--join rejects conflicting flags, and --join-user requires --join', () => {
  expect(() => built('--join', 'm1', '--initial-cluster', 'a=http://m1:1')).toThrow(
    withReason('joinWithMemberList', '--initial-cluster'),
  );
  expect(() => built('--join', 'm1', '--force-new-cluster')).toThrow(
    withReason('joinWithForceNewCluster', '--force-new-cluster'),
  );
  expect(() => built('--join', 'm1', '--initial-cluster-state', 'new')).toThrow(
    withReason('joinWithNewClusterState', '--initial-cluster-state'),
  );
  expect(() => built('--join', 'm1', '--join-user', 'root:secret')).toThrow(
    withReason('joinUserWithPassword', '--join-user'),
  );
  expect(() => built('--join-user', 'root')).toThrow(withReason('joinCredentialsWithoutJoin'));
  expect(built('--join', 'm1', '--initial-cluster-state', 'existing').join?.user).toBe('');
});
