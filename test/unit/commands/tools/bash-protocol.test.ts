import { expect, it } from 'vitest';
import { formatReply, requestBytesMax, RequestParser } from '../../../../src/commands/tools/bash-protocol.ts';

const encode = (...words: string[]): Buffer => Buffer.from(words.map((word) => `${word}\0`).join(''));

it('parses a request that is split at any byte', () => {
  const bytes = encode('4', '3', '/dir', '02', 'ETCDCTL_USER=a=b\n', 'put', 'é', '');
  const parser = new RequestParser();
  for (let at = 1; at < bytes.length; at++) {
    expect(parser.push(bytes.subarray(0, at))).toBeUndefined();
    expect(parser.push(bytes.subarray(at))).toEqual({
      directory: '/dir',
      terminals: '02',
      variables: { ETCDCTL_USER: 'a=b\n' },
      argv: ['put', 'é', ''],
    });
  }
});

it('skips a request that is too large, and parses the next one', () => {
  const parser = new RequestParser();
  expect(parser.push(encode('3', '3', '/', '', 'x'.repeat(requestBytesMax)))).toBeUndefined();
  expect(parser.push(encode('a', 'b'))).toBe('too large');
  expect(parser.push(encode('0', '0', '/', ''))).toMatchObject({ argv: [] });
});

it('escapes output for printf, and keeps the order of the streams', () => {
  const output = [
    [1, 'a\0'],
    [1, '\\\n'],
    [2, 'é'],
  ].map(([fd, text]) => ({ fd, bytes: Buffer.from(text) }));
  expect(formatReply(output, 3)).toBe('110\na\\x00\\x5c\n28\n\\xc3\\xa9s3\n');
});
