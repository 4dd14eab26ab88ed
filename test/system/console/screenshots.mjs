// Takes screenshots of the console: `npm run build`, then `node test/system/console/screenshots.mjs [DIRECTORY]`.
// With DIRECTORY, every view is captured at three widths, in the light and dark themes. Without it, the documentation's
// screenshots are regenerated, which needs pngquant.
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';
import { freePorts } from '../../support/free-ports.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '../../..');
const { connect, rpc } = await import(join(top, 'dist/client.js'));
const directory = process.argv[2];
const images = directory ?? join(top, 'docs/images');
mkdirSync(images, { recursive: true });

const home = mkdtempSync(join(tmpdir(), 'tsetcd-screenshots-'));
const program = join(top, 'bin/tsetcd');
const options = { env: { ...process.env, XDG_CONFIG_HOME: home }, stdio: ['ignore', 'pipe', 'inherit'] };
const urls = (await freePorts(6)).map((port) => `http://127.0.0.1:${port}`);
const [endpoints, peers] = [urls.slice(0, 3), urls.slice(3)];
const children = endpoints.map((url, i) => {
  const flags = {
    name: `infra-${i + 1}`,
    'data-dir': join(home, String(i)),
    'listen-client-urls': url,
    'advertise-client-urls': url,
    'listen-peer-urls': peers[i],
    'initial-advertise-peer-urls': peers[i],
    'initial-cluster': peers.map((peer, k) => `infra-${k + 1}=${peer}`).join(),
    'log-level': 'fatal',
  };
  return spawn(
    process.execPath,
    [program, 'server', ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)],
    options,
  );
});
const client = connect({ endpoints });

async function fill() {
  await client.put('flags/new-checkout', 'on', { timeoutMs: 60_000 });
  const database = {
    host: 'db-1.internal',
    port: 5432,
    user: 'shop',
    password: 'hunter2',
    pool: { min: 2, max: 20 },
    tls: true,
  };
  for (const [key, value] of [
    ['config/shop/database.json', JSON.stringify({ ...database, port: 5433 })],
    ['config/shop/database.json', JSON.stringify(database)],
    ['config/shop/currency', 'EUR'],
    ['config/shop/limits.json', JSON.stringify({ requestsPerMinute: 600, burst: 50, trusted: ['10.0.0.0/8'] })],
    ['config/shop/theme', 'spring'],
    ['config/mail/from', 'shop@example.org'],
    ['config/mail/password', 'correct horse'],
    ['config/mail/server', 'smtp.example.org:587'],
    ['config/payments/api-key', 'not-a-real-key'],
    ['config/payments/retry.json', '{"attempts":5,"backoffMs":250,"jitter":true}'],
    ['config/queue/url', 'amqp://shop:hunter2@mq.internal:5672'],
    ['config/search/index.yaml', '# Rebuilt nightly\nshards: 4\nreplicas: 2\nlanguage: "en"\n'],
    ['flags/dark-mode', 'off'],
    ['next/shop/currency', 'CHF'],
    ['next/shop/database.json', JSON.stringify({ ...database, host: 'db-2.internal', password: 'other' })],
    ['next/shop/theme', 'spring'],
    ['next/shop/vat', '8.1'],
    ['jobs/nightly/last', '2026-03-04T02:00:11Z'],
  ])
    await client.put(key, value);
  for (const [i, name] of ['web/web-1', 'web/web-2', 'web/web-3', 'api/api-1'].entries()) {
    const { ID: lease } = await client.grantLease(600 * (i + 1));
    await client.put(`services/${name}`, `{"address":"10.0.0.${i + 1}:8080"}`, { lease });
    if (i < 2) await client.put(`locks/import/${lease.toString(16)}`, `worker-${i + 7}`, { lease });
    if (i === 0) await client.put('config/shop/banner', 'Free shipping until noon', { lease });
  }
  for (const [user, role, prefix, permType] of [
    ['ana', 'operators', 'config/', 2],
    ['checkout', 'checkout', 'config/shop/', 0],
    ['deploy', 'deploy', 'services/', 2],
  ]) {
    await client.call(rpc.Auth.userAdd, { name: user, password: 'x' });
    await client.call(rpc.Auth.roleAdd, { name: role });
    const perm = { permType, key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix.slice(0, -1)}0`) };
    await client.call(rpc.Auth.roleGrantPermission, { name: role, perm });
    await client.call(rpc.Auth.userGrantRole, { user, role });
  }
}

/**
 * Adds a CLI context (a named set of connection settings), starts `tsetcd ui` with it, and opens the console in a new
 * page.
 */
async function openConsole(browser, ...context) {
  execFileSync(process.execPath, [program, 'context', 'add', ...context, `--endpoints=${endpoints}`], options);
  const ui = spawn(process.execPath, [program, '--context', context[0], 'ui'], options);
  children.push(ui);
  const page = await browser.newPage({ deviceScaleFactor: directory === undefined ? 2 : 1 });
  await page.goto(await new Promise((resolve) => ui.stdout.once('data', (d) => resolve(String(d).trim()))));
  await page.locator('.row').nth(3).waitFor();
  return page;
}

const go = (page, hash) => page.evaluate((to) => void (location.hash = to), hash);
const press = (page, name) => page.getByRole('button', { name, exact: true }).last().click();
/** Closes any open dialog, navigates to `prefix`, and clicks `item` in the prefix's menu. */
async function choose(page, prefix, item) {
  await page.keyboard.press('Escape');
  await go(page, `prefix/${prefix}`);
  await press(page, 'Prefix menu');
  await page.getByRole('menuitem', { name: item }).click();
}
const openDiff = (page) => page.locator('summary', { hasText: 'database.json' }).click();
/** Each function navigates to one view of the console, starting from the previous view in this list. */
const views = {
  async keys(page) {
    for (const text of ['services/', 'config/']) await page.locator('.row', { hasText: text }).first().click();
    await page.locator('.key-table').getByText('shop/theme').waitFor();
  },
  value: (page) => go(page, 'keys/config/shop/database.json'),
  async history(page) {
    await page.getByRole('tab', { name: 'History' }).click();
    await page.locator('.history tbody button').first().click();
  },
  edit: (page) => page.getByRole('button', { name: 'Edit', exact: true }).click(),
  async conflict(page) {
    const [key, editor] = ['config/shop/database.json', page.getByRole('textbox', { name: 'Value' })];
    const stored = await client.getText(key);
    await editor.fill(JSON.stringify({ ...JSON.parse(stored), tls: false }, undefined, 2));
    await press(page, 'Review');
    await client.put(key, stored.replace('db-1', 'db-3'));
    await press(page, 'Save');
  },
  merge: (page) => press(page, 'Merge'),
  async compare(page) {
    for (const button of ['Review', 'Save']) await press(page, button);
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await choose(page, 'config/shop/', 'Compare');
    await page.getByLabel('Other prefix').fill('next/shop/');
    await press(page, 'Compare');
    await openDiff(page);
  },
  async restore(page) {
    await choose(page, 'config/shop/', 'Restore');
    await page.getByLabel('or revision').fill('5');
    await press(page, 'Preview');
    await openDiff(page);
  },
  async rename(page) {
    await choose(page, 'next/shop/', 'Rename');
    await page.getByLabel('New prefix').fill('next/store/');
    await press(page, 'Rename');
  },
  async import(page) {
    await choose(page, 'config/mail/', 'Import');
    const file = { name: 'mail.env', mimeType: 'text/plain', buffer: Buffer.from('from=a@example.org\nretries=3\n') };
    await page.locator('dialog [type=file]').setInputFiles(file);
    await press(page, 'Preview');
  },
  async delete(page) {
    await press(page, 'Import');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await choose(page, 'next/', 'Delete');
  },
  async changes(page) {
    await press(page, 'Delete');
    await page.getByRole('link', { name: 'Recent changes' }).click();
    await press(page, 'Diff');
    await openDiff(page);
  },
  async search(page) {
    for (const close of (await page.locator('.undo').getByLabel('Close').all()).reverse()) await close.click();
    await go(page, 'keys');
    await page.getByLabel('Search', { exact: true }).fill('example');
    await page.getByLabel('in values too').check();
    await page.keyboard.press('Enter');
  },
  live: (page) => go(page, 'live'),
  leases: (page) => go(page, 'leases'),
  users: (page) => go(page, 'users'),
  'new-user': (page) => press(page, 'New user'),
  async cluster(page) {
    await page.keyboard.press('Escape');
    await go(page, 'cluster');
    await page.waitForTimeout(directory === undefined ? 55_000 : 5_000);
  },
};

async function shoot(page, name, [width, height], colorScheme) {
  await page.setViewportSize({ width, height });
  await page.emulateMedia({ colorScheme });
  await page.mouse.move(0, 0);
  await page.waitForTimeout(500);
  const path = join(images, `${name}.png`);
  await page.screenshot({ path });
  // The npm package contains the documentation's images, and its size is limited.
  if (directory === undefined) execFileSync('pngquant', ['--force', '--ext=.png', '--strip', '--nofs', path]);
}

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
  args: ['--disable-background-networking'],
});
let load;
try {
  await fill();
  // Generate traffic for the Live view and the plots.
  const work = () =>
    Math.random() < 0.5 ? client.put('jobs/nightly/beat', String(Date.now())) : client.get('flags/dark-mode');
  load = setInterval(() => void work().catch(() => undefined), 100);
  const page = await openConsole(browser, 'staging');
  const desktop = [1280, 720];
  if (directory === undefined) {
    await views.keys(page);
    await page.waitForTimeout(1_000);
    await shoot(page, 'console-keys', desktop, 'light');
    const production = await openConsole(browser, 'production', '--protected');
    await views.cluster(production);
    // A busy machine can cause temporary warnings, so wait until they clear.
    await production.getByText('The cluster is healthy.').waitFor();
    await shoot(production, 'console-cluster', [1280, 860], 'dark');
  } else {
    for (const [view, open] of Object.entries(views)) {
      await page.setViewportSize({ width: desktop[0], height: desktop[1] });
      await open(page);
      for (const size of [
        [1500, 850],
        [900, 700],
        [380, 740],
      ])
        for (const scheme of ['light', 'dark']) await shoot(page, `${view}-${size[0]}-${scheme}`, size, scheme);
    }
    children[0].kill('SIGKILL');
    const production = await openConsole(browser, 'production', '--protected');
    await views.cluster(production);
    await shoot(production, 'member-down', desktop, 'light');
  }
} finally {
  clearInterval(load);
  await browser.close();
  client.close();
  await Promise.all(
    children.map((child) => child.kill('SIGKILL') && new Promise((resolve) => child.once('exit', resolve))),
  );
  rmSync(home, { recursive: true, force: true });
}
