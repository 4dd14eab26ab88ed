/** Drives the console in a real Chromium. */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { launcher, program } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

/** Chromium as distributions install it. The headless shell comes first, since it opens a page with much less CPU time. */
export const browserPath = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome']
  .flatMap((name) => (process.env['PATH'] ?? '').split(delimiter).map((dir) => join(dir, name)))
  .find((path) => existsSync(path));

/** Nothing but the page is to be asked for. */
const quiet = [
  '--disable-quic',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--no-first-run',
];

export function openBrowser(): Promise<Browser> {
  return chromium.launch({ executablePath: browserPath ?? 'chromium', args: quiet });
}

export interface Ui {
  readonly url: string;
  stop(): Promise<void>;
}

/** `tsetcd ui`, with its address. */
export async function startUi(
  endpoints: string,
  args: readonly string[] = [],
  globals: readonly string[] = [],
): Promise<Ui> {
  const child = spawn(launcher, [program, '--endpoints', endpoints, ...globals, 'ui', ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let out = '';
  let errors = '';
  child.stdout.setEncoding('utf8').on('data', (d: string) => (out += d));
  child.stderr.setEncoding('utf8').on('data', (d: string) => (errors += d));
  const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  await until('the address of the console', () => {
    if (child.exitCode !== null) throw new Error(`tsetcd ui ended: ${errors}`);
    return out.includes('\n');
  });
  return {
    url: out.trim(),
    async stop() {
      child.kill('SIGTERM');
      await ended;
    },
  };
}

/** What the page should never say. */
export interface MonitoredPage {
  readonly page: Page;
  readonly problems: string[];
}

/** A page in a context of its own, which notes errors, dialogs and requests that leave its server. */
export async function openPage(
  browser: Browser,
  url: string,
  size = { width: 1280, height: 800 },
): Promise<MonitoredPage> {
  const context = await browser.newContext({ viewport: size, acceptDownloads: true, ignoreHTTPSErrors: true });
  const page = await context.newPage();
  page.setDefaultTimeout(30_000);
  const problems: string[] = [];
  page.on('pageerror', (error) => problems.push(`error: ${error.message}`));
  page.on('dialog', (dialog) => {
    problems.push(`dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  const { origin } = new URL(url);
  page.on('request', (request) => {
    if (!/^(data|blob):/.test(request.url()) && new URL(request.url()).origin !== origin)
      problems.push(`request: ${request.url()}`);
  });
  await page.goto(url);
  return { page, problems };
}

/** What axe finds in the page as it is now: each rule, with the elements that break it. */
export async function accessibilityViolations(page: Page): Promise<string[][]> {
  if ((await page.evaluate('typeof axe')) === 'undefined')
    await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'));
  return page.evaluate(
    'axe.run().then(({ violations }) => violations.map((v) => [v.id, ...v.nodes.map((n) => n.html)]))',
  );
}

/** The row of a folder or key in the tree, by the name that it shows. */
export function row(page: Page, name: string): ReturnType<Page['locator']> {
  return page.locator('.row').filter({ has: page.locator('.name', { hasText: exactly(name) }) });
}

export function exactly(text: string): RegExp {
  return new RegExp(`^${text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}$`);
}
