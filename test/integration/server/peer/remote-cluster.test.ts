// Tests how a joining member queries an existing cluster. The first member with a usable response wins.
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { peerStartingEmptyMessage, peerStartingMessage } from '../../../../src/server/membership/remote-cluster.ts';
import { RemoteClusterClient } from '../../../../src/server/peer/remote-cluster.ts';

type Answers = Readonly<Record<string, string>>;

const timeoutMs = 60_000;
/** Two fake members, which serve the paths in `first` and `second`, and return 500 for all others. */
let servers: Server[];
let urls: string[];
let [first, second]: Answers[] = [];
let clusterId: string | undefined;
let asked: string[];
const remote = new RemoteClusterClient({ clock: new RealClock(), log: silentLog, dialMs: 60_000 });

beforeAll(async () => {
  servers = [0, 1].map((i) =>
    createServer((request, response) => {
      const path = request.url ?? '';
      asked.push(`${i} ${path}`);
      const text = (i === 0 ? first : second)?.[path];
      if (clusterId !== undefined) response.setHeader('X-Etcd-Cluster-Id', clusterId);
      response
        .writeHead(text === undefined ? 500 : text.startsWith('the member is starting') ? 503 : 200)
        .end(text ?? 'true');
    }),
  );
  for (const server of servers) await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  urls = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});
beforeEach(() => {
  [first, second, clusterId, asked] = [{}, {}, '9c', []];
});
afterAll(() => {
  for (const server of servers) {
    server.closeAllConnections();
    server.close();
  }
});

describe('RemoteClusterClient.members', () => {
  const one = { id: 5n, name: 'b', peerUrls: ['http://b:1'], clientUrls: [], isLearner: false };
  const list = '[{"id":5,"name":"b","peerURLs":["http://b:1"],"clientURLs":[]}]';

  it.each<[string, Answers]>([
    ['does not answer', {}],
    ['returns an empty list', { '/members': '[]' }],
    ['returns invalid JSON', { '/members': '<html>' }],
  ])('tries the next URL when the first member %s', async (_, answers) => {
    [first, second] = [answers, { '/members': list }];
    expect(await remote.members(urls, timeoutMs)).toEqual({ clusterId: 0x9cn, members: [one] });
    expect(asked).toEqual(['0 /members', '1 /members']);
  });

  it('stops at the first URL that returns a member list', async () => {
    first = { '/members': list };
    expect((await remote.members(urls, timeoutMs))?.members).toHaveLength(1);
    expect(asked).toEqual(['0 /members']);
  });

  it('returns undefined without a cluster ID in the response, or without URLs', async () => {
    [first, second, clusterId] = [{ '/members': list }, { '/members': list }, undefined];
    expect(await remote.members(urls, timeoutMs)).toBeUndefined();
    expect(await remote.members([], timeoutMs)).toBeUndefined();
  });
});

it('findRunningUrl returns the URL whose member ID and cluster ID both match', async () => {
  const member = { memberId: 0x8e9e05c52164694dn, clusterId: 0x9cn };
  [first, second] = [{ '/members/own-id': '5\n' }, { '/members/own-id': '8e9e05c52164694d\n' }];
  expect(await remote.findRunningUrl(member, urls, timeoutMs)).toBe(urls[1]);
  expect(await remote.findRunningUrl(member, urls.slice(0, 1), timeoutMs)).toBeUndefined();
  expect(await remote.findRunningUrl({ ...member, clusterId: 7n }, urls, timeoutMs)).toBeUndefined();
});

it('isStartingAt is true only for a member that is starting with data', async () => {
  [first, second] = [{ '/members/own-id': '5\n' }, { '/members/own-id': peerStartingMessage }];
  expect([await remote.isStartingAt(urls, timeoutMs), await remote.isStartingAt(urls.slice(0, 1), timeoutMs)]).toEqual([
    true,
    false,
  ]);
  // A member that is starting without data is ignored, since nothing depends on it and it may be in a restart loop.
  for (const answers of [{}, { '/members/own-id': peerStartingEmptyMessage }]) {
    second = answers;
    expect(await remote.isStartingAt(urls, timeoutMs)).toBe(false);
  }
});

it('RemoteClusterClient.version returns the first valid response', async () => {
  [first, second] = [{ '/version': '{}' }, { '/version': '{"etcdserver":"3.7.1","etcdcluster":"3.7.0"}' }];
  expect(await remote.version(urls, timeoutMs)).toEqual({ server: '3.7.1', cluster: '3.7.0' });
  expect(await remote.version(urls.slice(0, 1), timeoutMs)).toBeUndefined();
});

it('hasBegun is false only when the peer reports its cluster version as not_decided', async () => {
  const at = (cluster: string): Answers => ({ '/version': `{"etcdserver":"3.7.1","etcdcluster":"${cluster}"}` });
  [first, second] = [at('3.7.0'), at('not_decided')];
  expect(await Promise.all(urls.map((url) => remote.hasBegun(url, timeoutMs)))).toEqual([true, false]);
  [second] = [{}];
  expect(await remote.hasBegun(urls[1] ?? '', timeoutMs)).toBe(true);
});

it.each([
  ['true\n', true],
  ['false', false],
  [undefined, false],
])('downgradeEnabled follows the first peer that responds (response %j)', async (text, enabled) => {
  second = text === undefined ? {} : { '/downgrade/enabled': text };
  expect(await remote.downgradeEnabled(urls, timeoutMs)).toBe(enabled);
});
