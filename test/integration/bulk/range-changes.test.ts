// Tests that a history which is read in fragments has each change once.
import { afterEach, expect, it, vi } from 'vitest';
import { utf8Bytes, utf8Text } from '../../../src/base/bytes.ts';
import { forEachRetainedChange } from '../../../src/bulk/history/range-changes.ts';
import { connect } from '../../../src/client/index.ts';
import { CliFixture } from '../../support/command-line.ts';
import { atTestEnd } from '../../support/teardown.ts';

afterEach(() => void vi.restoreAllMocks());

it('a history continues in the middle of a revision after its stream breaks, unless that is compacted', async () => {
  const cli = await CliFixture.open();
  const client = connect({ endpoints: cli.member.endpoints });
  atTestEnd(() => client.close());
  const names = Array.from({ length: 80 }, (_, i) => `a${100 + i}`);
  const last = await cli.put(Object.fromEntries(names.map((name) => [name.padEnd(200_000), ''])));
  await client.delete('a', { prefix: true });
  const opened = vi.spyOn(client.connection, 'stream');
  const read = async (meanwhile?: () => Promise<unknown>): Promise<string[]> => {
    const seen: string[] = [];
    const span = { from: last + 1, to: last + 1, timeoutMs: 30_000 };
    await forEachRetainedChange(client, { key: utf8Bytes('a'), rangeEnd: utf8Bytes('b') }, span, async ({ kv }) => {
      if (seen.push(utf8Text(kv.key).trim()) > 1) return;
      (await opened.mock.results.at(-1)!.value).stream.cancel();
      await meanwhile?.();
    });
    return seen;
  };
  expect(await read()).toEqual(names);
  expect(opened).toHaveBeenCalledTimes(2);
  await expect(read(async () => cli.ok(['compaction', String(await cli.put({ z: '' }))]))).rejects.toThrow('compacted');
});
