// Tests the console's tables of keys, leases and users, its masking of secrets, and its page header.
// TSETCD_FULL=1 fills the large table with 100,000 keys.
// @module-tag slow
// @module-tag long
import { mkdirSync, writeFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { op, rpc } from '../../../src/client/index.ts';
import { scratch } from '../../support/member.ts';
import { accessibilityViolations, browserPath, row, startUi, type MonitoredPage } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';
import { markerLeaseTtlSeconds } from '../../../src/backup/lineage/containment-proof.ts';

const manyKeys = process.env['TSETCD_FULL'] === '1' ? 100_000 : 2_000;
const patient = { timeout: 30_000 };

describe.skipIf(browserPath === undefined).each(kinds)('the console of %s', (kind) => {
  const at = useConsole(kind);
  const database = '{"host":"db-1","port":5432,"password":"hunter2"}';
  let opened: MonitoredPage;
  let page: Page;
  beforeAll(async () => {
    await at.client.put('app/db.json', database);
    await at.client.put('app/mail/password', 'swordfish');
    await at.client.put('app/beat', 'x', { lease: (await at.client.grantLease(600)).ID });
    opened = await at.open();
    ({ page } = opened);
  });
  afterEach(async () => expect(await accessibilityViolations(page)).toEqual([]));
  afterAll(() => expect(opened.problems).toEqual([]));

  const go = (hash: string): Promise<unknown> => page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).last().click();
  const column = (n: number, table = page.locator('.key-table')): Promise<string[]> =>
    table.locator(`tbody td:nth-child(${n})`).allTextContents();

  it('shows a prefix as a table that follows its keys, with secrets masked until they are clicked', async () => {
    await row(page, 'app/').click();
    await expect.poll(() => column(2), patient).toEqual(['beat', 'db.json', 'mail/password']);
    expect(await column(3)).toEqual(['x', database.replace('hunter2', '••••••••'), '••••••••']);
    expect(await column(4)).toEqual(['1 B', '48 B', '9 B']);
    expect(await column(5)).toEqual([expect.stringContaining(' min '), '–', '–']);
    // tsetcd records when a key was written. etcd does not, so the column shows the revision instead.
    await expect
      .poll(async () => (await column(6))[1], patient)
      .toMatch(kind === 'etcd' ? /^revision 2$/ : /\d\d:\d\d:\d\d$/);
    await page.locator('.key-table .masked').last().click();
    await page.getByText('swordfish').waitFor();
    await at.client.put('app/new', 'arrived');
    await page.getByRole('cell', { name: 'arrived' }).waitFor();
  });

  it('highlights a value, copies a masked value in full, and navigates by breadcrumbs', async () => {
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await go('keys/app/db.json');
    const value = page.getByTestId('value');
    await value.locator('.token-literal', { hasText: '5432' }).waitFor();
    await press('Copy value');
    await expect.poll(() => page.evaluate('navigator.clipboard.readText()'), patient).toBe(database);
    expect(await page.content()).not.toContain('hunter2');
    await page.getByLabel('Show as').selectOption('base64');
    await expect.poll(() => value.textContent(), patient).toBe('••••••••');
    await press('Reveal secrets');
    await expect.poll(() => value.textContent(), patient).toBe(btoa(database));
    await page.getByLabel('Breadcrumbs').getByText('app/').click();
    await page.getByRole('heading', { name: 'app/', exact: true }).waitFor();
  });

  it('marks search matches', async () => {
    await page.getByLabel('Search', { exact: true }).fill('db');
    await page.getByLabel('in values too').check();
    await page.keyboard.press('Enter');
    await press('app/db.json');
    await page.getByTestId('value').locator('mark', { hasText: 'db' }).waitFor();
    expect(await page.locator('.finds mark').allTextContents()).toEqual(['db']);
    await press('Back to the tree');
  });

  it('scrolls, sorts, filters and selects beyond the keys that it has loaded', async () => {
    const name = (i: number): string => String(i).padStart(6, '0');
    const largest = manyKeys - 300;
    for (let from = 0; from < manyKeys; from += 100) {
      const puts = Array.from({ length: 100 }, (_, i) =>
        op.put(`many/${name(from + i)}`, from + i === largest ? 'largest' : 'v'),
      );
      await at.client
        .txn()
        .then(...puts)
        .commit();
    }
    await go('prefix/many/');
    await page.getByRole('cell', { name: name(0), exact: true }).waitFor();
    await page.locator('.key-table').evaluate((box) => box.scrollTo(0, box.scrollHeight));
    await expect.poll(async () => (await column(2)).at(-1), patient).toBe(name(manyKeys - 1));
    expect((await column(2)).length).toBeLessThan(100);
    await press('Size');
    await press('Size');
    await expect.poll(async () => (await column(2)).slice(0, 3), patient).toEqual([largest, 0, 1].map(name));
    await page.getByLabel('Select all rows').check();
    await page.getByText(`${manyKeys.toLocaleString('en')} selected`).waitFor();
    await press('Deselect');
    await page.getByLabel(`Select row many/${name(largest)}`).click();
    await page.getByLabel(`Select row many/${name(1)}`).click({ modifiers: ['Shift'] });
    // A selected key must not be deleted if its value changed after the table displayed it.
    await at.client.put(`many/${name(0)}`, 'newer');
    await page.getByText('Keys may have changed').waitFor();
    await press('Delete');
    await page.getByText('Deletes 3 keys').waitFor();
    await press('Delete');
    await page.getByRole('dialog').getByRole('alert').waitFor();
    await page.keyboard.press('Escape');
    expect((await at.client.get('many/', { prefix: true, countOnly: true })).count).toBe(manyKeys - 2);
    await page.getByLabel('Filter keys').fill('NEWER');
    await expect.poll(() => column(2), patient).toEqual([name(0)]);
  });

  const exportSelection = async (): Promise<{ path: string; keys: number }> => {
    const [download] = await Promise.all([page.waitForEvent('download'), press('Export')]);
    const path = await download.path();
    return { path, keys: readFileSync(path, 'utf8').split('{"key"').length - 1 };
  };
  const openPrefix = async (prefix: string): Promise<void> => {
    await go(`prefix/${prefix}`);
    await page.getByRole('heading', { name: prefix || 'All keys', exact: true }).waitFor();
    await page
      .getByLabel(/^Select row/)
      .first()
      .waitFor();
  };

  it('exports selected rows that the table had not loaded', async () => {
    const count = async (prefix: string): Promise<number> =>
      (await at.client.get(prefix, { prefix: true, countOnly: true })).count;
    await openPrefix('');
    await page.getByLabel('Select all rows').check();
    expect((await exportSelection()).keys).toBe(Math.min(10_000, await count('')));
    await openPrefix('many/');
    await page.getByLabel('Select all rows').check();
    await page
      .getByLabel(/^Select row/)
      .first()
      .click();
    expect((await exportSelection()).keys).toBe(Math.min(10_000, (await count('many/')) - 1));
  });

  it.each(['a/deep/', ''])(
    'imports rows that were exported from the table of %j under their old names',
    async (prefix) => {
      for (const name of ['x', 'y']) await at.client.put(`a/deep/${name}`, 'v');
      await openPrefix(prefix);
      await page.getByLabel('Select row a/deep/x').click();
      const { path } = await exportSelection();
      await at.client.delete('a/deep/x');
      await openPrefix('a/deep/');
      await press('Import…');
      await page.locator('[type=file]').setInputFiles(path);
      await press('Preview');
      await press('Import');
      await expect.poll(() => column(2), patient).toEqual(['x', 'y']);
    },
  );

  it('expands the tree to a linked prefix, and shows undo bars below the table', async () => {
    await row(page, 'deep/').waitFor();
    const [table, bars] = [await page.locator('main').boundingBox(), await page.locator('.undos').boundingBox()];
    expect(bars!.y).toBeGreaterThanOrEqual(table!.y + table!.height);
  });

  it("labels a backup's marker lease", async () => {
    const { ID } = await at.client.grantLease(markerLeaseTtlSeconds);
    await go('leases');
    await page.getByText('backup marker').waitFor();
    await at.client.revokeLease(ID);
  });

  it('refuses a new prefix without its separator', async () => {
    await go('prefix/app/');
    await page.getByRole('heading', { name: 'app/', exact: true }).waitFor();
    await press('Prefix menu');
    await page.getByRole('menuitem', { name: 'Rename…' }).click();
    await page.getByLabel('New prefix').fill('test');
    await page.keyboard.press('Enter');
    await page.getByText('write test/ for the keys below it').waitFor();
    await page.keyboard.press('Escape');
  });

  it('sorts and filters leases', async () => {
    await at.client.put('short', '', { lease: (await at.client.grantLease(300)).ID });
    await go('leases');
    const table = page.getByRole('table', { name: 'Leases' });
    await press('TTL');
    await expect.poll(() => column(4, table), patient).toEqual(['short', 'app/beat']);
    await page.getByLabel('Filter leases').fill('BEAT');
    await expect.poll(() => column(4, table), patient).toEqual(['app/beat']);
  });

  it('masks a secret in the value of a lock holder', async () => {
    const { ID: lease } = await at.client.grantLease(300);
    await at.client.put(`leader/${lease.toString(16)}`, 'http://ann:hunter2@db', { lease });
    await go('leases');
    await page.locator('.cards').getByText('http://ann:••••••••@db').waitFor();
  });

  it('labels the time axis of its plots from the first sample on', async () => {
    await page.evaluate(`{
      labels = new Set();
      const { fillText } = CanvasRenderingContext2D.prototype;
      CanvasRenderingContext2D.prototype.fillText = function (text, ...rest) {
        labels.add(text);
        fillText.call(this, text, ...rest);
      };
    }`);
    let samples = 0;
    await page.route('**/api/figures', (route) => (samples++ === 0 ? route.continue() : undefined));
    onTestFinished(() => page.unroute('**/api/figures'));
    await go('cluster');
    const times = (): Promise<number> => page.evaluate(`[...labels].filter((text) => /^..:..:..$/.test(text)).length`);
    await expect.poll(times, patient).toBeGreaterThanOrEqual(2);
  });

  it('deletes a user with its own role, and warns when a permission is not a prefix', async () => {
    await go('users');
    const dialog = page.getByRole('dialog');
    await press('New user');
    await dialog.getByLabel('User').fill('ann');
    await dialog.getByLabel('Password').fill('x');
    await dialog.getByLabel('Type it again').fill('x');
    for (const [key, warning] of [
      ['app/', 'This names the single key'],
      ['app/*/mail/*', 'not a wildcard'],
    ] as const) {
      await dialog.getByLabel('Key').fill(key);
      await dialog.getByText(warning).waitFor();
    }
    await at.client.call(rpc.Auth.roleAdd, { name: 'ann' });
    await press('Add');
    await dialog.getByText('a role named ann already exists').waitFor();
    await at.client.call(rpc.Auth.roleDelete, { role: 'ann' });
    await press('Add');
    await page.getByRole('table', { name: 'Users' }).getByLabel('Actions: ann').click();
    expect(await accessibilityViolations(page)).toEqual([]);
    await page.getByRole('menuitem', { name: 'Delete' }).click();
    await press('Delete');
    await dialog.waitFor({ state: 'detached' });
    expect((await at.client.call(rpc.Auth.roleList, {})).roles).toEqual([]);
  });

  it('grants the chosen role, not one whose name differs in whitespace', async () => {
    await at.client.call(rpc.Auth.userAdd, { name: 'bob', password: 'x' });
    for (const name of ['ops', 'ops ']) await at.client.call(rpc.Auth.roleAdd, { name });
    await go('users');
    await page.getByRole('table', { name: 'Roles' }).getByText('ops').nth(1).waitFor();
    await page.getByLabel('Actions: bob').click();
    await page.getByRole('menuitem', { name: 'Grant role' }).click();
    await page.getByRole('dialog').getByRole('combobox').selectOption({ index: 1 });
    await press('Grant');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    expect((await at.client.call(rpc.Auth.userGet, { name: 'bob' })).roles).toEqual(['ops ']);
  });

  it('names a protected context and the health of its cluster in the header', async () => {
    const [endpoint = ''] = at.client.endpoints;
    const home = scratch();
    mkdirSync(join(home.dir, 'tsetcd'));
    const contexts = { production: { protected: true, endpoints: endpoint } };
    writeFileSync(join(home.dir, 'tsetcd/contexts.json'), JSON.stringify({ contexts }), { mode: 0o600 });
    vi.stubEnv('XDG_CONFIG_HOME', home.dir);
    const ui = await startUi(endpoint).finally(() => vi.unstubAllEnvs());
    try {
      expect(await page.locator('.top.protected').count()).toBe(0);
      await page.goto('about:blank');
      opened.page.removeAllListeners('request');
      await page.goto(ui.url);
      const header = page.locator('.top.protected', { hasText: 'production' });
      await header.getByRole('button', { name: 'Healthy' }).click();
      await page
        .getByRole('table', { name: 'Members' })
        .getByText(kind === 'etcd' ? /^3\.\d+\.\d/ : /^tsetcd \d/)
        .waitFor();
      if (kind !== 'etcd')
        await page.getByRole('table', { name: 'Busiest clients' }).getByRole('button', { name: 'Watchers' }).click();
      expect(await accessibilityViolations(page)).toEqual([]);
      await page.emulateMedia({ colorScheme: 'dark' });
    } finally {
      await ui.stop();
      home.remove();
    }
  });
});
