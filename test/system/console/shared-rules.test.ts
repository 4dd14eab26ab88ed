// Tests in a real browser that the console follows the commands' rules for leases and prefixes, and says what it did.
import type { Locator, Page } from 'playwright-core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { utf8Text } from '../../../src/base/bytes.ts';
import { rpc } from '../../../src/client/index.ts';
import { until } from '../../support/wait.mjs';
import { browserPath, type MonitoredPage } from './browser.ts';
import { useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined)('the console', () => {
  const at = useConsole('tsetcd');
  let opened: MonitoredPage;
  let page: Page;
  let dialog: Locator;
  beforeEach(async () => {
    await at.client.put('first', '');
    opened = await at.open();
    ({ page } = opened);
    page.setDefaultTimeout(15_000);
    dialog = page.getByRole('dialog');
  });
  afterEach(() => at.expectNoProblems(opened));

  const go = (hash: string): Promise<unknown> => page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  const click = (name: string, within: Page | Locator = page): Promise<void> =>
    within.getByRole('button', { name, exact: true }).click();
  const grant = async (TTL = 3600): Promise<bigint> => (await at.client.call(rpc.Lease.leaseGrant, { TTL })).ID;
  const leaseOf = async (key: string): Promise<bigint | undefined> => (await at.client.get(key)).kvs[0]?.lease;
  const names = (): Promise<string[]> => dialog.locator('.names li').allTextContents();
  const choose = async (menu: string, item: string): Promise<void> => {
    await click(menu);
    await page.getByRole('menuitem', { name: item }).click();
  };
  const previewImport = async (prefix: string, name: string, text: string): Promise<void> => {
    await go(`#prefix/${prefix}`);
    await page.getByRole('heading', { name: prefix }).waitFor();
    await click('Import…');
    await dialog.getByLabel('File:').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(text) });
    await click('Preview');
  };

  it('does not restore a permanent key to its former lease, and names it as skipped', async () => {
    const { header } = await at.client.put('restored/k', 'v', { lease: await grant() });
    await at.client.put('restored/k', 'v');
    await go('#prefix/restored/');
    await page.getByRole('heading', { name: 'restored/' }).waitFor();
    await click('Restore…');
    await dialog.getByLabel('or revision').fill(String(header.revision));
    await click('Preview');
    await dialog.getByText('Restores the keys to revision').waitFor();
    expect(await dialog.getByRole('button', { name: 'Restore' }).isDisabled()).toBe(true);
    expect(await names()).toEqual(['restored/k']);
    expect(await dialog.innerText()).not.toContain('No difference');
  });

  it('Copy includes a leased key only with the checkbox, gives it a new lease, and offers Undo', async () => {
    const lease = await grant();
    await at.client.put('owned', 'v', { lease });
    await go('#keys/owned');
    await choose('More', 'Copy…');
    await dialog.getByLabel('New name').fill('owned-copy');
    await click('Copy', dialog);
    await dialog.getByText('Skips 1 key with a lease').waitFor();
    const notice = await dialog.getByRole('status').innerText();
    await dialog.getByLabel('Include keys with a lease').check();
    await click('Copy', dialog);
    await dialog.waitFor({ state: 'detached' });
    expect([undefined, 0n, lease]).not.toContain(await leaseOf('owned-copy'));
    expect(notice).toContain('select "Include keys with a lease"');
    await page.getByText('1 key copied').waitFor();
    await click('Undo');
    await page.getByText('Undone for 1 key').waitFor();
    expect(await leaseOf('owned-copy')).toBeUndefined();
  });

  it('marks the keys that a copy overwrites, and explains why * is no destination', async () => {
    for (const key of ['from/a', 'from/b', 'to/a']) await at.client.put(key, key);
    await go('#prefix/from/');
    await page.getByRole('heading', { name: 'from/' }).waitFor();
    await choose('Prefix menu', 'Copy…');
    await dialog.getByLabel('New prefix').fill('*');
    await click('Copy', dialog);
    await dialog.getByText('* stands for all keys').waitFor();
    await dialog.getByLabel('New prefix').fill('to/');
    await click('Copy', dialog);
    await click('Overwrite');
    await dialog.getByText('Overwrites 1 existing key').waitFor();
    expect(await names()).toEqual(['to/a overwritten', 'to/b']);
  });

  it('offers no change for a prefix in the address that ends in neither a separator nor a star', async () => {
    for (const key of ['app/a', 'apple']) await at.client.put(key, '');
    await go('#prefix/app');
    await page.getByRole('heading', { name: 'app', exact: true }).waitFor();
    await click('Prefix menu');
    expect(await page.getByRole('menuitem').allTextContents()).toEqual(['Export', 'Compare with…']);
    await page.keyboard.press('Escape');
    await click('app*');
    await page.getByRole('heading', { name: 'app*' }).waitFor();
    await page.reload();
    await page.getByRole('group', { name: 'Prefix table' }).getByTitle('apple').waitFor();
    await click('Restore…');
    expect(await dialog.getByLabel('Prefix').inputValue()).toBe('app*');
  });

  it.each([
    ['star*', ['mustard', 'star/a', 'stars', 'x/star*']],
    ['st*/a', ['star/a']],
  ])('reads the star in a search for %s as a wildcard', async (text, keys) => {
    for (const key of ['star/a', 'stars', 'x/star*', 'mustard']) await at.client.put(key, '');
    await page.getByRole('searchbox', { name: 'Search' }).fill(text);
    await page.keyboard.press('Enter');
    await expect.poll(() => page.locator('.finds li .link').allTextContents(), { timeout: 15_000 }).toEqual(keys);
  });

  it('names the existing keys that an import skips, and points to Overwrite', async () => {
    await at.client.put('imported/a', 'old');
    await previewImport('imported/', 'a.json', '{"a":"new"}');
    await dialog.getByText('Skips 1 existing key').waitFor();
    expect(await names()).toEqual(['imported/a']);
    expect(await dialog.innerText()).toMatch(/select "Overwrite existing keys"[^]*only the skipped keys differ/);
  });

  it("imports a file's leased keys on request, with new leases, but never its locks", async () => {
    const lease = await grant(500);
    const lock = `lock/${lease.toString(16)}`;
    for (const key of ['service', lock]) await at.client.put(`exported/${key}`, key === lock ? '' : 'up', { lease });
    await go('#prefix/exported/');
    await page.getByRole('heading', { name: 'exported/' }).waitFor();
    const [file] = await Promise.all([page.waitForEvent('download'), choose('Prefix menu', 'Export')]);
    const text = utf8Text(Buffer.concat(await (await file.createReadStream()).toArray()));
    await previewImport('again/', 'keys.jsonl', text);
    await dialog.getByText('only the skipped keys differ').waitFor();
    await dialog.getByLabel('Include keys with a lease').check();
    await click('Preview');
    await dialog.getByText('1 to create').waitFor();
    expect(await names()).toContain(`again/${lock}`);
    await click('Import', dialog);
    await page.getByText('1 key imported').waitFor();
    const granted = (await leaseOf('again/service')) ?? 0n;
    expect(granted).not.toBe(lease);
    expect(await at.client.leaseTimeToLive(granted)).toMatchObject({ grantedTTL: 500 });
    await click('Undo');
    await page.getByText('Undone for 1 key').waitFor();
  });

  it('frees a lock from its card, after a confirmation', async () => {
    const [holder, waiter] = [await grant(), await grant()];
    const keyOf = (lease: bigint): string => `nightly/${lease.toString(16)}`;
    for (const lease of [holder, waiter]) await at.client.put(keyOf(lease), '', { lease });
    await go('#leases');
    const card = page.locator('.cards li', { hasText: 'nightly' });
    await click('Free the lock…', card);
    await dialog.getByText('does not stop the holder').waitFor();
    expect(await leaseOf(keyOf(holder))).toBe(holder);
    await click('Free the lock', dialog);
    await card.getByText(keyOf(waiter)).waitFor();
    expect(await at.client.leaseTimeToLive(holder)).toMatchObject({ TTL: -1 });
  });

  it('keeps a change in Live when the filter that found it deep in its value is shortened', async () => {
    await go('#live');
    const filter = page.getByLabel('Key or value contains');
    await filter.fill('deepword');
    const rows = page.getByRole('button', { name: 'long-value' });
    const put = (): Promise<unknown> => at.client.put('long-value', `${'x'.repeat(500)}deepword`);
    await until('the change in Live', async () => (await put(), (await rows.count()) > 0), 30_000, 300);
    await filter.fill('deepwor');
    expect(await rows.count()).toBeGreaterThan(0);
  });

  it('takes a TTL in days, shows all of it in the table, and explains one that is too long', async () => {
    await at.client.put('days/k', '');
    await go('#keys/days/k');
    await choose('More', 'Change TTL…');
    const ttl = dialog.getByPlaceholder('7d');
    await ttl.fill('999999d');
    await click('Save');
    await dialog.getByText('at most 285 years').waitFor();
    await ttl.fill('364d23h30m');
    await click('Save');
    await dialog.waitFor({ state: 'detached' });
    await go('#prefix/days/');
    const cell = page.getByRole('cell', { name: '364 d 23 h' });
    expect(await cell.evaluate((td) => td.scrollWidth - td.clientWidth)).toBe(0);
  });

  it('gives the current revision for a compaction, and confirms it and a defragmentation', async () => {
    const { header } = await at.client.put('last', '');
    await go('#cluster');
    await click('Compact history…');
    await dialog.getByText(`The current revision is ${header.revision}.`).waitFor();
    await dialog.getByLabel('Revision').fill(String(header.revision));
    await click('Compact', dialog);
    await dialog.getByText('The history is compacted.').waitFor();
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Actions:' }).click();
    await page.getByRole('menuitem', { name: 'Defragment' }).click();
    await click('Defragment', dialog);
    await dialog.getByText('The member is defragmented.').waitFor();
  });
});
