// Tests setting, changing and removing the TTL of a key in a real browser.
import type { Locator, Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import { accessibilityViolations, browserPath } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

async function openDialog(page: Page): Promise<Locator> {
  await page.locator('.key').getByRole('button', { name: 'More' }).click();
  await page.getByRole('menuitem', { name: 'Change TTL' }).click();
  return page.getByRole('dialog');
}

describe.skipIf(browserPath === undefined).each(kinds)("the console's Change TTL against %s", (kind) => {
  const fixture = useConsole(kind);
  const fetchTtl = async (key: string): Promise<number> => {
    const { lease } = (await fixture.client.getOne(key))!;
    return lease === 0n ? 0 : (await fixture.client.leaseTimeToLive(lease)).grantedTTL;
  };

  it('changes, removes and sets a TTL, and keeps the value and the other keys of the lease', async () => {
    const { client } = fixture;
    const lease = (await client.grantLease(600)).ID;
    const value = Buffer.from([0xff, 0, 1]);
    for (const key of ['session', 'neighbour']) await client.put(key, value, { lease });
    const opened = await fixture.open('session');
    for (const ttl of [7200, 0, 3600]) {
      await opened.page
        .getByText(`revision ${(await client.getOne('session'))!.modRevision}`, { exact: true })
        .waitFor();
      const dialog = await openDialog(opened.page);
      await (ttl === 0 ? dialog.getByLabel('Keep').selectOption('ever') : dialog.getByLabel('Seconds').fill(`${ttl}`));
      await dialog.getByRole('button', { name: 'Save' }).click();
      await dialog.waitFor({ state: 'detached' });
      expect(await fetchTtl('session')).toBe(ttl);
    }
    expect(Buffer.from((await client.getOne('session'))!.value)).toEqual(value);
    expect(await client.getOne('neighbour')).toMatchObject({ lease, version: 1 });
    await fixture.expectNoProblems(opened);
  });

  it('accepts a duration and Enter without a click, and the history names the new lease', async () => {
    await fixture.client.put('typed', 'v');
    const opened = await fixture.open('typed');
    const dialog = await openDialog(opened.page);
    await dialog.locator('input:focus').waitFor();
    await opened.page.keyboard.type('1h');
    await opened.page.keyboard.press('Enter');
    await dialog.waitFor({ state: 'detached' });
    expect(await fetchTtl('typed')).toBe(3600);
    await opened.page.getByText('History', { exact: true }).click();
    await opened.page.getByText('lease changed').waitFor();
    await fixture.expectNoProblems(opened);
  });

  it('shows a concurrent change first, and neither writes nor leaves a lease until it is confirmed', async () => {
    const { client } = fixture;
    await client.put('config', 'mine');
    const opened = await fixture.open('config');
    const dialog = await openDialog(opened.page);
    await dialog.getByLabel('Seconds').fill('600');
    await client.put('config', 'theirs');
    const leaseCount = (await client.leases()).length;
    await dialog.getByRole('button', { name: 'Save' }).click();
    await dialog.getByRole('group', { name: 'Difference' }).getByText('theirs').waitFor();
    expect(await fetchTtl('config')).toBe(0);
    expect(await client.leases()).toHaveLength(leaseCount);
    expect(await accessibilityViolations(opened.page)).toEqual([]);
    await dialog.getByRole('button', { name: 'Save anyway' }).click();
    await dialog.waitFor({ state: 'detached' });
    expect({ ttl: await fetchTtl('config'), value: await client.getText('config') }).toEqual({
      ttl: 600,
      value: 'theirs',
    });
    await fixture.expectNoProblems(opened);
  });

  it('does not recreate a key that was deleted meanwhile', async () => {
    await fixture.client.put('brief', 'v');
    const opened = await fixture.open('brief');
    const dialog = await openDialog(opened.page);
    await dialog.getByLabel('Seconds').fill('600');
    await fixture.client.delete('brief');
    await dialog.getByRole('button', { name: 'Save' }).click();
    await dialog.getByText('no longer exists').waitFor();
    expect(await fixture.client.getOne('brief')).toBeUndefined();
    await fixture.expectNoProblems(opened);
  });
});
