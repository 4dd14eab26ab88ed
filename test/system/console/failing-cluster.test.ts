// Interrupts each bulk action by a killed member and by a leader change, and compares the page with the store.
// @module-tag slow
import { createServer } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { utf8Text } from '../../../src/base/bytes.ts';
import { type Client, op } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { until } from '../../support/wait.mjs';
import { browserPath, openBrowser, openPage, startUi } from './browser.ts';
import { FaultProxy, listen } from './fault-proxy.ts';
import { kinds } from './fixture.ts';

/** Too many for one revision. */
const total = 4_500;
const names = Array.from({ length: total }, (_, i) => String(i).padStart(4, '0'));

async function fill(client: Client, prefix: string, value: string): Promise<number> {
  let revision = 0;
  for (let i = 0; i < total; i += 100) {
    const puts = names.slice(i, i + 100).map((name) => op.put(prefix + name, value));
    revision = (
      await client
        .txn()
        .then(...puts)
        .commit()
    ).header.revision;
  }
  return revision;
}

async function readAll(client: Client): Promise<Map<string, string>> {
  const { kvs } = await client.get('', { prefix: true });
  return new Map(kvs.map(({ key, value }) => [utf8Text(key), utf8Text(value)]));
}

const click = (page: Page, name: string): Promise<void> =>
  page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
const previewTransfer = (button: string) => async (page: Page) => {
  await page.getByLabel('New prefix').fill('to/');
  await click(page, button);
  await page.getByText('4,500 keys will be').waitFor();
};

interface Action {
  readonly menu: string;
  readonly button: string;
  /** The prefix in which it changes `total` keys. */
  readonly target: string;
  /** @param older  a revision at which the keys had other values */
  readonly preview: (page: Page, older: number) => Promise<void>;
}

const actions: readonly Action[] = [
  { menu: 'Delete', button: 'Delete', target: 'from/', preview: (page) => page.getByLabel('Type from/').fill('from/') },
  { menu: 'Copy…', button: 'Copy', target: 'to/', preview: previewTransfer('Copy') },
  { menu: 'Rename…', button: 'Rename', target: 'to/', preview: previewTransfer('Rename') },
  {
    menu: 'Restore this prefix to…',
    button: 'Restore',
    target: 'from/',
    async preview(page, older) {
      await page.getByLabel('or revision').fill(String(older));
      await click(page, 'Preview');
    },
  },
  {
    menu: 'Import a file…',
    button: 'Import',
    target: 'from/',
    async preview(page) {
      const buffer = Buffer.from(JSON.stringify(Object.fromEntries(names.map((name) => [`new-${name}`, 'x']))));
      await page.getByLabel('File:').setInputFiles({ name: 'keys.json', mimeType: 'text/plain', buffer });
      await click(page, 'Preview');
    },
  },
];

const parseCount = (text = '0'): number => Number(text.replaceAll(',', ''));

const settings = kinds.flatMap((kind) => ['a killed member', 'a leader change'].map((fault) => [kind, fault] as const));

describe.skipIf(browserPath === undefined).each(settings)('on %s, after %s,', (kind, fault) => {
  let browser: Browser;
  let cluster: ProcessCluster;
  let endpoint: string;
  let client: Client;
  /** Sits between the console and the first member. */
  const proxy = new FaultProxy();
  const server = createServer();
  let older: number;
  let before: Map<string, string>;
  beforeAll(async () => {
    // With other members, the console would fail over, and the job continue.
    const members = fault === 'a killed member' ? [kind] : [kind, kind, kind];
    [browser, cluster] = await Promise.all([openBrowser(), ProcessCluster.start({ kinds: members })]);
    client = cluster.client(cluster.member(0));
    older = await fill(client, 'from/', 'old');
    await fill(client, 'from/', 'new');
    before = await readAll(client);
    server.on('connection', proxy.to(cluster.member(0).options.clientPort));
    endpoint = `127.0.0.1:${await listen(server)}`;
  });
  afterAll(async () => {
    await browser?.close();
    proxy.close(server);
    await cluster?.remove();
  });

  it.each(actions)(
    '$button reports and undoes what it wrote',
    async ({ menu, button, target, preview }) => {
      expect((await readAll(client)).size).toBe(total);
      const ui = await startUi(endpoint);
      onTestFinished(() => ui.stop());
      const { page, problems } = await openPage(browser, ui.url);
      onTestFinished(() => page.context().close());
      const [dialog, bar] = [page.getByRole('dialog'), page.locator('.undo', { hasText: 'from/' })];
      await page.getByRole('tree').waitFor();
      await page.evaluate(`location.hash = '#prefix/from/'`);
      await page.getByRole('heading', { name: 'from/' }).waitFor();
      await page.getByRole('button', { name: 'Prefix menu' }).click();
      await page.getByRole('menuitem', { name: menu }).click();
      await preview(page, older);
      await dialog.getByRole('button', { name: button, exact: true, disabled: false }).waitFor();
      const leader = await cluster.leader();
      const readRevision = async (): Promise<number> => (await client.get('none')).header.revision;
      const start = await readRevision();
      // The latency keeps the job running until the fault.
      proxy.delayMs = 30;
      await click(page, button);
      await until('the first writes', async () => (await readRevision()) >= start + 2, 60_000);
      proxy.delayMs = 500;
      if (fault === 'a killed member') await cluster.member(0).stop('SIGKILL');
      else await cluster.moveLeader(cluster.member(leader === cluster.member(0) ? 1 : 0));
      proxy.delayMs = 0;

      // A job may survive a leader change. Its dialog then closes.
      const said = await dialog.getByRole('alert').or(bar).innerText({ timeout: 60_000 });
      if (fault === 'a killed member') await cluster.member(0).start();
      const after = await readAll(client);
      const changed = new Set([...before.keys(), ...after.keys()])
        .values()
        .filter((key) => key.startsWith(target) && before.get(key) !== after.get(key))
        .toArray().length;
      const [, done, unsure] = /([\d,]+) keys \w+(?:, perhaps up to ([\d,]+) more)?\./.exec(said) ?? [];
      expect(said).not.toMatch(/nothing was changed/i);
      expect(changed, said).toBeGreaterThanOrEqual(parseCount(done));
      expect(changed, said).toBeLessThanOrEqual(parseCount(done) + parseCount(unsure));
      expect(said.includes('interrupted'), said).toBe(changed < total);
      if (fault === 'a killed member') expect(changed).toBeLessThan(total);

      if (await dialog.isVisible()) await dialog.getByRole('button', { name: 'Close' }).last().click();
      await page.getByRole('link', { name: 'Recent changes' }).click();
      const entry = page.locator('.cards > li').first();
      await entry.getByText(new RegExp(`${done}( to [\\d,]+)? keys`)).waitFor();
      await entry.getByRole('button', { name: 'Undo' }).click();
      await bar
        .getByText(new RegExp(`${changed.toLocaleString('en')} keys( brought back)?\\.`))
        .filter({ hasText: /brought back|Undone/ })
        .waitFor();
      expect(await readAll(client)).toEqual(before);
      expect(problems).toEqual([]);
    },
    120_000,
  );
});
