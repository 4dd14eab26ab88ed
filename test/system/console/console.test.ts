// Tests the console in a real browser, against both tsetcd and etcd.
// @module-tag slow
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { TestCA } from '../../support/certificates.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import {
  freePorts,
  type MemberProcess,
  startSingleMember,
  launcher,
  program,
  referenceProgram,
  run,
  scratch,
  repoRoot,
} from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import {
  accessibilityViolations,
  browserPath,
  exactly,
  openBrowser,
  openPage,
  row,
  startUi,
  type Ui,
  type MonitoredPage,
} from './browser.ts';

const required = process.env['TSETCD_REQUIRE_REFERENCE'] === '1';
if (required && browserPath === undefined) throw new Error('Chromium is not installed');
const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

let browser: Browser;
beforeAll(async () => {
  if (browserPath !== undefined) browser = await openBrowser();
});
afterAll(() => browser?.close());

const value = (page: Page): ReturnType<Page['getByTestId']> => page.getByTestId('value');

describe.skipIf(browserPath === undefined).each(kinds)('the console against %s', (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  let ui: Ui;

  beforeAll(async () => {
    member = await startSingleMember({ kind });
    client = connect({ endpoints: [member.endpoint] });
    for (const [key, text] of [
      ['config/app/name', 'shop'],
      ['config/app/limits.json', '{"requests":12345678901234567890,"paths":["/a"]}'],
      ['config/db', 'postgres'],
      ['services/web', 'here'],
    ] as const)
      await client.put(key, text);
    ui = await startUi(member.endpoint);
  });
  afterAll(async () => {
    await ui?.stop();
    client?.close();
  });

  const open = (hash = ''): Promise<MonitoredPage> =>
    openPage(browser, ui.url).then(async (opened) => {
      await row(opened.page, 'config/').waitFor();
      if (hash !== '') await opened.page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
      return opened;
    });
  const done = async ({ page, problems }: MonitoredPage): Promise<void> => {
    expect(problems).toEqual([]);
    await page.context().close();
  };

  it('shows a key tree with counts, and a value in a matching format', async () => {
    const opened = await open();
    const { page } = opened;
    await expect.poll(() => row(page, 'config/').locator('.count').textContent()).toBe('3');
    await row(page, 'config/').click();
    await row(page, 'app/').click();
    await row(page, 'limits.json').click();
    await expect
      .poll(() => value(page).textContent())
      .toBe('{\n  "requests": 12345678901234567890,\n  "paths": [\n    "/a"\n  ]\n}');
    await page.getByLabel('Show as').selectOption('yaml');
    await expect.poll(() => value(page).textContent()).toContain('paths:\n  - /a');
    await page.getByLabel('Show as').selectOption('hex');
    await expect.poll(() => value(page).textContent()).toContain('7b 22 72 65 71 75 65 73');
    // The URL identifies the key, so a reload shows it again.
    await page.reload();
    await page.getByRole('heading', { name: 'config/app/limits.json' }).waitFor();
    await done(opened);
  });

  it('can be used by the keyboard alone', async () => {
    const opened = await open();
    const { page } = opened;
    await page.getByRole('tree').focus();
    for (const key of ['ArrowDown', 'ArrowRight']) await page.keyboard.press(key);
    await row(page, 'db').waitFor();
    for (const key of ['ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
    await expect.poll(() => value(page).textContent()).toBe('postgres');
    await page.keyboard.press('/');
    await page.keyboard.type('web');
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: exactly('services/web') }).waitFor();
    await done(opened);
  });

  it('searches in keys and values', async () => {
    const opened = await open();
    const { page } = opened;
    await page.getByLabel('Search', { exact: true }).fill('POST');
    await page.getByLabel('in values too').check();
    await page.getByLabel('ignore case').check();
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Search', exact: true }).click();
    await page.getByRole('button', { name: exactly('config/db') }).click();
    await expect.poll(() => value(page).textContent()).toBe('postgres');
    await page.getByLabel('How to compare').selectOption('glob');
    await page.getByLabel('Search', { exact: true }).fill('config/*/n?me');
    await page.getByRole('button', { name: 'Search', exact: true }).click();
    await page.getByRole('button', { name: exactly('config/app/name') }).waitFor();
    expect(await page.locator('.finds li').count()).toBe(1);
    await done(opened);
  });

  it('detects a concurrent change on save and preserves CRLF line endings', async () => {
    await client.put('edited', 'one\r\ntwo\r\n');
    const opened = await open('#keys/edited');
    const { page } = opened;
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByLabel('Value', { exact: true }).fill('one\nTWO\n');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.locator('.diff .added', { hasText: 'TWO' }).waitFor();
    await client.put('edited', 'somebody else');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByText('Somebody changed this key').waitFor();
    expect(await client.getText('edited')).toBe('somebody else');
    await page.locator('.diff .removed', { hasText: 'somebody else' }).waitFor();
    await page.getByRole('button', { name: 'Overwrite with my version' }).click();
    await expect.poll(() => value(page).textContent()).toContain('TWO');
    // The original CRLF line endings are preserved.
    expect(await client.getText('edited')).toBe('one\r\nTWO\r\n');
    await client.delete('edited');
    await done(opened);
  });

  it('does not offer Save when an edit makes a JSON value invalid', async () => {
    const opened = await open(`#keys/${encodeURIComponent('config/app/limits.json')}`);
    const { page } = opened;
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await page.getByLabel('Value', { exact: true }).fill('{"requests":');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('alert').waitFor();
    expect(await page.getByRole('button', { name: 'Save' }).count()).toBe(0);
    await done(opened);
  });

  it("lists a key's history and restores an earlier version", async () => {
    for (const text of ['first', 'second', 'third']) await client.put('old', text);
    const opened = await open('#keys/old');
    const { page } = opened;
    await page.getByRole('tab', { name: 'History' }).click();
    const rows = page.locator('.history tbody tr');
    await expect.poll(() => rows.count()).toBe(3);
    await rows.nth(1).getByRole('button').first().click();
    await page.locator('.diff .removed', { hasText: 'first' }).waitFor();
    await page.locator('.diff .added', { hasText: 'second' }).waitFor();
    await rows.nth(1).getByRole('button').first().click();
    await rows.nth(2).getByRole('button', { name: 'Restore' }).click();
    await page.getByRole('dialog').locator('.diff .removed', { hasText: 'third' }).waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Save' }).click();
    await expect.poll(() => rows.count()).toBe(4);
    expect(await client.getText('old')).toBe('first');
    await client.delete('old');
    await done(opened);
  });

  it('shows changes as they happen', async () => {
    const opened = await open();
    const { page } = opened;
    await client.put('live-one', '1');
    await row(page, 'live-one').waitFor();
    await client.delete('live-one');
    await row(page, 'live-one').waitFor({ state: 'detached' });
    await page.getByRole('link', { name: 'Live' }).click();
    await page.getByLabel('Under prefix').fill('feed/');
    await client.put('other', 'x');
    await client.put('feed/a', 'new value');
    await page.locator('.live li', { hasText: 'new value' }).waitFor();
    expect(await page.locator('.live li', { hasText: 'other' }).count()).toBe(0);
    await client.delete('feed/a');
    await client.delete('other');
    await done(opened);
  });

  it('misses no event in the Live view while its prefix filter changes', async () => {
    const opened = await open('#live');
    const { page } = opened;
    // The view shows only the changes after its subscription.
    await expect
      .poll(() => client.put('feed/first', 'x').then(() => page.locator('.live li', { hasText: 'feed/first' }).count()))
      .toBeGreaterThan(0);
    // Write a key just before the page sends its new WebSocket subscription, so that the event falls between the old
    // and the new subscription.
    await page.exposeFunction('between', () => client.put('feed/between', 'x').then(() => undefined));
    await page.evaluate(`
      const { send } = WebSocket.prototype;
      WebSocket.prototype.send = function (question) { void between().then(() => send.call(this, question)); };
    `);
    await page.getByLabel('Under prefix').fill('feed/');
    await page.locator('.live li', { hasText: 'feed/between' }).waitFor();
    await client.delete('feed/', { prefix: true });
    await done(opened);
  });

  it('counts a lease down, and shows who holds a lock', async () => {
    const { ID } = await client.grantLease(600);
    await client.put('leased', 'x', { lease: ID });
    await client.put(`lock/${ID.toString(16)}`, 'me', { lease: ID });
    const opened = await open('#keys/leased');
    const { page } = opened;
    const left = page.locator('.lease');
    await expect.poll(() => left.textContent()).toMatch(/expires in 9 min/);
    const before = await left.textContent();
    await expect.poll(() => left.textContent()).not.toBe(before);
    await page.getByRole('link', { name: 'Leases' }).click();
    await page.getByRole('heading', { name: exactly('lock') }).waitFor();
    await page.getByLabel(`Actions: ${ID.toString(16)}`).click();
    await page.getByRole('menuitem', { name: 'Revoke' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click();
    await expect.poll(() => client.getOne('leased')).toBeUndefined();
    await done(opened);
  });

  it('escapes HTML, formulas and control characters in the page and in exports', async () => {
    const odd = [
      ['odd/<img src=x onerror=alert(1)>', '<script>alert(2)</script>'],
      ['odd/"><svg onload=alert(3)>', "=cmd|' /C calc'!A0"],
      ['odd/\u202etxt.exe', 'bell \u0007 and \u0000'],
      ['odd/javascript:alert(4)', '{"__proto__":{"a":1}}'],
    ] as const;
    for (const [key, text] of odd) await client.put(key, text);
    const opened = await open();
    const { page } = opened;
    await row(page, 'odd/').click();
    await row(page, '<img src=x onerror=alert(1)>').click();
    await expect.poll(() => value(page).textContent()).toBe('<script>alert(2)</script>');
    await row(page, '\\u202etxt.exe').click();
    await expect.poll(() => value(page).textContent()).toContain('\\x07');
    expect(await page.locator('img, svg, iframe').count()).toBe(0);
    await row(page, 'odd/').getByRole('checkbox').click();
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Export' }).click(),
    ]);
    const lines = readFileSync(await download.path(), 'utf8')
      .trim()
      .split('\n');
    const exported = lines
      .map((line) => JSON.parse(line) as { key?: string; value?: string })
      .filter((o) => o.key !== undefined);
    expect(exported.map((o) => [o.key, o.value]).sort()).toEqual([...odd].map(([k, v]) => [k, v]).sort());
    await page.getByRole('button', { name: 'Delete', exact: true }).first().click();
    await page.getByRole('dialog').getByText('Deletes 4 keys').waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByText('4 keys deleted').waitFor();
    await expect.poll(async () => (await client.get('odd/', { prefix: true, countOnly: true })).count).toBe(0);
    await done(opened);
  });

  it('displays binary keys and values, and uploads a value from a file', async () => {
    const opened = await open();
    const { page } = opened;
    const bytes = Buffer.from([0xff, 0, 1, 0x80, 10, 13]);
    await client.put(bytes, bytes);
    await row(page, '\\xff\\x00\\x01\\x80\\x0a\\x0d').click();
    await expect.poll(() => value(page).textContent()).toContain('ff 00 01 80 0a 0d');
    const file = Buffer.from([1, 2, 0xfe, 13, 10]);
    await page
      .locator('input[type=file]')
      .setInputFiles({ name: 'x', mimeType: 'application/octet-stream', buffer: file });
    await page.getByText('The bytes differ').waitFor();
    await page.getByRole('button', { name: 'Save' }).click();
    await expect.poll(async () => Buffer.from((await client.getBytes(bytes)) ?? []).equals(file)).toBe(true);
    await client.delete(bytes);
    await done(opened);
  });

  it('flags only the concurrently changed key, and shows a conflict on a file upload to it', async () => {
    await client.put('noticed', 'one');
    const opened = await open('#keys/noticed');
    const { page } = opened;
    await expect.poll(() => value(page).textContent()).toContain('one');
    await client.put('noticed', 'two');
    await page.getByText('Changed meanwhile').waitFor();
    await page
      .locator('input[type=file]')
      .setInputFiles({ name: 'x', mimeType: 'text/plain', buffer: Buffer.from('mine') });
    await page.getByText('Somebody changed this key').waitFor();
    await page.locator('.diff .removed', { hasText: 'two' }).waitFor();
    expect(await client.getText('noticed')).toBe('two');
    await page.getByRole('button', { name: 'Discard mine' }).click();
    await expect.poll(() => value(page).textContent()).toContain('two');
    await row(page, 'services/').click();
    await row(page, 'web').click();
    await expect.poll(() => value(page).textContent()).toContain('here');
    expect(await page.getByText('Changed meanwhile').count()).toBe(0);
    await client.delete('noticed');
    await done(opened);
  });

  it('decodes Kubernetes and custom protobuf values', async () => {
    await client.put('registry/pods/web', readFileSync(join(repoRoot, 'test/data/kubernetes/pod.bin')));
    await client.put('orders/1', Buffer.from([0x0a, 3, 0x5a, 0x6f, 0x65, 0x10, 0x96, 1]));
    const opened = await open(`#keys/${encodeURIComponent('registry/pods/web')}`);
    const { page } = opened;
    await expect.poll(() => value(page).textContent()).toContain('apiVersion: v1\nkind: Pod\n');
    await page.evaluate(`location.hash = '#keys/orders%2F1'`);
    await page.getByLabel('Show as').selectOption('proto');
    const schema = 'syntax = "proto3"; message Other { } message Order { string name = 1; int64 amount = 2; }';
    await page
      .getByLabel('The .proto file')
      .setInputFiles({ name: 'o.proto', mimeType: 'text/plain', buffer: Buffer.from(schema) });
    await page.getByLabel('Message').selectOption('Order');
    await expect.poll(() => value(page).textContent()).toBe('name: Zoe\namount: 150\n');
    await client.delete('registry/pods/web');
    await client.delete('orders/1');
    await done(opened);
  });

  it('shows a raised alarm with its remedy and clears it', async () => {
    const { header } = await client.status();
    const memberID = header?.memberId ?? 0n;
    const opened = await open('#cluster');
    const { page } = opened;
    await page.getByText('The cluster is healthy.').waitFor();
    for (const [alarm, name] of [
      [1, 'no-space'],
      [2, 'corrupt'],
    ] as const) {
      await client.call(rpc.Maintenance.alarm, { action: 1, alarm, memberID });
      const finding = page.locator(`[data-kind="${name}"]`);
      await finding.getByRole('button', { name: 'Clear the alarm' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Clear the alarm' }).click();
      await finding.waitFor({ state: 'detached' });
    }
    expect(await client.alarms()).toEqual([]);
    await done(opened);
  });

  it('lets a user see what its roles allow, and no more', async () => {
    const root = { name: 'root', password: 'secret' };
    await client.call(rpc.Auth.userAdd, { ...root });
    await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(rpc.Auth.roleAdd, { name: 'reader' });
    const perm = { permType: 0 as const, key: Buffer.from('config/'), rangeEnd: Buffer.from('config0') };
    await client.call(rpc.Auth.roleGrantPermission, { name: 'reader', perm });
    await client.call(rpc.Auth.userAdd, { name: 'ann', password: 'pass' });
    await client.call(rpc.Auth.userGrantRole, { user: 'ann', role: 'reader' });
    await client.call(rpc.Auth.userAdd, { name: 'bob', password: 'pass' });
    await client.call(rpc.Auth.authEnable, {});
    const admin = connect({ endpoints: [member.endpoint], username: root.name, password: root.password });
    try {
      const opened = await openPage(browser, ui.url);
      const { page } = opened;
      const login = async (name: string, password: string): Promise<void> => {
        await page.getByLabel('User').fill(name);
        await page.getByLabel('Password').fill(password);
        await page.getByRole('button', { name: 'Log in' }).click();
      };
      await login('ann', 'wrong');
      await page.getByRole('alert').waitFor();
      await login('ann', 'pass');
      await row(page, 'config/').waitFor();
      await row(page, 'db').click();
      await expect.poll(() => value(page).textContent()).toBe('postgres');
      expect(await row(page, 'services/').count()).toBe(0);
      // Buttons are hidden for actions that the user has no permission for.
      for (const name of ['Edit', 'Delete', 'New key'])
        expect(await page.getByRole('button', { name, exact: true }).count()).toBe(0);
      await page.getByRole('link', { name: 'Users' }).click();
      await page.getByText('Only users with the role root see this.').waitFor();
      await page.getByRole('button', { name: 'Log out' }).click();
      await login('bob', 'pass');
      await page.getByText('No role of bob lets it read keys').waitFor();
      await done(opened);
    } finally {
      await admin.call(rpc.Auth.authDisable, {});
      admin.close();
    }
  });
});

describe.skipIf(browserPath === undefined)('the console when members fail', () => {
  it.each(kinds)('keeps showing a cluster of %s and reports the failed member and the lost leader', async (kind) => {
    const cluster = await ProcessCluster.start({ kinds: [kind, kind, kind] });
    const ui = await startUi(cluster.members.map((m) => m.endpoint).join(','));
    try {
      const { page, problems } = await openPage(browser, ui.url);
      await page.getByRole('link', { name: 'Cluster' }).click();
      await page.getByText('The cluster is healthy.').waitFor();
      await cluster.member(2).stop('SIGKILL');
      await page.locator('[data-kind="unreachable"]', { hasText: 'm2: This member is down' }).waitFor();
      const risk = page.locator('[data-kind="quorum-at-risk"]:not(.severe)');
      await risk.getByText('2 of 3 members are up. If one more fails, writes stop.').waitFor();
      // The header shows the failure in the other views too.
      await page.getByRole('link', { name: 'Keys' }).click();
      await page.getByRole('button', { name: '2 of 3 members up' }).click();
      await cluster.member(1).stop('SIGKILL');
      await page.locator('[data-kind="no-leader"]').waitFor();
      await page.getByRole('button', { name: 'No leader' }).waitFor();
      expect(problems).toEqual([]);
    } finally {
      await ui.stop();
      await cluster.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)("the console when a member advertises another member's client URL", () => {
  it.each(kinds)('still detects that the member is down (%s)', async (kind) => {
    const cluster = await ProcessCluster.start({ kinds: [kind, kind] });
    const [first] = cluster.members as [MemberProcess];
    const add = async (url: string): Promise<void> => {
      const added = { peerURLs: [url] };
      // Retry, because etcd considers a cluster unhealthy for its first few seconds.
      await until('a new member', () =>
        cluster
          .client(first)
          .call(rpc.Cluster.memberAdd, added)
          .catch(() => undefined),
      );
    };
    let ui: Ui | undefined;
    try {
      const joined = await cluster.addMember('m2', kind, add, ['--advertise-client-urls', first.url]);
      await joined.start();
      ui = await startUi(cluster.members.map((m) => m.endpoint).join(','));
      const { page } = await openPage(browser, ui.url);
      await page.getByRole('link', { name: 'Cluster' }).click();
      await page.getByText('The cluster is healthy.').waitFor();
      await joined.stop('SIGKILL');
      await page.locator('[data-kind="unreachable"]', { hasText: 'm2: This member is down' }).waitFor();
      await page.getByLabel('Actions: m2').click();
      await expect.poll(() => page.getByRole('menuitem').allTextContents()).toEqual(['Remove']);
      await page.getByRole('menuitem', { name: 'Remove' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
    } finally {
      await ui?.stop();
      await cluster.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('the console connected through a gRPC proxy', () => {
  // The proxy's member list contains the proxy itself instead of the real members.
  it('reports the cluster as healthy', async () => {
    const member = await startSingleMember();
    const [port = 0] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const flags = ['--endpoints', member.endpoint, '--listen-addr', address, '--advertise-client-url', address];
    const proxy = spawn(launcher, [program, 'grpc-proxy', 'start', ...flags], { stdio: 'ignore' });
    let ui: Ui | undefined;
    try {
      ui = await startUi(address);
      const { page } = await openPage(browser, ui.url);
      await page.getByRole('link', { name: 'Cluster' }).click();
      await page.getByText('The cluster is healthy.').waitFor();
    } finally {
      await ui?.stop();
      proxy.kill();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('the console on --console-listen-urls', () => {
  it('allows local access without a login until auth is enabled', async () => {
    const [port = 0] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const member = await startSingleMember({ args: ['--console-listen-urls', url] });
    const client = connect({ endpoints: [member.endpoint] });
    try {
      await client.put('config/a', 'seen');
      const { page, problems } = await openPage(browser, url);
      await row(page, 'a').click();
      await expect.poll(() => value(page).textContent()).toBe('seen');
      await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
      await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
      await client.call(rpc.Auth.authEnable, {});
      await page.goto(url);
      await page.getByLabel('User').fill('root');
      await page.getByLabel('Password').fill('secret');
      await page.getByRole('button', { name: 'Log in' }).click();
      await row(page, 'a').waitFor();
      await page.getByRole('link', { name: 'Users' }).click();
      await page
        .getByRole('cell', { name: exactly('root') })
        .first()
        .waitFor();
      await page.getByRole('link', { name: 'Cluster' }).click();
      await page.getByText('The cluster is healthy.').waitFor();
      await page.getByRole('button', { name: 'Log out' }).click();
      await page.getByLabel('Password').waitFor();
      expect(problems).toEqual([]);
    } finally {
      client.close();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('console HTML escaping', () => {
  it('renders markup in member, user and role names as text', async () => {
    const name = '<b>m</b>"><svg>';
    const member = await startSingleMember({ name });
    const client = connect({ endpoints: [member.endpoint] });
    const ui = await startUi(member.endpoint);
    try {
      await client.call(rpc.Auth.roleAdd, { name: '<img src=x onerror=alert(2)>' });
      await client.call(rpc.Auth.userAdd, { name: '<script>alert(3)</script>', password: 'x' });
      const { page, problems } = await openPage(browser, ui.url);
      await page.getByRole('link', { name: 'Cluster' }).click();
      await page.getByRole('cell', { name }).first().waitFor();
      await page.getByRole('link', { name: 'Users' }).click();
      await page.getByRole('cell', { name: '<script>alert(3)</script>', exact: true }).waitFor();
      await page.getByRole('cell', { name: '<img src=x onerror=alert(2)>', exact: true }).waitFor();
      expect(await page.locator('img, svg, b').count()).toBe(0);
      expect(problems).toEqual([]);
    } finally {
      await ui.stop();
      client.close();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('the console for remote users', () => {
  it("is served over TLS and requires a cluster user's login", async () => {
    const temp = scratch();
    const member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    const files = new TestCA(join(temp.dir, 'authority')).issue('ui', { san: 'IP:127.0.0.1' });
    const refused = await run(launcher, [program, '--endpoints', member.endpoint, 'ui', '--listen', '0.0.0.0:0']);
    expect(refused.code).toBe(128);
    expect(refused.stderr).toContain('can be reached from other machines');
    const ui = await startUi(member.endpoint, ['--login', '--listen-cert', files.cert, '--listen-key', files.key]);
    try {
      expect(ui.url).toMatch(/^https:\/\/127\.0\.0\.1:\d+\/$/);
      const { page, problems } = await openPage(browser, ui.url);
      const login = async (): Promise<void> => {
        await page.getByLabel('User').fill('root');
        await page.getByLabel('Password').fill('secret');
        await page.getByRole('button', { name: 'Log in' }).click();
      };
      await page.getByText('This console requires a login, but the cluster has no users').waitFor();
      await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
      await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
      await client.call(rpc.Auth.authEnable, {});
      // The console checks only periodically whether authentication is enabled, so reload until the login form appears.
      await expect
        .poll(async () => {
          await page.reload();
          return page.getByLabel('User').or(page.getByRole('alert')).first().getAttribute('name');
        })
        .toBe('username');
      await login();
      await page.getByRole('tree').waitFor();
      // With HTTP/2 all tabs share one connection. HTTP/1.1 would limit the browser to six.
      expect(await page.evaluate(`performance.getEntriesByType('navigation')[0].nextHopProtocol`)).toBe('h2');
      expect(problems).toEqual([]);
    } finally {
      await ui.stop();
      client.close();
      await member.remove();
      temp.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('console accessibility', () => {
  it.each(['light', 'dark'] as const)(
    'every view passes the screen reader and contrast checks in the %s theme',
    async (colorScheme) => {
      const member = await startSingleMember();
      const client = connect({ endpoints: [member.endpoint] });
      const ui = await startUi(member.endpoint);
      try {
        const { ID } = await client.grantLease(600);
        await client.put('folder/leased', 'x', { lease: ID });
        await client.call(rpc.Auth.userAdd, { name: 'ann', password: 'x' });
        const { page, problems } = await openPage(browser, ui.url);
        await page.emulateMedia({ colorScheme });
        await row(page, 'leased').click();
        await value(page).waitFor();
        const look = async (view: string): Promise<void> => {
          expect(await accessibilityViolations(page), view).toEqual([]);
        };
        await look('Keys');
        await page.getByRole('button', { name: 'Edit', exact: true }).click();
        await look('Edit');
        await page.keyboard.press('Escape');
        for (const [view, ready] of [
          ['Live', 'Changes appear here'],
          ['Leases', '1 lease'],
          ['Cluster', 'The cluster is healthy.'],
          ['Users', 'Check a permission'],
        ] as const) {
          await page.getByRole('link', { name: view }).click();
          await page.getByText(ready).first().waitFor();
          await look(view);
        }
        expect(problems).toEqual([]);
      } finally {
        await ui.stop();
        client.close();
        await member.remove();
      }
    },
  );
});
