// Tests the console's views during an outage, in both themes, on a small screen and for screen readers.
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';
import { kinds } from './fixture.ts';

/** A long timeout, for machines that are busy with other tests. */
const patient = { timeout: 30_000 };

let browser: Browser;
beforeAll(async () => {
  if (browserPath !== undefined) browser = await openBrowser();
});
afterAll(() => browser?.close());

/** Counts the pixels in the plots whose colour equals the CSS variable named by `colour`. */
const pixelsOf = (page: Page, colour: string): Promise<number> =>
  page.evaluate(`(() => {
    const style = getComputedStyle(document.documentElement).getPropertyValue(${JSON.stringify(colour)});
    const wanted = [1, 3, 5].map((at) => parseInt(style.trim().slice(at, at + 2), 16));
    let found = 0;
    for (const canvas of document.querySelectorAll('.uplot canvas')) {
      const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
      for (let i = 0; i < data.length; i += 4) if (data[i + 3] > 200 && wanted.every((part, k) => Math.abs(part - data[i + k]) < 8)) found++;
    }
    return found;
  })()`) as Promise<number>;

describe.skipIf(browserPath === undefined)('console cluster view', () => {
  it('redraws its plots in the new colours when the theme changes', async () => {
    const member = await startSingleMember();
    const ui = await startUi(member.endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      await page.getByRole('link', { name: 'Cluster' }).click();
      await expect.poll(() => pixelsOf(page, '--line-1'), patient).toBeGreaterThan(0);
      await page.getByRole('button', { name: 'Switch between light and dark' }).click();
      expect(await pixelsOf(page, '--line-1')).toBeGreaterThan(0);
      expect(await pixelsOf(page, '--quiet')).toBeGreaterThan(0);
    } finally {
      await ui.stop();
      await member.remove();
    }
  });

  it.each(kinds)("shows an unstarted member's flags, and keeps actions visible on a small screen: %s", async (kind) => {
    const member = await startSingleMember({ kind });
    const ui = await startUi(member.endpoint);
    try {
      const { page } = await openPage(browser, ui.url, { width: 380, height: 740 });
      await page.getByRole('link', { name: 'Cluster' }).click();
      const actions = await page.getByLabel('Actions: default').boundingBox();
      expect((actions?.x ?? 380) + (actions?.width ?? 0)).toBeLessThanOrEqual(380);
      await page.getByRole('button', { name: 'Add a member' }).click();
      const dialog = page.getByRole('dialog');
      await dialog.getByLabel('Peer URL').fill('http://127.0.0.1:1');
      await dialog.getByRole('button', { name: 'Add', exact: true }).click();
      const flags = await dialog.locator('.told').textContent();
      expect(flags).toContain("--initial-advertise-peer-urls 'http://127.0.0.1:1'");
      await page.keyboard.press('Escape');
      await expect.poll(() => page.locator('[data-kind="unstarted"] .told').textContent()).toBe(flags);
    } finally {
      await ui.stop();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('console key tree', () => {
  it("gives screen readers each row's position, although only visible rows are rendered", async () => {
    const member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    for (let i = 0; i < 30; i++) await client.put(`folder/${String(i).padStart(2, '0')}`, '');
    await client.put('last', '');
    const ui = await startUi(member.endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'folder/').click();
      const place = (name: string): Promise<unknown> =>
        row(page, name).evaluate((element) => [
          element.getAttribute('aria-posinset'),
          element.getAttribute('aria-setsize'),
        ]);
      await row(page, '07').waitFor();
      expect(await place('07')).toEqual(['8', '30']);
      expect(await place('folder/')).toEqual(['1', '2']);
    } finally {
      await ui.stop();
      client.close();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('console lease view', () => {
  it.concurrent.each(kinds)('shows the remaining TTL as unknown while %s is down', async (kind) => {
    const member = await startSingleMember({ kind });
    const client = connect({ endpoints: [member.endpoint] });
    const ui = await startUi(member.endpoint);
    try {
      const { ID } = await client.grantLease(600);
      await client.put('leased', 'x', { lease: ID });
      const { page } = await openPage(browser, ui.url);
      await row(page, 'leased').click();
      await page.getByText(/expires in/).waitFor();
      await member.stop('SIGKILL');
      await page.locator('.lease', { hasText: 'with unknown TTL' }).waitFor();
      await member.start();
      await page.getByText(/expires in/).waitFor();
      await page.getByRole('link', { name: 'Leases' }).click();
      await page.getByRole('cell', { name: /min/ }).first().waitFor();
      await member.stop('SIGKILL');
      await page.getByRole('cell', { name: 'unknown' }).waitFor();
    } finally {
      await ui.stop();
      client.close();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('console with a learner as its only endpoint', () => {
  it.each(kinds)('shows the keys of %s, with a notice that the endpoint is a learner', async (kind) => {
    const cluster = await ProcessCluster.start({ kinds: [kind] });
    const client = cluster.client(cluster.member(0));
    await client.put('there', 'copied');
    const learner = await cluster.addMember('m1', kind, async (url) => {
      await until('a learner', () =>
        client.call(rpc.Cluster.memberAdd, { peerURLs: [url], isLearner: true }).catch(() => undefined),
      );
    });
    learner.spawn();
    const copy = cluster.client(learner);
    await until('the copy', () => copy.getText('there', { serializable: true }).catch(() => undefined));
    const ui = await startUi(learner.endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'there').click();
      await expect.poll(() => page.getByTestId('value').textContent()).toBe('copied');
      await page.getByText('This endpoint is a learner').first().waitFor();
    } finally {
      await ui.stop();
      await cluster.remove();
    }
  });
});
