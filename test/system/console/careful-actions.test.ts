// Tests that the console's actions are as careful as the commands, and that the page does not show stale data as live.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { WebSocketRoute } from 'playwright-core';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Auth, KV, Lease } from '../../../src/api/gen/methods.ts';
import { connect } from '../../../src/client/index.ts';
import { ScriptedMember } from '../../integration/commands/scripted-member.ts';
import { TestCA } from '../../support/certificates.ts';
import { freePorts, scratch, startSingleMember } from '../../support/member.ts';
import { Relay } from '../../support/net/relay.ts';
import { browserPath, row, startUi } from './browser.ts';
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

  it('updates a table that was opened before the feed', async () => {
    const { client } = fixture;
    await client.put('early/a', 'old-value');
    const { page } = await fixture.open();
    const held: WebSocketRoute[] = [];
    let isHeld = true;
    await page.routeWebSocket(/feed/, (socket) => void (isHeld ? held.push(socket) : socket.connectToServer()));
    await page.route(/feed/, (route) => (isHeld ? route.abort() : route.continue()));
    await page.evaluate(`location.hash = '#prefix/early%2F'`);
    await page.reload();
    await page.getByText('old-value').waitFor();
    await client.put('early/a', 'new-value');
    isHeld = false;
    for (const socket of held) await socket.close();
    await page.getByText('new-value').waitFor();
    await page.context().close();
  });

  it('changes only the edited lines of indented JSON that has a long line', async () => {
    const config = { name: 'shop', db: { pool: { max: 10 } }, tls: { ca: 'A'.repeat(1200) }, level: 'info' };
    const before = JSON.stringify(config, null, 2);
    await fixture.client.put('config.json', before);
    const opened = await fixture.open('config.json');
    const { page } = opened;
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const editor = page.getByRole('textbox', { name: 'Value' });
    for (const key of ['Control+Home', 'ArrowDown', 'End', 'ArrowLeft', 'ArrowLeft', 's']) await editor.press(key);
    for (const key of ['Control+End', 'Home', 'ArrowLeft', 'ArrowLeft', 's']) await editor.press(key);
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    expect(await fixture.client.getText('config.json')).toBe(before.replace('shop', 'shops').replace('info', 'infos'));
    await fixture.expectNoProblems(opened);
  });

  it('warns of a peer URL that cannot be dialled before it adds a member', async () => {
    const opened = await fixture.open();
    const { page } = opened;
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByRole('button', { name: 'Add a member' }).click();
    await page.getByLabel('Peer URL').fill('http://127.0.0.1:238000');
    await page.getByRole('dialog').getByText('cannot be dialled').waitFor();
    await fixture.expectNoProblems(opened);
  });

  it("refuses to restore to a time if the member's clock is ahead", async () => {
    const skewed = await ScriptedMember.start();
    onTestFinished(() => skewed.close());
    const second = Date.UTC(2021, 0, 1) / 1000;
    skewed.pages[`/revision?at=${second + 1}`] = () =>
      JSON.stringify({ revision: 1, since: '2020-01-01T00:00:00Z', now: new Date(Date.now() + 600_000) });
    const proxy = new FaultProxy();
    // Only the requests for revision times go to the member with the wrong clock.
    const server = createServer((socket) =>
      socket.once('data', (head: Buffer) => {
        const endpoint = head.includes('/revision') ? skewed.endpoint : fixture.client.endpoints[0]!;
        socket.pause().unshift(head);
        proxy.to(Number(endpoint.split(':').at(-1)))(socket.resume());
      }),
    );
    const ui = await startUi(`127.0.0.1:${await listen(server)}`);
    onTestFinished(() => ui.stop().then(() => proxy.close(server)));
    await fixture.client.put('app/limit', 'bad');
    const { page } = await fixture.open();
    await page.goto(ui.url);
    await page.getByRole('tree').waitFor();
    await page.evaluate(`location.hash = '#prefix/app%2F'`);
    await page.getByRole('button', { name: 'Restore…' }).click();
    const localTime = new Date(second * 1000).toLocaleString('sv').replace(' ', 'T').slice(0, 16);
    await page.getByLabel('Time', { exact: true }).fill(localTime);
    await page.getByRole('button', { name: 'Preview' }).click();
    await page.getByRole('dialog').getByText('seconds ahead of').waitFor();
    await page.context().close();
  });

  it('marks a protected cluster that is reached by another address', async () => {
    const home = scratch();
    onTestFinished(() => home.remove());
    const [clientPort = 0, otherPort = 0] = await freePorts(2);
    const [endpoint, other] = [`http://127.0.0.1:${clientPort}`, `http://127.0.0.1:${otherPort}`];
    const args = ['listen', 'advertise'].map((verb) => `--${verb}-client-urls=${endpoint},${other}`);
    onTestFinished((await startSingleMember({ clientPort, args })).remove);
    mkdirSync(join(home.dir, 'tsetcd'));
    const contexts = { production: { protected: true, endpoints: endpoint } };
    writeFileSync(join(home.dir, 'tsetcd/contexts.json'), JSON.stringify({ contexts }), { mode: 0o600 });
    vi.stubEnv('XDG_CONFIG_HOME', home.dir);
    const ui = await startUi(other).finally(() => vi.unstubAllEnvs());
    onTestFinished(ui.stop);
    const { page } = await fixture.open();
    await page.goto(ui.url);
    await page.locator('.top.protected', { hasText: 'production' }).waitFor();
    await page.context().close();
  });

  it('prints its URL although the member list for the protected-context check never arrives', async () => {
    const [endpoint = ''] = fixture.client.endpoints;
    const home = scratch();
    onTestFinished(() => home.remove());
    mkdirSync(join(home.dir, 'tsetcd'));
    const contexts = { production: { protected: true, endpoints: endpoint } };
    writeFileSync(join(home.dir, 'tsetcd/contexts.json'), JSON.stringify({ contexts }), { mode: 0o600 });
    const silent = await Relay.start(endpoint);
    onTestFinished(() => silent.close());
    silent.freeze();
    vi.stubEnv('XDG_CONFIG_HOME', home.dir);
    const timeouts = ['--dial-timeout=1h', '--command-timeout=1h'];
    const ui = await startUi(silent.endpoint, [], timeouts).finally(() => vi.unstubAllEnvs());
    onTestFinished(ui.stop);
    expect(ui.url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\//);
  });

  it('causes no failed logins when it is shared and has a client certificate', async () => {
    const temp = scratch();
    onTestFinished(() => temp.remove());
    const ca = new TestCA(temp.dir);
    const { cert, key } = ca.issue('root', { san: 'IP:127.0.0.1' });
    const [clientPort = 0, tlsPort = 0] = await freePorts(2);
    const secure = `https://127.0.0.1:${tlsPort}`;
    const member = await startSingleMember({
      clientPort,
      args: [
        `--listen-client-urls=http://127.0.0.1:${clientPort},${secure}`,
        `--advertise-client-urls=${secure}`,
        ...[
          '--cert-file',
          cert,
          '--key-file',
          key,
          '--trusted-ca-file',
          ca.ca,
          '--client-cert-auth',
          '--bcrypt-cost=4',
        ],
      ],
    });
    onTestFinished(member.remove);
    const client = connect({ endpoints: [member.endpoint] });
    onTestFinished(() => client.close());
    await client.call(Auth.userAdd, { name: 'root', password: 'secret' });
    await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(Auth.authEnable, {});
    const ui = await startUi(secure, ['--login'], ['--cacert', ca.ca, '--cert', cert, '--key', key]);
    onTestFinished(ui.stop);
    const { page } = await fixture.open();
    await page.goto(ui.url);
    await page.getByLabel('User').waitFor();
    // Each visit without a session makes the console ask whether authentication is enabled.
    await page.reload();
    await page.getByLabel('User').fill('root');
    await page.getByLabel('Password').fill('secret');
    await page.getByRole('button', { name: 'Log in' }).last().click();
    await page.getByRole('link', { name: 'Cluster' }).waitFor();
    await page.context().close();
    await member.stop();
    expect(readFileSync(member.logFile, 'utf8')).not.toContain('invalid authentication');
  });
});
