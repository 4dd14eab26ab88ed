// Tests the console's actions on keys and prefixes in a real browser.
// @module-tag slow
import type { Page } from 'playwright-core';
import { afterEach, describe, expect, it } from 'vitest';
import { op } from '../../../src/client/index.ts';
import { browserPath, row } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

/** A page script that presses Escape as soon as the dialog reports progress. */
const stopAtFirstProgress = `{
  const dialog = document.querySelector('dialog');
  const seen = new MutationObserver(() => {
    if (!/[1-9][0-9,]* of 10,000…/.test(dialog.querySelector('[type=submit]')?.textContent)) return;
    seen.disconnect();
    dialog.dispatchEvent(new KeyboardEvent('keydown', { key: 'Escape', bubbles: true }));
  });
  seen.observe(dialog, { subtree: true, childList: true, characterData: true });
}`;

describe.skipIf(browserPath === undefined).each(kinds)('console key actions against %s', (kind) => {
  const at = useConsole(kind);
  afterEach(() => at.client.delete('', { prefix: true }));

  const put = async (pairs: Readonly<Record<string, string>>): Promise<void> => {
    for (const [key, value] of Object.entries(pairs)) await at.client.put(key, value);
  };
  const all = async (): Promise<Record<string, string>> => {
    const { kvs } = await at.client.get('', { prefix: true });
    return Object.fromEntries(kvs.map((kv) => [Buffer.from(kv.key).toString(), Buffer.from(kv.value).toString()]));
  };
  const choose = async (page: Page, name: string, action: string): Promise<void> => {
    await row(page, name).getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: action }).click();
  };

  it('Delete removes the keys under a prefix, and Undo restores them', async () => {
    const pairs = { 'shop/a': '1', 'shop/b': '2', other: '3' };
    await put(pairs);
    const opened = await at.open();
    const { page } = opened;
    await choose(page, 'shop/', 'Delete');
    const dialog = page.getByRole('dialog');
    await dialog.getByText('Deletes 2 keys').waitFor();
    await expect.poll(() => dialog.locator('.names li').allTextContents()).toEqual(['shop/a', 'shop/b']);
    await at.client.put('shop/b', 'newer');
    await dialog.getByRole('button', { name: 'Delete' }).click();
    await dialog.getByText('that somebody else has changed').waitFor();
    await dialog.getByRole('button', { name: 'Close' }).last().click();
    expect(await all()).toEqual({ 'shop/b': 'newer', other: '3' });
    await page.getByText('1 key deleted').waitFor();
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByText('1 key brought back').waitFor();
    expect(await all()).toEqual({ ...pairs, 'shop/b': 'newer' });
    await at.expectNoProblems(opened);
  });

  it('Delete requires typing the prefix when it affects many keys', async () => {
    await put(Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`many/${i}`, ''])));
    const opened = await at.open();
    const { page } = opened;
    await choose(page, 'many/', 'Delete');
    const button = page.getByRole('dialog').getByRole('button', { name: 'Delete' });
    await page.getByRole('dialog').getByText('Deletes 30 keys').waitFor();
    expect(await button.isEnabled()).toBe(false);
    await page.getByLabel('Type many/').fill('many/');
    await button.click();
    await page.getByText('30 keys deleted').waitFor();
    expect(await all()).toEqual({});
    await at.expectNoProblems(opened);
  });

  it('Delete refuses a key that changed since it was displayed', async () => {
    await put({ one: 'seen' });
    const opened = await at.open('one');
    const { page } = opened;
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('seen');
    await put({ one: 'unseen' });
    await page.locator('.main').getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByText('that somebody else has changed').waitFor();
    expect(await all()).toEqual({ one: 'unseen' });
    await at.expectNoProblems(opened);
  });

  it('Delete from the tree or from search results keeps keys that changed since display', async () => {
    await put({ one: 'seen', 'job/1': 'obsolete', 'job/2': 'obsolete' });
    const opened = await at.open('one');
    const { page } = opened;
    const dialog = page.getByRole('dialog');
    const remove = async (): Promise<void> => {
      await dialog.getByRole('button', { name: 'Delete' }).click();
      await dialog.getByText('that somebody else has changed').waitFor();
      await dialog.getByRole('button', { name: 'Close' }).last().click();
    };
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('seen');
    await put({ one: 'unseen' });
    await choose(page, 'one', 'Delete');
    await remove();
    await page.getByLabel('Search', { exact: true }).fill('obsolete');
    await page.getByLabel('in values too').check();
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByText('2 matches').waitFor();
    await put({ 'job/2': 'in use again' });
    await page.getByLabel('Select all matches').check();
    await page.locator('.finds').getByRole('button', { name: 'Delete' }).click();
    await remove();
    expect(await all()).toEqual({ one: 'unseen', 'job/2': 'in use again' });
    await at.expectNoProblems(opened);
  });

  it('Delete removes nothing if the previewed revision has been compacted', async () => {
    await put({ 'old/a': '1', 'old/b': '2' });
    const opened = await at.open();
    const { page } = opened;
    await choose(page, 'old/', 'Delete');
    await page.getByText('Deletes 2 keys').waitFor();
    const { header } = await at.client.put('other', '');
    await at.client.compact(header?.revision ?? 0);
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByText('Close this dialog and start again').waitFor();
    expect(Object.keys(await all())).toEqual(['old/a', 'old/b', 'other']);
    await at.expectNoProblems(opened);
  });

  it('Rename does not overwrite a target that changed after the overwrite prompt', async () => {
    await put({ from: '1', to: 'old' });
    const opened = await at.open('from');
    const { page } = opened;
    await page.getByRole('button', { name: 'More' }).click();
    await page.getByRole('menuitem', { name: 'Rename…' }).click();
    await page.getByLabel('New name').fill('to');
    await page.getByRole('dialog').getByRole('button', { name: 'Rename', exact: true }).click();
    await page.getByText('already exists with a different value').waitFor();
    await put({ to: 'unseen' });
    await page.getByRole('button', { name: 'Overwrite' }).click();
    await page.getByRole('dialog').getByText('that somebody else has changed').waitFor();
    expect(await all()).toEqual({ from: '1', to: 'unseen' });
    await at.expectNoProblems(opened);
  });

  it('Copy and Rename work on single keys and on prefixes', async () => {
    await put({ 'live/a': '1', 'live/b/c': '2', 'test/a': 'other' });
    const opened = await at.open('live/a');
    const { page } = opened;
    await page.getByRole('button', { name: 'More' }).click();
    await page.getByRole('menuitem', { name: 'Copy…' }).click();
    await page.getByLabel('New name').fill('live/copy');
    await page.getByRole('dialog').getByRole('button', { name: 'Copy', exact: true }).click();
    await page.getByRole('heading', { name: 'live/copy' }).waitFor();
    await choose(page, 'live/', 'Copy…');
    await page.getByLabel('New prefix').fill('test/');
    const copy = page.getByRole('dialog').getByRole('button', { name: 'Copy', exact: true });
    await copy.click();
    await page.getByText('with a different value').waitFor();
    await expect.poll(() => page.getByRole('dialog').locator('.names li').allTextContents()).toEqual(['test/a']);
    await page.getByRole('button', { name: 'Overwrite' }).click();
    await page.getByText('3 keys will be written').waitFor();
    await copy.click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await choose(page, 'live/', 'Rename…');
    await page.getByLabel('New prefix').fill('old/');
    const rename = page.getByRole('dialog').getByRole('button', { name: 'Rename', exact: true });
    await rename.click();
    await page.getByText('3 keys will be renamed').waitFor();
    await rename.click();
    await row(page, 'old/').waitFor();
    const pairs = { a: '1', 'b/c': '2', copy: '1' };
    expect(await all()).toEqual(
      Object.fromEntries(['old/', 'test/'].flatMap((f) => Object.entries(pairs).map(([k, v]) => [f + k, v]))),
    );
    await at.expectNoProblems(opened);
  });

  it('Rename does not let a held Enter key or a double click skip its preview', async () => {
    const pairs = { 'live/a': '1', 'live/b': '2' };
    await put(pairs);
    const opened = await at.open();
    const { page } = opened;
    await choose(page, 'live/', 'Rename…');
    // Write a star for the `/`, a mistake that the preview should reveal.
    await page.getByLabel('New prefix').fill('old*');
    await page.keyboard.down('Enter');
    const names = page.getByRole('dialog').locator('.names li');
    await expect.poll(() => names.allTextContents()).toEqual(['olda', 'oldb']);
    // Simulate Enter auto-repeating, and then the second click of a double click.
    await page.keyboard.down('Enter');
    await page.keyboard.up('Enter');
    await page.getByRole('dialog').getByRole('button', { name: 'Rename', exact: true }).hover();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await page.getByLabel('New prefix').fill('old/');
    await names.first().waitFor({ state: 'detached' });
    expect(await all()).toEqual(pairs);
    await at.expectNoProblems(opened);
  });

  it('an interrupted Rename can be resumed or fully undone', async () => {
    const names = Array.from({ length: 10_000 }, (_, i) => `from/${String(i).padStart(5, '0')}`);
    for (let i = 0; i < names.length; i += 100) {
      const puts = names.slice(i, i + 100).map((key) => op.put(key, ''));
      await at.client
        .txn()
        .then(...puts)
        .commit();
    }
    const opened = await at.open();
    const { page } = opened;
    const dialog = page.getByRole('dialog');
    const press = (name: string): Promise<void> => dialog.getByRole('button', { name, exact: true }).click();
    const stopSoon = async (button: string): Promise<void> => {
      await page.evaluate(stopAtFirstProgress);
      await press(button);
    };
    await choose(page, 'from/', 'Rename…');
    await page.getByLabel('New prefix').fill('to/');
    await press('Rename');
    await dialog.getByText('10,000 keys will be renamed').waitFor();
    await stopSoon('Rename');
    await dialog.getByText('The rename was interrupted').waitFor();
    await stopSoon('Resume');
    await dialog.getByText('The rename was interrupted').waitFor();
    const { count } = await at.client.get('to/', { prefix: true, countOnly: true });
    expect(count).toBeGreaterThan(0);
    await press('Undo');
    await dialog.waitFor({ state: 'detached' });
    expect(Object.keys(await all())).toEqual(names);
    await at.expectNoProblems(opened);
  });

  it('New key does not inherit the lease of a concurrently created key that it overwrites', async () => {
    const { ID } = await at.client.grantLease(600);
    const opened = await at.open();
    const { page } = opened;
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByLabel('Key', { exact: true }).fill('new');
    await page.getByRole('button', { name: 'Review' }).click();
    await at.client.put('new', 'theirs', { lease: ID });
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('button', { name: 'Overwrite with my version' }).click();
    await page.getByRole('heading', { name: 'new' }).waitFor();
    await at.client.revokeLease(ID);
    expect(await all()).toEqual({ new: '' });
    await at.expectNoProblems(opened);
  });

  it('"New key here" prefills the selected prefix and creates the key', async () => {
    await put({ 'config/app/a': '1', z: '' });
    const opened = await at.open();
    const { page } = opened;
    await row(page, 'config/').click();
    await choose(page, 'app/', 'New key here');
    expect(await page.getByLabel('Key', { exact: true }).inputValue()).toBe('config/app/');
    await page.getByLabel('Key', { exact: true }).fill('config/app/new');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('heading', { name: 'config/app/new' }).waitFor();
    await at.expectNoProblems(opened);
  });

  it('the tree reveals a key reached by URL, search or "Go to"', async () => {
    const many = Array.from({ length: 3_000 }, (_, i) => `long/${String(i).padStart(5, '0')}`);
    for (let i = 0; i < many.length; i += 100)
      await at.client
        .txn()
        .then(...many.slice(i, i + 100).map((key) => op.put(key, '')))
        .commit();
    await put({ 'a/b/c': 'deep', z: '' });
    const opened = await at.open('a/b/c');
    const { page } = opened;
    const chosen = page.locator('.row.chosen');
    await expect.poll(() => chosen.textContent()).toContain('c');
    await page.reload();
    await expect.poll(() => chosen.textContent()).toContain('c');
    await page.getByLabel('Search', { exact: true }).fill('02500');
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'long/02500', exact: true }).click();
    await page.getByRole('button', { name: 'Back to the tree' }).click();
    await expect.poll(() => chosen.textContent()).toContain('02500');
    expect(await chosen.isVisible()).toBe(true);
    await row(page, '02501').waitFor();
    await page.getByText('Show earlier keys').click();
    await row(page, '00000').waitFor();
    await choose(page, 'long/', 'Go to…');
    await page.getByLabel('The first key from').fill('01234');
    await page.keyboard.press('Enter');
    await row(page, '01234').waitFor();
    await at.client.delete('long/01235');
    await row(page, '01235').waitFor({ state: 'detached' });
    await at.expectNoProblems(opened);
  });

  it('Delete removes only the selected search results', async () => {
    await put({ 'a/old-1': '', 'b/old-2': '', 'b/new': '', 'c/old-3': '' });
    const opened = await at.open();
    const { page } = opened;
    await page.getByLabel('Search', { exact: true }).fill('old');
    await page.keyboard.press('Enter');
    await page.getByLabel('Select all matches').check();
    await page.getByLabel('Select b/old-2').uncheck();
    await page.locator('.finds').getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByText('2 keys deleted').waitFor();
    expect(Object.keys(await all())).toEqual(['b/new', 'b/old-2']);
    await at.expectNoProblems(opened);
  });
});
