/** Drives the console in a real Chromium. */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { launcher, program } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

/**
 * The path of Chromium on PATH, if it is installed. The headless shell is preferred, since it uses much less CPU time.
 */
export const browserPath = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome']
  .flatMap((name) => (process.env['PATH'] ?? '').split(delimiter).map((dir) => join(dir, name)))
  .find((path) => existsSync(path));

/** Chromium flags that disable background network traffic. */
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

/** Starts `tsetcd ui`, and resolves once its URL is known. */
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

/** A page, and the errors and other unexpected events recorded on it. */
export interface MonitoredPage {
  readonly page: Page;
  readonly problems: string[];
}

/** Opens a page in a new browser context, and records its errors, native dialogs and requests to other servers. */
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

/** Runs the axe accessibility checker, and returns each violated rule with the offending elements. */
export async function accessibilityViolations(page: Page): Promise<string[][]> {
  if ((await page.evaluate('typeof axe')) === 'undefined')
    await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'));
  return page.evaluate(
    'axe.run().then(({ violations }) => violations.map((v) => [v.id, ...v.nodes.map((n) => n.html)]))',
  );
}

/** Locates the tree row of a prefix or key by its displayed name. */
export function row(page: Page, name: string): ReturnType<Page['locator']> {
  return page.locator('.row').filter({ has: page.locator('.name', { hasText: exactly(name) }) });
}

export function exactly(text: string): RegExp {
  return new RegExp(`^${RegExp.escape(text)}$`);
}
