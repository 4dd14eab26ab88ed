// Pictures of the console, for the README and for looking at: `npm run build`, then `node test/system/console/screenshots.mjs [FOLDER]`. With a folder every
// view is taken at three widths, light and dark; without one the two of the documentation are made anew.
import { spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';

const top = join(dirname(fileURLToPath(import.meta.url)), '../../..');
const { startMember } = await import(join(top, 'dist/server.js'));
const folder = process.argv[2];
const images = folder ?? join(top, 'docs/images');
mkdirSync(images, { recursive: true });

const member = await startMember({ listen: true });
const { client } = member;
const limits = { requestsPerMinute: 600, burst: 50, trusted: ['10.0.0.0/8'] };
for (const [key, value] of Object.entries({
  'config/shop/currency': 'EUR',
  'config/shop/limits.json': JSON.stringify({ ...limits, burst: 20 }),
  'config/shop/theme': 'spring',
  'config/mail/from': 'shop@example.org',
  'config/mail/server': 'smtp.example.org:587',
  'flags/new-checkout': 'on',
  'flags/dark-mode': 'off',
  'jobs/nightly/last': '2026-03-04T02:00:11Z',
}))
  await client.put(key, value);
await client.put('config/shop/limits.json', JSON.stringify(limits));
const lease = await client.grantLease(600);
for (const [i, host] of ['web-1', 'web-2', 'web-3'].entries())
  await client.put(`services/web/${host}`, `{"address":"10.0.0.${i + 1}:8080"}`, { lease: lease.ID });
await client.put(`locks/import/${lease.ID.toString(16)}`, 'worker-7', { lease: lease.ID });

const ui = spawn(process.execPath, [join(top, 'bin/tsetcd'), '--endpoints', member.endpoints[0], 'ui'], {
  stdio: ['ignore', 'pipe', 'inherit'],
});
const url = await new Promise((resolve) => ui.stdout.once('data', (d) => resolve(String(d).trim())));
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
  args: ['--disable-background-networking'],
});
// Something to see in the plots.
const load = setInterval(() => void client.put('jobs/nightly/beat', String(Date.now())), 20);

async function shot(name, view, { width, height }, colorScheme) {
  const context = await browser.newContext({
    viewport: { width, height },
    colorScheme,
    deviceScaleFactor: folder === undefined ? 2 : 1,
  });
  const page = await context.newPage();
  await page.goto(url);
  await page.locator('.row').nth(3).waitFor();
  if (view === 'keys' || view in opened) {
    for (const text of ['config/', 'shop/', 'limits.json'])
      await page.locator('.row', { hasText: text }).first().click();
    await page.getByTestId('value').waitFor();
    if (view in opened) await page.locator('.main').getByText(opened[view], { exact: true }).click();
  } else {
    await page.evaluate((hash) => void (location.hash = hash), view);
    await page.waitForTimeout(view === 'cluster' ? 12_000 : 1_500);
  }
  await page.waitForTimeout(400);
  await page.screenshot({ path: join(images, `${name}.png`) });
  await context.close();
}

const desk = { width: 1200, height: 700 };
const sizes = [
  { width: 1600, height: 900 },
  { width: 900, height: 700 },
  { width: 380, height: 740 },
];
/** What is open beside a key: the name of its button or tab. */
const opened = { edit: 'Edit', history: 'History' };
if (folder === undefined) {
  await shot('console-keys', 'keys', desk, 'light');
  await shot('console-cluster', 'cluster', desk, 'dark');
} else {
  for (const view of ['keys', ...Object.keys(opened), 'live', 'leases', 'cluster', 'users'])
    for (const size of sizes)
      for (const colour of ['light', 'dark']) await shot(`${view}-${size.width}-${colour}`, view, size, colour);
}
clearInterval(load);
await browser.close();
ui.kill();
await member.close();
