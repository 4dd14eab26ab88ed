// Tests the console's change feed behind proxies, and when connections are silently lost.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { TestCA } from '../../support/certificates.ts';
import { freePorts, type MemberProcess, startSingleMember, scratch } from '../../support/member.ts';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';
import { listen, FaultProxy } from './fault-proxy.ts';

describe.skipIf(browserPath === undefined)('console change feed', () => {
  let browser: Browser;
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  beforeAll(async () => {
    [browser, member] = await Promise.all([openBrowser(), startSingleMember()]);
    client = connect({ endpoints: [member.endpoint] });
    await client.put('a', '');
  });
  afterAll(async () => {
    await browser?.close();
    client?.close();
    await member?.remove();
  });

  it('reconnects after a silent connection loss and catches up despite a compaction', async () => {
    const ui = await startUi(member.endpoint);
    const proxy = new FaultProxy();
    const server = createServer(proxy.to(Number(new URL(ui.url).port)));
    const address = new URL(ui.url);
    address.port = String(await listen(server));
    try {
      const { page, problems } = await openPage(browser, address.href);
      await page.clock.install();
      await page.reload();
      await row(page, 'a').waitFor();
      await client.put('b', '');
      await row(page, 'b').waitFor();
      await page.evaluate(`
        said = new Set();
        new MutationObserver(() => said.add(document.querySelector('.banner')?.textContent)).observe(document.body, { childList: true, subtree: true });
      `);
      proxy.silence();
      const { header } = await client.put('c', '');
      await client.compact(header?.revision ?? 0);
      await page.clock.fastForward(60_000);
      await row(page, 'c').waitFor();
      await page.locator('.banner').waitFor({ state: 'detached' });
      expect(await page.evaluate(`[...said].join()`)).not.toContain('The watch failed');
      expect(problems).toEqual([]);
    } finally {
      proxy.close(server);
      await ui.stop();
    }
  });

  it('reports when the endpoint switches clusters, and sends no stale changes there', async () => {
    const other = await startSingleMember();
    const there = connect({ endpoints: [other.endpoint] });
    let port = member.options.clientPort;
    const proxy = new FaultProxy();
    const server = createServer((near) => proxy.to(port)(near));
    const ui = await startUi(`127.0.0.1:${await listen(server)}`);
    try {
      for (let i = 0; i < 30; i++) await there.put(`folder/theirs-${i}`, '');
      await client.put('folder/ours', '');
      const { page } = await openPage(browser, ui.url);
      await row(page, 'folder/').waitFor();
      await page.getByRole('button', { name: 'Actions for folder/', exact: true }).click();
      await page.getByRole('menuitem', { name: 'Delete' }).click();
      await page.getByText('Deletes 1 key.').waitFor();
      port = other.options.clientPort;
      proxy.cut();
      await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
      await page.getByText('is now connected to a different cluster: nothing was changed').waitFor();
      expect((await there.get('', { prefix: true })).count).toBe(30);
      await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
      await page.getByText('This is the console of another cluster now').waitFor();
      await row(page, 'theirs-7').waitFor();
      expect(await row(page, 'a').count()).toBe(0);
    } finally {
      proxy.close(server);
      await ui.stop();
      there.close();
      await other.remove();
    }
  });

  it('does not block the requests of many tabs behind an HTTP/1.1 TLS proxy', async () => {
    const temp = scratch();
    const files = new TestCA(join(temp.dir, 'authority')).issue('proxy', { san: 'IP:127.0.0.1' });
    const [port = 0, uiPort = 0] = await freePorts(2);
    const url = `https://127.0.0.1:${port}/`;
    const ui = await startUi(member.endpoint, ['--public-url', url, '--listen', `127.0.0.1:${uiPort}`]);
    const proxy = new FaultProxy();
    const tls = { cert: readFileSync(files.cert), key: readFileSync(files.key), ALPNProtocols: ['http/1.1'] };
    const server = createTlsServer(tls, proxy.to(uiPort));
    await listen(server, port);
    try {
      await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
      await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
      await client.call(rpc.Auth.authEnable, {});
      const { page, problems } = await openPage(browser, url);
      await page.getByLabel('User').fill('root');
      await page.getByLabel('Password').fill('secret');
      await page.getByRole('button', { name: 'Log in' }).click();
      await row(page, 'a').waitFor();
      for (let i = 0; i < 8; i++) {
        const tab = await page.context().newPage();
        await tab.goto(url);
        await row(tab, 'a').waitFor();
      }
      expect(problems).toEqual([]);
    } finally {
      proxy.close(server);
      await ui.stop();
      temp.remove();
    }
    // The timeout is long, because opening each tab takes seconds on a busy machine.
  }, 180_000);
});
