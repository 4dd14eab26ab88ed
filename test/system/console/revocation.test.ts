// Tests in a real browser that a session ends with its user's access, and that other sites cannot call a member.
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { freePorts, startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { browserPath, openBrowser, openPage, row } from './browser.ts';

let browser: Browser;
beforeAll(async () => {
  if (browserPath !== undefined) browser = await openBrowser();
});
afterAll(() => browser?.close());

describe.skipIf(browserPath === undefined)('a page of another origin', () => {
  it.each([
    ['can neither read nor write by default', false],
    ['can do both if --cors lists it', true],
  ])('%s', async (_, isListed) => {
    const site = createServer((_request, response) => response.end('<!doctype html>'));
    await new Promise<void>((resolve) => site.listen(0, '127.0.0.1', resolve));
    const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
    const member = await startSingleMember({ args: isListed ? [`--cors=${origin}`] : [] });
    const client = connect({ endpoints: [member.endpoint] });
    try {
      await client.put('a', 'secret');
      const { page } = await openPage(browser, origin);
      const worked = await page.evaluate(async (url) => {
        const read = (path: string, init?: object): Promise<boolean> =>
          fetch(url + path, init).then(
            ({ ok }) => ok,
            () => false,
          );
        await read('/v3/kv/put', { method: 'POST', mode: 'no-cors', body: JSON.stringify({ key: btoa('b') }) });
        await read('/kv/c', { method: 'PUT', body: '' });
        return {
          range: await read('/v3/kv/range', { method: 'POST', body: JSON.stringify({ key: btoa('a') }) }),
          kv: await read('/kv/a'),
          socket: await new Promise((resolve) => {
            const socket = new WebSocket(`${url.replace('http', 'ws')}/v3/watch`);
            socket.onopen = socket.onerror = ({ type }) => resolve(type === 'open');
          }),
          health: await read('/health'),
        };
      }, member.url);
      expect(worked).toEqual({ range: isListed, kv: isListed, socket: isListed, health: true });
      expect((await client.get('', { prefix: true })).count).toBe(isListed ? 3 : 1);
      await page.context().close();
    } finally {
      client.close();
      site.close();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)("a member's console", () => {
  let url: string;
  let root: Client;
  const app = { permType: 2, key: Buffer.from('app/'), rangeEnd: Buffer.from('app0') };

  beforeAll(async () => {
    const [port = 0] = await freePorts(1);
    url = `http://127.0.0.1:${port}`;
    const member = await startSingleMember({ args: ['--console-listen-urls', url, '--bcrypt-cost=4'] });
    root = connect({ endpoints: [member.endpoint], username: 'root', password: 'password' });
    await root.put('app/setting', 'on');
    await root.put('vault', 'only for root');
    await root.call(rpc.Auth.roleAdd, { name: 'app' });
    await root.call(rpc.Auth.roleGrantPermission, { name: 'app', perm: app });
    for (const name of ['root', 'ann', 'bob', 'eve']) {
      await root.call(rpc.Auth.userAdd, { name, password: 'password' });
      await root.call(rpc.Auth.userGrantRole, { user: name, role: name === 'root' ? 'root' : 'app' });
    }
    await root.call(rpc.Auth.authEnable, {});
    return () => root.close();
  });

  async function login(page: Page, name: string): Promise<void> {
    await page.getByRole('textbox', { name: 'User' }).fill(name);
    await page.getByLabel('Password').fill('password');
    await page.getByRole('button', { name: 'Log in' }).last().click();
    await page.getByRole('banner').getByText(name, { exact: true }).waitFor();
  }
  async function openAs(name: string, hash = ''): Promise<{ page: Page; call(method: string): Promise<number> }> {
    const { page } = await openPage(browser, `${url}/${hash}`);
    await login(page, name);
    const token = await page.evaluate("sessionStorage.getItem('console-token')");
    const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
    const body = '{"key":"app/setting"}';
    return {
      page,
      call: async (method) => (await fetch(`${url}/api/${method}`, { method: 'POST', headers, body })).status,
    };
  }

  it.each([
    ['#keys/vault', 'only for root'],
    ['#users', 'bob'],
  ])('shows the next user of a tab nothing of %s', async (hash, text) => {
    const { page, call } = await openAs('root', hash);
    await page.getByText(text, { exact: true }).first().waitFor();
    await call('logout');
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    await login(page, 'ann');
    await row(page, 'setting').waitFor();
    expect(`${page.url()} ${await page.locator('body').innerText()}`).not.toMatch(/vault|only for root|bob/);
    await page.context().close();
  });

  it('says that a logout failed, and logs out at the next attempt', async () => {
    const { page, call } = await openAs('ann');
    await page.route('**/api/logout', (route) => route.abort(), { times: 1 });
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByText('You are still logged in').waitFor();
    expect(await call('key')).toBe(200);
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    expect(await call('key')).toBe(401);
    await page.context().close();
  });

  it('ends a session when the password changes, also if it is changed back', async () => {
    const { page, call } = await openAs('bob');
    await row(page, 'setting').waitFor();
    await root.call(rpc.Auth.userChangePassword, { name: 'bob', password: 'another one' });
    await page.getByRole('heading', { name: 'Log in' }).waitFor();
    await root.call(rpc.Auth.userChangePassword, { name: 'bob', password: 'password' });
    expect(await call('key')).toBe(401);
    await page.context().close();
  });

  it('shows no change in Live after the role is revoked', async () => {
    const { page } = await openAs('eve', '#live');
    await until(
      'a change in Live',
      async () => {
        await root.put('app/before', '');
        return (await page.getByText('app/before').count()) > 0;
      },
      30_000,
      500,
    );
    await page.evaluate(
      "new MutationObserver(() => (window.hasLeaked ||= document.body.innerText.includes('app/after'))).observe(document.body, { subtree: true, childList: true, characterData: true })",
    );
    await root.call(rpc.Auth.userRevokeRole, { name: 'eve', role: 'app' });
    await root.put('app/after', '');
    await page.getByText('No role of eve lets it read keys').waitFor({ timeout: 20_000 });
    expect(await page.evaluate('window.hasLeaked')).toBe(false);
    await page.context().close();
  });

  it('offers no revocation from the root role, and explains why root stays and a padded name is refused', async () => {
    await root.call(rpc.Auth.roleAdd, { name: 'root' });
    const { page } = await openAs('root', '#users');
    const dialog = page.getByRole('dialog');
    const roles = page.getByRole('table', { name: 'Roles' });
    await roles.getByText('everything').first().waitFor();
    expect(await roles.getByRole('button', { name: /^Revoke .* from root/ }).count()).toBe(0);
    await page.getByRole('table', { name: 'Users' }).getByRole('button', { name: 'Actions: root' }).click();
    await page.getByRole('menuitem', { name: 'Delete' }).click();
    await dialog.getByRole('button', { name: 'Delete' }).click();
    await dialog.getByText('the user root must exist').waitFor();
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'New user' }).click();
    await dialog.getByLabel('User').fill('ann ');
    for (const label of ['Password', 'Type it again']) await dialog.getByLabel(label).fill('pass');
    await dialog.getByRole('button', { name: 'Add' }).click();
    await dialog.getByText('begins or ends with whitespace').waitFor();
    await page.context().close();
  });
});
