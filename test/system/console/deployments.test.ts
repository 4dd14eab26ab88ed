// Tests the console's main paths as a restricted user: against etcd, behind nginx with TLS, and with client certificates.
import { readFileSync } from 'node:fs';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Usage } from '../../../src/api/gen/tsetcdpb.ts';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { TestCA } from '../../support/certificates.ts';
import { freePorts, scratch, startSingleMember } from '../../support/member.ts';
import { isInstalled, startTlsProxy } from '../../support/net/system-proxies.ts';
import { browserPath, openBrowser, row, startUi } from './browser.ts';
import { kinds } from './fixture.ts';

let browser: Browser;
let ca: TestCA;
let server: { cert: string; key: string };
beforeAll(async () => {
  if (browserPath === undefined) return;
  ca = new TestCA(scratch().dir);
  server = ca.issue('server', { san: 'IP:127.0.0.1' });
  browser = await openBrowser();
});
afterAll(() => browser?.close());

/** Starts a member whose user `ann` has only the prefix `app/`. Its second client URL requires a certificate. */
async function startCluster(kind: (typeof kinds)[number], args: readonly string[] = []) {
  const [clientPort = 0, tlsPort = 0] = await freePorts(2);
  const [plain, secure] = [`http://127.0.0.1:${clientPort}`, `https://127.0.0.1:${tlsPort}`];
  const member = await startSingleMember({
    kind,
    clientPort,
    args: [
      ...[`--listen-client-urls=${plain},${secure}`, `--advertise-client-urls=${plain}`, '--bcrypt-cost=4'],
      ...[`--cert-file=${server.cert}`, `--key-file=${server.key}`, `--trusted-ca-file=${ca.ca}`, '--client-cert-auth'],
      ...args,
    ],
  });
  onTestFinished(member.remove);
  const root = connect({ endpoints: [plain], username: 'root', password: 'secret' });
  onTestFinished(() => root.close());
  for (const key of ['app/colour', 'app/old/a', 'app/old/b', 'billing/card']) await root.put(key, 'blue');
  const perm = { permType: 2, key: Buffer.from('app/'), rangeEnd: Buffer.from('app0') };
  await root.call(rpc.Auth.roleAdd, { name: 'ann' });
  await root.call(rpc.Auth.roleGrantPermission, { name: 'ann', perm });
  for (const name of ['root', 'ann']) {
    await root.call(rpc.Auth.userAdd, { name, password: 'secret' });
    await root.call(rpc.Auth.userGrantRole, { user: name, role: name });
  }
  await root.call(rpc.Auth.authEnable, {});
  return { plain, secure, root };
}

async function open(url: string, options: BrowserContextOptions = {}): Promise<Page> {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, ...options });
  onTestFinished(() => context.close());
  const page = await context.newPage();
  await page.goto(url);
  return page;
}

async function logIn(page: Page): Promise<void> {
  await page.getByLabel('User').fill('ann');
  await page.getByLabel('Password').fill('secret');
  await page.getByRole('button', { name: 'Log in' }).last().click();
}

async function expectMainPathsToWork(page: Page, root: Client): Promise<void> {
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();

  await row(page, 'colour').click();
  expect(await page.getByText('billing').count()).toBe(0);
  await press('Edit');
  await page.keyboard.press('Control+a');
  await page.keyboard.type('green');
  await press('Review');
  await press('Save');
  await expect.poll(() => root.getText('app/colour')).toBe('green');
  await page.getByRole('tab', { name: 'History' }).click();
  await expect.poll(() => page.locator('.history tbody tr').count()).toBe(2);

  await root.put('app/fresh', '');
  await row(page, 'fresh').waitFor();

  await row(page, 'old/').getByRole('button').click();
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('menuitem', { name: 'Export' }).click(),
  ]);
  expect(readFileSync(await download.path(), 'utf8')).toContain('app/old/b');

  await row(page, 'old/').getByRole('button').click();
  await page.getByRole('menuitem', { name: 'Delete' }).click();
  await page.getByRole('dialog').getByText('app/old/b').waitFor();
  await press('Delete');
  await expect.poll(() => root.list('app/old/')).toEqual([]);

  await page.getByRole('link', { name: 'Cluster' }).click();
  await page.getByText('The cluster is healthy.').waitFor();
  expect(errors).toEqual([]);
}

describe.skipIf(browserPath === undefined)('the console', { timeout: 120_000 }, () => {
  it.for(kinds)('serves the user of its client certificate, against %s', async (kind) => {
    const { secure, root } = await startCluster(kind);
    const { cert, key } = ca.issue('ann');
    const ui = await startUi(secure, [], ['--cacert', ca.ca, '--cert', cert, '--key', key]);
    onTestFinished(ui.stop);
    await expectMainPathsToWork(await open(ui.url), root);
    if (kind === 'tsetcd') expect((await root.call(Usage.report, {})).denials).toEqual([]);
  });

  it('of a member serves a browser that has a client certificate', async () => {
    const origin = `https://127.0.0.1:${(await freePorts(1))[0]}`;
    const { root } = await startCluster('tsetcd', [`--console-listen-urls=${origin}`]);
    const { cert, key } = ca.issue('ann');
    const page = await open(origin, { clientCertificates: [{ origin, certPath: cert, keyPath: key }] });
    await logIn(page);
    await expectMainPathsToWork(page, root);
  });

  it.skipIf(!isInstalled('nginx')).for(kinds)('works under a path of nginx with TLS, against %s', async (kind) => {
    const { plain, root } = await startCluster(kind);
    const [port = 0, publicPort = 0] = await freePorts(2);
    const origin = `https://127.0.0.1:${publicPort}`;
    const ui = await startUi(plain, [`--listen=127.0.0.1:${port}`, `--public-url=${origin}`]);
    onTestFinished(ui.stop);
    const proxy = await startTlsProxy(publicPort, server, `location /etcd/ { proxy_pass http://127.0.0.1:${port}/; }`);
    onTestFinished(proxy.close);
    const page = await open(`${origin}/etcd/`);
    await logIn(page);
    await expectMainPathsToWork(page, root);
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByLabel('Password').waitFor();
  });
});

describe.skipIf(browserPath === undefined || !isInstalled('nginx'))('a page behind nginx with TLS', () => {
  it.for([
    ['replaces Host, and --cors lists the page', 'proxy_set_header Host m1.internal;', true],
    ['has its defaults, and there is no --cors', '', false],
  ] as const)('writes and reads /kv if nginx %s', async ([, setting, isListed]) => {
    const [port = 0] = await freePorts(1);
    const origin = `https://127.0.0.1:${port}`;
    const member = await startSingleMember({ args: isListed ? [`--cors=${origin}`] : [] });
    onTestFinished(member.remove);
    const kv = `location /kv/ { proxy_pass http://${member.endpoint}; ${setting} }`;
    const proxy = await startTlsProxy(port, server, `location / { default_type text/html; return 200 page; } ${kv}`);
    onTestFinished(proxy.close);
    const page = await open(origin);
    const text = await page.evaluate(async () => {
      await fetch('/kv/greeting', { method: 'PUT', body: 'hello' });
      return (await fetch('/kv/greeting')).text();
    });
    expect(text).toBe('hello');
  });
});
