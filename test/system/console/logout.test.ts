// Tests in a real browser that a logout ends every session of that browser, and no other.
import type { Page } from 'playwright-core';
import { beforeAll, describe, expect, it } from 'vitest';
import { freePorts } from '../../support/member.ts';
import { browserPath, openPage } from './browser.ts';
import { logIn, password, useTenants } from './tenants.ts';

const [port = 0] = await freePorts(1);
const memberUrl = `http://127.0.0.1:${port}`;

const readToken = (page: Page): Promise<string> => page.evaluate("sessionStorage.getItem('console-token')");

async function logOut(page: Page): Promise<void> {
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
}

describe.skipIf(browserPath === undefined)('a logout', () => {
  const at = useTenants('tsetcd', ['--console-listen-urls', memberUrl]);
  beforeAll(() => at.addUser('ann', 'shop'));

  describe.each(['ui --login', 'a member'])('from %s', (kind) => {
    const url = (): string => (kind === 'a member' ? memberUrl : at.url);

    async function isValid(token: string): Promise<boolean> {
      const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
      const response = await fetch(new URL('api/me', url()), { method: 'POST', headers, body: '{}' });
      // A member answers a local visitor without a session, too.
      return Boolean((await response.json()).user);
    }

    it("ends the session of a tab that hears nothing of it, and keeps another browser's", async () => {
      const [{ page }, { page: elsewhere }] = [await openPage(at.browser, url()), await openPage(at.browser, url())];
      // Like a frozen tab, this one gets no message from the others.
      const deaf = await page.context().newPage();
      await deaf.addInitScript('window.BroadcastChannel = class { postMessage() {} close() {} }');
      await deaf.goto(url());
      await logIn(deaf, 'root');
      await logIn(page, 'ann');
      await logIn(elsewhere, 'ann');
      const [deafToken, otherToken] = [await readToken(deaf), await readToken(elsewhere)];
      await deaf.goto('about:blank');
      await logOut(page);
      expect({ deaf: await isValid(deafToken), elsewhere: await isValid(otherToken) }).toEqual({
        deaf: false,
        elsewhere: true,
      });
      await deaf.goBack();
      await deaf.getByRole('heading', { name: 'Log in' }).waitFor();
      for (const one of [page, elsewhere]) await one.context().close();
    });

    it('also ends the other sessions when its own has already ended', async () => {
      const { page } = await openPage(at.browser, url());
      await logIn(page, 'root');
      const token = await readToken(page);
      await page.route('**/api/logout', (route) =>
        route.continue({ headers: { ...route.request().headers(), 'x-console-token': 'ended' } }),
      );
      await logOut(page);
      expect(await isValid(token)).toBe(false);
      await page.context().close();
    });

    it('leaves no session after a double click on Log in', async () => {
      const { page } = await openPage(at.browser, url());
      let logins = 0;
      const clicked = Promise.withResolvers<void>();
      await page.route('**/api/login', async (route) => {
        logins++;
        await clicked.promise;
        await route.continue();
      });
      await page.getByRole('textbox', { name: 'User' }).fill('root');
      await page.getByLabel('Password').fill(password);
      await page.getByRole('button', { name: 'Log in' }).dblclick();
      clicked.resolve();
      await page.getByRole('button', { name: 'Log out' }).waitFor();
      const token = await readToken(page);
      await logOut(page);
      expect({ logins, isValid: await isValid(token) }).toEqual({ logins: 1, isValid: false });
      await page.context().close();
    });
  });
});
