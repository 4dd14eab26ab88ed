// Tests a new user's first commands on a pseudo-terminal: `dev`, `server` and `txn --interactive`.
import { existsSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Client } from '../../../src/client/client.ts';
import { connect } from '../../../src/client/index.ts';
import { command, freePorts, httpGet, program, scratch } from '../../support/member.ts';
import { Terminal } from '../../support/terminal.ts';

const [ctrlC, left, up] = ['\x03', '\x1b[D', '\x1b[A'];
const { dir } = scratch();
const open: Terminal[] = [];
afterAll(() => open.forEach((terminal) => terminal.end()));

function type(words: readonly string[], env: Record<string, string> = {}, start = command): Terminal {
  const terminal = new Terminal([...start, ...words], { cwd: dir, env: { TMPDIR: dir, ...env } });
  open.push(terminal);
  return terminal;
}

describe('a `tsetcd dev` cluster', () => {
  let dev: Terminal;
  let client: Client;
  let endpoints = '';
  const tsetcd = (...words: string[]): Terminal => type(words, { ETCDCTL_ENDPOINTS: endpoints });

  beforeAll(async () => {
    writeFileSync(join(dir, 'seed.yaml'), 'app/greeting: hello\n');
    dev = type(['dev', '--members', '3', '--port=0', '--ui', '--import', 'seed.yaml'], { ETCD_NAME: 'another' });
    await dev.waitForOutput('Ctrl-C');
    endpoints = /ETCDCTL_ENDPOINTS=(\S+)/.exec(dev.text)?.[1] ?? '';
    client = connect({ endpoints: endpoints.split(',') });
  }, 60_000);

  it('starts with three members, the imported keys and a console', async () => {
    expect(endpoints.split(',')).toHaveLength(3);
    expect(await client.getText('app/greeting')).toBe('hello');
    expect((await httpGet(/(http:\S+)#token/.exec(dev.text)?.[1] ?? '')).status).toBe(200);
  });

  it('txn --interactive marks a mistake, asks again, and edits, recalls and completes lines', async () => {
    const t = tsetcd('txn', '--interactive');
    await t.waitForOutput('if> ');
    t.type('version(app/gr\t');
    await t.waitForOutput('eeting');
    t.type(') > x\r');
    await t.waitForOutput(`\n  ${' '.repeat('version(app/greeting) > '.length)}^`);
    await t.waitForOutput('if> ');
    t.type(`${up}\x7f0\rvalue(app/greeting) = hello\r\r`);
    await t.waitForOutput('then> ');
    t.type(`pt b 2\rput b bz${left}a\r\r\r`);
    await t.waitForOutput('[y/N]');
    t.type('y\r');
    await t.waitForOutput('SUCCESS');
    expect(await t.exit).toBe(0);
    expect(await client.getText('b')).toBe('baz');
  });

  it('txn --interactive commits nothing at Ctrl-C, nor after a rejected line of a paste', async () => {
    const canceled = tsetcd('txn', '-i');
    await canceled.waitForOutput('if> ');
    canceled.type('\rput canceled 1\r\r');
    await canceled.waitForOutput('else> ');
    canceled.type(ctrlC);
    expect(await canceled.exit).toBe(130);
    const pasted = tsetcd('txn', '-i');
    await pasted.waitForOutput('if> ');
    pasted.type('\x1b[200~valeu(b) = other\r\rput canceled 1\r\r\r\x1b[201~');
    await pasted.waitForOutput('[y/N]');
    pasted.type('\r');
    expect(await pasted.exit).toBe(3);
    expect(await client.getText('canceled')).toBeUndefined();
  });

  it.each(['xterm', 'dumb'])('txn --interactive discards the rest of a rejected paste, with TERM=%s', async (TERM) => {
    const script = '"$@" txn -i; echo "status $?"; read -r line; echo "next: $line."';
    const t = type([], { ETCDCTL_ENDPOINTS: endpoints, TERM }, ['sh', '-c', script, 'sh', ...command]);
    await t.waitForOutput('if> ');
    t.type(`create_revision("b") = "0"\r\rput unguarded 1\r\r\r${'y\r'.repeat(3000)}y`);
    await t.waitForOutput('[y/N]');
    t.type('\r');
    await t.waitForOutput('status 3');
    t.type('typed\r');
    await t.waitForOutput('next: typed.');
    expect(await client.getText('unguarded')).toBeUndefined();
  });

  it('txn --interactive inside shell returns to its prompt', async () => {
    const t = tsetcd('shell');
    await t.waitForOutput('tsetcd> ');
    t.type('txn -i\r');
    await t.waitForOutput('if> ');
    t.type('\rput inner 1\r\r\r');
    await t.waitForOutput('SUCCESS');
    await t.waitForOutput('tsetcd> ');
    t.type('exit\r');
    expect(await t.exit).toBe(0);
    expect(t.text).not.toContain('Error');
    expect(await client.getText('inner')).toBe('1');
  });

  it('stops its processes and deletes its data on Ctrl-C', async () => {
    await client.close();
    const data = /are in (\S+)/.exec(dev.text)?.[1] ?? '';
    expect(existsSync(data)).toBe(true);
    dev.type(ctrlC);
    expect(await dev.exit).toBe(130);
    expect(existsSync(data)).toBe(false);
    for (const [, pid] of dev.text.matchAll(/\(pid (\d+)\)/g)) expect(() => process.kill(Number(pid), 0)).toThrow();
  });
});

it('`tsetcd dev` leaves no temporary directory when its --import file is invalid', async () => {
  writeFileSync(join(dir, 'broken.json'), '{"a" 1}');
  expect(await type(['dev', '--port=0', '--import=broken.json']).exit).toBe(3);
  expect(readdirSync(dir).filter((name) => name.startsWith('tsetcd-dev-'))).toEqual([]);
});

describe('`tsetcd server` on a terminal', () => {
  async function serve(
    name: string,
    ready: string,
    { flags = [] as string[], start = [...command, 'server'] } = {},
  ): Promise<string> {
    const [url, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, `--listen-peer-urls=${peer}`];
    const t = type([`--data-dir=${name}`, ...urls, ...flags], {}, start);
    await t.waitForOutput(ready);
    t.type(ctrlC);
    await t.exit;
    return t.text;
  }

  it('prints a short summary, then log lines as text', async () => {
    const text = await serve('text', 'put greeting');
    const start = text.slice(0, text.indexOf('put greeting'));
    expect(start.split('\n').length).toBeLessThan(15);
    expect(start).toContain(join(dir, 'text'));
    expect(text).toMatch(/\d\d:\d\d:\d\d INFO {2}closed etcd server/);
    expect(text).not.toContain('"level"');
  });

  it('prints JSON with --log-format=json, and under the name etcd', async () => {
    const ready = '"msg":"ready to serve client requests"';
    expect(await serve('json', ready, { flags: ['--log-format=json'] })).toMatch(/^\{"level"/);
    symlinkSync(program, join(dir, 'etcd'));
    expect(await serve('named', ready, { start: [...command.slice(0, -1), join(dir, 'etcd')] })).toMatch(/^\{"level"/);
  });
});
