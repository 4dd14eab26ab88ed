// Tests the console's safety checks, and its way out of a full quota, in a real browser.
import { randomBytes } from 'node:crypto';
import type { Locator, Page } from 'playwright-core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { program, run } from '../../support/member.ts';
import { browserPath, type MonitoredPage, row } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined).each(kinds)('the console against %s', (kind) => {
  const at = useConsole(kind, ['--quota-backend-bytes=8000000']);
  let opened: MonitoredPage;
  let page: Page;
  let dialog: Locator;
  beforeEach(async () => {
    await at.client.put('production/port', '80');
    opened = await at.open();
    page = opened.page;
    dialog = page.getByRole('dialog');
  });
  afterEach(() => at.expectNoProblems(opened));

  const button = (name: string, within: Page | Locator = page): Locator =>
    within.getByRole('button', { name, exact: true }).last();
  const go = (hash: string): Promise<unknown> => page.evaluate(`location.hash = '#${hash}'`);
  const choose = async (prefix: string, action: string): Promise<void> => {
    await row(page, prefix).getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: action }).click();
  };
  const confirm = async (name: string): Promise<void> => {
    await button(name, dialog).click();
    await dialog.waitFor({ state: 'detached' });
  };

  it("describes a lock's holder, warns before deleting its key, and does not restore it", async () => {
    const { ID: lease } = await at.client.grantLease(600);
    const key = `job/${lease.toString(16)}`;
    await at.client.put(key, '', { lease });
    await go('leases');
    await page
      .locator('.cards')
      .getByText(kind === 'etcd' ? /^expires in/ : /^since .* expires in/)
      .waitFor();
    await go(`keys/${key}`);
    await button('Delete').click();
    await dialog.getByText('which Undo does not restore').waitFor();
    await confirm('Delete');
    await page.getByRole('heading', { name: 'All keys' }).waitFor();
    await go(`keys/${key}`);
    await button('Show its history').click();
    await page.getByText('This key cannot be restored').waitFor();
    expect(await button('Restore').count()).toBe(0);
  });

  it('asks before a new voter stops all writes', async () => {
    await go('cluster');
    await button('Add a member').click();
    await dialog.getByLabel('learner').uncheck();
    await dialog.getByText('no quorum among 2 voters').waitFor();
    expect(await button('Add', dialog).isDisabled()).toBe(true);
    await dialog.getByLabel('Proceed').check();
    expect(await button('Add', dialog).isDisabled()).toBe(false);
  });

  it('reports a rename, and shows the new prefix on one line of a narrow screen', async () => {
    await choose('production/', 'Rename');
    await dialog.getByLabel('New prefix').fill('preproduction/');
    await button('Rename', dialog).click();
    await dialog.getByText('will be renamed').waitFor();
    await confirm('Rename');
    await page.getByText('1 key renamed').waitFor();
    await page.setViewportSize({ width: 420, height: 800 });
    expect((await page.getByRole('heading', { name: 'preproduction/' }).boundingBox())?.height).toBeLessThan(35);
    await at.client.delete('preproduction/port');
  });

  it('moves the keyboard focus from Review to Save', async () => {
    await button('New key').click();
    await dialog.getByLabel('Key', { exact: true }).fill('typed');
    await button('Review', dialog).press('Enter');
    await button('Save', dialog).waitFor();
    await page.keyboard.press('Enter');
    await dialog.waitFor({ state: 'detached' });
    expect(await at.client.getOne('typed')).toBeDefined();
  });

  it('flattens an import, and refuses a prefix without a separator', async () => {
    await choose('production/', 'Import');
    await dialog
      .getByLabel('File:')
      .setInputFiles({ name: 'app.yaml', mimeType: 'text/yaml', buffer: Buffer.from('server: {port: 80}') });
    await dialog.getByLabel('Flatten').check();
    await dialog.getByLabel('Prefix').fill('shop');
    await button('Preview', dialog).click();
    await dialog.getByText('does not end in a separator').waitFor();
    await dialog.getByLabel('Prefix').fill('shop/');
    await button('Preview', dialog).click();
    await confirm('Import');
    expect(String((await at.client.getOne('shop/server/port'))?.value)).toBe('80');
  });

  it('restores a typed prefix only if it ends in a separator or a star, and a leased key only on request', async () => {
    const { header } = await at.client.put('db-old/config', 'good');
    await at.client.put('db-old/config', 'bad');
    await at.client.put('db/leader', 'p1', { lease: (await at.client.grantLease(600)).ID });
    await choose('production/', 'Restore');
    await dialog.getByLabel('revision').fill(String(header!.revision));
    const preview = async (prefix: string, text: string): Promise<void> => {
      await dialog.getByLabel('Prefix').fill(prefix);
      await button('Preview', dialog).click();
      await dialog.getByText(text).waitFor();
    };
    await preview('', 'the prefix is empty');
    await preview('db', 'does not end in a separator');
    await preview('db*', 'Skips 1 key with a lease');
    await dialog.getByText('db/leader').waitFor();
    await dialog.getByLabel('Include keys with a lease').check();
    await preview('db*', '1 to change, 1 to delete');
    await confirm('Restore');
    expect(await at.client.getOne('db/leader')).toBeUndefined();
    expect(await at.client.getText('db-old/config')).toBe('good');
  });

  it('renames a leased key only on request, and undoes that', async () => {
    const { ID: lease } = await at.client.grantLease(600);
    await at.client.put('production/leader', 'p1', { lease });
    await choose('production/', 'Rename');
    await dialog.getByLabel('New prefix').fill('next/');
    await button('Rename', dialog).click();
    await dialog.getByText('1 key has a lease').waitFor();
    await dialog.getByLabel('Include keys with a lease').check();
    await button('Rename', dialog).click();
    await dialog.getByText('2 keys will be renamed').waitFor();
    await confirm('Rename');
    expect(await at.client.getOne('next/leader')).toMatchObject({ lease });
    await button('Undo').click();
    await expect.poll(() => at.client.getOne('production/leader')).toMatchObject({ lease });
    await at.client.revokeLease(lease);
  });

  const fillQuota = (): Promise<void> =>
    expect(async () => {
      for (let i = 0; i < 200; i++) await at.client.put(`big/${i}`, randomBytes(500_000));
    }).rejects.toThrow('space exceeded');
  const largest = kind === 'etcd' ? 'du` shows the largest' : 'including history: big/';

  it('ends a NOSPACE alarm by its own advice', async () => {
    await fillQuota();
    await choose('big/', 'Delete');
    await dialog.getByText('Deletes').waitFor();
    for (const field of await dialog.getByRole('textbox').all()) await field.fill('big/');
    await confirm('Delete');
    await go('cluster');
    await page.getByText(largest).waitFor();
    await button('Compact history…').click();
    const { header } = await at.client.status();
    await expect
      .poll(() => dialog.getByLabel('Revision').inputValue(), { timeout: 20_000 })
      .toBe(String(header?.revision));
    await confirm('Cancel');
    await button('Free space…').click();
    await dialog.getByText('ends the undo').waitFor();
    await confirm('Free space');
    await at.client.put('large', randomBytes(1_000_000));
    expect(await at.client.alarms()).toEqual([]);
  });

  it('gives the same advice as `doctor`, which also ends the alarm', async () => {
    await fillQuota();
    const doctor = async (): Promise<string> =>
      (await run(program, ['doctor', `--endpoints=${at.client.endpoints[0]}`])).stdout;
    const advice = (await doctor()).replace(/[\s#]+/g, ' ');
    for (const text of [largest, 'ends the undo', 'run doctor again']) expect(advice).toContain(text);
    await at.client.delete('big/', { prefix: true });
    await run('sh', [
      '-c',
      `tsetcd() { "$0" "$@"; }; ${/tsetcd compaction.*alarm disarm.*/.exec(await doctor())?.[0]}`,
      program,
    ]);
    await at.client.put('large', randomBytes(1_000_000));
    expect(await at.client.alarms()).toEqual([]);
  });
});
