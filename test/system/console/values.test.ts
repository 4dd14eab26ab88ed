// Tests viewing, editing, comparing and restoring values in a real browser.
// @module-tag slow
import { describe, expect, it } from 'vitest';
import { browserPath } from './browser.ts';
import { kinds, useConsole } from './fixture.ts';

describe.skipIf(browserPath === undefined).each(kinds)('console value panel against %s', (kind) => {
  const at = useConsole(kind);

  it('shows a 1 MB value to its last line, and saves an edit to it', async () => {
    const items = Array.from({ length: 13_500 }, (_, id) => ({
      id,
      name: `item ${id}`,
      tags: ['a', 'b'],
      nested: { x: id, big: 1 },
    }));
    const json = JSON.stringify(items);
    await at.client.put('large', json);
    const opened = await at.open('large');
    const { page } = opened;
    const value = page.getByTestId('value');
    await page.locator('[data-testid=value][aria-busy=false]').waitFor();
    expect((await value.textContent())?.endsWith('"x": 13499,\n      "big": 1\n    }\n  }\n]')).toBe(true);
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const editor = page.getByRole('textbox', { name: 'Value' });
    await editor.press('Control+Home');
    for (const key of ['ArrowDown', 'ArrowDown', 'End', 'ArrowLeft', 'Backspace', '7']) await editor.press(key);
    await page.getByRole('button', { name: 'Review' }).click();
    await expect.poll(() => page.locator('.diff mark').allTextContents()).toEqual(['0', '7']);
    await page.getByRole('button', { name: 'Save' }).click();
    await expect.poll(() => at.client.getText('large')).toBe(json.replace('"id":0', '"id":7'));
    await at.expectNoProblems(opened);
  });

  it('preserves large JSON numbers in every format, and the layout after an edit', async () => {
    await at.client.put('exact', '{"id": 12345678901234567890, "huge": 1e400, "live": true}\n');
    const opened = await at.open('exact');
    const { page } = opened;
    await page.getByLabel('Show as').selectOption('yaml');
    await expect
      .poll(() => page.getByTestId('value').textContent())
      .toBe('id: 12345678901234567890\nhuge: 1e400\nlive: true\n');
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const editor = page.getByRole('textbox', { name: 'Value' });
    await editor.fill('{\n  "id": 12345678901234567891,\n  "huge": 1e400,\n  "live": true\n}');
    await page.getByRole('button', { name: 'Review' }).click();
    await expect
      .poll(() => page.locator('.diff mark').allTextContents())
      .toEqual(['12345678901234567890', '12345678901234567891']);
    await page.getByRole('button', { name: 'Save' }).click();
    await expect
      .poll(() => at.client.getText('exact'))
      .toBe('{"id": 12345678901234567891, "huge": 1e400, "live": true}\n');
    await at.expectNoProblems(opened);
  });

  it('edits plain text that resembles YAML, and preserves its tabs', async () => {
    await at.client.put('prose', 'to do: this: first\n\tand then');
    const opened = await at.open('prose');
    const { page } = opened;
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const editor = page.getByRole('textbox', { name: 'Value' });
    await editor.press('Control+End');
    await page.keyboard.press('Enter');
    await page.keyboard.type('that');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('button', { name: 'Save' }).click();
    await expect.poll(() => at.client.getText('prose')).toBe('to do: this: first\n\tand then\n\tthat');
    await at.expectNoProblems(opened);
  });

  it('asks before discarding edits when Escape is pressed', async () => {
    await at.client.put('kept', 'before');
    const opened = await at.open('kept');
    const { page } = opened;
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    const editor = page.getByRole('textbox', { name: 'Value' });
    await editor.fill('an hour of work');
    for (let i = 0; i < 3; i++) await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Back to editing' }).click();
    expect(await editor.textContent()).toBe('an hour of work');
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Discard them' }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    expect(await at.client.getText('kept')).toBe('before');
    await at.expectNoProblems(opened);
  });

  it('requires confirmation before an upload overwrites a concurrent change', async () => {
    await at.client.put('filed', 'a');
    const opened = await at.open('filed');
    const { page } = opened;
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('a');
    await at.client.put('filed', 'theirs');
    await page
      .locator('input[type=file]')
      .setInputFiles({ name: 'f', mimeType: 'text/plain', buffer: Buffer.from('mine') });
    await page.getByText('Somebody changed this key').waitFor();
    await page.locator('.diff .removed', { hasText: 'theirs' }).waitFor();
    expect(await at.client.getText('filed')).toBe('theirs');
    expect(await page.locator('.main h1').textContent()).toBe('filed');
    await page.getByRole('button', { name: 'Overwrite with my version' }).click();
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('mine');
    await at.expectNoProblems(opened);
  });

  it('rejects the upload of a file that is too large', async () => {
    await at.client.put('small', 'a');
    const opened = await at.open('small');
    const { page } = opened;
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('a');
    const dialog = page.getByRole('dialog');
    // Binary data is sent as base64, which is a third larger, so 7 MiB is already too much.
    for (const buffer of [Buffer.alloc(9 * 1024 * 1024, 'x'), Buffer.alloc(7 * 1024 * 1024, 0xff)]) {
      await page.locator('input[type=file]').setInputFiles({ name: 'f', mimeType: 'text/plain', buffer });
      await dialog.getByText('This file is too large').waitFor();
      expect(await dialog.getByRole('button', { name: 'Save' }).count()).toBe(0);
      await dialog.getByRole('button', { name: 'Close' }).click();
    }
    await at.expectNoProblems(opened);
  });

  it('copies a value to the clipboard exactly as stored', async () => {
    const text = 'a=1\r\nb=2\r\n\ufeffc \\x41\u200b';
    await at.client.put('windows', text);
    const opened = await at.open('windows');
    const { page } = opened;
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await page.getByTestId('value').getByText('\\x0d').first().waitFor();
    await page.getByTestId('value').selectText();
    await page.keyboard.press('Control+c');
    expect(await page.evaluate('navigator.clipboard.readText()')).toBe(text);
    const lines = '1234\r\n'.repeat(4_000);
    await at.client.put('windows', lines);
    await page.getByRole('button', { name: 'Show it' }).click();
    const value = page.getByTestId('value');
    await expect.poll(() => value.textContent()).toBe(lines.replaceAll('\r', '\\x0d'));
    await value.selectText();
    await page.keyboard.press('Control+c');
    expect(await page.evaluate('navigator.clipboard.readText()')).toBe(lines);
    await at.expectNoProblems(opened);
  });

  it('diffs a version against its predecessor, and a restore against the current value', async () => {
    for (let i = 0; i < 60; i++) await at.client.put('old', `value ${i}`);
    const opened = await at.open('old');
    const { page } = opened;
    await page.getByRole('tab', { name: 'History' }).click();
    const rows = page.locator('.history tbody tr');
    await rows.nth(1).getByRole('button').first().click();
    await expect.poll(() => rows.nth(2).locator('.diff mark').allTextContents()).toEqual(['57', '58']);
    await rows.nth(5).getByRole('button', { name: 'Restore' }).click();
    // The restore preview compares with the current value, not with the preceding version.
    await expect.poll(() => page.getByRole('dialog').locator('.diff mark').allTextContents()).toEqual(['59', '55']);
    await page.getByRole('button', { name: 'Save' }).click();
    await expect.poll(() => at.client.getText('old')).toBe('value 55');
    await at.expectNoProblems(opened);
  });

  it('reports a version that was compacted while the history was open', async () => {
    for (const letter of 'abc') await at.client.put('long', letter.repeat(100_000));
    const opened = await at.open('long');
    const { page } = opened;
    await page.getByRole('tab', { name: 'History' }).click();
    const rows = page.locator('.history tbody tr');
    await expect.poll(() => rows.count()).toBe(3);
    await at.client.compact((await at.client.status()).header?.revision ?? 0);
    await rows.nth(1).getByRole('button').first().click();
    await page.getByRole('alert').getByText('compacted').waitFor();
    await at.expectNoProblems(opened);
  });

  it('shows the new remaining TTL when the key moves to another lease', async () => {
    const [brief, long] = [await at.client.grantLease(600), await at.client.grantLease(6_000)];
    await at.client.put('leased', '1', { lease: brief.ID });
    const opened = await at.open();
    const { page } = opened;
    // Block all TTL requests after the first, because their responses would correct a wrong display and hide the bug.
    const first = page.waitForResponse('**/api/left');
    await page.evaluate(`location.hash = '#keys/leased'`);
    await (await first).finished();
    await page.route('**/api/left', () => undefined);
    const lease = page.locator('.lease');
    await lease.filter({ hasText: /expires in (9|10) min/ }).waitFor();
    await at.client.put('leased', '2', { lease: long.ID });
    await page.getByRole('button', { name: 'Show it' }).click();
    await expect.poll(() => page.getByTestId('value').textContent()).toBe('2');
    expect(await lease.textContent()).toMatch(/expires in 1 h (39|40) min/);
    await at.expectNoProblems(opened);
  });

  it('reports the key as deleted when its lease is revoked', async () => {
    const opened = await at.open();
    const { page } = opened;
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByLabel('Key', { exact: true }).fill('brief');
    await page.getByRole('textbox', { name: 'Value' }).fill('x');
    await page.getByLabel('Keep').selectOption('for a time');
    await page.getByLabel('Seconds').fill('600');
    await page.getByRole('button', { name: 'Review' }).click();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.locator('.lease', { hasText: 'expires in 9 min' }).waitFor();
    await at.client.revokeLease((await at.client.getOne('brief'))?.lease ?? 0n);
    await page.getByText('Deleted meanwhile').waitFor();
    await at.expectNoProblems(opened);
  });
});
