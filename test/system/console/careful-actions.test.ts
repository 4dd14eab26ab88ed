// Tests that the console's actions are as careful as the commands, and that the page does not show stale data as live.
import { createServer } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Auth, KV, Lease } from '../../../src/api/gen/methods.ts';
import { browserPath, row } from './browser.ts';
import { FaultProxy, listen } from './fault-proxy.ts';
import { useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined)('the console', () => {
  const fixture = useConsole('tsetcd', ['--bcrypt-cost=4']);

  it.each([
    ['keeps the lease while it lives', false],
    ['warns and omits the lease once it has expired', true],
  ])('restoring a deleted key from its history %s', async (_what, isRevoked) => {
    const { client } = fixture;
    const key = `service-${isRevoked}`;
    const lease = (await client.call(Lease.leaseGrant, { TTL: 600 })).ID;
    await client.put(key, 'v', { lease });
    await (isRevoked ? client.call(Lease.leaseRevoke, { ID: lease }) : client.delete(key));
    const opened = await fixture.open(key);
    const { page } = opened;
    await page.getByRole('tab', { name: 'History' }).click();
    await page.getByRole('button', { name: 'Restore', exact: true }).click();
    const dialog = page.getByRole('dialog');
    const save = dialog.getByRole('button', { name: 'Save' });
    await save.waitFor();
    expect((await dialog.innerText()).includes('deleted with its lease')).toBe(isRevoked);
    await save.click();
    await dialog.waitFor({ state: 'detached' });
    expect((await client.call(KV.range, { key: Buffer.from(key) })).kvs).toMatchObject([
      { lease: isRevoked ? 0n : lease },
    ]);
    await fixture.expectNoProblems(opened);
  });

  it('stores a new password only if it was typed twice alike', async () => {
    const opened = await fixture.open();
    const { page } = opened;
    const dialog = page.getByRole('dialog');
    const listUsers = async () => (await fixture.client.call(Auth.userList, {})).users;
    await page.getByRole('link', { name: 'Users' }).click();
    await page.getByRole('button', { name: 'New user' }).click();
    await dialog.getByLabel('User').fill('ann');
    await dialog.getByLabel('Password').fill('secret');
    await dialog.getByLabel('Type it again').fill('secert');
    await dialog.getByRole('button', { name: 'Add' }).click();
    await dialog.getByText('The two passwords differ').waitFor();
    expect(await listUsers()).toEqual([]);
    await dialog.getByLabel('Type it again').fill('secret');
    await dialog.getByRole('button', { name: 'Add' }).click();
    await expect.poll(listUsers).toEqual(['ann']);
    await fixture.expectNoProblems(opened);
  });

  it('offers a search in values only by substring', async () => {
    const opened = await fixture.open();
    const { page } = opened;
    await page.getByRole('searchbox', { name: 'Search', exact: true }).fill('*db1*');
    await page.getByLabel('in values too').check();
    await page.getByLabel('How to compare').selectOption('glob');
    await page.getByLabel('in values too').waitFor({ state: 'detached' });
    await fixture.expectNoProblems(opened);
  });

  it('updates a table after a gap in the feed that precedes its first event', async () => {
    const { client } = fixture;
    await client.put('cfg/a', 'old-value');
    const opened = await fixture.open();
    const { page } = opened;
    const proxy = new FaultProxy();
    const address = new URL(fixture.url);
    const forward = proxy.to(Number(address.port));
    let isDown = false;
    const server = createServer((socket) => (isDown ? socket.destroy() : forward(socket)));
    address.port = String(await listen(server));
    onTestFinished(() => proxy.close(server));
    await page.goto(address.href);
    await page.getByRole('tree').waitFor();
    await client.put('live', '');
    await row(page, 'live').waitFor();
    await page.evaluate(`location.hash = '#prefix/cfg%2F'`);
    await page.getByText('old-value').waitFor();
    isDown = true;
    proxy.cut();
    await client.put('cfg/a', 'new-value');
    isDown = false;
    await page.getByText('new-value').waitFor();
    await page.context().close();
  });
});
