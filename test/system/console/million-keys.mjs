// Measures the console with a million keys. Run `npm run build`, then
// `node test/system/console/million-keys.mjs [--kind etcd] [--minutes 10]`.
//
// Prints the time to show the first view, a prefix with 100,000 keys, 1 MB of JSON and a key in the editor. Then writes
// 1,000 changes per second, a tenth of them under a prefix that the Live view watches, and prints the page's memory use
// and how many of the watched changes it showed.
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { chromium } from 'playwright-core';
import { freePorts } from '../../support/free-ports.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '../../..');
const { values } = parseArgs({
  options: {
    kind: { type: 'string', default: 'tsetcd' },
    minutes: { type: 'string', default: '10' },
    keys: { type: 'string', default: '1000000' },
  },
});
const { connect, op } = await import(join(top, 'dist/client.js'));
const dir = mkdtempSync(join(tmpdir(), 'tsetcd-million-'));
const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
const flags = [
  '--data-dir',
  join(dir, 'data'),
  '--listen-client-urls',
  client,
  '--advertise-client-urls',
  client,
  '--listen-peer-urls',
  peer,
];
flags.push(
  '--initial-advertise-peer-urls',
  peer,
  '--initial-cluster',
  `default=${peer}`,
  '--log-level',
  'error',
  '--quota-backend-bytes',
  '8000000000',
);
const [command, ...first] =
  values.kind === 'etcd'
    ? [join(top, '.cache/reference/bin/etcd')]
    : [process.execPath, join(top, 'bin/tsetcd'), 'server'];
const member = spawn(command, [...first, ...flags], { stdio: ['ignore', 'inherit', 'inherit'] });
const db = connect({ endpoints: [client] });
let browser;
let ui;
try {
  // A tenth of the keys share one prefix. The others are spread over prefixes of a thousand keys each.
  const total = Number(values.keys);
  const nameOf = (i) =>
    i % 10 === 0 ? `large/${String(i).padStart(8, '0')}` : `apps/${String(i % 1000).padStart(4, '0')}/${i}`;
  const operations = 100;
  let next = 0;
  const writer = async () => {
    while (next < total) {
      const from = next;
      next += operations;
      const puts = Array.from({ length: Math.min(operations, total - from) }, (_, i) =>
        op.put(nameOf(from + i), `value ${from + i}`),
      );
      await db
        .txn()
        .then(...puts)
        .commit();
    }
  };
  await Promise.all(Array.from({ length: 8 }, writer));
  ui = spawn(process.execPath, [join(top, 'bin/tsetcd'), '--endpoints', client, 'ui'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const url = await new Promise((resolve) => ui.stdout.once('data', (d) => resolve(String(d).trim())));
  browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: ['--disable-background-networking'],
  });
  const times = { view: [], folder: [], json: [], key: [] };
  const items = Array.from({ length: 13_500 }, (_, id) => ({
    id,
    name: `item ${id}`,
    tags: ['a', 'b'],
    nested: { x: id, big: 1 },
  }));
  await db.put('json', JSON.stringify(items));
  /**
   * Records the time from navigation until the first view is painted. It runs in the page, because polling through
   * Playwright would slow the page down.
   */
  const notePaint = () => {
    const seen = new MutationObserver(() => {
      if (!document.querySelector('.row')?.parentElement.textContent.includes('large/')) return;
      seen.disconnect();
      requestAnimationFrame(() => setTimeout(() => (globalThis.paintedMs = performance.now())));
    });
    seen.observe(document, { childList: true, subtree: true });
  };
  for (let round = 0; round < 6; round++) {
    const page = await browser.newPage();
    await page.addInitScript(notePaint);
    await page.goto(url);
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    times.view.push(Math.round(await page.evaluate(() => globalThis.paintedMs)));
    const open = performance.now();
    await page.locator('.row', { hasText: 'large/' }).click();
    await page.locator('.row', { hasText: '00000000' }).waitFor();
    times.folder.push(Math.round(performance.now() - open));
    await page.goto(url);
    await page.locator('.row', { hasText: 'json' }).waitFor();
    // Measure inside the page, because polling through Playwright would slow it down.
    const shownMs = await page.evaluate(async () => {
      const from = performance.now();
      [...document.querySelectorAll('.row')].find((row) => row.textContent.includes('json')).click();
      while (!document.querySelector('[data-testid=value][aria-busy=false]'))
        await new Promise((next) => requestAnimationFrame(next));
      return performance.now() - from;
    });
    times.json.push(Math.round(shownMs));
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const editor = page.getByRole('textbox', { name: 'Value' });
    await editor.press('Control+Home');
    await page.evaluate(() => {
      globalThis.keyMs = [];
      addEventListener(
        'keydown',
        () => {
          const from = performance.now();
          requestAnimationFrame(() => setTimeout(() => globalThis.keyMs.push(performance.now() - from)));
        },
        true,
      );
    });
    await editor.pressSequentially('some words', { delay: 100 });
    times.key.push(Math.round(Math.max(...(await page.evaluate(() => globalThis.keyMs)))));
    await page.close();
  }
  const median = (list) => list.slice(1).sort((a, b) => a - b)[2];
  console.log(
    `${values.kind}, ${total} keys: first view ${median(times.view)} ms (${times.view}), a folder of ${total / 10} ${median(times.folder)} ms (${times.folder})`,
  );
  console.log(
    `1 MB of JSON: shown after ${median(times.json)} ms (${times.json}), a key in its editor ${median(times.key)} ms (${times.key})`,
  );
  const page = await browser.newPage();
  const devtools = await page.context().newCDPSession(page);
  await page.goto(url);
  await page.locator('.row', { hasText: 'large/' }).click();
  await page.locator('.row', { hasText: '00000000' }).waitFor();
  await page.getByRole('link', { name: 'Live' }).click();
  await page.getByLabel('Under prefix').fill('watched/');
  await page.evaluate(() => {
    globalThis.shown = new Set();
    const note = () => {
      for (const line of document.querySelectorAll('.live li:not(.missed)'))
        globalThis.shown.add(line.querySelector('.revision').textContent);
    };
    new MutationObserver(note).observe(document.querySelector('.live ol'), { childList: true, subtree: true });
  });
  // Once this event appears, the server has applied the prefix filter.
  await db.put('watched/first', '');
  await page.locator('.live li').waitFor();
  const minutes = Number(values.minutes);
  const end = Date.now() + minutes * 60_000;
  let sent = 0;
  let watched = 1;
  let underWay = 0;
  const began = Date.now();
  const load = setInterval(() => {
    // Limit the puts in flight, so that a slow machine gets a lower rate.
    for (const due = Math.min(Date.now() - began, sent + 100); sent < due && underWay < 1_000; sent++) {
      underWay++;
      const isWatched = sent % 10 === 0;
      void db
        .put(isWatched ? `watched/${sent % 1000}` : nameOf((sent * 7919) % total), `changed ${sent}`)
        .then(() => void (watched += isWatched ? 1 : 0))
        .catch(() => undefined)
        .finally(() => underWay--);
    }
  }, 10);
  while (Date.now() < end) {
    await new Promise((resolve) => setTimeout(resolve, Math.min(60_000, (minutes * 60_000) / 10)));
    await devtools.send('HeapProfiler.collectGarbage');
    const { usedSize } = await devtools.send('Runtime.getHeapUsage');
    console.log(
      `after ${((Date.now() - began) / 60_000).toFixed(1)} min, ${sent} changes: ${(usedSize / 1e6).toFixed(1)} MB`,
    );
  }
  clearInterval(load);
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  console.log(`${await page.evaluate(() => globalThis.shown.size)} of ${watched} watched changes were shown`);
} finally {
  await browser?.close();
  ui?.kill();
  db.close();
  member.kill();
  await new Promise((resolve) => member.once('exit', resolve));
  rmSync(dir, { recursive: true, force: true });
}
