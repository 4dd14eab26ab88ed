// Tests how listen URLs map to bind addresses. Nothing is bound, since a wildcard address would be open to the network.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseListenAddress } from '../../../../src/server/http/addresses.ts';
import { scratch } from '../../../support/member.ts';

it.each([
  // With an empty host, Node listens on IPv4 and IPv6, as Go does for either wildcard address.
  ['http://0.0.0.0:2379', { host: '', port: 2379 }],
  ['https://[::]:2379', { host: '', port: 2379 }],
  ['http://localhost:2379', { host: '127.0.0.1', port: 2379 }],
  ['http://[::1]:2379', { host: '::1', port: 2379 }],
  ['http://10.0.0.1:0', { host: '10.0.0.1', port: 0 }],
  ['unix:///tmp/a.sock', { path: '/tmp/a.sock' }],
])('parseListenAddress returns the bind address for %s', (url, address) => {
  expect(parseListenAddress(url)).toEqual(address);
});

it.each([
  ['::1 localhost ip6-localhost', '::1'],
  ['::1 localhost\n127.0.0.1 localhost m1', '127.0.0.1'],
  ['10.0.0.1 m1', '127.0.0.1'],
])('parseListenAddress resolves localhost with the hosts file %j', (lines, host) => {
  const temp = scratch();
  const file = join(temp.dir, 'hosts');
  writeFileSync(file, `${lines}\n`);
  expect(parseListenAddress('http://localhost:2379', file)).toEqual({ host, port: 2379 });
  temp.remove();
});
