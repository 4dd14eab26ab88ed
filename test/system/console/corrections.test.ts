// Tests in a real browser that a user can correct a slip, and that the page shows what a step will really do.
import { writeFileSync } from 'node:fs';
import type { Locator, Page } from 'playwright-core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect, op, rpc } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { command, freePorts, httpGet, MemberProcess, scratch, startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';
import { useConsole } from './fixture.ts';

const press = (within: Page | Locator, name: string): Promise<void> =>
  within.getByRole('button', { name, exact: true }).last().click();

describe.skipIf(browserPath === undefined)('the console', () => {
  const at = useConsole('tsetcd');
  async function open(hash = 'keys'): Promise<Page> {
    await at.client.put('first', '');
    const { page } = await at.open();
    onTestFinished(() => page.context().close());
    await page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
    return page;
  }
  async function openDialog(prefix: string, action: string): Promise<Locator> {
    await at.client.put(`${prefix}old`, '');
    const page = await open();
    await row(page, prefix).getByRole('button', { name: 'Actions' }).click();
    await page.getByRole('menuitem', { name: action }).click();
    return page.getByRole('dialog');
  }

  it('shows the collected changes again when a filter of Live is deleted', async () => {
    const page = await open('live');
    const probe = page.getByText('live/probe').first();
    await until('the feed', () => at.client.put('live/probe', '').then(() => probe.isVisible()), 30_000, 300);
    await at.client.put('live/a', '');
    const line = page.getByText('live/a');
    await line.waitFor();
    await page.getByLabel('Key or value contains').fill('x');
    await line.waitFor({ state: 'detached' });
    await page.getByLabel('Key or value contains').fill('');
    await line.waitFor();
  });

  it('imports a file that was corrected after a refusal, and survives a cancelled picker', async () => {
    const path = `${scratch().dir}/settings.json`;
    const dialog = await openDialog('fixed/', 'Import a file…');
    const picker = dialog.locator('[type=file]');
    writeFileSync(path, '{"port": ');
    await picker.setInputFiles(path);
    await press(dialog, 'Preview');
    await dialog.getByText('settings.json:1').waitFor();
    writeFileSync(path, '{"port": "8080"}');
    await press(dialog, 'Preview');
    await dialog.getByText('Choose it again').waitFor();
    await picker.dispatchEvent('cancel');
    await picker.setInputFiles(path);
    await press(dialog, 'Preview');
    await press(dialog, 'Import');
    await expect.poll(() => at.client.getText('fixed/port')).toBe('8080');
  });

  it('advises its own controls for a refused import', async () => {
    const dialog = await openDialog('advised/', 'Import a file…');
    const preview = async (name: string, text: string): Promise<void> => {
      await dialog.locator('[type=file]').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(text) });
      await press(dialog, 'Preview');
    };
    await preview('nested.json', '{"db": {"host": "h", "port": 1}}');
    expect(await dialog.getByText('select Flatten').textContent()).not.toContain('--');
    await preview('app.env', 'PORT=8080 # web port\n');
    await dialog.getByText('choose a parser under Format').waitFor();
    await dialog.getByLabel('Format').selectOption('dotenv');
    await press(dialog, 'Preview');
    await press(dialog, 'Import');
    await expect.poll(() => at.client.getText('advised/PORT')).toBe('8080');
  });

  it.each([
    ['Import a file…', 'Prefix'],
    ['Copy', 'New prefix'],
    ['Rename', 'New prefix'],
  ])('points out a space at the end of the target of %s', async (action, label) => {
    const dialog = await openDialog('spaces/', action);
    await dialog.getByLabel(label).fill(' prod/');
    await dialog.getByText('begins or ends with whitespace').waitFor();
    await dialog.getByLabel(label).fill('prod/');
    await dialog.getByText('begins or ends with whitespace').waitFor({ state: 'detached' });
  });

  it("does not take a second Enter for the confirmation of a copy's note", async () => {
    await at.client.put('noted/leased', '', { ttl: 600 });
    const dialog = await openDialog('noted/', 'Copy');
    await dialog.getByLabel('New prefix').fill('copied/');
    await dialog.page().keyboard.press('Enter');
    await dialog.getByText('1 key with a lease').waitFor();
    expect(await dialog.locator('input:focus, button:focus').count()).toBe(0);
    await press(dialog, 'Copy');
    await expect.poll(() => at.client.getText('copied/old')).toBe('');
  });

  it('shows all keys in the table and in a search after an undo', async () => {
    for (let first = 0; first < 3000; first += 100)
      await at.client.call(rpc.KV.txn, {
        success: Array.from({ length: 100 }, (_, i) => op.put(`many/${first + i}`, '')),
      });
    const dialog = await openDialog('many/', 'Delete');
    const page = dialog.page();
    await dialog.getByRole('textbox').fill('many/');
    await press(dialog, 'Delete');
    await dialog.waitFor({ state: 'detached' });
    await page.getByRole('searchbox').first().fill('many/old');
    await page.keyboard.press('Enter');
    await page.locator('.finds .notice').waitFor();
    await press(page, 'Undo');
    await page.locator('.finds li').waitFor();
    const { count } = await at.client.get('', { prefix: true, countOnly: true });
    await page.locator(`table[aria-rowcount="${count + 1}"]`).waitFor();
  });

  it('finds and revokes leases by the IDs that the commands print', async () => {
    for (const ID of [0xabcn, -5n, -6n]) await at.client.call(rpc.Lease.leaseGrant, { ID, TTL: 600 });
    const page = await open('leases');
    for (const id of ['0000000000000abc', '-5', 'fffffffffffffffa']) {
      await page.getByRole('searchbox').last().fill(id);
      await page.getByRole('button', { name: 'Actions' }).click();
      await page.getByRole('menuitem', { name: 'Revoke' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click();
      await page.getByRole('dialog').waitFor({ state: 'detached' });
    }
    for (const id of [0xabcn, -5n, -6n]) expect((await at.client.leaseTimeToLive(id)).TTL).toBe(-1);
  });

  it('shows flags with which a new member starts', async () => {
    const [clientPort, peerPort] = await freePorts(2);
    const page = await open('cluster');
    await press(page, 'Add a member');
    await page.getByPlaceholder('http://10.0.0.4:2380').fill(`http://127.0.0.1:${peerPort}`);
    await press(page.getByRole('dialog'), 'Add');
    const flags = await page.locator('.told').first().innerText();
    const filled = flags.replaceAll('NAME', 'second').replaceAll('CLIENT_URL', `http://127.0.0.1:${clientPort}`);
    const member = new MemberProcess({ dataDir: `${scratch().dir}/second`, clientPort, peerPort });
    member.spawnCommand([
      ...command,
      'server',
      '--data-dir',
      member.options.dataDir,
      ...filled.replaceAll("'", '').split(' '),
    ]);
    onTestFinished(() => member.stop('SIGKILL'));
    await until('the new member', () =>
      httpGet(`${member.url}/health?serializable=true`).then(
        ({ status }) => status === 200,
        () => false,
      ),
    );
    await page.getByText('second').first().waitFor();
  });
});

describe.skipIf(browserPath === undefined)('a console with logins', () => {
  async function prepare(endpoint: string) {
    const root = connect({ endpoints: endpoint, username: 'root', password: 'password' });
    await root.call(rpc.Auth.roleAdd, { name: 'app' });
    const perm = { permType: 2, key: Buffer.from('app/'), rangeEnd: Buffer.from('app0') };
    await root.call(rpc.Auth.roleGrantPermission, { name: 'app', perm });
    for (const [name, role] of Object.entries({ root: 'root', ann: 'app' })) {
      await root.call(rpc.Auth.userAdd, { name, password: 'password' });
      await root.call(rpc.Auth.userGrantRole, { user: name, role });
    }
    await root.call(rpc.Auth.authEnable, {});
    const [browser, ui] = await Promise.all([openBrowser(), startUi(endpoint, ['--login'])]);
    onTestFinished(async () => (root.close(), await browser.close(), ui.stop()));
    async function logIn(name: string, hash: string): Promise<Page> {
      const { page } = await openPage(browser, `${new URL(ui.url).origin}/#${hash}`);
      await page.getByRole('textbox', { name: 'User' }).fill(name);
      await page.getByLabel('Password').fill('password');
      await press(page, 'Log in');
      return page;
    }
    return { root, logIn };
  }

  it('serves a new login while its only endpoint is down', { timeout: 120_000 }, async () => {
    const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
    const leader = await cluster.leader();
    const follower = cluster.members.find((member) => member !== leader);
    const { logIn } = await prepare(follower.endpoint);
    const first = await logIn('root', 'cluster');
    await first.getByRole('button', { name: 'Healthy' }).waitFor();
    await follower.stop('SIGKILL');
    await (await logIn('root', 'cluster')).getByText('2 of 3 members up').first().waitFor({ timeout: 60_000 });
  });

  it('asks a user who cannot read the roles before attaching a key to a lease', async () => {
    const member = await startSingleMember({ args: ['--bcrypt-cost=4'] });
    const { root, logIn } = await prepare(member.endpoint);
    const { ID: lease } = await root.grantLease(600);
    await root.put('app/owned', '', { lease });
    await root.put('app/mine', '');
    const page = await logIn('ann', 'keys/app/mine');
    await page.locator('.key').getByRole('button', { name: 'More' }).click();
    await page.getByRole('menuitem', { name: 'Change TTL' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Keep').selectOption('lease');
    await dialog.getByRole('textbox', { name: 'Lease' }).fill(lease.toString(16));
    await press(dialog, 'Save');
    await press(dialog, 'Attach anyway');
    await expect.poll(() => root.getOne('app/mine')).toMatchObject({ lease });
  });
});
