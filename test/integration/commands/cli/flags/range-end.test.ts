import { beforeAll, expect, it } from 'vitest';
import { CliFixture } from '../../../../support/command-line.ts';
import { exitsWith } from '../../../../support/error-reason.ts';

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ b: '1' });
});

it.each(['del a', 'get a', 'watch a', 'role grant-permission r read a', 'role revoke-permission r a'])(
  '`%s` refuses a flag with a typographic dash as the end of its range',
  async (line) => {
    for (const dash of ['\u2013', '\u2014', '\u2013-'])
      expect(await cli.failure([...line.split(' '), `${dash}prefix`])).toEqual(
        exitsWith(128, 'typographicDash', 'write --prefix'),
      );
    expect(await cli.pairs('')).toEqual({ b: '1' });
  },
);

it('such a key ends a range after --, and under the name etcdctl', async () => {
  expect(await cli.ok(['get', '--', 'a', '\u2013prefix'])).toBe('b\n1\n');
  expect(await cli.ok(['get', 'a', '\u2013prefix'], { program: 'etcdctl' })).toBe('b\n1\n');
});
