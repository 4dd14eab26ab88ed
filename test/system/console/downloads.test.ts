// Tests that a browser behind nginx, which sends HTTP/1.0 requests, does not save a partial download as complete.
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { connect as dial, createServer } from 'node:net';
import { pipeline, Transform } from 'node:stream';
import type { Browser, Download, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { type Client, connect } from '../../../src/client/index.ts';
import { SnapshotVerifier } from '../../../src/bulk/snapshot-checksum.ts';
import { freePorts, startSingleMember } from '../../support/member.ts';
import { isInstalled, startHttp10Proxy } from '../../support/net/system-proxies.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { browserPath, openBrowser, openPage, row, startUi } from './browser.ts';
import { listen } from './fault-proxy.ts';

/** Once the console has received this many bytes of a download from the member, the connection waits for the test. */
const heldAfterBytes = 2_000_000;

describe.skipIf(browserPath === undefined || !isInstalled('nginx'))('a download from the console behind nginx', () => {
  let browser: Browser;
  let page: Page;
  let client: Client;
  /** Resolves to whether the held connection is closed. */
  let isCut = Promise.resolve(false);
  let receivedBytes = 0;
  beforeAll(async () => {
    const [clientPort = 0] = await freePorts(1);
    const relay = createServer((near) => {
      const hold = new Transform({
        transform(chunk: Buffer, _, done) {
          if ((receivedBytes += chunk.length) < heldAfterBytes) done(null, chunk);
          else void isCut.then((cut) => done(cut ? new Error('cut') : null, chunk));
        },
      });
      pipeline(near, dial(clientPort, '127.0.0.1'), hold, near, () => near.destroy());
    });
    atFileEnd(() => void relay.close());
    const endpoint = `http://127.0.0.1:${await listen(relay)}`;
    const member = await startSingleMember({ clientPort, args: ['--advertise-client-urls', endpoint] });
    client = connect({ endpoints: [member.endpoint] });
    for (let i = 0; i < 40; i++) await client.put(`big/${i}`, randomBytes(100_000));
    atFileEnd(() => client.close());
    const ui = await startUi(endpoint);
    atFileEnd(ui.stop);
    const proxy = await startHttp10Proxy(new URL(ui.url).host);
    atFileEnd(proxy.close);
    browser = await openBrowser();
    ({ page } = await openPage(browser, ui.url.replace(new URL(ui.url).host, proxy.endpoint)));
    // The values that the first table reads must not count as part of a download.
    await page.locator('.key-table').getByText('big/0', { exact: true }).waitFor();
  });
  afterAll(() => browser?.close());

  const actions = {
    async snapshot() {
      await page.getByRole('link', { name: 'Cluster' }).click();
      await page.getByLabel('Actions:').click();
      await page.getByRole('menuitem', { name: 'Download snapshot' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Download snapshot' }).click();
    },
    async export() {
      await page.evaluate(`location.hash = '#keys/none'`);
      await row(page, 'big/').getByRole('checkbox').check();
      await page.getByRole('button', { name: 'Export' }).first().click();
    },
  };

  /** @param meanwhile  runs once the download has begun; resolves to whether the member's connection is then closed */
  async function download(what: keyof typeof actions, meanwhile: () => Promise<boolean>): Promise<Download> {
    const started = page.waitForEvent('download');
    receivedBytes = 0;
    isCut = started.then(meanwhile, () => false);
    await actions[what]();
    const file = await started;
    await file.failure();
    isCut = Promise.resolve(false);
    return file;
  }

  it('begins before the whole snapshot has arrived, and ends with a valid checksum', async () => {
    const verifier = new SnapshotVerifier();
    verifier.add(readFileSync(await (await download('snapshot', async () => false)).path()));
    expect(() => verifier.verify()).not.toThrow();
  });

  it("fails if the member's connection breaks during a snapshot", async () => {
    expect(await (await download('snapshot', async () => true)).failure()).not.toBeNull();
  });

  it('fails if the revision of an export is compacted', async () => {
    const file = await download('export', async () => {
      await client.call(KV.compact, { revision: (await client.put('later', '')).header!.revision });
      return false;
    });
    expect(await file.failure()).not.toBeNull();
  });
});
