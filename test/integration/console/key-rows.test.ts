// Tests the console's table of the keys under a prefix.
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { openConsole, type ConsoleTestClient } from './console-client.ts';

let consoleClient: ConsoleTestClient;
beforeAll(async () => {
  consoleClient = await openConsole();
});
afterEach(() => consoleClient.member.client.delete('', { prefix: true }));
afterAll(() => consoleClient.close());

it('`rows` stops at its limit, and counts keys in overlapping ranges once', async () => {
  for (const key of ['a/1', 'a/2', 'a/3', 'b', 'c/1', 'c/2']) await consoleClient.member.client.put(key, '');
  const ranges = [{ start: 'c/' }, { start: 'a/', end: 'a0' }, { start: 'a/2', single: true }];
  expect(await consoleClient.params('rows', { ranges, limit: 2 })).toMatchObject({
    rows: [{ key: 'a/1' }, { key: 'a/2' }],
    total: 5,
    next: 'a/2\0',
  });
  const { rows, next } = await consoleClient.params('rows', { ranges, limit: 5 });
  expect([rows.map(({ key }) => key), next]).toEqual([['a/1', 'a/2', 'a/3', 'c/1', 'c/2'], undefined]);
});

it('`rows` ends a page early after large values, and cuts previews at character boundaries', async () => {
  const { client } = consoleClient.member;
  await client.put('binary', Buffer.from([0xff, 0]));
  for (let i = 0; i < 10; i++) await client.put(`large/${i}`, '€'.repeat(400_000));
  const { rows, total } = await consoleClient.params('rows', { ranges: [{ start: '' }], limit: 100 });
  expect([rows.length, total]).toEqual([8, 11]);
  expect(rows.slice(0, 2)).toMatchObject([
    { kind: 'binary', size: 2, preview: '' },
    { kind: 'text', size: 1_200_000, preview: `${'€'.repeat(53)}…` },
  ]);
});

it.each([
  ['rows', { ranges: [{ start: '' }] }],
  ['details', { rows: [null] }],
  ['leases', { limit: -1 }],
])('`%s` responds with 400 to %j', async (method, request) => {
  expect((await consoleClient.post(method, request)).status).toBe(400);
});

it('search marks an excerpt as secret even if the field name is outside the excerpt', async () => {
  await consoleClient.member.client.put('db', `{"password":"${'x'.repeat(60)}needle"}`);
  const query = { ranges: [{ start: '' }], text: 'needle', kind: 'contains', values: true, ignoreCase: false } as const;
  const [first] = await consoleClient.lines('search', query);
  expect(first?.found).toMatchObject([{ excerpt: `${'x'.repeat(40)}needle"}`, secret: true }]);
});
