// Tests in a real browser that the page forgets what it showed when a session or a permission ends.
import type { Page } from 'playwright-core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import { freePorts, startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';
import { kinds } from './fixture.ts';
import { logIn, password, readPage, useTenants } from './tenants.ts';

describe.skipIf(browserPath === undefined).each(kinds)('the console against %s', (kind) => {
  const at = useTenants(kind);

  const untilLive = (page: Page, key: string): Promise<unknown> =>
    until(
      `${key} in Live`,
      async () => (await at.root.put(key, ''), (await page.getByText(key).count()) > 0),
      30_000,
      300,
    );
  const revokeRole = (name: string, role: string): Promise<unknown> =>
    at.root.call(rpc.Auth.userRevokeRole, { name, role });
  const expectForgotten = (page: Page, pattern: RegExp): Promise<void> =>
    expect.poll(() => readPage(page), { timeout: 15_000 }).not.toMatch(pattern);

  it('ends Live in a second tab when the user of a token link logs out', async () => {
    const ui = await startUi(at.endpoint, [], ['--user', `root:${password}`]);
    try {
      const { page } = await openPage(at.browser, ui.url);
      const second = await page.context().newPage();
      await second.goto(ui.url);
      await second.getByRole('link', { name: 'Live' }).click();
      await untilLive(second, 'before-logout');
      await page.getByRole('button', { name: 'Log out' }).click();
      await page.getByRole('heading', { name: 'Log in' }).waitFor();
      await at.root.put('after-logout', '');
      await second.getByRole('heading', { name: 'Log in' }).waitFor({ timeout: 15_000 });
      expect(await readPage(second)).not.toMatch(/-logout/);
      await page.context().close();
    } finally {
      await ui.stop();
    }
  });

  it('forgets values, the address and earlier addresses when the password changes', async () => {
    await at.addUser('ann', 'shop');
    await at.root.put('shop/first-key', 'first value');
    await at.root.put('shop/second-key', 'second value');
    const page = await at.openAs('ann');
    await row(page, 'first-key').click();
    await row(page, 'second-key').click();
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByLabel('Value', { exact: true }).waitFor();
    await at.root.call(rpc.Auth.userChangePassword, { name: 'ann', password: 'another one' });
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    await page.keyboard.press('Escape');
    expect(await readPage(page)).not.toMatch(/-key|second value/);
    await page.goBack();
    await expectForgotten(page, /-key/);
    await page.context().close();
  });

  it('forgets an open key when its role is revoked', async () => {
    await at.addUser('bob', 'kept', 'lost');
    await at.root.put('lost/open-key', 'open value');
    const page = await at.openAs('bob', '#keys/lost/open-key');
    await page.getByText('open value').waitFor();
    await revokeRole('bob', 'lost');
    await expectForgotten(page, /open-key|open value/);
    await row(page, 'kept/').waitFor();
    await page.context().close();
  });

  it('forgets the table of users when the root role is revoked', async () => {
    await at.addUser('former', 'root');
    await at.addUser('colleague');
    const page = await at.openAs('former', '#users');
    await page.getByRole('cell', { name: 'colleague', exact: true }).waitFor();
    await revokeRole('former', 'root');
    await expectForgotten(page, /colleague/);
    await page.context().close();
  });

  it('keeps exactly the changes of the remaining role in Live when another is revoked', async () => {
    await at.addUser('eve', 'kept', 'lost');
    const page = await at.openAs('eve', '#live');
    await untilLive(page, 'kept/earlier');
    await untilLive(page, 'lost/earlier');
    await revokeRole('eve', 'lost');
    await at.root.put('lost/later', '');
    await at.root.put('kept/later', '');
    await page.getByText('kept/later').waitFor({ timeout: 15_000 });
    const text = await readPage(page);
    expect(text).toContain('kept/earlier');
    expect(text).not.toContain('lost/');
    await page.context().close();
  });

  it('hides unsaved text while its user is logged out, and returns it at the next login', async () => {
    await at.addUser('writer', 'drafts');
    await at.root.put('drafts/one', 'stored');
    const page = await at.openAs('writer', '#keys/drafts/one');
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const editor = page.getByLabel('Value', { exact: true });
    await editor.fill('unsaved');
    await page.evaluate(
      "fetch('/api/logout', { method: 'POST', body: '{}', headers: { 'content-type': 'application/json', 'x-console-token': sessionStorage.getItem('console-token') } }).then(() => {})",
    );
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    await page.keyboard.press('Escape');
    expect(await editor.isVisible()).toBe(false);
    await logIn(page, 'writer');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByTestId('value').filter({ hasText: 'unsaved' }).waitFor();
    await page.context().close();
  });
});

it.skipIf(browserPath === undefined)(
  "a member's console keeps root's unsaved text when authentication is turned off",
  async () => {
    const url = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const member = await startSingleMember({ args: ['--console-listen-urls', url, '--bcrypt-cost=4'] });
    const root = connect({ endpoints: [member.endpoint], username: 'root', password });
    const browser = await openBrowser();
    onTestFinished(async () => (root.close(), await browser.close()));
    await root.put('draft', 'stored');
    await root.call(rpc.Auth.userAdd, { name: 'root', password });
    await root.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
    await root.call(rpc.Auth.authEnable, {});
    const { page } = await openPage(browser, `${url}/#keys/draft`);
    await logIn(page, 'root');
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByLabel('Value', { exact: true }).fill('unsaved');
    await root.call(rpc.Auth.authDisable, {});
    await page.locator('header').getByText('root', { exact: true }).waitFor({ state: 'detached' });
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('button', { name: 'Save' }).click();
    await expect.poll(() => root.getText('draft')).toBe('unsaved');
  },
);
