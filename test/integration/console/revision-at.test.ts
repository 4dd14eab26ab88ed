// Tests that the console finds the revision at a time with the checks of `rollback --to`.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import { handleRevisionAt } from '../../../src/console/methods/changes.ts';

async function askMember(answer: object) {
  const body = JSON.stringify({ since: '2020-01-01T00:00:00Z', now: new Date(), ...answer });
  const server = createServer((_request, response) => response.setHeader('connection', 'close').end(body));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const access = { network: {}, client: { endpoints: [`127.0.0.1:${server.address().port}`] } };
  return handleRevisionAt({ access, params: { second: 1_000_000_000 } });
}

it('returns the revision of a member whose clock is right', async () => {
  expect(await askMember({ revision: 7 })).toEqual({ revision: 7 });
});

it('refuses the revision of a member whose clock is ahead', async () => {
  const now = new Date(Date.now() + 600_000).toISOString();
  await expect(askMember({ revision: 7, now })).rejects.toThrow('ahead of this machine');
});

it('says since when the members have recorded times', async () => {
  await expect(askMember({ revision: 0 })).rejects.toThrow('only since 2020-01-01T00:00:00Z');
});
