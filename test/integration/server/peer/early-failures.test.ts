// Tests what fails or succeeds before any I/O: invalid URLs and headers, and cached names. No callback may run before
// its function has returned.
import { writeFileSync } from 'node:fs';
import { validateHeaderValue } from 'node:http';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parsePeerUrlsHeader, peerIdentityHeaders } from '../../../../src/server/peer/compatibility.ts';
import { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { createPeerDnsLookup } from '../../../../src/server/peer/resolve.ts';
import { scratch } from '../../../support/scratch.ts';
import { nextTurn } from '../../../support/wait.mjs';

const get = { method: 'GET', path: '/version', timeoutMs: 60_000, bytesMax: 1000 } as const;
const unreadableTls = {
  dialOptions: () => {
    throw new Error('no certificates');
  },
  verifyServer: () => undefined,
};
const createClient = (url: string) =>
  new PeerClient({ urls: [url], dialMs: 1000, lookup: () => undefined, tls: unreadableTls });

/** Calls `start` with a callback. Resolves with the callback's first argument, and whether `start` had returned by then. */
function observe(start: (done: (error: Error) => void) => unknown) {
  return new Promise((resolve) => {
    let hasReturned = false;
    start((error) => resolve({ hasReturned, error: error?.message }));
    hasReturned = true;
  });
}

it.each([
  ['an invalid address', 'http://127.0.0.444:2380', {}, '127.0.0.444 is not a valid IP address'],
  ['an invalid port', 'http://127.0.0.1:238000', { isForwarded: true }, 'the port 238000 is not between'],
  ['an invalid header', 'http://127.0.0.1:1', { headers: { a: '–' } }, 'Invalid character'],
  ['unusable certificates', 'https://127.0.0.1:1', {}, 'no certificates'],
])('PeerClient.request reports %s only after it has returned', async (_what, url, options, error) => {
  const client = createClient(url);
  expect(await observe((done) => client.request({ ...get, ...options }, done))).toEqual({
    hasReturned: true,
    error: expect.stringContaining(error),
  });
});

it('PeerClient.request reports a closed client only after it has returned', async () => {
  const client = createClient('http://127.0.0.1:1');
  client.close();
  expect(await observe((done) => client.request({ ...get, isForwarded: true }, done))).toMatchObject({
    hasReturned: true,
  });
});

it('PeerClient.request does not report an invalid URL after the request was cancelled', async () => {
  const errors = [];
  createClient('')
    .request(get, (error) => errors.push(error))
    .cancel();
  await nextTurn();
  expect(errors).toEqual([]);
});

it("the peers' lookup answers from the hosts file and from its cache only after it has returned", async () => {
  const hosts = join(scratch().dir, 'hosts');
  writeFileSync(hosts, '127.0.0.9 one\n');
  const lookup = createPeerDnsLookup(() => 0, { hosts });
  for (const source of ['the file', 'the cache'])
    expect(await observe((done) => lookup('one', {}, done)), source).toEqual({ hasReturned: true });
});

it.each([
  [
    ['http://a:1', 'http://[fe80::5%25eth0]:1', 'http://bücher:1'],
    'http://a:1,http://[fe80::5%25eth0]:1,http://bücher:1',
  ],
  [['http://etcd–3:1', 'unix:///数据/s'], 'http://etcd%E2%80%933:1,unix:///%E6%95%B0%E6%8D%AE/s'],
  [['http://a:1\r'], 'http://a:1'],
])('X-PeerURLs carries %j', (urls, text) => {
  const own = { memberId: 1n, clusterId: 1n, serverVersion: '3.7.5', peerUrls: () => urls };
  const header = peerIdentityHeaders(own)['X-PeerURLs'];
  validateHeaderValue('X-PeerURLs', header);
  expect(header).toBe(text);
  expect(parsePeerUrlsHeader(header)).toEqual(urls.map((url) => url.trim()));
});
