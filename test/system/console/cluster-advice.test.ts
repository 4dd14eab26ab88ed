// Tests in a real browser that the Cluster and Leases views find what is there, and explain what they refuse.
import type { Page } from 'playwright-core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { rpc } from '../../../src/client/index.ts';
import { freePorts } from '../../support/member.ts';
import { browserPath } from './browser.ts';
import { useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined)('the console', () => {
  const at = useConsole('tsetcd');
  async function open(view: string, prepare?: (page: Page) => Promise<unknown>): Promise<Page> {
    await at.client.put('first', '');
    const { page } = await at.open();
    onTestFinished(() => page.context().close());
    await prepare?.(page);
    await page.getByRole('link', { name: view }).click();
    return page;
  }

  it('finds a lease by any of its keys, and shows a negative ID without a sign', async () => {
    for (const ID of [-7n, 7n]) await at.client.call(rpc.Lease.leaseGrant, { ID, TTL: 600 });
    for (let i = 10; i < 40; i++) await at.client.put(`node/Host-${i}`, '', { lease: -7n });
    const page = await open('Leases & locks');
    await page.getByRole('searchbox').last().fill('host-39');
    const rows = page.getByRole('table', { name: 'Leases' }).locator('tbody tr');
    await rows.getByText('node/Host-39').waitFor();
    expect(await rows.allInnerTexts()).toEqual([expect.stringMatching(/^fffffffffffffff9.*and 29 more/s)]);
  });

  it('counts slow disks in the header', async () => {
    let syncs = 0;
    const page = await open('Cluster', (one) =>
      one.route('**/api/figures', async (route) => {
        const json = await (await route.fetch()).json();
        syncs += 100;
        Object.assign(json.members[0].values, { syncs, syncSeconds: syncs / 20 });
        await route.fulfill({ json });
      }),
    );
    await page.locator('[data-kind="slow-disk"]').waitFor();
    await page.getByRole('banner').getByRole('button', { name: '1 warning' }).waitFor();
    await page.unrouteAll({ behavior: 'ignoreErrors' });
  });

  it('says that a revision is already compacted', async () => {
    await at.client.put('first', '');
    await at.client.call(rpc.KV.compact, { revision: 2 });
    const page = await open('Cluster');
    await page.getByRole('button', { name: 'Compact' }).click();
    await page.getByRole('dialog').getByLabel('Revision').fill('2');
    await page.getByRole('dialog').getByRole('button', { name: 'Compact' }).click();
    await page.getByText('up to revision 2 is already compacted. Choose a later revision').waitFor();
  });

  it('does not promote a learner that has never started', async () => {
    const peerURLs = [`http://127.0.0.1:${(await freePorts(1))[0]}`];
    const { member } = await at.client.call(rpc.Cluster.memberAdd, { peerURLs, isLearner: true });
    const page = await open('Cluster');
    await page.getByRole('button', { name: `Actions: ${member!.ID.toString(16)}` }).click();
    await page.getByRole('menuitem', { name: 'Promote' }).click();
    await page.getByRole('dialog').getByText('this learner has never started').waitFor();
    expect(await page.getByRole('dialog').getByRole('button', { name: 'Promote' }).isEnabled()).toBe(false);
  });
});
