// Tests in a real browser that the console changes exactly what it says, and that its lists leave nothing out.
import type { Locator, Page } from 'playwright-core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { utf8Text } from '../../../src/base/bytes.ts';
import { referenceProgram } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { browserPath, type MonitoredPage, row } from './browser.ts';
import { useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined)('the console', () => {
  const at = useConsole('tsetcd');
  let opened: MonitoredPage;
  let page: Page;
  let dialog: Locator;
  beforeEach(async () => {
    await at.client.delete('', { prefix: true });
    await at.client.put('first', '');
    opened = await at.open();
    ({ page } = opened);
    page.setDefaultTimeout(15_000);
    dialog = page.getByRole('dialog');
  });
  afterEach(() => at.expectNoProblems(opened));

  const patient = { timeout: 15_000 };
  const go = (hash: string): Promise<unknown> => page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  const show = async (view: 'keys' | 'prefix', name: string): Promise<void> => {
    await go(`#${view}/${name}`);
    await page.getByRole('heading', { name, exact: true }).waitFor();
  };
  const click = (name: string, within: Page | Locator = page): Promise<void> =>
    within.getByRole('button', { name, exact: true }).click();
  const choose = async (menu: string, item: string): Promise<void> => {
    await click(menu);
    await page.getByRole('menuitem', { name: item }).click();
  };
  const confirm = async (name: string): Promise<void> => {
    await click(name, dialog);
    await dialog.waitFor({ state: 'detached' });
  };
  const grant = async (): Promise<bigint> => (await at.client.grantLease(600)).ID;
  const keys = async (prefix: string): Promise<string[]> =>
    (await at.client.get(prefix, { prefix: true })).kvs.map(({ key }) => utf8Text(key));
  const transfer = async (action: 'Copy' | 'Rename', from: string, to: string): Promise<void> => {
    await show('prefix', from);
    await choose('Prefix menu', `${action}…`);
    await dialog.getByLabel('New prefix').fill(to);
    await click(action, dialog);
    await dialog.getByText(/keys? will be/).waitFor();
    await confirm(action);
  };
  const bar = (names: string): Locator => page.locator('.undo', { hasText: names });

  it.each(['prefix', 'selection'])('deletes the leased keys of a %s only on request, and never a lock', async (how) => {
    const lease = await grant();
    const lock = `shop/lock/${lease.toString(16)}`;
    await at.client.put('shop/port', '80');
    await at.client.put('shop/service', 'up', { lease });
    await at.client.put(lock, '', { lease });
    const begin = async (): Promise<void> => {
      await show('prefix', 'shop/');
      if (how === 'prefix') return choose('Prefix menu', 'Delete');
      for (const key of await keys('shop/')) await page.getByLabel(`Select row ${key}`).check();
      await click('Delete', page.locator('.main'));
    };
    await begin();
    await dialog.getByText('Deletes 1 key.').waitFor();
    expect(await dialog.innerText()).toMatch(/Skips 1 key of locks.*\s+shop\/lock[^]*with a lease.*\s+shop\/service/);
    await confirm('Delete');
    expect(await keys('shop/')).toEqual([lock, 'shop/service']);
    await begin();
    await dialog.getByLabel('Include keys with a lease').check();
    await dialog.getByText('Undo restores only while that lease lives').waitFor();
    await confirm('Delete');
    expect(await keys('shop/')).toEqual([lock]);
    await show('keys', lock);
    await click('Delete', page.locator('.main'));
    await dialog.getByText('The next waiter takes over').waitFor();
    await confirm('Delete');
    expect(await keys('shop/')).toEqual([]);
  });

  it('offers no deletion of the selected rows of a prefix without a separator', async () => {
    for (const key of ['app/a', 'apple']) await at.client.put(key, '');
    await show('prefix', 'app');
    await page.getByLabel('Select row apple').waitFor();
    await page.getByLabel('Select all rows').check();
    const buttons = page.locator('.tools').getByRole('button');
    await expect.poll(() => buttons.allTextContents(), patient).toEqual(['Deselect', 'Export']);
    await click('app*');
    await expect.poll(() => buttons.allTextContents(), patient).toContain('Delete');
  });

  it('keeps an undo that found its keys renamed, names them, and completes it later', async () => {
    for (const key of ['r/a', 'r/b']) await at.client.put(key, key);
    await transfer('Copy', 'r/', 'c/');
    await transfer('Rename', 'c/', 'd/');
    await click('Undo', bar('r/ → c/'));
    await bar('r/ → c/').getByText('Nothing was undone. Skipped 2 keys').waitFor();
    expect(await bar('r/ → c/').locator('li').allTextContents()).toEqual(['c/a', 'c/b']);
    await click('Undo', bar('c/ → d/'));
    await page.getByRole('heading', { name: 'c/' }).waitFor();
    await go('#changes');
    const entry = page.locator('.cards > li', { hasText: 'r/ → c/' });
    await entry.getByText('The undo left out 2 keys').waitFor();
    await click('Undo', entry);
    await page.getByText('Undone for 2 keys.').waitFor();
    expect(await keys('')).toEqual(['first', 'r/a', 'r/b']);
  });

  it('repeats a partial undo only for the keys that it skipped', async () => {
    for (const key of ['p/a', 'p/b']) await at.client.put(key, '');
    await show('prefix', 'p/');
    await choose('Prefix menu', 'Delete');
    await confirm('Delete');
    await at.client.put('p/b', 'conflicting');
    await click('Undo');
    await page.getByText('1 key brought back. Skipped 1 key').waitFor();
    await at.client.delete('p/', { prefix: true });
    await click('Undo');
    await page.getByRole('button', { name: 'Undo' }).waitFor({ state: 'detached' });
    expect(await keys('p/')).toEqual(['p/b']);
  });

  it.each([
    ['makes a key with a later TTL permanent', false],
    ['keeps the lease that a program renews', true],
  ])('%s when it restores a version, and says so', async (_, isRenewed) => {
    const key = `ttl-${isRenewed}`;
    await at.client.put(key, 'one');
    const lease = await grant();
    await at.client.put(key, 'two', { lease });
    if (isRenewed) await at.client.keepLeaseOnce(lease);
    await show('keys', key);
    await page.getByRole('tab', { name: 'History' }).click();
    await click('Restore');
    await dialog.getByText(isRenewed ? 'A running program seems to own' : 'The key loses its TTL').waitFor();
    await confirm('Save');
    expect(await at.client.getText(key)).toBe('one');
    expect(await at.client.getOne(key)).toMatchObject({ lease: isRenewed ? lease : 0n });
  });

  it('shows a change of only the lease in the previews of Import and Restore, and in the diff of a TTL', async () => {
    const { header } = await at.client.put('l/k', 'v');
    await show('keys', 'l/k');
    await choose('More', 'Change TTL…');
    await dialog.getByPlaceholder('7d').fill('1h');
    await confirm('Save');
    const lease = (await at.client.getOne('l/k'))!.lease.toString(16).padStart(16, '0');
    const expectChange = async (within: Locator, text: RegExp): Promise<void> => {
      await within.locator('summary').click();
      await within.getByText(text).waitFor();
      expect(await within.innerText()).not.toContain('No difference');
    };
    await show('prefix', 'l/');
    for (const action of ['Import…', 'Restore…']) {
      await click(action);
      if (action === 'Restore…') await dialog.getByLabel('or revision').fill(String(header.revision));
      else {
        const file = { name: 'k.json', mimeType: 'text/plain', buffer: Buffer.from('{"k":"v"}') };
        await dialog.getByLabel('File:').setInputFiles(file);
        await dialog.getByLabel('Overwrite existing keys').check();
      }
      await dialog.getByLabel('Include keys with a lease').check();
      await click('Preview');
      await dialog.getByText('Removes the lease of 1 key').waitFor();
      await expectChange(dialog, new RegExp(`Lease: 0*${lease.replace(/^0+/, '')} → none`));
      await confirm('Cancel');
    }
    await go('#changes');
    const entry = page.locator('.cards > li').first();
    await click('Diff', entry);
    await expectChange(entry, /Lease: none → [0-9a-f]+/);
  });

  it('says that the copy of a leased key gets a lease that nobody renews', async () => {
    await show('keys', 'first');
    await choose('More', 'Copy…');
    expect(await dialog.innerText()).toContain('gets a new lease, which nobody renews');
  });

  it('keeps in Live the changes that a filter has hidden, and shows the deletion of a matching key', async () => {
    await go('#live');
    const filter = page.getByLabel('Key or value contains');
    await filter.fill('zed');
    const lines = async (key: string): Promise<string[]> =>
      page.locator('.live li', { hasText: key }).locator('.type').allTextContents();
    // Only the server finds a text this deep, so it has the filter then.
    const probe = (): Promise<unknown> => at.client.put('probe', `${'x'.repeat(500)}zed`);
    await until('the filter', async () => (await probe(), (await lines('probe')).length > 0), 30_000, 300);
    await at.client.put('with', 'zed');
    await at.client.put('other', 'abc');
    await at.client.delete('with');
    await expect.poll(() => lines('with'), patient).toEqual(['deleted', 'written']);
    expect(await lines('other')).toEqual([]);
    await filter.fill('');
    await expect.poll(() => lines('other'), patient).toEqual(['written']);
    expect(await lines('with')).toEqual(['deleted', 'written']);
  });

  it("restores a prefix to the time or the row of a key's creation without deleting it", async () => {
    const { header } = await at.client.put('t/k', 'one');
    const second = Math.floor(Date.now() / 1000);
    await until('the next second', () => Date.now() > (second + 1) * 1000 + 100);
    await at.client.put('t/k', 'two');
    await show('keys', 't/k');
    await page.getByRole('tab', { name: 'History' }).click();
    const time = await page.locator('.history tbody tr').last().locator('td').nth(3).innerText();
    const expectPreview = async (): Promise<void> => {
      await click('Preview');
      expect(await dialog.locator('.key-diffs [role=status]').innerText()).toBe('1 to change');
      await dialog.getByText(`to revision ${header.revision}.`).waitFor();
      await confirm('Cancel');
    };
    await show('prefix', 't/');
    await click('Restore…');
    const typed = time.includes(' ')
      ? time.replace(' ', 'T')
      : `${new Date(second * 1000).toLocaleDateString('sv')}T${time}`;
    await dialog.getByLabel('Time').fill(typed.replace(/:00$/, ''));
    await expectPreview();
    await show('keys', 't/k');
    await page.getByRole('tab', { name: 'History' }).click();
    await click(String(header.revision));
    await click('Return the whole prefix to this revision…');
    await expectPreview();
  });

  it('finds a key with a star anywhere in the text that it contains', async () => {
    const key = 'svc/team1/node-17321/cfg';
    for (const name of [key, 'svc/team1/node-2/cfg']) await at.client.put(name, '');
    for (const text of ['*17321*', 'node-1732*', 'team*321', 'svc*17*cfg', 'svc/*/node-1732?/cfg']) {
      await page.getByRole('searchbox', { name: 'Search' }).fill(text);
      await page.keyboard.press('Enter');
      await expect.poll(() => page.locator('.finds li .link').allTextContents(), patient).toEqual([key]);
      await click('Back to the tree');
    }
  });

  it('opens the tree to a renamed key, offers its undo, and then returns to the old name', async () => {
    await show('keys', 'first');
    await choose('More', 'Rename…');
    await dialog.getByLabel('New name').fill('deep/down/leaf');
    await confirm('Rename');
    await row(page, 'leaf').waitFor();
    await click('Undo');
    await page.getByRole('heading', { name: 'first' }).waitFor();
  });

  it('does not take its own deletion for that of another tab while the feed lags', async () => {
    let isHeld = false;
    await page.routeWebSocket(/./, (socket) =>
      socket.connectToServer().onMessage((message) => {
        if (!isHeld) socket.send(message);
        isHeld ||= String(message).includes('"running"');
      }),
    );
    await page.clock.install();
    await page.reload();
    await until('a deletion that the feed reports', async () => {
      await at.client.put('own/k', '');
      await show('prefix', 'own/');
      await choose('Prefix menu', 'Delete');
      await confirm('Delete');
      return isHeld;
    });
    await page.clock.runFor(10_000);
    await show('keys', 'first');
    expect(await page.locator('.undos').innerText()).not.toContain('Another tab');
  });
});

describe.skipIf(browserPath === undefined || referenceProgram('etcd') === undefined)('the console on etcd', () => {
  const at = useConsole('etcd');

  it('keeps a lease that is older than the page when it restores a version, since etcd reports no renewals', async () => {
    await at.client.put('registered', 'one');
    const { ID: lease } = await at.client.grantLease(600);
    await at.client.put('registered', 'two', { lease });
    const { page } = await at.open();
    page.setDefaultTimeout(15_000);
    await page.evaluate("location.hash = '#keys/registered'");
    await page.getByRole('tab', { name: 'History' }).click();
    await page.getByRole('button', { name: 'Restore', exact: true }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByText('The key keeps its current lease, and expires with it.', { exact: true }).waitFor();
    await dialog.getByRole('button', { name: 'Save', exact: true }).click();
    await until('the write', async () => (await at.client.getText('registered')) === 'one', 15_000);
    expect(await at.client.getOne('registered')).toMatchObject({ lease });
  });
});
