import { expect, it } from 'vitest';
import { checkPeerUrls } from '../../../../src/commands/cluster/peer-urls.ts';
import { CommandError, ExitCode } from '../../../../src/commands/process/exit.ts';

it('checkPeerUrls trims and sorts the URLs', () => {
  expect(checkPeerUrls(['unix://x/y', ' https://b:2 ', 'http://user:pw@[::1]:80', 'http://a:1', 'http://a:'])).toEqual([
    'http://a:',
    'http://a:1',
    'http://user:pw@[::1]:80',
    'https://b:2',
    'unix://x/y',
  ]);
  expect(checkPeerUrls([])).toEqual([]);
});

it.each([
  ['http://a:1\x7f', 'parse "http://a:1\\x7f": net/url: invalid control character in URL'],
  ['http://a\n:1', 'parse "http://a\\n:1": net/url: invalid control character in URL'],
  ['://a:1', 'parse "://a:1": missing protocol scheme'],
  ['127.0.0.1:2380', 'parse "127.0.0.1:2380": first path segment in URL cannot contain colon'],
  ['http://[::1', 'parse "http://[::1": missing \']\' in host'],
  ['http://[::1]x', 'parse "http://[::1]x": invalid port "x" after host'],
  ['http://a:x', 'parse "http://a:x": invalid port ":x" after host'],
  ['http://a:1:x', 'parse "http://a:1:x": invalid port ":1:x" after host'],
  ['http://a%zz:1', 'parse "http://a%zz:1": invalid URL escape "%zz"'],
  ['http://a b:1', 'parse "http://a b:1": invalid character " " in host name'],
  ['localhost:2380', 'URL scheme must be http, https, unix, or unixs: localhost:2380'],
  ['a', 'URL scheme must be http, https, unix, or unixs: a'],
  ['ftp://a:1', 'URL scheme must be http, https, unix, or unixs: ftp://a:1'],
  ['http://a', 'URL address does not have the form "host:port": http://a'],
  ['https://a:1/b', 'URL must not contain a path: https://a:1/b'],
  ['http://a:1/', 'URL must not contain a path: http://a:1/'],
])('checkPeerUrls rejects %j', (url, why) => {
  expect(() => checkPeerUrls(['http://b:1', url])).toThrow(new CommandError(ExitCode.Error, why));
});
