// Runs the client recovery tests of `test/support/recovery` against in-memory members.
import { expect, it, vi } from 'vitest';
import * as library from '../../../src/client/index.ts';
import { startMember } from '../../../src/server/embed.ts';
import { startMemoryTarget } from '../../support/recovery/memory-target.ts';
import { rows } from '../../support/recovery/rows.ts';
import { columns, runColumn } from '../../support/recovery/table.ts';
import { writeRows } from '../../support/recovery/write-rows.ts';
import { runWriteColumn, writeColumns } from '../../support/recovery/write-table.ts';

// Each test runs dozens of clients on this event loop.
vi.setConfig({ maxConcurrency: 2 });

/** Functions and classes that leave nothing running once they have returned. */
const shortLived = 'Client Message Txn clusterHealth listService prefixEnd stm utf8Text';
const shortLivedMethods = `constructor endpoints sync get list listText listJson getOne getBytes getJson getText put putJson
  update updateJson delete txn compact requestWatchProgress grantLease revokeLease leaseTimeToLive leases keepLeaseOnce
  members status alarms close`;

it('every long-lived client export has a row in the recovery table', () => {
  const exported = Object.entries(library).flatMap(([name, value]) =>
    typeof value === 'function' && !name.endsWith('Error') ? [name] : [],
  );
  const methods = Object.getOwnPropertyNames(library.Client.prototype).filter(
    (name) => !shortLivedMethods.split(/\s+/).includes(name),
  );
  const known = [...shortLived.split(' '), ...Object.keys(rows).map((label) => label.split(' ')[0])];
  expect([...exported, ...methods.map((name) => `Client.${name}`)].filter((name) => !known.includes(name))).toEqual([]);
});

it('every recipe that writes has a row for late and lost responses', () => {
  const readersAndWrappers =
    /^(Client\.|connect|with(Namespace|Ordering|Leasing)|Syncer|(discover|watch)Service|registerGrpc|observe)/;
  const recipes = Object.keys(rows).flatMap((label) => (readersAndWrappers.test(label) ? [] : label.split(' ', 1)));
  expect(Object.keys(writeRows).flatMap((label) => label.split(' '))).toEqual(expect.arrayContaining(recipes));
});

it.concurrent.each(Object.entries(writeColumns))('every recipe writes once when %s', async (_, fault) => {
  const member = await startMember({ listen: true });
  expect(await runWriteColumn(fault, member.endpoints[0]).finally(() => member.close())).toEqual([]);
});

// Single-member tests mostly wait, so they run concurrently. The others run alone, since a busy event loop causes
// elections.
const bySize = Object.entries(columns).sort(([, a], [, b]) => (a.members ?? 1) - (b.members ?? 1));
for (const [column, { members = 1 }] of bySize)
  it(
    `every long-lived client object recovers from ${column}, or fails as documented`,
    { timeout: 120_000, concurrent: members === 1 },
    async () => {
      expect(await runColumn(column, startMemoryTarget)).toEqual([]);
    },
  );
