/** A cluster with users who may each access their own prefix, and a console that asks for a login. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { type MemberProcess, startSingleMember } from '../../support/member.ts';
import { openBrowser, openPage, startUi, type Ui } from './browser.ts';

export const password = 'password';

export async function logIn(page: Page, name: string): Promise<void> {
  await page.getByRole('textbox', { name: 'User' }).fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Log in' }).last().click();
  await page.getByRole('banner').getByText(name, { exact: true }).waitFor();
}

/** The address, and all text of the page, whether it is visible or not. */
export const readPage = (page: Page): Promise<string> =>
  page.evaluate(
    "decodeURIComponent(location.href) + [...document.body.children].filter((e) => !e.matches('script')).map((e) => e.textContent)",
  );

export function useTenants(kind: 'tsetcd' | 'etcd', args: readonly string[] = []) {
  let browser: Browser;
  let member: MemberProcess & { remove(): Promise<void> };
  let root: Client;
  let ui: Ui;
  const roles = new Set(['root']);
  const addUser = async (name: string, ...own: string[]): Promise<void> => {
    await root.call(rpc.Auth.userAdd, { name, password });
    for (const role of own) {
      if (!roles.has(role)) {
        roles.add(role);
        await root.call(rpc.Auth.roleAdd, { name: role });
        const perm = { permType: 2 as const, key: Buffer.from(`${role}/`), rangeEnd: Buffer.from(`${role}0`) };
        await root.call(rpc.Auth.roleGrantPermission, { name: role, perm });
      }
      await root.call(rpc.Auth.userGrantRole, { user: name, role });
    }
  };
  const connectAs = (username: string): Client => connect({ endpoints: [member.endpoint], username, password });
  beforeAll(async () => {
    [browser, member] = await Promise.all([
      openBrowser(),
      startSingleMember({ kind, args: ['--bcrypt-cost=4', ...args] }),
    ]);
    root = connect({ endpoints: [member.endpoint] });
    await addUser('root', 'root');
    await root.call(rpc.Auth.authEnable, {});
    root.close();
    root = connectAs('root');
    ui = await startUi(member.endpoint, ['--login']);
  });
  afterAll(async () => {
    await browser?.close();
    await ui?.stop();
    root?.close();
    await member?.remove();
  });
  return {
    get browser() {
      return browser;
    },
    get endpoint() {
      return member.endpoint;
    },
    get url() {
      return ui.url;
    },
    get root() {
      return root;
    },
    /** Adds a user with these roles. A new role may read and write the prefix of its name. */
    addUser,
    connectAs,
    async openAs(name: string, hash = ''): Promise<Page> {
      const { page } = await openPage(browser, ui.url + hash);
      await logIn(page, name);
      return page;
    },
  };
}
