// Tests bulk changes in the console that are interrupted by the loss of the page, the connection or the cluster.
// @module-tag slow
import { createServer } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, op } from '../../../src/client/index.ts';
import { freePorts, type MemberProcess, startSingleMember } from '../../support/member.ts';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';
import { kinds } from './fixture.ts';
import { listen, FaultProxy } from './fault-proxy.ts';

/** A long timeout, for machines that are busy with other tests. */
const patient = { timeout: 30_000 };
/**
 * Changing 6,000 keys takes dozens of transactions. With `slowMs` of added latency, a test has time to interrupt the
 * job.
 */
const [folders, keysOfEach] = [60, 100];
const all = folders * keysOfEach;
const slowMs = 25;
/** This higher latency keeps a bulk change running until a second page has stopped it, even on a busy machine. */
const slowerMs = 250;

/** Fills `many/` in a fixed order, so that two new clusters get the same keys at the same revisions. */
async function fill(client: Client, value: string): Promise<void> {
  for (let i = 0; i < folders; i++)
    await client
      .txn()
      .then(...Array.from({ length: keysOfEach }, (_, k) => op.put(`many/${i}/${k}`, value)))
      .commit();
}
const count = async (client: Client): Promise<number> =>
  (await client.get('many/', { prefix: true, countOnly: true })).count;

const choose = async (page: Page, action: string): Promise<void> => {
  await row(page, 'many/').getByRole('button', { name: 'Actions' }).click();
  await page.getByRole('menuitem', { name: action }).click();
};
const progress = (page: Page): Promise<void> =>
  page
    .getByRole('dialog')
    .getByRole('button', { name: /^[1-9].* of 6,000…/ })
    .waitFor();

/** Starts deleting the prefix `many/`, and resolves once some of its keys have been deleted. */
async function beginDeletion(page: Page): Promise<void> {
  await choose(page, 'Delete');
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Type many/').fill('many/');
  await dialog.getByRole('button', { name: 'Delete' }).click();
  await progress(page);
}

let browser: Browser;
beforeAll(async () => {
  if (browserPath !== undefined) browser = await openBrowser();
});
afterAll(() => browser?.close());

describe.skipIf(browserPath === undefined).each(kinds)('console bulk jobs against %s', (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  /** `inner` sits between the console and the cluster, and `outer` between the browser and the console. */
  let [inner, outer] = [new FaultProxy(), new FaultProxy()];
  let close: () => Promise<void>;
  let address: URL;
  beforeAll(async () => {
    member = await startSingleMember({ kind });
    client = connect({ endpoints: [member.endpoint] });
    // Add a second top-level entry, because the tree automatically expands a lone prefix.
    await client.put('other', '');
    [inner, outer] = [new FaultProxy(), new FaultProxy()];
    const near = createServer(inner.to(member.options.clientPort));
    const ui = await startUi(`127.0.0.1:${await listen(near)}`);
    address = new URL(ui.url);
    const far = createServer(outer.to(Number(address.port)));
    address.port = String(await listen(far));
    close = async () => {
      outer.close(far);
      await ui.stop();
      inner.close(near);
    };
  });
  afterAll(async () => {
    await close?.();
    client?.close();
    await member?.remove();
  });

  it('undo restores every key of a deletion whose connection was lost', async () => {
    await fill(client, 'x');
    const { page } = await openPage(browser, address.href);
    await row(page, 'many/').waitFor();
    inner.delayMs = slowMs;
    await beginDeletion(page);
    outer.lose('/api/carryOut');
    // Drop the Stop request too, so that the server never learns of the cancellation.
    await page.route('**/api/stop', (route) => route.abort());
    await page.getByRole('dialog').getByRole('button', { name: 'Stop' }).click();
    await page.getByRole('button', { name: 'Undo', exact: true }).click();
    await page.getByText(/keys? brought back/).waitFor(patient);
    inner.delayMs = 0;
    expect(await count(client)).toBe(all);
    await page.context().close();
  });

  it('another tab can see, stop and undo a deletion whose tab is disconnected', async () => {
    await fill(client, 'y');
    const first = await openPage(browser, address.href);
    await row(first.page, 'many/').waitFor();
    inner.delayMs = slowMs;
    await beginDeletion(first.page);
    inner.delayMs = slowerMs;
    outer.lose('/api/carryOut');
    await first.page.context().close();
    const { page, problems } = await openPage(browser, address.href);
    const bar = page.locator('.undo', { hasText: 'Another tab is deleting keys' });
    await bar.filter({ hasText: 'many/' }).waitFor();
    await bar.getByRole('button', { name: 'Stop' }).click();
    await bar.waitFor({ state: 'detached' });
    const left = await count(client);
    expect(left).toBeGreaterThan(0);
    inner.delayMs = 0;
    await page.getByRole('button', { name: 'Undo', exact: true }).click();
    await page.getByText(/keys? brought back/).waitFor(patient);
    expect(await count(client)).toBe(all);
    expect(problems).toEqual([]);
    await page.context().close();
  });

  it('a new tab can undo a deletion whose tab was closed', async () => {
    await fill(client, 'z');
    const first = await openPage(browser, address.href);
    await row(first.page, 'many/').waitFor();
    inner.delayMs = slowMs;
    await beginDeletion(first.page);
    await first.page.context().close();
    const { page, problems } = await openPage(browser, address.href);
    const bar = page.locator('.undo', { hasText: 'The deletion was interrupted' });
    await bar.filter({ hasText: 'many/' }).waitFor(patient);
    inner.delayMs = 0;
    const left = await count(client);
    expect(left).toBeGreaterThan(0);
    expect(left).toBeLessThan(all);
    await bar.getByRole('button', { name: 'Undo' }).click();
    await page.getByText(/keys? brought back/).waitFor(patient);
    expect(await count(client)).toBe(all);
    expect(problems).toEqual([]);
    await page.context().close();
  });

  it('a deletion can be finished after a reload, and undone after a second reload', async () => {
    await fill(client, 'z');
    const { page } = await openPage(browser, address.href);
    await row(page, 'many/').waitFor();
    inner.delayMs = slowMs;
    await beginDeletion(page);
    // Accept the browser's prompt about leaving the page.
    page.removeAllListeners('dialog').on('dialog', (dialog) => void dialog.accept());
    await page.reload();
    const bar = page.locator('.undo', { hasText: 'many/' });
    await bar.getByText('The deletion was interrupted').waitFor(patient);
    inner.delayMs = 0;
    await bar.getByRole('button', { name: 'Finish' }).click();
    await bar.getByText('6,000 keys deleted').waitFor(patient);
    expect(await count(client)).toBe(0);
    await page.reload();
    await page.getByRole('link', { name: 'Recent changes' }).click();
    await page.getByRole('main').getByRole('button', { name: 'Undo' }).first().click();
    await bar.getByText('6,000 keys brought back').waitFor(patient);
    expect(await count(client)).toBe(all);
    await page.context().close();
  });

  it('a new tab can undo a rename whose tab was closed', async () => {
    await fill(client, 'z');
    const first = await openPage(browser, address.href);
    await row(first.page, 'many/').waitFor();
    inner.delayMs = slowMs;
    await choose(first.page, 'Rename…');
    const rename = first.page.getByRole('dialog').getByRole('button', { name: 'Rename', exact: true });
    await first.page.getByLabel('New prefix').fill('moved/');
    await rename.click();
    await first.page.getByText('6,000 keys will be renamed').waitFor(patient);
    await rename.click();
    await progress(first.page);
    await first.page.context().close();
    const { page, problems } = await openPage(browser, address.href);
    const bar = page.locator('.undo', { hasText: 'many/ → moved/' });
    await bar.getByText('The rename was interrupted').waitFor(patient);
    inner.delayMs = 0;
    expect(await count(client)).toBeLessThan(all);
    await bar.getByRole('button', { name: 'Undo' }).click();
    await bar.getByText(/keys? brought back/).waitFor(patient);
    expect(await count(client)).toBe(all);
    expect(problems).toEqual([]);
    await page.context().close();
  });

  it('a deletion that finishes quickly is not announced in other tabs', async () => {
    await client.put('brief', '');
    const [{ page }, other] = [await openPage(browser, address.href), await openPage(browser, address.href)];
    const heard: string[] = [];
    other.page.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => heard.push(String(payload))));
    await other.page.reload();
    await row(other.page, 'brief').waitFor();
    // Freeze the other tab's clock, so that the deletion appears quick however slow the machine is.
    await other.page.clock.install();
    await other.page.clock.pauseAt(Date.now() + 60_000);
    await other.page.evaluate(`globalThis.said = [];
      new MutationObserver(() => said.push(document.querySelector('.undos').textContent))
        .observe(document.querySelector('.undos'), { subtree: true, childList: true });`);
    inner.delayMs = slowMs;
    await row(page, 'brief').getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByText('1 key deleted').waitFor();
    inner.delayMs = 0;
    const at = (): number => heard.findIndex((line) => line.includes('"running"'));
    await expect.poll(() => at() >= 0 && heard.length > at() + 1).toBe(true);
    expect(await other.page.evaluate('said')).toEqual([]);
    for (const one of [page, other.page]) await one.context().close();
  });
});

describe.skipIf(browserPath === undefined).each(kinds)(
  'console when its endpoint switches to another %s cluster',
  (kind) => {
    it.each(['its own id', 'the same id'])('sends no pending changes to a new cluster with %s', async (id) => {
      const [port = 0, otherPort = 0] = await freePorts(2);
      const first = await startSingleMember({ kind, advertisedPeerPort: port });
      const second = await startSingleMember({ kind, advertisedPeerPort: id === 'the same id' ? port : otherPort });
      const [here, there] = [first, second].map(({ endpoint }) => connect({ endpoints: [endpoint] }));
      if (here === undefined || there === undefined) throw new Error('unreachable');
      const proxy = new FaultProxy();
      let to = first.options.clientPort;
      const server = createServer((near) => proxy.to(to)(near));
      const ui = await startUi(`127.0.0.1:${await listen(server)}`);
      try {
        // Give both clusters the same keys and revisions, as if one script had filled them.
        for (const [client, value] of [
          [here, 'staging'],
          [there, 'production'],
        ] as const) {
          await client.put('config', value);
          await fill(client, value);
        }
        const ids = await Promise.all([here, there].map(async (client) => (await client.status()).header?.clusterId));
        expect(ids[0] === ids[1]).toBe(id === 'the same id');
        const { page } = await openPage(browser, ui.url);
        await row(page, 'many/').waitFor();
        proxy.delayMs = slowMs;
        await beginDeletion(page);
        to = second.options.clientPort;
        proxy.cut();
        proxy.delayMs = 0;
        await page
          .getByRole('dialog')
          .getByText('is now connected to a different cluster: nothing was changed')
          .waitFor();
        expect(await count(there)).toBe(all);
        await page.getByRole('dialog').getByRole('button', { name: 'Close' }).last().click();
        await page.getByRole('alert').filter({ hasText: 'another cluster' }).waitFor();
      } finally {
        await ui.stop();
        proxy.close(server);
        for (const client of [here, there]) client.close();
        await Promise.all([first.remove(), second.remove()]);
      }
    });
  },
);
