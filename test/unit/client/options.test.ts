// Tests that endpoint strings are parsed as etcd's client parses them.
import { expect, it } from 'vitest';
import { parseEndpoint } from '../../../src/client/options.ts';

it.each([
  ['a:1', false, 'a:1 plain'],
  ['a:1', true, 'a:1 secure'],
  ['http://a:1', true, 'a:1 plain'],
  ['HTTP://a:1/', false, 'a:1 plain'],
  ['https://a:1/some/path', false, 'a:1 secure'],
  ['http://user:word@a:1', false, 'a:1 plain'],
  ['http://a:1?x=/y@z', false, 'a:1 plain'],
  ['http://[::1]:1/x', false, '[::1]:1 plain'],
  ['unix:///tmp/a@b?c', false, '/tmp/a@b?c plain unix'],
  ['unixs:a/b', false, 'a/b secure unix'],
])('parseEndpoint reads %s (TLS: %s) as %s', (text, tls, meant) => {
  const { address, secure, unix } = parseEndpoint(text, tls);
  expect(`${address} ${secure ? 'secure' : 'plain'}${unix ? ' unix' : ''}`).toBe(meant);
});

it.each(['', ' ', 'http://', 'https:///path'])('parseEndpoint rejects %j', (text) => {
  expect(() => parseEndpoint(text, false)).toThrow(TypeError);
});
