// Tests the console's list of recent changes, restores, imports, comparisons and merges in a real browser. All tests
// against one server share a page.
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { utf8Text } from '../../../src/base/bytes.ts';
import { accessibilityViolations, browserPath, row, type MonitoredPage } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined).each(kinds)('the console against %s', (kind) => {
  const at = useConsole(kind);
  let opened: MonitoredPage;
  let page: Page;
  beforeAll(async () => {
    await at.client.put('first', '');
    opened = await at.open();
    page = opened.page;
    // Cover both themes by using a different one for each server kind.
    await page.emulateMedia({ colorScheme: kind === 'etcd' ? 'dark' : 'light' });
  });
  afterEach(async ({ task }) => {
    // After a failed test, open a new page, since the old page may still have a dialog open.
    if (task.result?.state === 'fail') page = (await at.open()).page;
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    const close = page.locator('.undo').getByRole('button', { name: 'Close' });
    for (let open = await close.count(); open > 0; open--) await close.first().click();
    await page.evaluate('location.hash = "#keys"');
  });
  afterAll(() => at.expectNoProblems(opened));

  const put = async (pairs: Readonly<Record<string, string>>): Promise<number> => {
    let revision = 0;
    for (const [key, value] of Object.entries(pairs))
      revision = (await at.client.put(key, value)).header?.revision ?? 0;
    return revision;
  };
  const read = async (prefix: string): Promise<Record<string, string>> => {
    const { kvs } = await at.client.get(prefix, { prefix: true });
    return Object.fromEntries(kvs.map(({ key, value }) => [utf8Text(key), utf8Text(value)]));
  };
  const choose = async (prefix: string, action: string): Promise<void> => {
    await row(page, prefix).getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: action }).click();
  };
  const press = (name: string): Promise<void> =>
    page.getByRole('dialog').getByRole('button', { name, exact: true }).last().click();
  const expectAccessible = async (): Promise<void> => {
    expect(await accessibilityViolations(page)).toEqual([]);
  };
  const edit = async (key: string, text: string, theirs: string): Promise<void> => {
    await page.evaluate(`location.hash = '#keys/${key}'`);
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByRole('dialog').getByRole('textbox', { name: 'Value' }).fill(text);
    await press('Review');
    await put({ [key]: theirs });
    await press('Save');
    await page.getByText('Somebody changed this key').waitFor();
  };

  it('compares two prefixes', async () => {
    await put({ 'dev/db.json': '{"host":"localhost","pool":5}', 'dev/debug': 'true', 'dev/name': 'shop' });
    await put({ 'prod/db.json': '{"host":"db.internal","pool":5}', 'prod/cdn': 'on', 'prod/name': 'shop' });
    await choose('dev/', 'Compare with…');
    await page.getByLabel('Other prefix').fill('prod/');
    await press('Compare');
    await page.getByText('1 only in prod/, 1 different, 1 only in dev/').waitFor();
    await page.locator('summary', { hasText: 'db.json' }).click();
    await page.locator('.diff .added', { hasText: 'db.internal' }).waitFor();
    await expectAccessible();
    await press('Close');
  });

  it('masks secrets in diffs until they are revealed', async () => {
    await put({ 'secrets/db': 'swordfish', 'vault/db': 'hunter2' });
    await choose('vault/', 'Compare with…');
    await page.getByLabel('Other prefix').fill('secrets/');
    await press('Compare');
    await page.locator('summary', { hasText: 'db' }).click();
    await page.locator('.diff .added').waitFor();
    expect(await page.locator('.diff code').allTextContents()).toEqual(['••••••••', '••••••••(new)']);
    await press('Reveal secrets');
    await page.locator('.diff .added', { hasText: 'swordfish' }).waitFor();
    await press('Close');
  });

  it('previews a file import and writes only after confirmation', async () => {
    await put({ 'app/port': '80' });
    await choose('app/', 'Import a file…');
    // The error will quote this file name. The page must not mistake it for a "revision compacted" error.
    const chooseFile = (text: string): Promise<void> =>
      page
        .getByRole('dialog')
        .locator('[type=file]')
        .setInputFiles({ name: 'compacted.yaml', mimeType: 'text/yaml', buffer: Buffer.from(text) });
    await chooseFile('port: [');
    await press('Preview');
    await page.getByRole('alert').filter({ hasText: 'compacted.yaml:1' }).waitFor();
    await chooseFile('port: 8080\nversion: 1.10\n');
    await press('Preview');
    await page.getByText('Skips 1 existing key').waitFor();
    await page.getByLabel('Overwrite existing keys').check();
    await press('Preview');
    await page.getByText('1 to create, 1 to change').waitFor();
    await expectAccessible();
    expect(await read('app/')).toEqual({ 'app/port': '80' });
    await press('Import');
    await page.getByText('2 keys imported').waitFor();
    expect(await read('app/')).toEqual({ 'app/port': '8080', 'app/version': '1.10' });
  });

  it('restores a prefix to a revision, or to a time if the server records timestamps', async () => {
    const revision = await put({ 'shop/a': '1', 'shop/b': '2' });
    await at.client.delete('shop/a');
    await put({ 'shop/b': 'x', 'shop/c': 'x' });
    const second = Math.floor(Date.now() / 1000) + 1;
    await expect.poll(() => Date.now(), { timeout: 5_000 }).toBeGreaterThan((second + 1) * 1000);
    const newest = await put({ 'shop/c': 'y' });
    await choose('shop/', 'Restore this prefix to…');
    const local = new Date(second * 1000 - new Date().getTimezoneOffset() * 60_000).toISOString();
    await page.getByRole('dialog').getByLabel('Time').fill(local.slice(0, 19).replace(/:00$/, ''));
    await press('Preview');
    await page.getByText(kind === 'etcd' ? 'Give a revision instead' : `to revision ${newest - 1}.`).waitFor();
    await page.getByLabel('or revision').fill(String(revision));
    await press('Preview');
    await page.getByText('1 to create, 1 to change, 1 to delete').waitFor();
    await expectAccessible();
    await press('Restore');
    await page.getByText('3 keys restored').waitFor();
    expect(await read('shop/')).toEqual({ 'shop/a': '1', 'shop/b': '2' });
  });

  it('merges an edit with a concurrent change and keeps the JSON formatting', async () => {
    await put({ limits: '{"burst":50,"rate":10}' });
    await edit('limits', '{\n  "burst": 60,\n  "rate": 10\n}', '{"burst":50,"rate":20}');
    await expectAccessible();
    await press('Merge');
    await page.getByText('Both changes are merged').waitFor();
    await press('Review');
    await press('Save');
    await expect.poll(() => at.client.getText('limits')).toBe('{"burst":60,"rate":20}');
  });

  it('saves no conflict markers, and does not hide a conflict at the next review', async () => {
    await put({ motd: 'old' });
    await edit('motd', 'mine', 'theirs');
    await press('Back to editing');
    await press('Review');
    await press('Merge');
    await page.getByText('1 conflict').waitFor();
    await press('Review');
    await page.getByText('still has conflict markers').waitFor();
    await page.getByRole('dialog').getByRole('textbox', { name: 'Value' }).fill('old');
    await press('Review');
    await press('Save');
    await expect.poll(() => at.client.getText('motd')).toBe('old');
  });

  it('warns about invalid JSON and trailing whitespace in the name when creating a key', async () => {
    await page.getByRole('button', { name: 'New key', exact: true }).click();
    await page.getByRole('dialog').getByRole('textbox', { name: 'Key', exact: true }).fill('broken.json ');
    await page.getByRole('dialog').getByRole('textbox', { name: 'Value' }).fill('burst,');
    await press('Review');
    await page.getByText('This is not valid JSON').waitFor();
    await page.getByLabel('Edit as').selectOption('text');
    await press('Review');
    await page.getByText('ends with whitespace').waitFor();
    await page.getByText('this value is not valid JSON').waitFor();
    await press('Save');
    await expect.poll(() => at.client.getText('broken.json ')).toBe('burst,');
  });

  it('shows the diff of an earlier deletion and undoes it after later deletions', async () => {
    await put({ 'old/a': 'precious', 'x1/a': '', 'x2/a': '', 'x3/a': '' });
    for (const prefix of ['old/', 'x1/', 'x2/', 'x3/']) {
      await choose(prefix, 'Delete');
      await press('Delete');
      await page.locator('.undo', { hasText: prefix }).waitFor();
    }
    await page.getByRole('link', { name: 'Earlier deletions' }).click();
    const change = page.locator('.recent > ul > li', { hasText: 'old/' });
    await change.getByRole('button', { name: 'Diff' }).click();
    await change.locator('summary', { hasText: 'old/a' }).click();
    await change.locator('.diff .removed', { hasText: 'precious' }).waitFor();
    await expectAccessible();
    await change.getByRole('button', { name: 'Undo' }).click();
    await change.getByText('undone').waitFor();
    expect(await read('old/')).toEqual({ 'old/a': 'precious' });
  });
});
