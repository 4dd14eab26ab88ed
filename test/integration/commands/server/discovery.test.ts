// Tests discovery by token: which members form the cluster, in which order, and what happens to late ones.
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { discoverCluster, DiscoveryError } from '../../../../src/ops/join/discovery.ts';
import { discoveryClientOptions } from '../../../../src/commands/server/discovery-client.ts';
import type { ServerConfig, TokenDiscoveryConfig } from '../../../../src/server/config/config.ts';
import { formatIdAsHex, computeMemberId } from '../../../../src/server/membership/ids.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { processClock } from '../../../../src/host/process-clock.ts';

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
});

const registry = '/_etcd/registry/tok';
const own = ['http://127.0.0.1:4', 'http://127.0.0.1:3'];
const ownKey = `${registry}/members/${formatIdAsHex(computeMemberId({ peerUrls: own, clusterToken: '/tok/' }))}`;

function config(more: Partial<ServerConfig> = {}): ServerConfig {
  const discovery = {
    kind: 'token',
    token: '/tok/',
    endpoints: cli.member.endpoints,
    dialTimeoutMs: 5000,
    requestTimeoutMs: 5000,
    keepaliveMs: 0,
    keepaliveTimeoutMs: 6000,
    insecureTransport: true,
    insecureSkipVerify: false,
    ...{ certFile: '', keyFile: '', caFile: '', user: '', password: '' },
  } as unknown as TokenDiscoveryConfig;
  return {
    name: 'me',
    initialAdvertisePeerUrls: own,
    initialClusterState: 'new',
    discovery,
    ...more,
  } as unknown as ServerConfig;
}
const found = async (more?: Partial<ServerConfig>): Promise<unknown> => {
  const { initialCluster, initialClusterToken } = await discoverCluster(
    config(more),
    silentLog,
    discoveryClientOptions,
    processClock,
  );
  expect(initialClusterToken).toBe('/tok/');
  return [...initialCluster];
};
const me = ['me', ['http://127.0.0.1:3', 'http://127.0.0.1:4']];

it('discovery forms the cluster from the first members to register, up to its size', async () => {
  await cli.put({
    [`${registry}/_config/size`]: '3',
    [`${registry}/members/z`]: 'one=http://127.0.0.1:1',
    [`${registry}/members/nonsense`]: 'no member',
    [`${registry}/members/a`]: 'two=http://127.0.0.1:2',
  });
  const cluster = [['one', ['http://127.0.0.1:1']], ['two', ['http://127.0.0.1:2']], me];
  expect(await found()).toEqual(cluster);
  expect(await cli.pairs(ownKey)).toEqual({ [ownKey]: 'me=http://127.0.0.1:3,me=http://127.0.0.1:4' });
  // A late registration does not change the result, even for a member that restarts.
  await cli.put({ [`${registry}/members/b`]: 'late=http://127.0.0.1:9' });
  expect(await found()).toEqual(cluster);
});

it('discovery waits until enough members have registered', async () => {
  await cli.put({ [`${registry}/_config/size`]: '2' });
  let over = false;
  const cluster = found().finally(() => (over = true));
  await expect.poll(() => cli.pairs(ownKey)).not.toEqual({});
  expect(over).toBe(false);
  await cli.put({ [`${registry}/members/a`]: 'two=http://127.0.0.1:2' });
  expect(await cluster).toEqual([me, ['two', ['http://127.0.0.1:2']]]);
});

it.each([
  ['is full', { '_config/size': '1', 'members/a': 'one=http://127.0.0.1:1' }, 'discovery: cluster is full'],
  ['has no size', {}, 'discovery: size key not found'],
  ['has size 0', { '_config/size': '0' }, 'discovery: size key is bad'],
  ['has a negative size', { '_config/size': '-1' }, 'discovery: size key is bad'],
  ['names a member without a URL', { '_config/size': '2', 'members/a': 'one=nowhere' }, 'discovery: invalid peer URL'],
])('discovery fails with a DiscoveryError when the registry %s', async (_what, pairs, why) => {
  await cli.put(Object.fromEntries(Object.entries(pairs).map(([key, value]) => [`${registry}/${key}`, value])));
  const failure = await found().catch((error: unknown) => error);
  expect(failure).toBeInstanceOf(DiscoveryError);
  expect(failure).toMatchObject({
    message: `failed to join discovery cluster (${why})`,
    discovery: { token: '/tok/' },
  });
});

it('discovery is skipped for a member that joins an existing cluster', async () => {
  expect(await found({ initialClusterState: 'existing' })).toEqual([['me', own]]);
  expect(await cli.pairs('')).toEqual({});
  const plain = config({ discovery: undefined });
  expect(await discoverCluster(plain, silentLog, discoveryClientOptions, processClock)).toBe(plain);
});
