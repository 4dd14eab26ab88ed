// What a cluster says to somebody who is not part of it yet: the first of its members that has an answer counts.
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { peerStartingEmptyMessage, peerStartingMessage } from '../../../../src/server/membership/remote-cluster.ts';
import { RemoteClusterClient } from '../../../../src/server/peer/remote-cluster.ts';

type Answers = Readonly<Record<string, string>>;

const timeoutMs = 60_000;
/** Two members; the first has no answer to what is not in `first`. */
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

describe('members', () => {
  const one = { id: 5n, name: 'b', peerUrls: ['http://b:1'], clientUrls: [], isLearner: false };
  const list = '[{"id":5,"name":"b","peerURLs":["http://b:1"],"clientURLs":[]}]';

  it.each<[string, Answers]>([
    ['does not answer', {}],
    ['knows nobody itself', { '/members': '[]' }],
    ['answers with something else', { '/members': '<html>' }],
  ])('are those of the next member when one %s', async (_, answers) => {
    [first, second] = [answers, { '/members': list }];
    expect(await remote.members(urls, timeoutMs)).toEqual({ clusterId: 0x9cn, members: [one] });
    expect(asked).toEqual(['0 /members', '1 /members']);
  });

  it('are asked for once where the first has them', async () => {
    first = { '/members': list };
    expect((await remote.members(urls, timeoutMs))?.members).toHaveLength(1);
    expect(asked).toEqual(['0 /members']);
  });

  it('of no cluster, or of nobody, are none', async () => {
    [first, second, clusterId] = [{ '/members': list }, { '/members': list }, undefined];
    expect(await remote.members(urls, timeoutMs)).toBeUndefined();
    expect(await remote.members([], timeoutMs)).toBeUndefined();
  });
});

it('a member is found wherever it is among the URLs, by its id and that of its cluster', async () => {
  const member = { memberId: 0x8e9e05c52164694dn, clusterId: 0x9cn };
  [first, second] = [{ '/members/own-id': '5\n' }, { '/members/own-id': '8e9e05c52164694d\n' }];
  expect(await remote.findRunningUrl(member, urls, timeoutMs)).toBe(urls[1]);
  expect(await remote.findRunningUrl(member, urls.slice(0, 1), timeoutMs)).toBeUndefined();
  expect(await remote.findRunningUrl({ ...member, clusterId: 7n }, urls, timeoutMs)).toBeUndefined();
});

it('a member that is starting is told from one that runs, and from none', async () => {
  [first, second] = [{ '/members/own-id': '5\n' }, { '/members/own-id': peerStartingMessage }];
  expect([await remote.isStartingAt(urls, timeoutMs), await remote.isStartingAt(urls.slice(0, 1), timeoutMs)]).toEqual([
    true,
    false,
  ]);
  // Nothing depends on a member without data, which may start again and again.
  for (const answers of [{}, { '/members/own-id': peerStartingEmptyMessage }]) {
    second = answers;
    expect(await remote.isStartingAt(urls, timeoutMs)).toBe(false);
  }
});

it('versions are those of the first that tells them', async () => {
  [first, second] = [{ '/version': '{}' }, { '/version': '{"etcdserver":"3.7.1","etcdcluster":"3.7.0"}' }];
  expect(await remote.version(urls, timeoutMs)).toEqual({ server: '3.7.1', cluster: '3.7.0' });
  expect(await remote.version(urls.slice(0, 1), timeoutMs)).toBeUndefined();
});

it('a cluster has begun when it has a version: its first leader sets that, and backups contain it', async () => {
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
])('a downgrade is under way when the first that answers says so: %j', async (text, enabled) => {
  second = text === undefined ? {} : { '/downgrade/enabled': text };
  expect(await remote.downgradeEnabled(urls, timeoutMs)).toBe(enabled);
});
