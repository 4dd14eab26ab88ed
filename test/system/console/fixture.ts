/** A fixture that starts a member, the web console and a browser for the tests of one `describe` block. */
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { type Client, connect } from '../../../src/client/index.ts';
import { type MemberProcess, startSingleMember, referenceProgram } from '../../support/member.ts';
import { browserPath, openBrowser, openPage, startUi, type Ui, type MonitoredPage } from './browser.ts';

if (process.env['TSETCD_REQUIRE_REFERENCE'] === '1' && browserPath === undefined)
  throw new Error('Chromium is not installed');

export const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

export interface ConsoleFixture {
  readonly client: Client;
  /** The console's URL, with its token. */
  readonly url: string;
  /** Opens a new page, which shows `key` if one is given. */
  open(key?: string): Promise<MonitoredPage>;
  /** Asserts that no errors or other unexpected events were recorded on the page. */
  expectNoProblems(opened: MonitoredPage): Promise<void>;
}

export function useConsole(kind: (typeof kinds)[number], args: readonly string[] = []): ConsoleFixture {
  let browser: Browser;
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  let ui: Ui;
  beforeAll(async () => {
    [browser, member] = await Promise.all([openBrowser(), startSingleMember({ kind, args })]);
    client = connect({ endpoints: [member.endpoint] });
    ui = await startUi(member.endpoint);
  });
  afterAll(async () => {
    await browser?.close();
    await ui?.stop();
    client?.close();
    await member?.remove();
  });
  return {
    get client() {
      return client;
    },
    get url() {
      return ui.url;
    },
    async open(key) {
      const opened = await openPage(browser, ui.url);
      await opened.page.getByRole('tree').waitFor();
      if (key !== undefined)
        await opened.page.evaluate(`location.hash = ${JSON.stringify(`#keys/${encodeURIComponent(key)}`)}`);
      return opened;
    },
    async expectNoProblems({ page, problems }) {
      expect(problems).toEqual([]);
      await page.context().close();
    },
  };
}
