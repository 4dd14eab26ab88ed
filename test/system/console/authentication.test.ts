// Tests the console's access control and its error messages: new tabs, expired sessions, clusters with and without
// authentication, and reverse proxies.
// @module-tag slow
import { createServer, request as httpRequest, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { freePorts, type MemberProcess, startSingleMember } from '../../support/member.ts';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';

let browser: Browser;
let member: MemberProcess & { remove(): Promise<void> };
let client: Client;
let consoleUrl: string;
beforeAll(async () => {
  if (browserPath === undefined) return;
  browser = await openBrowser();
  const [port = 0] = await freePorts(1);
  consoleUrl = `http://127.0.0.1:${port}`;
  member = await startSingleMember({ args: ['--console-listen-urls', consoleUrl, '--bcrypt-cost=4'] });
  client = connect({ endpoints: [member.endpoint] });
  await client.put('config/a', 'seen');
});
afterAll(async () => {
  await browser?.close();
  client?.close();
});

async function withUsers(work: () => Promise<void>): Promise<void> {
  const root = { name: 'root', password: 'secret' };
  await client.call(rpc.Auth.userAdd, root);
  await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(rpc.Auth.authEnable, {});
  try {
    await work();
  } finally {
    const admin = connect({ endpoints: [member.endpoint], username: root.name, password: root.password });
    await admin.call(rpc.Auth.authDisable, {});
    await admin.call(rpc.Auth.userDelete, { name: 'root' });
    admin.close();
  }
}

async function login(page: Page, name = 'root'): Promise<void> {
  await page.getByLabel('User').fill(name);
  await page.getByLabel('Password').fill('secret');
  await page.getByRole('button', { name: 'Log in' }).last().click();
}

/** Logs out through the API, so that the page still believes that its session is valid. */
async function endSession(page: Page): Promise<void> {
  await page.evaluate(async () => {
    const headers = {
      'content-type': 'application/json',
      authorization: `Bearer ${sessionStorage.getItem('console-token')}`,
    };
    await fetch('/api/logout', { method: 'POST', headers, body: '{}' });
  });
}

describe.skipIf(browserPath === undefined)('tsetcd ui', () => {
  it("admits only browsers that have the URL's token, including their new tabs", async () => {
    const ui = await startUi(member.endpoint);
    const site = ui.url.replace(/#.*/, '');
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'a').waitFor();
      const [tab] = await Promise.all([
        page.context().waitForEvent('page'),
        page.getByRole('link', { name: 'Cluster' }).click({ modifiers: ['Control'] }),
      ]);
      await tab.getByText('The cluster is healthy.').waitFor();
      const stranger = await openPage(browser, site);
      await stranger.page.getByText('Open the URL that tsetcd printed').waitFor();
      expect(await stranger.page.getByLabel('Password').count()).toBe(0);
      const made = await stranger.page.evaluate(async () => {
        const headers = { 'content-type': 'application/json' };
        const response = await fetch('/api/login', {
          method: 'POST',
          headers,
          body: '{"name":"nobody","password":"made up"}',
        });
        return [response.status, Object.keys((await response.json()) as object)];
      });
      expect(made).toEqual([401, ['error', 'reason']]);
    } finally {
      await ui.stop();
    }
  });

  it('shares its new token with old tabs after a restart', async () => {
    const [port = 0] = await freePorts(1);
    const args = ['--listen', `127.0.0.1:${port}`];
    let ui = await startUi(member.endpoint, args);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'a').waitFor();
      await ui.stop();
      await page.getByText('The console is not reachable').waitFor();
      ui = await startUi(member.endpoint, args);
      await page.getByText('Open the URL that tsetcd printed').waitFor();
      const tab = await page.context().newPage();
      await tab.goto(ui.url);
      await row(tab, 'a').waitFor();
      await page.getByRole('button', { name: 'Try again' }).click();
      await row(page, 'a').waitFor();
      expect(await page.locator('.banner').count()).toBe(0);
    } finally {
      await ui.stop();
    }
  });

  it('shows only the new cluster in old tabs after a restart for another cluster', async () => {
    const [port = 0] = await freePorts(1);
    const args = ['--listen', `127.0.0.1:${port}`];
    const other = await startSingleMember();
    const there = connect({ endpoints: [other.endpoint] });
    await there.put('elsewhere', '');
    let ui = await startUi(member.endpoint, args);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'a').waitFor();
      await page.getByRole('button', { name: 'New key' }).click();
      await page.getByLabel('Key', { exact: true }).fill('meant/for/the/first');
      await page.getByRole('button', { name: 'Review' }).click();
      await ui.stop();
      ui = await startUi(other.endpoint, args);
      const tab = await page.context().newPage();
      await tab.goto(ui.url);
      await row(tab, 'elsewhere').waitFor();
      await page.getByRole('button', { name: 'Save' }).click();
      // The save is refused, but the user's input is kept so that it can be copied.
      await page.getByText('is now connected to a different cluster: nothing was changed').waitFor();
      await page.getByRole('button', { name: 'Back to editing' }).click();
      expect(await page.getByLabel('Key', { exact: true }).inputValue()).toBe('meant/for/the/first');
      await page.keyboard.press('Escape');
      await page.getByRole('button', { name: 'Discard them' }).click();
      await page.getByText('the console of another cluster now').waitFor();
      await row(page, 'elsewhere').waitFor();
      expect(await row(page, 'a').count()).toBe(0);
      expect((await there.get('', { prefix: true })).count).toBe(1);
    } finally {
      await ui.stop();
      there.close();
      await other.remove();
    }
  });

  it('accepts its new URL in an old tab after a restart', async () => {
    const [port = 0] = await freePorts(1);
    const args = ['--listen', `127.0.0.1:${port}`];
    let ui = await startUi(member.endpoint, args);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'a').waitFor();
      await ui.stop();
      ui = await startUi(member.endpoint, args);
      await page.getByText('Open the URL that tsetcd printed').waitFor();
      // The new URL differs only in its fragment, so the browser does not reload the page.
      await page.goto(ui.url);
      await page.locator('.banner').waitFor({ state: 'detached' });
      await client.put('config/fresh', '');
      await row(page, 'fresh').waitFor();
      expect(page.url()).not.toContain('token');
    } finally {
      await client.delete('config/fresh');
      await ui.stop();
    }
  });

  it('asks for a login and keeps unsaved edits when auth is enabled during editing', async () => {
    const ui = await startUi(member.endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'a').click();
      await page.getByRole('button', { name: 'Edit', exact: true }).click();
      await page.getByLabel('Value', { exact: true }).fill('half a thought');
      await withUsers(async () => {
        await page.getByRole('heading', { name: 'Log in' }).waitFor();
        expect(await page.locator('dialog[open]').count()).toBe(0);
        await login(page);
        await page.getByRole('button', { name: 'Review' }).click();
        await page.getByRole('button', { name: 'Save' }).click();
        await page.getByTestId('value').filter({ hasText: 'half a thought' }).waitFor();
        expect(await page.locator('.banner').count()).toBe(0);
      });
    } finally {
      await ui.stop();
    }
  });
});

/** Clicks Save, and lets the request reach the console only after `endAccess`. */
async function saveAfter(page: Page, endAccess: () => Promise<void>): Promise<void> {
  await page.getByRole('button', { name: 'Review' }).click();
  await page.route('**/api/save', (route) => endAccess().then(() => route.continue()), { times: 1 });
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
}

describe.skipIf(browserPath === undefined)('console login', () => {
  it('does not replay a save that was refused for lack of a session', async () => {
    await client.put('config/kept', 'as it was');
    let saves = 0;
    try {
      await withUsers(async () => {
        const { page } = await openPage(browser, consoleUrl);
        page.on('request', (request) => void (request.url().endsWith('/api/save') && saves++));
        await login(page);
        await row(page, 'kept').click();
        await page.getByRole('button', { name: 'Edit', exact: true }).click();
        await page.getByLabel('Value', { exact: true }).fill('given up');
        const refused = page.waitForResponse('**/api/save');
        await saveAfter(page, () => endSession(page));
        await refused;
        await login(page);
        const editor = page.getByRole('dialog');
        await editor.getByRole('button', { name: 'Back' }).click();
        await editor.getByRole('button', { name: 'Cancel' }).click();
        await editor.getByRole('button', { name: 'Discard' }).click();
        await page.getByRole('button', { name: 'Log out' }).waitFor();
        await page.context().close();
      });
      expect(saves).toBe(1);
      expect(await client.getText('config/kept')).toBe('as it was');
    } finally {
      await client.delete('config/kept');
    }
  });

  it('does not apply a pending save when a different user logs in', async () => {
    const ann = { name: 'ann', password: 'secret' };
    await client.call(rpc.Auth.userAdd, ann);
    await client.put('config/kept', 'as it was');
    try {
      await withUsers(async () => {
        const { page } = await openPage(browser, consoleUrl);
        await login(page);
        await row(page, 'kept').click();
        await page.getByRole('button', { name: 'Edit', exact: true }).click();
        await page.getByLabel('Value', { exact: true }).fill('by root');
        await saveAfter(page, () => endSession(page));
        await login(page, 'ann');
        await page.getByText('No role of ann lets it read keys').waitFor();
        expect(await page.getByText('by root').count()).toBe(0);
        await page.context().close();
      });
      expect(await client.getText('config/kept')).toBe('as it was');
    } finally {
      await client.call(rpc.Auth.userDelete, { name: 'ann' });
      await client.delete('config/kept');
    }
  });

  it('is requested when the session expires on the Live view', async () => {
    await withUsers(async () => {
      const { page } = await openPage(browser, consoleUrl);
      await login(page);
      await page.getByRole('link', { name: 'Live' }).click();
      await page.getByText('Changes appear here').waitFor();
      await endSession(page);
      await page.getByText('You are logged out').waitFor();
      await login(page);
      await page.getByText('Changes appear here').waitFor();
      await page.context().close();
    });
  });

  it('disables logout until a running undo has finished', async () => {
    await client.put('wanted', 'here');
    await withUsers(async () => {
      const { page } = await openPage(browser, consoleUrl);
      await login(page);
      await row(page, 'wanted').getByRole('button', { name: 'Actions' }).click();
      await page.getByRole('menuitem', { name: 'Delete' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
      let goOn = (): void => undefined;
      const isHeld = new Promise<void>((resolve) => (goOn = resolve));
      await page.getByRole('button', { name: 'Undo' }).waitFor();
      await page.route('**/api/carryOut', async (route) => void (await isHeld, await route.continue()), { times: 1 });
      await page.getByRole('button', { name: 'Undo' }).click();
      const logout = page.getByRole('button', { name: 'Log out' });
      await expect.poll(() => logout.isEnabled()).toBe(false);
      goOn();
      await logout.click();
      await page.getByLabel('Password').waitFor();
      await page.context().close();
    });
    expect(await client.getText('wanted')).toBe('here');
    await client.delete('wanted');
  });

  it('applies to all tabs, as does logout', async () => {
    await withUsers(async () => {
      const { page: first } = await openPage(browser, consoleUrl);
      const second = await first.context().newPage();
      await second.goto(consoleUrl);
      await second.getByLabel('Password').waitFor();
      await login(first);
      await row(first, 'a').waitFor();
      await row(second, 'a').waitFor();
      const third = await first.context().newPage();
      await third.goto(consoleUrl);
      await row(third, 'a').waitFor();
      await third.getByRole('button', { name: 'Log out' }).click();
      await third.getByLabel('Password').waitFor();
      for (const tab of [first, second]) await tab.getByText('You are logged out').waitFor();
      await login(second);
      await row(first, 'a').waitFor();
      await row(third, 'a').waitFor();
      await first.context().close();
    });
  });

  it('is requested in other pages when one page enables authentication', async () => {
    const ui = await startUi(member.endpoint);
    try {
      const [{ page }, { page: other }] = await Promise.all([openPage(browser, ui.url), openPage(browser, ui.url)]);
      for (const one of [page, other]) {
        await one.getByRole('link', { name: 'Users' }).click();
        await one.getByText('Authentication is disabled').waitFor();
      }
      const dialog = page.getByRole('dialog');
      await page.getByRole('button', { name: 'New user' }).click();
      await dialog.getByLabel('User').fill('root');
      await dialog.getByLabel('Password').fill('secret');
      await dialog.getByLabel('Type it again').fill('secret');
      await dialog.getByRole('button', { name: 'Add' }).click();
      await page.getByRole('button', { name: 'Enable authentication' }).click();
      await dialog.getByRole('button', { name: 'Enable' }).click();
      for (const one of [page, other]) {
        await one.getByRole('heading', { name: 'Log in' }).waitFor();
        expect(await one.locator('body').innerText()).not.toMatch(/Authentication is disabled|logged out/);
        await login(one);
        await one.getByRole('button', { name: 'Disable authentication' }).waitFor();
      }
      // Once authentication is disabled, tabs that were opened with the printed URL have access again.
      await page.getByRole('button', { name: 'Disable authentication' }).click();
      await dialog.getByRole('button', { name: 'Disable' }).click();
      await page.getByText('Authentication is disabled').waitFor();
      await other.getByRole('link', { name: 'Cluster' }).click();
      await other.getByText('The cluster is healthy.').waitFor();
    } finally {
      const admin = connect({ endpoints: [member.endpoint], username: 'root', password: 'secret' });
      await admin.call(rpc.Auth.authDisable, {}).catch(() => undefined);
      admin.close();
      await client.call(rpc.Auth.userDelete, { name: 'root' });
      await client.call(rpc.Auth.roleDelete, { role: 'root' });
      await ui.stop();
    }
  });

  it('does not give a tab the permissions of a user who logs in from another tab', async () => {
    const ui = await startUi(member.endpoint);
    await client.call(rpc.Auth.userAdd, { name: 'ann', password: 'secret' });
    try {
      await withUsers(async () => {
        const { page } = await openPage(browser, ui.url);
        await login(page, 'ann');
        await page.getByText('No role of ann lets it read keys').waitFor();
        // Delay this tab's timers, as browsers do for background tabs, so that it notices the other login late.
        await page.evaluate(() => {
          const wait = setTimeout;
          Object.assign(globalThis, { setTimeout: (run: () => void, ms: number) => wait(run, ms + 6_000) });
        });
        const tab = await page.context().newPage();
        await tab.goto(ui.url.replace(/#.*/, ''));
        await tab.getByRole('button', { name: 'Log out' }).click();
        await login(tab);
        await row(tab, 'a').waitFor();
        await page.getByText('You are logged out').waitFor();
      });
    } finally {
      await client.call(rpc.Auth.userDelete, { name: 'ann' });
      await ui.stop();
    }
  });

  it('reports a revoked role, keeps unsaved edits, and recovers when it is granted again', async () => {
    const ui = await startUi(member.endpoint);
    const admin = connect({ endpoints: [member.endpoint], username: 'root', password: 'secret' });
    const range = { key: Buffer.from('config/'), rangeEnd: Buffer.from('config0') };
    await client.call(rpc.Auth.roleAdd, { name: 'editor' });
    await client.call(rpc.Auth.roleGrantPermission, { name: 'editor', perm: { permType: 2, ...range } });
    await client.call(rpc.Auth.userAdd, { name: 'ann', password: 'secret' });
    const editor = { user: 'ann', role: 'editor' };
    await client.call(rpc.Auth.userGrantRole, editor);
    try {
      await withUsers(async () => {
        const { page } = await openPage(browser, ui.url);
        await login(page, 'ann');
        await row(page, 'a').click();
        await page.getByRole('button', { name: 'Edit', exact: true }).click();
        await page.getByLabel('Value', { exact: true }).fill('another thought');
        await admin.call(rpc.Auth.userRevokeRole, { name: editor.user, role: editor.role });
        await page.getByRole('button', { name: 'Review' }).click();
        await page.getByRole('button', { name: 'Save' }).click();
        await page.getByRole('alert').getByText('permission denied').waitFor();
        await page.getByText('No role of ann lets it read keys').waitFor();
        await admin.call(rpc.Auth.userGrantRole, editor);
        await page.getByText('No role of ann lets it read keys').waitFor({ state: 'detached' });
        await page.getByRole('button', { name: 'Save' }).click();
        await page.getByTestId('value').filter({ hasText: 'another thought' }).waitFor();
        // Both the key view and the prefix table show which user changed the key.
        await page.getByText(/modified .* by ann/).waitFor();
        await page.getByLabel('Breadcrumbs').getByText('All keys').click();
        await page.getByRole('cell', { name: 'ann', exact: true }).waitFor();
      });
    } finally {
      await client.call(rpc.Auth.userDelete, { name: 'ann' });
      await client.call(rpc.Auth.roleDelete, { role: 'editor' });
      admin.close();
      await ui.stop();
    }
  });
});

describe.skipIf(browserPath === undefined)('console permissions', () => {
  it('take effect in an open page when they are granted', async () => {
    const ui = await startUi(member.endpoint);
    const admin = connect({ endpoints: [member.endpoint], username: 'root', password: 'secret' });
    const permit = (client: Client, prefix: string): Promise<unknown> => {
      const perm = { permType: 0 as const, key: Buffer.from(`${prefix}/`), rangeEnd: Buffer.from(`${prefix}0`) };
      return client.call(rpc.Auth.roleGrantPermission, { name: 'reader', perm });
    };
    await client.put('more/b', '');
    await client.call(rpc.Auth.roleAdd, { name: 'reader' });
    await permit(client, 'config');
    await client.call(rpc.Auth.userAdd, { name: 'ann', password: 'secret' });
    await client.call(rpc.Auth.userGrantRole, { user: 'ann', role: 'reader' });
    try {
      await withUsers(async () => {
        const { page } = await openPage(browser, ui.url);
        // Make the page's periodic refreshes 50 times as frequent.
        await page.evaluate(() => {
          const every = setInterval;
          Object.assign(globalThis, { setInterval: (run: () => void, ms: number) => every(run, ms / 50) });
        });
        await login(page, 'ann');
        await row(page, 'a').waitFor();
        await permit(admin, 'more');
        await row(page, 'more/').waitFor();
        await page.context().close();
      });
    } finally {
      await client.call(rpc.Auth.userDelete, { name: 'ann' });
      await client.call(rpc.Auth.roleDelete, { role: 'reader' });
      await client.delete('more/b');
      admin.close();
      await ui.stop();
    }
  });
});

describe.skipIf(browserPath === undefined)('console behind a reverse proxy', () => {
  /** Starts a reverse proxy that forwards requests under `path` to the console. */
  async function proxyTo(target: string, path = '', more: Readonly<Record<string, string>> = {}): Promise<Server> {
    const proxy = createServer((request, response) => {
      const page = (status: number): void =>
        void response.writeHead(status, { 'content-type': 'text/html' }).end('<html>proxy</html>');
      if (request.url?.startsWith(`${path}/`) !== true) return page(404);
      const headers = { ...request.headers, 'x-forwarded-for': '10.0.0.1', ...more };
      const onward = httpRequest(
        target + request.url.slice(path.length),
        { method: request.method, headers },
        (answer) => {
          response.writeHead(answer.statusCode ?? 500, answer.headers);
          answer.pipe(response);
        },
      );
      onward.on('error', () => page(502));
      response.on('close', () => onward.destroy());
      request.pipe(onward);
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    return proxy;
  }

  /**
   * Starts a proxy with basic authentication and nginx's defaults: it buffers responses unless the console disables
   * that, and does not forward WebSockets.
   */
  async function collectingProxy(target: string): Promise<Server> {
    const proxy = createServer((request, response) => {
      if (request.headers.authorization !== `Basic ${Buffer.from('ops:ops').toString('base64')}`) {
        response.writeHead(401, { 'www-authenticate': 'Basic realm="ops"' }).end();
        return;
      }
      const onward = httpRequest(
        target + (request.url ?? ''),
        { method: request.method, headers: request.headers },
        (answer) => {
          const parts: Buffer[] = [];
          const begin = (): void => void response.writeHead(answer.statusCode ?? 500, answer.headers);
          if (answer.headers['x-accel-buffering'] === 'no') {
            begin();
            answer.pipe(response);
            return;
          }
          answer.on('data', (part: Buffer) => parts.push(part));
          answer.on('end', () => {
            begin();
            response.end(Buffer.concat(parts));
          });
        },
      );
      onward.on('error', () => response.destroy());
      response.on('close', () => onward.destroy());
      request.pipe(onward);
    });
    proxy.on('upgrade', (_request, socket) =>
      socket.end('HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n'),
    );
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    return proxy;
  }

  it('shows changes live when the proxy buffers responses and requires a password', async () => {
    const [port = 0] = await freePorts(1);
    const proxy = await collectingProxy(`http://127.0.0.1:${port}`);
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const ui = await startUi(member.endpoint, ['--listen', `127.0.0.1:${port}`, '--public-url', url]);
    try {
      await withUsers(async () => {
        const context = await browser.newContext({ httpCredentials: { username: 'ops', password: 'ops' } });
        const page = await context.newPage();
        await page.goto(url);
        await login(page);
        await row(page, 'a').waitFor();
        const admin = connect({ endpoints: [member.endpoint], username: 'root', password: 'secret' });
        await admin.put('behind-a-proxy', '');
        await row(page, 'behind-a-proxy').waitFor();
        await admin.delete('behind-a-proxy');
        admin.close();
        await context.close();
      });
    } finally {
      proxy.closeAllConnections();
      proxy.close();
      await ui.stop();
    }
  });

  it('denies access until the cluster has users, then accepts a login', async () => {
    const proxy = await proxyTo(consoleUrl);
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    try {
      const { page } = await openPage(browser, url);
      await page.getByText('The cluster has no users').waitFor();
      expect(await page.getByRole('tree').count()).toBe(0);
      await withUsers(async () => {
        await page.goto(url);
        await login(page);
        await row(page, 'a').waitFor();
      });
    } finally {
      proxy.closeAllConnections();
      proxy.close();
    }
  });

  it('works under a path prefix, and reports an HTTP 502 from the proxy', async () => {
    const ui = await startUi(member.endpoint);
    const { origin, hash, host } = new URL(ui.url);
    const proxy = await proxyTo(origin, '/tools/etcd');
    const stranger = await proxyTo(origin, '', { host });
    const at = (server: Server): string => `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    try {
      const { page } = await openPage(browser, `${at(proxy)}/tools/etcd/${hash}`);
      await row(page, 'a').click();
      await page.getByTestId('value').waitFor();
      const [file] = await Promise.all([
        page.waitForEvent('download'),
        page
          .getByRole('button', { name: 'More' })
          .click()
          .then(() => page.getByRole('menuitem', { name: 'Download' }).click()),
      ]);
      expect(await file.failure()).toBeNull();
      const other = await openPage(browser, `${at(stranger)}/${hash}`);
      await other.page.getByText('start it with --public-url').waitFor();
      await ui.stop();
      await page.getByText('a proxy answered in place of the console: HTTP 502').first().waitFor();
    } finally {
      for (const server of [proxy, stranger]) {
        server.closeAllConnections();
        server.close();
      }
      await ui.stop();
    }
  });
});

describe.skipIf(browserPath === undefined)('console users view', () => {
  it('adds a user for one prefix, shows its permissions, and deletes it', async () => {
    const ui = await startUi(member.endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      const dialog = page.getByRole('dialog');
      await page.getByRole('link', { name: 'Users' }).click();
      await page.getByRole('button', { name: 'New user' }).click();
      await dialog.getByLabel('User').fill('ann');
      await dialog.getByLabel('Password').fill('pass');
      await dialog.getByLabel('Type it again').fill('pass');
      await dialog.getByLabel('Key, or a prefix').fill('config/*');
      let fail = (): void => undefined;
      const isHeld = new Promise<void>((resolve) => (fail = resolve));
      await page.route('**/api/users', async (route) => void (await isHeld, await route.abort()), { times: 1 });
      await dialog.getByRole('button', { name: 'Add' }).click();
      await page.getByRole('dialog', { name: 'New user' }).waitFor({ state: 'detached' });
      // Text typed into a dialog must survive a failed reload of the list.
      await page.getByRole('button', { name: 'New role' }).click();
      await dialog.getByLabel('Role').fill('half a name');
      fail();
      await page.getByRole('button', { name: 'Try again', includeHidden: true }).waitFor({ state: 'attached' });
      expect(await dialog.getByLabel('Role').inputValue()).toBe('half a name');
      await dialog.getByRole('button', { name: 'Cancel' }).click();
      await dialog.waitFor({ state: 'detached' });
      const may = async (key: string): Promise<void> => {
        await page.getByLabel('Key, or a prefix').fill(key);
        await page.getByRole('button', { name: 'Check' }).click();
      };
      await may('config/app');
      const yes = page.getByText('Yes, by ann.');
      await yes.waitFor();
      // Changing the permission query clears the previous result.
      await page.getByLabel('Access').selectOption('write');
      expect(await yes.count()).toBe(0);
      await page.getByLabel('Access').selectOption('read');
      await page.getByRole('button', { name: 'Check' }).click();
      await yes.waitFor();
      await page.getByRole('button', { name: 'Revoke config/… from ann' }).click();
      await dialog.getByRole('button', { name: 'Revoke' }).click();
      await dialog.waitFor({ state: 'detached' });
      expect(await yes.count()).toBe(0);
      await may('config/app');
      await page.getByText('No.', { exact: true }).waitFor();
      await page.getByRole('table', { name: 'Roles' }).getByLabel('Actions: ann').click();
      await page.getByRole('menuitem', { name: 'Delete' }).click();
      await dialog.getByText('All users who have this role lose').waitFor();
      await dialog.getByRole('button', { name: 'Delete' }).click();
      await page.getByText('There are no roles.').waitFor();
      await page.getByLabel('Actions: ann').click();
      await page.getByRole('menuitem', { name: 'Delete' }).click();
      await dialog.getByRole('button', { name: 'Delete' }).click();
      await page.getByText('There are no users.').waitFor();
      expect(await client.call(rpc.Auth.userList, {})).toMatchObject({ users: [] });
    } finally {
      await ui.stop();
    }
  });
});

it.skipIf(browserPath === undefined)('the cluster page shows root a denied call as text, with its remedy', () =>
  withUsers(async () => {
    const admin = connect({ endpoints: [member.endpoint], username: 'root', password: 'secret' });
    await admin.call(rpc.Auth.userAdd, { name: 'shop', password: 'secret' });
    const shop = connect({ endpoints: [member.endpoint], username: 'shop', password: 'secret' });
    await expect(shop.get(Buffer.from('<b>\xfd', 'latin1'))).rejects.toMatchObject({ reason: 'permissionDenied' });
    for (const one of [admin, shop]) one.close();
    const { page } = await openPage(browser, consoleUrl);
    await login(page);
    await page.getByRole('link', { name: 'Cluster' }).click();
    const table = page.getByRole('table', { name: 'Denied in the last hour' });
    await table.getByText('read access to the key "<b>\\xfd"').waitFor();
    await table.getByRole('button', { name: 'Grant' }).click();
    await page.getByText('Creates the role only-shop with read access to the key "<b>\\xfd"').waitFor();
  }),
);
