// Tests that the console stays up to date when events arrive late, come in bursts, or are missed while disconnected.
// @module-tag slow
// @module-tag first
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, op, rpc } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import {
  type MemberProcess,
  startSingleMember,
  launcher,
  program,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { browserPath, openBrowser, openPage, row, startUi, type Ui } from './browser.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

/** A long timeout, for machines that are busy with other tests. */
const patient = { timeout: 30_000 };

let browser: Browser;
beforeAll(async () => {
  if (browserPath !== undefined) browser = await openBrowser();
});
afterAll(() => browser?.close());

describe.skipIf(browserPath === undefined).each(kinds)('console live updates against %s', (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  let ui: Ui;
  beforeAll(async () => {
    member = await startSingleMember({ kind });
    client = connect({ endpoints: [member.endpoint] });
    // Add a second top-level entry, because the tree automatically expands a lone prefix.
    await client.put('other', '');
    ui = await startUi(member.endpoint);
  });
  afterAll(async () => {
    await ui?.stop();
    client?.close();
  });

  /** Writes 400 changes in a burst, far more than the console's change feed reports as individual events. */
  const flood = async (): Promise<void> => {
    const puts = Array.from({ length: 100 }, (_, i) => op.put(`busy/${i}`, 'x'));
    for (let i = 0; i < 4; i++)
      await client
        .txn()
        .then(...puts)
        .commit();
  };

  it("keep a prefix's key count correct when events arrive after a read that includes them", async () => {
    await client.put('team/keep', 'x');
    const { page } = await openPage(browser, ui.url);
    for (let i = 0; i < 8; i++) {
      await client.put('team/tmp', '1');
      await expect.poll(() => row(page, 'team/').locator('.count').textContent(), patient).toBe('2');
      await client.delete('team/tmp');
      await page.getByRole('button', { name: 'Refresh' }).click();
      // Events arrive in order, so once this key appears, the page has also processed the deletion.
      await client.put(`later-${i}`, '');
      await row(page, `later-${i}`).waitFor();
      await expect.poll(() => row(page, 'team/').locator('.count').textContent(), patient).toBe('1');
    }
    await page.context().close();
  });

  it('keep an expanded prefix correct when a burst of changes overflows the feed', async () => {
    await client.put('svc/gone', '1');
    await client.put('svc/stays', '1');
    const { page } = await openPage(browser, ui.url);
    await row(page, 'svc/').click();
    await row(page, 'gone').waitFor();
    await flood();
    await Promise.all([client.delete('svc/gone'), client.put('svc/new', '1')]);
    await flood();
    await row(page, 'gone').waitFor({ state: 'detached' });
    await row(page, 'new').waitFor();
    await row(page, 'stays').waitFor();
    await expect.poll(() => row(page, 'busy/').locator('.count').textContent(), patient).toBe('100');
    await page.context().close();
  });

  it('add and remove binary keys under their prefix', async () => {
    const key = (last: number): Buffer => Buffer.from([...Buffer.from('raw/'), 0xff, last]);
    for (const one of [key(1), key(2)]) await client.put(one, '');
    const { page } = await openPage(browser, ui.url);
    await row(page, 'raw/').click();
    await row(page, '\\xff\\x01').waitFor();
    await client.delete(key(1));
    await client.put(key(3), '');
    await row(page, '\\xff\\x03').waitFor();
    await row(page, '\\xff\\x01').waitFor({ state: 'detached' });
    await expect.poll(() => row(page, 'raw/').locator('.count').textContent(), patient).toBe('2');
    await page.context().close();
  });

  it('reach the key tree when the page was loaded on another view', async () => {
    await client.put('goes', '');
    const { page } = await openPage(browser, ui.url);
    await row(page, 'goes').waitFor();
    await page.getByRole('link', { name: 'Live' }).click();
    const feedOpened = new Promise((resolve) => page.on('websocket', (socket) => socket.on('framereceived', resolve)));
    await page.reload();
    await page.getByText('Changes appear here').waitFor();
    await feedOpened;
    await client.delete('goes');
    await client.put('comes', '');
    await page.locator('.live li', { hasText: 'comes' }).waitFor();
    await page.getByRole('link', { name: 'Keys' }).click();
    await row(page, 'comes').waitFor();
    expect(await row(page, 'goes').count()).toBe(0);
    await page.context().close();
  });

  it('show every change to the viewed keys during a burst of unrelated writes', async () => {
    await client.put('watched', 'first');
    const { page } = await openPage(browser, ui.url);
    await page.evaluate(`location.hash = '#keys/watched'`);
    await page.getByTestId('value').filter({ hasText: 'first' }).waitFor();
    await flood();
    await client.put('watched', 'second');
    await flood();
    await page.getByText('Changed meanwhile').waitFor();
    await page.getByRole('link', { name: 'Live' }).click();
    await page.getByLabel('Under prefix').fill('mine/');
    await page.getByLabel('Key or value contains').fill('needle');
    // Repeat a matching write until it appears, which shows that the server has applied the filters.
    const known = async (): Promise<boolean> => {
      await client.put('mine/known', `${'x'.repeat(500)} needle`);
      return (await page.locator('.live li', { hasText: 'mine/known' }).count()) > 0;
    };
    await expect.poll(known, patient).toBe(true);
    for (let i = 0; i < 40; i++) {
      if (i % 5 === 0) await flood();
      await client.put(`mine/${i}-`, `${'x'.repeat(500)} needle`);
    }
    for (let i = 0; i < 40; i++) await page.locator('.live li', { hasText: `mine/${i}-` }).waitFor();
    expect(await page.locator('.live li', { hasText: 'busy/' }).count()).toBe(0);
    await page.context().close();
  });
});

describe.skipIf(browserPath === undefined)('console after the cluster is recreated', () => {
  it.each(kinds)('stops showing the keys of the old %s cluster', async (kind) => {
    const member = await startSingleMember({ kind });
    const client = connect({ endpoints: [member.endpoint] });
    for (let i = 0; i < 20; i++) await client.put(`old/${i}`, '');
    const ui = await startUi(member.endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, '0').waitFor();
      // Wait for a live update before stopping the member. The page can detect a replaced cluster only if its change
      // feed was already open.
      await client.put('old/0-live', '');
      await row(page, '0-live').waitFor();
      await member.stop();
      rmSync(member.options.dataDir, { recursive: true });
      await member.start();
      await page.getByRole('alert').filter({ hasText: 'restored from a backup or recreated' }).waitFor();
      await page.getByRole('button', { name: 'Reload the page' }).click();
      await page.getByText('There are no keys here.').waitFor();
      await client.put('fresh', '');
      await row(page, 'fresh').waitFor();
      expect(await page.locator('.banner').count()).toBe(0);
      await page.context().close();
    } finally {
      await ui.stop();
      client.close();
    }
  });
});

describe.skipIf(browserPath === undefined)('console after a snapshot restore', () => {
  it('shows the restored value of the open key, even if revisions were bumped', async () => {
    const member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    const temp = scratch();
    const snapshot = join(temp.dir, 'snapshot.db');
    const snapshots = async (...words: string[]): Promise<void> => {
      const { code, stderr } = await run(launcher, [program, 'snapshot', ...words]);
      expect(code, stderr).toBe(0);
    };
    await client.put('config/a', 'from the backup');
    await snapshots('save', snapshot, '--endpoints', member.endpoint);
    await client.put('config/a', 'lost');
    const ui = await startUi(member.endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      await row(page, 'a').click();
      await page.getByTestId('value').filter({ hasText: 'lost' }).waitFor();
      await member.stop();
      const { dataDir, peerPort } = member.options;
      rmSync(dataDir, { recursive: true });
      const peer = `http://127.0.0.1:${peerPort}`;
      const sameCluster = ['--initial-cluster', `default=${peer}`, '--initial-advertise-peer-urls', peer];
      await snapshots(
        'restore',
        snapshot,
        '--data-dir',
        dataDir,
        ...sameCluster,
        '--bump-revision',
        '1000',
        '--mark-compacted',
      );
      await member.start();
      await page.getByText('Changed meanwhile').waitFor();
      await page.getByRole('button', { name: 'Show it' }).click();
      await page.getByTestId('value').filter({ hasText: 'from the backup' }).waitFor();
      await page.getByText('Changed meanwhile').waitFor({ state: 'detached' });
    } finally {
      await ui.stop();
      client.close();
      temp.remove();
      await member.remove();
    }
  });
});

describe.skipIf(browserPath === undefined)('console during a cluster outage', () => {
  it.each(kinds)('shows a banner on every view until %s serves again', async (kind) => {
    const cluster = await ProcessCluster.start({ kinds: [kind, kind, kind] });
    const ui = await startUi(cluster.members.map((m) => m.endpoint).join(','));
    try {
      const { page } = await openPage(browser, ui.url);
      await cluster.member(2).stop('SIGKILL');
      await cluster.member(1).stop('SIGKILL');
      for (const view of ['Keys', 'Live', 'Leases', 'Cluster', 'Users']) {
        await page.getByRole('link', { name: view }).click();
        await page.getByRole('alert').filter({ hasText: 'The cluster has no leader' }).first().waitFor();
      }
      await cluster.member(0).stop('SIGKILL');
      await page.getByRole('alert').filter({ hasText: 'No member of the cluster answers' }).waitFor();
      // A page loaded during the outage cannot know the user's permissions. It must fetch them after the recovery.
      await page.reload();
      await page.getByRole('alert').filter({ hasText: 'No member of the cluster answers' }).waitFor();
      await page.getByRole('link', { name: 'Cluster' }).click();
      for (const m of cluster.members) m.spawn();
      for (const m of cluster.members) await m.ready();
      await page.getByRole('button', { name: 'Compact' }).waitFor();
      for (const m of cluster.members) await m.stop('SIGKILL');
      await page.getByRole('alert').filter({ hasText: 'No member of the cluster answers' }).waitFor();
      await page.getByText('The cluster is healthy.').waitFor({ state: 'detached' });
      await page.getByRole('link', { name: 'Keys' }).click();
      for (const m of cluster.members) m.spawn();
      for (const m of cluster.members) await m.ready();
      await page.locator('.banner').waitFor({ state: 'detached' });
      await page.getByText('There are no keys here.').waitFor();
    } finally {
      await ui.stop();
      await cluster.remove();
    }
  });

  it.each(kinds)('still shows %s users the keys that their roles allow', async (kind) => {
    const cluster = await ProcessCluster.start({ kinds: [kind, kind, kind] });
    const client = cluster.client(cluster.member(0));
    await client.put('config/a', 'seen');
    await client.call(rpc.Auth.roleAdd, { name: 'reader' });
    const perm = { permType: 0 as const, key: Buffer.from('config/'), rangeEnd: Buffer.from('config0') };
    await client.call(rpc.Auth.roleGrantPermission, { name: 'reader', perm });
    for (const [user, role] of [
      ['root', 'root'],
      ['ann', 'reader'],
    ] as const) {
      await client.call(rpc.Auth.userAdd, { name: user, password: 'secret' });
      await client.call(rpc.Auth.userGrantRole, { user, role });
    }
    await client.call(rpc.Auth.authEnable, {});
    const ui = await startUi(cluster.members.map((m) => m.endpoint).join(','));
    try {
      const { page } = await openPage(browser, ui.url);
      await page.getByLabel('User').fill('ann');
      await page.getByLabel('Password').fill('secret');
      await page.getByRole('button', { name: 'Log in' }).click();
      await row(page, 'a').waitFor();
      await cluster.member(2).stop('SIGKILL');
      await cluster.member(1).stop('SIGKILL');
      await page.getByRole('alert').filter({ hasText: 'The cluster has no leader' }).waitFor();
      await page.reload();
      await row(page, 'a').click();
      await page.getByTestId('value').filter({ hasText: 'seen' }).waitFor();
      for (const m of cluster.members) expect(m.log).not.toContain('invalid authentication');
    } finally {
      await ui.stop();
      await cluster.remove();
    }
  });

  it('fails over to other members when its endpoint is partitioned', async () => {
    const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], network: true });
    await cluster.moveLeader(cluster.member(1));
    const ui = await startUi(cluster.member(0).endpoint);
    try {
      const { page } = await openPage(browser, ui.url);
      await page.getByText('There are no keys here.').waitFor();
      for (const other of ['m1', 'm2']) {
        cluster.net?.cut('m0', other);
        cluster.net?.cut(other, 'm0');
      }
      await cluster.client(cluster.member(1)).put('later', 'x');
      await row(page, 'later').waitFor();
      await page.locator('.banner').waitFor({ state: 'detached' });
    } finally {
      await ui.stop();
      await cluster.remove();
    }
  });
});
