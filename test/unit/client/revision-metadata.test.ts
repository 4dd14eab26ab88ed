import { expect, it } from 'vitest';
import { fetchRevisionTimesAndUsers } from '../../../src/client/revision-metadata.ts';

it("fetchRevisionTimesAndUsers returns a revision's user even if its time is unknown", async () => {
  const written = [
    { revision: 2, time: 1_700_000_000, user: '' },
    { revision: 3, time: 0, user: 'ann' },
    { revision: 4, time: 0, user: '' },
  ];
  const client = { call: () => Promise.resolve({ written }) } as unknown as Parameters<
    typeof fetchRevisionTimesAndUsers
  >[0];
  expect([...(await fetchRevisionTimesAndUsers(client, new Uint8Array([1]), [2, 3, 4], { timeoutMs: 1000 }))]).toEqual([
    [2, { time: new Date(1_700_000_000_000), user: '' }],
    [3, { time: undefined, user: 'ann' }],
  ]);
});
