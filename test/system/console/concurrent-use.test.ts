// Tests the console in a real browser with concurrent writers, expiring leases, lost responses and several tabs.
// @module-tag slow
import type { Page } from 'playwright-core';
import { afterEach, describe, expect, it } from 'vitest';
import { op } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { sleep } from '../../support/wait.mjs';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

/** A long timeout, for machines that are busy with other tests. */
const patient = { timeout: 30_000 };

describe.skipIf(browserPath === undefined).each(kinds)('the console against %s', (kind) => {
  const at = useConsole(kind);
  afterEach(() => at.client.delete('', { prefix: true }));
  const press = (page: Page, name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
  /** Clicks Save, but holds back the page's reload of the key. Returns a function that releases the reload. */
  const savedWithoutNews = async (page: Page): Promise<() => void> => {
    let goOn = (): void => undefined;
    const isHeld = new Promise<void>((resolve) => (goOn = resolve));
    await page.route('**/api/key', async (route) => void (await isHeld, await route.continue()), { times: 1 });
    await press(page, 'Save');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    return goOn;
  };
  const edit = async (page: Page, text: string): Promise<void> => {
    await press(page, 'Edit');
    await page.getByRole('textbox', { name: 'Value' }).fill(text);
    await press(page, 'Review');
  };

  it('does not recreate a key whose lease was revoked during editing', async () => {
    const { ID } = await at.client.grantLease(600);
    await at.client.put('service', 'old', { lease: ID });
    const opened = await at.open('service');
    const { page } = opened;
    await edit(page, 'new');
    await at.client.revokeLease(ID);
    await press(page, 'Save');
    await page.getByText('its lease expired, or somebody deleted it').waitFor();
    expect(await at.client.getOne('service')).toBeUndefined();
    await press(page, 'Discard mine');
    await page.getByRole('tab', { name: 'History' }).click();
    await press(page, 'Restore');
    await page.getByText('This version was deleted with its lease').waitFor();
    await at.expectNoProblems(opened);
  });

  it('does not write twice when Save is retried after a lost response', async () => {
    await at.client.put('far', 'old');
    const opened = await at.open('far');
    const { page } = opened;
    await edit(page, 'new');
    await page.route(
      '**/api/save',
      async (route) => {
        await route.fetch();
        await route.abort();
      },
      { times: 1 },
    );
    await press(page, 'Save');
    await page.getByRole('dialog').getByRole('alert').waitFor();
    await press(page, 'Save');
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('new');
    expect((await at.client.getOne('far'))?.version).toBe(2);
    await at.expectNoProblems(opened);
  });

  it('waits for the newly saved value before reopening the editor', async () => {
    await at.client.put('slow', 'one');
    const opened = await at.open('slow');
    const { page } = opened;
    const value = page.getByRole('textbox', { name: 'Value' });
    await edit(page, 'two');
    const goOn = await savedWithoutNews(page);
    await press(page, 'Edit');
    expect(await value.count()).toBe(0);
    goOn();
    await expect.poll(() => value.textContent()).toBe('two');
    await at.expectNoProblems(opened);
  });

  it("does not flag the user's own save as a concurrent change when its reload is delayed", async () => {
    await at.client.put('slow', 'one');
    const opened = await at.open('slow');
    const { page } = opened;
    await edit(page, 'two');
    const goOn = await savedWithoutNews(page);
    // Events arrive in order, so once this key appears, the page has also received the event for the save.
    await at.client.put('zebra', '');
    await row(page, 'zebra').waitFor();
    expect(await page.getByText('Changed meanwhile').count()).toBe(0);
    goOn();
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('two');
    expect(await page.getByText('Changed meanwhile').count()).toBe(0);
    await at.expectNoProblems(opened);
  });

  it('updates an open History tab when another client writes the key', async () => {
    await at.client.put('moving', 'one');
    const opened = await at.open('moving');
    const { page } = opened;
    await page.getByRole('tab', { name: 'History' }).click();
    const rows = page.locator('.history tbody tr');
    await expect.poll(() => rows.count()).toBe(1);
    await at.client.put('moving', 'two');
    await press(page, 'Show it');
    await expect.poll(() => rows.count()).toBe(2);
    expect(await rows.first().textContent()).toContain('now');
    // History must also be current when it is reopened while the Value tab shows a stale value.
    await page.getByRole('tab', { name: 'Value' }).click();
    await at.client.put('moving', 'three');
    await page.getByText('Changed meanwhile').waitFor();
    await page.getByRole('tab', { name: 'History' }).click();
    await expect.poll(() => rows.count()).toBe(3);
    expect(await rows.filter({ hasText: 'now' }).count()).toBe(1);
    expect(await rows.first().textContent()).toContain('now');
    await at.expectNoProblems(opened);
  });

  it('can stop a running deletion and undo it from another view', async () => {
    // Use enough keys that even a fast machine is still deleting when Stop is clicked.
    const folders = 300;
    for (let i = 0; i < folders; i++)
      await at.client
        .txn()
        .then(...Array.from({ length: 100 }, (_, k) => op.put(`many/${i}/${k}`, '')))
        .commit();
    const left = async (): Promise<number> => (await at.client.get('', { prefix: true, countOnly: true })).count;
    const opened = await at.open();
    const { page } = opened;
    await row(page, 'many/').getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: 'Delete' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Type many/').fill('many/');
    // Click Stop from a script in the page as soon as progress is shown. A Playwright click might arrive after the
    // deletion has finished.
    await page.evaluate(`new MutationObserver(() => {
      const buttons = [...document.querySelectorAll('dialog button')];
      if (buttons.some((button) => /[1-9].* of 30,000…/.test(button.textContent)))
        buttons.find((button) => button.textContent === 'Stop')?.click();
    }).observe(document.body, { subtree: true, childList: true, characterData: true })`);
    await dialog.getByRole('button', { name: 'Delete' }).click();
    // The deletion may be stopped before it reports a count, so accept either message.
    await page.getByText(/keys deleted|Keys may be gone/).waitFor();
    await page.getByRole('link', { name: 'Cluster' }).click();
    await press(page, 'Undo');
    await page.getByText('brought back').waitFor(patient);
    expect(await left()).toBe(folders * 100);
    await at.expectNoProblems(opened);
  });

  it('can undo a deletion whose response was lost', async () => {
    await at.client.put('lost/key', 'here');
    const opened = await at.open();
    const { page } = opened;
    await page.route('**/api/carryOut', async (route) => void (await route.fetch(), await route.abort()), { times: 1 });
    await row(page, 'lost/').getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: 'Delete' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: 'Delete' }).click();
    await dialog.getByRole('alert').waitFor();
    expect(await at.client.getText('lost/key')).toBeUndefined();
    await dialog.getByRole('button', { name: 'Close' }).last().click();
    await page.getByText('Keys may be gone').waitFor();
    await press(page, 'Undo');
    await page.getByText('1 key brought back').waitFor();
    expect(await at.client.getText('lost/key')).toBe('here');
    await at.expectNoProblems(opened);
  });

  it('can undo a deletion after an earlier attempt never reached the server', async () => {
    await at.client.put('lost/key', 'here');
    const opened = await at.open();
    const { page } = opened;
    const dialog = page.getByRole('dialog');
    const remove = async (): Promise<void> => {
      await row(page, 'lost/').getByRole('button', { name: 'Actions' }).click();
      await page.getByRole('menuitem', { name: 'Delete' }).click();
      await dialog.getByRole('button', { name: 'Delete' }).click();
    };
    await page.route('**/api/carryOut', (route) => route.abort(), { times: 1 });
    await remove();
    await dialog.getByRole('alert').waitFor();
    await dialog.getByRole('button', { name: 'Close' }).last().click();
    await press(page, 'Undo');
    await page.getByText('0 keys brought back').waitFor();
    await remove();
    await press(page, 'Undo');
    await page.getByText('1 key brought back').waitFor();
    expect(await at.client.getText('lost/key')).toBe('here');
    await at.expectNoProblems(opened);
  });

  it('completes a pending undo while the user deletes other keys', async () => {
    for (const key of ['first/key', 'second/key']) await at.client.put(key, 'here');
    const opened = await at.open();
    const { page } = opened;
    const remove = async (folder: string): Promise<void> => {
      await row(page, folder).getByRole('button', { name: 'Actions' }).click();
      await page.getByRole('menuitem', { name: 'Delete' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
      await page.getByText('1 key deleted').waitFor();
    };
    await remove('first/');
    let goOn = (): void => undefined;
    const isHeld = new Promise<void>((resolve) => (goOn = resolve));
    await page.route('**/api/carryOut', async (route) => void (await isHeld, await route.continue()), { times: 1 });
    await press(page, 'Undo');
    expect(await page.locator('.undo').getByRole('button', { name: 'Close' }).isEnabled()).toBe(false);
    await remove('second/');
    goOn();
    await page.getByText('1 key brought back').waitFor();
    expect(await at.client.getText('first/key')).toBe('here');
    await at.expectNoProblems(opened);
  });

  it('can undo each of two consecutive deletions', async () => {
    for (const key of ['first/key', 'second/key']) await at.client.put(key, 'here');
    const opened = await at.open();
    const { page } = opened;
    for (const folder of ['first/', 'second/']) {
      await row(page, folder).getByRole('button', { name: 'Actions' }).click();
      await page.getByRole('menuitem', { name: 'Delete' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
      await row(page, folder).waitFor({ state: 'detached' });
    }
    await page.locator('.undo', { hasText: 'first/' }).getByRole('button', { name: 'Undo' }).click();
    await page.getByText('1 key brought back').waitFor();
    expect(await at.client.getText('first/key')).toBe('here');
    await press(page, 'Undo');
    await expect.poll(() => at.client.getText('second/key')).toBe('here');
    await at.expectNoProblems(opened);
  });

  it('removes deleted keys from the search results', async () => {
    await at.client.put('a/old', '');
    await at.client.put('b/old', '');
    const opened = await at.open();
    const { page } = opened;
    await page.getByLabel('Search', { exact: true }).fill('old');
    await page.keyboard.press('Enter');
    await page.getByLabel('Select a/old').check();
    await page.locator('.finds').getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByText('1 match,').waitFor();
    await at.expectNoProblems(opened);
  });

  it('opens no editor for a binary value, even after it is replaced by text', async () => {
    await at.client.put('bytes', Buffer.from([0xff, 0]));
    const opened = await at.open('bytes');
    const { page } = opened;
    await expect.poll(() => page.getByTestId('value').textContent()).toContain('ff 00');
    await page.keyboard.press('e');
    await page
      .locator('input[type=file]')
      .setInputFiles({ name: 'f', mimeType: 'text/plain', buffer: Buffer.from('text') });
    await press(page, 'Save');
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('text');
    expect(await page.getByRole('dialog').count()).toBe(0);
    await at.expectNoProblems(opened);
  });

  it('rejects YAML with duplicate keys and saves it once corrected', async () => {
    await at.client.put('app.yaml', 'a: 1\nb: 2\n');
    const opened = await at.open('app.yaml');
    const { page } = opened;
    await edit(page, 'a: 1\na: 2\n');
    await page.getByRole('alert').getByText('Map keys must be unique').waitFor();
    await page.getByRole('textbox', { name: 'Value' }).fill('a: 1\nb: 3\n');
    await press(page, 'Review');
    await press(page, 'Save');
    await expect.poll(() => at.client.getText('app.yaml')).toBe('a: 1\nb: 3\n');
    await at.expectNoProblems(opened);
  });

  it('validates large YAML in one worker, and stops it when the format changes', async () => {
    const long = Array.from({ length: 20_000 }, (_, i) => `key${i}: [1, 2]\n`).join('');
    await at.client.put('long.yaml', long);
    const opened = await at.open('long.yaml');
    const { page } = opened;
    await press(page, 'Edit');
    await page.getByRole('textbox', { name: 'Value' }).press('Control+Home');
    await page.keyboard.type('my-');
    await page.getByLabel('Edit as').selectOption('yaml');
    await press(page, 'Review');
    await expect.poll(() => page.getByRole('button', { name: 'Checking…' }).isDisabled()).toBe(true);
    expect(page.workers()).toHaveLength(1);
    await page.getByLabel('Edit as').selectOption('text');
    await expect.poll(() => page.workers().length).toBe(0);
    await press(page, 'Review');
    await press(page, 'Save');
    await expect.poll(() => at.client.getText('long.yaml')).toBe(`my-${long}`);
    await at.expectNoProblems(opened);
  });

  it("keeps the Live view's events after a pause and after visiting a key", async () => {
    const opened = await at.open();
    const { page } = opened;
    const lines = page.locator('.live li');
    const told = (key: string): Promise<void> => lines.filter({ hasText: key }).waitFor();
    await page.getByRole('link', { name: 'Live' }).click();
    await page.getByLabel('Under prefix').fill('web/');
    await at.client.put('web/1', '');
    await told('web/1');
    await press(page, 'Pause');
    await at.client.put('web/2', '');
    await at.client.put('other', '');
    await expect
      .poll(async () => (await page.locator('.live').textContent())?.includes('0 per second'), patient)
      .toBe(false);
    expect(await lines.count()).toBe(1);
    await press(page, 'Resume');
    await told('web/2');
    await press(page, 'web/2');
    await page.getByRole('heading', { name: 'web/2' }).waitFor();
    await at.client.put('web/3', '');
    await row(page, '3').waitFor();
    await page.goBack();
    for (const key of ['web/1', 'web/2', 'web/3']) await told(key);
    expect(await page.getByLabel('Under prefix').inputValue()).toBe('web/');
    expect(await lines.count()).toBe(3);
    await at.expectNoProblems(opened);
  });

  it('shows every event under the watched prefix at 1,000 changes per second', async () => {
    const opened = await at.open();
    const { page } = opened;
    await page.getByRole('link', { name: 'Live' }).click();
    await page.getByLabel('Under prefix').fill('mine/');
    // Once this event appears, the server has applied the prefix filter.
    await at.client.put('mine/first', '');
    await page.locator('.live li', { hasText: 'mine/first' }).waitFor();
    const total = 3_000;
    for (let i = 0; i < total; i += 100) {
      await at.client
        .txn()
        .then(...Array.from({ length: 100 }, (_, k) => op.put(`${k % 2 === 0 ? 'mine' : 'busy'}/${i + k}`, 'x')))
        .commit();
      // Limit the rate: above 5,000 changes per second, the server sends counts instead of events.
      await sleep(100);
    }
    await expect.poll(() => page.locator('.live li').count(), patient).toBe(1 + total / 2);
    await at.expectNoProblems(opened);
  });

  it("updates seven tabs at once, beyond the browser's per-host connection limit", async () => {
    await at.client.put('a', 'here');
    const opened = await at.open();
    const context = opened.page.context();
    const tabs = [opened.page];
    while (tabs.length < 7) {
      const tab = await context.newPage();
      await tab.goto(opened.page.url());
      await row(tab, 'a').waitFor();
      tabs.push(tab);
    }
    await at.client.put('b', '');
    for (const tab of tabs) await row(tab, 'b').waitFor();
    await at.expectNoProblems(opened);
  });
});

describe.skipIf(browserPath === undefined)('the console when its only configured endpoint dies', () => {
  it.each(kinds)('fails over to the other members of the %s cluster', async (kind) => {
    const cluster = await ProcessCluster.start({ kinds: [kind, kind, kind] });
    const browser = await openBrowser();
    const ui = await startUi(cluster.member(0).endpoint);
    try {
      await cluster.client(cluster.member(1)).put('before', '');
      const { page } = await openPage(browser, ui.url);
      await row(page, 'before').waitFor();
      await page.getByRole('link', { name: 'Cluster' }).click();
      await page.getByText('The cluster is healthy.').waitFor();
      await cluster.member(0).stop('SIGKILL');
      await page.locator('[data-kind="unreachable"]', { hasText: 'm0' }).waitFor();
      await page.getByRole('link', { name: 'Keys' }).click();
      await cluster.client(await cluster.leader()).put('after', '');
      await row(page, 'after').waitFor();
      await page.locator('.banner').waitFor({ state: 'detached' });
    } finally {
      await browser.close();
      await ui.stop();
      await cluster.remove();
    }
  });
});
