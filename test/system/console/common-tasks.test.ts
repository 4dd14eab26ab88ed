// Tests that each of the ten most common console tasks takes at most five clicks, apart from typing.
import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { rpc } from '../../../src/client/index.ts';
import { browserPath, row, type MonitoredPage } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

const clicksMax = 5;

describe.skipIf(browserPath === undefined).each(kinds)('the console against %s, in at most five clicks', (kind) => {
  const at = useConsole(kind);
  let opened: MonitoredPage;
  let page: Page;

  const limits = (burst: number): string => JSON.stringify({ requests: 600, burst });
  beforeAll(async () => {
    for (const burst of [20, 50]) await at.client.put('config/shop/limits.json', limits(burst));
    for (const [key, value] of [
      ['config/mail/server', 'smtp.example.org:587'],
      ['config/mail/from', 'shop@example.org'],
      ['old/a', '1'],
      ['old/b', '2'],
      ['services/web/1', '10.0.0.1:80'],
    ] as const)
      await at.client.put(key, value);
  });

  const begin = async (): Promise<void> => {
    opened = await at.open();
    ({ page } = opened);
    // Choosing from a drop-down list counts as two clicks.
    await page.evaluate(`
      clicks = 0;
      document.addEventListener('pointerdown', () => clicks++, true);
      document.addEventListener('change', ({ target }) => (clicks += target.matches('select') ? 2 : 0), true);
    `);
  };
  const find = async (text: string, key: string): Promise<void> => {
    await page.keyboard.press('/');
    await page.keyboard.type(text);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: key, exact: true }).click();
    await page.getByRole('heading', { name: key }).waitFor();
  };
  const press = (name: string, within: Page | ReturnType<Page['locator']> = page): Promise<void> =>
    within.getByRole('button', { name, exact: true }).click();
  afterEach(async () => {
    const clicks = await page.evaluate('clicks');
    expect(clicks).toBeGreaterThan(0);
    expect(clicks).toBeLessThanOrEqual(clicksMax);
    await at.expectNoProblems(opened);
  });

  it('finds a key by a case-insensitive substring', async () => {
    await begin();
    await page.keyboard.press('/');
    await page.keyboard.type('MAIL/S');
    await page.keyboard.press('Enter');
    await press('Search again, ignoring case');
    await press('config/mail/server');
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('smtp.example.org:587');
  });

  it('finds a key by its value, after a search of the names', async () => {
    await begin();
    await page.keyboard.press('/');
    await page.keyboard.type('smtp.example');
    await page.keyboard.press('Enter');
    await press('Search again, in values too');
    await press('config/mail/server');
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('smtp.example.org:587');
  });

  it('edits a JSON value', async () => {
    await begin();
    await find('limits', 'config/shop/limits.json');
    await press('Edit');
    await page.keyboard.press('Control+f');
    await page.keyboard.type('50');
    await page.keyboard.press('Enter');
    await page.keyboard.press('Escape');
    await page.keyboard.type('75');
    await press('Review');
    await expect.poll(() => page.locator('.diff mark').allTextContents()).toEqual(['50', '75']);
    await press('Save');
    await expect.poll(() => at.client.getText('config/shop/limits.json')).toBe(limits(75));
  });

  it("shows a key's history and restores an earlier value", async () => {
    await begin();
    await find('limits', 'config/shop/limits.json');
    await at.client.put('config/shop/limits.json', limits(99));
    await page.getByText('Changed meanwhile').waitFor();
    await page.getByRole('tab', { name: 'History' }).click();
    const rows = page.locator('.history tbody tr');
    await expect.poll(() => rows.first().textContent()).toMatch(/\d\d:\d\d:\d\d/);
    await press('Restore', rows.last());
    await expect.poll(() => page.locator('.diff mark').allTextContents()).toEqual(['99', '20']);
    await press('Save');
    await expect.poll(() => at.client.getText('config/shop/limits.json')).toBe(limits(20));
  });

  it('previews and deletes the keys under a prefix', async () => {
    await begin();
    await row(page, 'old/').getByRole('button').click();
    await page.getByRole('menuitem', { name: 'Delete' }).click();
    await expect
      .poll(() => page.getByRole('dialog').locator('.names li').allTextContents())
      .toEqual(['old/a', 'old/b']);
    await press('Delete', page.getByRole('dialog'));
    await expect.poll(async () => (await at.client.get('old/', { prefix: true })).count).toBe(0);
  });

  it('copies a key', async () => {
    await begin();
    await find('from', 'config/mail/from');
    await press('More');
    await page.getByRole('menuitem', { name: 'Copy…' }).click();
    await page.getByLabel('New name').fill('config/mail/reply-to');
    await press('Copy', page.getByRole('dialog'));
    await expect.poll(() => at.client.getText('config/mail/reply-to')).toBe('shop@example.org');
  });

  it('shows live changes under a prefix', async () => {
    await begin();
    await page.getByRole('link', { name: 'Live' }).click();
    await page.getByLabel('Under prefix').fill('services/web/');
    await at.client.put('services/web/2', '10.0.0.2:80');
    await page.locator('.live li', { hasText: '10.0.0.2:80' }).waitFor();
  });

  it('shows the disk sync latency chart', async () => {
    await begin();
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.locator('figure', { hasText: 'Disk sync' }).locator('canvas').waitFor();
  });

  it('adds a user with write permission on one prefix', async () => {
    await begin();
    await page.getByRole('link', { name: 'Users' }).click();
    await press('New user');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('User').fill('ann');
    await dialog.getByLabel('Password').fill('secret');
    await dialog.getByLabel('Type it again').fill('secret');
    await dialog.getByLabel('Permission').selectOption('write');
    await dialog.getByLabel('Key').fill('config/*');
    await press('Add', dialog);
    await dialog.waitFor({ state: 'detached' });
    const { perm } = await at.client.call(rpc.Auth.roleGet, { role: 'ann' });
    expect(perm.map(({ permType, key }) => [permType, Buffer.from(key).toString()])).toEqual([[1, 'config/']]);
  });

  it('shows who holds a lock', async () => {
    const { ID } = await at.client.grantLease(600);
    await at.client.put(`locks/import/${ID.toString(16)}`, 'worker-7', { lease: ID });
    await begin();
    await page.getByRole('link', { name: 'Leases' }).click();
    await page.getByText('worker-7').waitFor();
    await at.client.revokeLease(ID);
  });

  it('downloads a snapshot', async () => {
    await begin();
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByLabel('Actions:').click();
    await page.getByRole('menuitem', { name: 'Download snapshot' }).click();
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      press('Download snapshot', page.getByRole('dialog')),
    ]);
    expect(readFileSync(await download.path()).length).toBeGreaterThan(1_000);
  });
});
