// Tests in a real browser that the list of denials shows only what programs need, and that its grants are previewed.
import type { Locator, Page } from 'playwright-core';
import { describe, expect, it } from 'vitest';
import { Usage } from '../../../src/api/gen/tsetcdpb.ts';
import { utf8Text } from '../../../src/base/bytes.ts';
import { rpc } from '../../../src/client/index.ts';
import { browserPath, row } from './browser.ts';
import { logIn, useTenants } from './tenants.ts';

const denied = { reason: 'permissionDenied' };

describe.skipIf(browserPath === undefined)('the list of denials', () => {
  const at = useTenants('tsetcd');

  async function listDenials(): Promise<string[]> {
    const { denials } = await at.root.call(Usage.report, {});
    return denials.map(({ user, method, key }) => `${user} ${method} ${utf8Text(key)}`);
  }

  async function openEveryView(page: Page): Promise<void> {
    const open = (name: string): Promise<void> => page.getByRole('link', { name }).click();
    await row(page, 'setting').click();
    await page.getByTestId('value').waitFor();
    await page.getByRole('tab', { name: 'History' }).click();
    await page.getByText('Choose a revision').waitFor();
    await page.getByRole('searchbox', { name: 'Search' }).fill('setting');
    await page.keyboard.press('Enter');
    await page.getByText('1 match,').waitFor();
    await open('Live');
    await page.getByLabel('Under prefix').waitFor();
    await Promise.all([
      page.waitForResponse('**/api/locks'),
      page.waitForResponse('**/api/leases'),
      open('Leases & locks'),
    ]);
    await Promise.all([page.waitForResponse('**/api/figures'), open('Cluster')]);
    await page.getByText('The cluster is healthy.').waitFor();
    await open('Users');
    await page.getByText('Only users with the role root').waitFor();
    await Promise.all([page.waitForResponse('**/api/recent'), open('Recent changes')]);
    await open('Keys');
  }

  it("stays empty while restricted users use every view and share a tab, and shows a program's denial", async () => {
    for (const team of ['red', 'blue']) {
      await at.addUser(team, team);
      const { ID } = await at.root.call(rpc.Lease.leaseGrant, { TTL: 600 });
      await at.root.put(`${team}/setting`, 'on', { lease: ID });
    }
    const page = await at.openAs('red');
    await page.getByRole('button', { name: 'Import…' }).click();
    await page
      .getByLabel('File:')
      .setInputFiles({ name: 'a.json', mimeType: 'text/plain', buffer: Buffer.from('{"red/new":"1"}') });
    await page.getByRole('button', { name: 'Preview' }).click();
    await page.getByRole('button', { name: 'Import', exact: true }).click();
    await page.getByText('1 key imported').waitFor();
    await page.getByRole('button', { name: 'Prefix menu' }).click();
    await Promise.all([page.waitForResponse('**/api/ticket'), page.getByRole('menuitem', { name: 'Export' }).click()]);
    await openEveryView(page);
    await page.reload();
    await row(page, 'setting').click();
    await page.getByRole('button', { name: 'More' }).click();
    await page.getByRole('menuitem', { name: 'Rename…' }).click();
    await page.getByLabel('New name').fill('red/renamed');
    await page.getByLabel('Include keys with a lease').check();
    await page.getByRole('button', { name: 'Rename', exact: true }).click();
    await page.getByRole('heading', { name: 'red/renamed' }).waitFor();
    await page.getByRole('button', { name: 'Log out' }).click();
    await logIn(page, 'blue');
    await openEveryView(page);
    expect(await listDenials()).toEqual([]);

    // The session ends without a logout in this tab, and the first user returns.
    await row(page, 'setting').click();
    await at.root.call(rpc.Auth.userChangePassword, { name: 'blue', password: 'another one' });
    await logIn(page, 'red');
    await row(page, 'renamed').click();
    await page.getByTestId('value').waitFor();
    expect(await listDenials()).toEqual([]);

    const program = at.connectAs('red');
    await expect(program.get('blue/setting')).rejects.toMatchObject({ reason: 'permissionDenied' });
    program.close();
    await page.getByRole('button', { name: 'Log out' }).click();
    await logIn(page, 'root');
    await page.getByRole('link', { name: 'Cluster' }).click();
    const rows = page.getByRole('table', { name: 'Denied in the last hour' }).locator('tbody tr');
    await rows.getByText('read access to the key "blue/setting"').waitFor();
    expect(await rows.count()).toBe(1);
    await page.context().close();
  });

  it('gets no entry from an open page whose user loses a role', async () => {
    await at.addUser('leaver', 'kept', 'lost');
    await at.root.put('lost/key', 'value');
    const page = await at.openAs('leaver', '#live');
    await expect
      .poll(async () => (await at.root.put('lost/key', 'value'), page.getByText('lost/key').count()), {
        timeout: 30_000,
        interval: 1_500,
      })
      .toBeGreaterThan(0);
    await at.root.call(rpc.Auth.userRevokeRole, { name: 'leaver', role: 'lost' });
    await at.root.put('kept/key', '');
    await page.getByText('kept/key').waitFor({ timeout: 15_000 });
    expect((await listDenials()).filter((line) => line.startsWith('leaver'))).toEqual([]);
    await page.context().close();
  });

  it('gets no entry from the table of keys while its user loses a role', async () => {
    await at.addUser('watcher', 'app');
    const { ID } = await at.root.call(rpc.Lease.leaseGrant, { TTL: 600 });
    await at.root.put('app/leased', '', { lease: ID });
    const page = await at.openAs('watcher');
    await page.getByRole('cell', { name: 'app/leased', exact: true }).waitFor();
    // The page learns of the revocation only after its next poll.
    const polled = Promise.withResolvers<void>();
    await page.route('**/api/me', (route) => polled.promise.then(() => route.continue()));
    await at.root.call(rpc.Auth.userRevokeRole, { name: 'watcher', role: 'app' });
    await (await page.waitForRequest('**/api/details')).response();
    polled.resolve();
    await page.getByText('No role of watcher lets it read keys').waitFor();
    expect((await listDenials()).filter((line) => line.startsWith('watcher'))).toEqual([]);
    await page.context().close();
  });

  it('lists a key that the user opens or saves without the permission, and no prefix', async () => {
    await at.addUser('asker', 'own');
    const page = await at.openAs('asker', '#prefix/other/');
    await page.getByText('You may not read the keys with this prefix.').waitFor();
    await page.evaluate("location.hash = '#keys/other%2Fopened'");
    await expect.poll(listDenials).toContain('asker Range other/opened');
    await page.evaluate(`fetch('api/save', {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'x-console-token': sessionStorage.getItem('console-token') },
      body: '{"key":"other/saved","value":"","expected":0}',
    })`);
    expect(new Set((await listDenials()).filter((line) => line.startsWith('asker')))).toEqual(
      new Set(['asker Range other/opened', 'asker Txn other/saved']),
    );
    await page.context().close();
  });

  async function previewGrant(page: Page, name: RegExp): Promise<Locator> {
    await page.getByRole('row', { name }).getByRole('button', { name: 'Grant' }).click();
    return page.getByRole('dialog');
  }

  it('grants no write access on the row of a read, and fits a long key on the screen', async () => {
    const key = `prod/${'k'.repeat(200)}`;
    await at.addUser('web', 'web');
    const program = at.connectAs('web');
    await expect(program.put(key, '')).rejects.toMatchObject(denied);
    await expect(program.get(key)).rejects.toMatchObject(denied);
    const page = await at.openAs('root', '#cluster');
    const dialog = await previewGrant(page, /^web Range/);
    await dialog.getByRole('button', { name: 'Grant' }).click();
    await page.getByRole('row', { name: /^web Range.*Allowed now/ }).waitFor();
    await program.get(key);
    await expect(program.put(key, '')).rejects.toMatchObject(denied);
    const rightEdge = async (button: Locator): Promise<number> =>
      button.boundingBox().then((box) => box!.x + box!.width);
    expect(await rightEdge(page.getByRole('row', { name: /^web Put/ }).getByRole('button'))).toBeLessThan(1280);
    await page.getByRole('link', { name: 'Users' }).click();
    const roles = page.getByRole('table', { name: 'Roles' });
    expect(await rightEdge(roles.getByRole('button', { name: 'Actions: web' }))).toBeLessThan(1280);
    program.close();
    await page.context().close();
  });

  it('refuses a grant whose role has gained a user, and repeats one whose response was lost', async () => {
    await at.addUser('first', 'solo');
    const program = at.connectAs('first');
    await expect(program.get('plans')).rejects.toMatchObject(denied);
    const page = await at.openAs('root', '#cluster');
    const dialog = await previewGrant(page, /^first Range/);
    await dialog.getByText('Only first has this role').waitFor();
    // The page sends one poll at a time, so none is under way once one is held.
    const [held, refused] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    await page.route('**/api/cluster', (route) => (held.resolve(), refused.promise.then(() => route.continue())));
    await held.promise;
    await at.addUser('second', 'solo');
    await dialog.getByRole('button', { name: 'Grant' }).click();
    await dialog.getByText('the role solo has changed since the preview').waitFor();
    refused.resolve();
    await dialog.getByText('Creates the role only-first').waitFor();

    await page.route('**/api/administer', (route) => route.fetch().then(() => route.abort()), { times: 1 });
    // The table, and with it the preview, does not learn that the grant was applied.
    const aborted = Promise.withResolvers<void>();
    await page.route('**/api/cluster', (route) => (aborted.resolve(), route.abort()));
    await aborted.promise;
    await dialog.getByRole('button', { name: 'Grant' }).click();
    await dialog.getByText('Failed to fetch').waitFor();
    await dialog.getByRole('button', { name: 'Grant' }).click();
    await dialog.waitFor({ state: 'detached' });
    await program.get('plans');
    expect((await at.root.call(rpc.Auth.roleGet, { role: 'solo' })).perm).toHaveLength(1);
    program.close();
    await page.context().close();
  });

  it.each([
    { user: 'carol', roles: ['team'], preview: /Creates the role only-carol with read access.*to carol alone/ },
    { user: 'frank', roles: [], preview: /Creates the role only-frank with read access to the prefix "wanted\/"/ },
  ])('has a Grant button that previews who gains access with $user', async ({ user, roles, preview }) => {
    await at.addUser(user, ...roles);
    if (roles.length > 0) await at.addUser('dave', ...roles);
    const program = at.connectAs(user);
    const read = (): Promise<unknown> => program.get('wanted/', { prefix: true });
    await expect(read()).rejects.toMatchObject({ reason: 'permissionDenied' });
    const page = await at.openAs('root', '#cluster');
    const denial = page.getByRole('table', { name: 'Denied in the last hour' }).getByRole('row', { name: user });
    await denial.waitFor();
    expect(await denial.innerText()).not.toContain('tsetcd role');
    await denial.getByRole('button', { name: 'Grant' }).click();
    expect(await page.getByRole('dialog').innerText()).toMatch(preview);
    await expect(read()).rejects.toMatchObject({ reason: 'permissionDenied' });
    await page.getByRole('dialog').getByRole('button', { name: 'Grant' }).click();
    await denial.getByText('Allowed now').waitFor();
    await read();
    await expect(program.get('wanted0')).rejects.toMatchObject({ reason: 'permissionDenied' });
    await expect(program.put('wanted/a', '')).rejects.toMatchObject({ reason: 'permissionDenied' });
    program.close();
    await page.context().close();
  });
});
