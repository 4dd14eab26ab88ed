// Tests that the console preserves the keyboard cursor, the focus and unsaved input.
import type { Page } from 'playwright-core';
import { afterEach, describe, expect, it } from 'vitest';
import { browserPath, row } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined).each(kinds)('console navigation against %s', (kind) => {
  const at = useConsole(kind);
  afterEach(() => at.client.delete('', { prefix: true }));
  const dialogOf = (page: Page): ReturnType<Page['locator']> => page.getByRole('dialog');

  it('keeps the keyboard cursor on its row while keys are inserted above it', async () => {
    for (const key of ['b', 'c', 'd']) await at.client.put(key, '');
    const opened = await at.open();
    const { page } = opened;
    await row(page, 'd').waitFor();
    const tree = page.getByRole('tree');
    await tree.focus();
    await page.keyboard.press('End');
    await at.client.put('a', '');
    await row(page, 'a').waitFor();
    await page.keyboard.press('m');
    await page.getByRole('menu', { name: 'Actions for d' }).waitFor();
    for (let i = 0; i < 3; i++) await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await dialogOf(page).waitFor();
    await page.keyboard.press('Escape');
    await dialogOf(page).waitFor({ state: 'detached' });
    // Closing the dialog returns the focus to the tree.
    expect(await tree.evaluate((element) => element === element.ownerDocument.activeElement)).toBe(true);
    await page.keyboard.press('ArrowUp');
    await page.keyboard.press(' ');
    await at.client.put('a2', '');
    await row(page, 'a2').waitFor();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Shift+ ');
    await page.getByText('2 selected').waitFor();
    await at.expectNoProblems(opened);
  });

  it("opens a member's actions with the keyboard", async () => {
    const opened = await at.open();
    const { page } = opened;
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByLabel('Actions:').focus();
    // The first ArrowDown opens the menu, and the second moves to the menu's second item.
    for (const key of ['ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
    await page.getByRole('dialog').getByRole('button', { name: 'Defragment' }).waitFor();
    await at.expectNoProblems(opened);
  });

  it("leaves button labels out of a tree row's accessible name", async () => {
    for (const key of ['config/a', 'config/b', 'other']) await at.client.put(key, '');
    const opened = await at.open();
    await opened.page.getByRole('treeitem', { name: 'config/ 2', exact: true }).click();
    await opened.page.getByRole('treeitem', { name: 'b', exact: true }).waitFor();
    await at.expectNoProblems(opened);
  });

  it('ignores a click when another row moves under the pointer before the release', async () => {
    for (const key of ['a', 'b', 'c', 'd']) await at.client.put(key, '');
    const opened = await at.open();
    const { page } = opened;
    await row(page, 'b').hover();
    await page.mouse.down();
    await at.client.delete('a');
    await row(page, 'a').waitFor({ state: 'detached' });
    await page.mouse.up();
    expect(new URL(page.url()).hash).not.toContain('keys/c');
    await at.expectNoProblems(opened);
  });

  it('follows a URL hash that changes right after the first render', async () => {
    await at.client.put('early', 'value');
    const opened = await at.open();
    const { page } = opened;
    await page.addInitScript(`new MutationObserver((_, observer) => {
      if (document.querySelector('nav') === null) return;
      observer.disconnect();
      location.hash = '#keys/early';
    }).observe(document, { childList: true, subtree: true })`);
    await page.reload();
    await page.getByRole('heading', { name: 'early' }).waitFor();
    await at.expectNoProblems(opened);
  });

  it('asks before discarding unsaved edits when the browser goes back', async () => {
    for (const key of ['one', 'two']) await at.client.put(key, 'old');
    const opened = await at.open();
    const { page } = opened;
    await row(page, 'one').click();
    await page.getByRole('heading', { name: 'one' }).waitFor();
    for (let i = 0; i < 3; i++) await row(page, 'two').click();
    await page.getByRole('heading', { name: 'two' }).waitFor();
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const field = page.getByRole('textbox', { name: 'Value' });
    await field.fill('new');
    await page.goBack();
    await page.getByText('Your changes are not saved.').waitFor();
    expect(await field.textContent()).toBe('new');
    await dialogOf(page).getByRole('button', { name: 'Discard' }).click();
    await dialogOf(page).waitFor({ state: 'detached' });
    await page.goBack();
    await page.getByRole('heading', { name: 'one' }).waitFor();
    await at.expectNoProblems(opened);
  });

  it('warns that changes may be saved when the editor is closed during a save', async () => {
    await at.client.put('slow', 'old');
    const opened = await at.open('slow');
    const { page } = opened;
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByRole('textbox', { name: 'Value' }).fill('new');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.route('**/api/save', async (route) => void (await route.fetch(), await route.abort()), { times: 1 });
    await page.getByRole('button', { name: 'Save' }).click();
    await dialogOf(page).getByText('It is unknown whether anything was changed').waitFor();
    await page.keyboard.press('Escape');
    await dialogOf(page).getByText('Your changes may already be saved').waitFor();
    expect(await at.client.getText('slow')).toBe('new');
    await at.expectNoProblems(opened);
  });

  it("still offers Undo when the browser goes back after a deletion's response is lost", async () => {
    await at.client.put('gone/key', '');
    const opened = await at.open();
    const { page } = opened;
    for (const view of ['Cluster', 'Keys']) await page.getByRole('link', { name: view }).click();
    await page.route('**/api/carryOut', async (route) => void (await route.fetch(), await route.abort()), { times: 1 });
    await row(page, 'gone/').getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: 'Delete' }).click();
    await dialogOf(page).getByRole('button', { name: 'Delete' }).click();
    await dialogOf(page).getByRole('alert').waitFor();
    await page.goBack();
    await dialogOf(page).getByRole('button', { name: 'Close', exact: true }).last().click({ timeout: 10_000 });
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByText('1 key brought back').waitFor();
    await at.expectNoProblems(opened);
  });

  it("fits a lease's keys and actions on a narrow screen", async () => {
    const { ID } = await at.client.grantLease(600);
    await at.client.put('services/payments/instance-0001', '', { lease: ID });
    const opened = await at.open();
    const { page } = opened;
    await page.setViewportSize({ width: 380, height: 800 });
    await page.getByRole('link', { name: 'Leases' }).click();
    for (const name of ['services/payments/instance-0001', 'Actions:']) {
      const box = await page.getByRole('button', { name }).boundingBox();
      expect((box?.x ?? 0) + (box?.width ?? Infinity)).toBeLessThan(380);
    }
    await at.expectNoProblems(opened);
  });
});
