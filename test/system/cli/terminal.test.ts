// Tests prompts, passwords, spinners, colours, the pager and Ctrl-C on a terminal, and that piped output stays plain.
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect as connectClient } from '../../../src/client/index.ts';
import { isCompiled, freePorts, startSingleMember, launcher, program, run } from '../../support/member.ts';
import { Relay } from '../../support/net/relay.ts';
import { Terminal, type TerminalOptions } from '../../support/terminal.ts';
import { sleep, until } from '../../support/wait.mjs';

const ctrlC = '\x03';
const escape = '\x1b';

describe('the CLI on a terminal', { timeout: 120_000 }, () => {
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  const open: Terminal[] = [];
  let dir = '';

  beforeAll(async () => {
    member = await startSingleMember({ args: ['--bcrypt-cost=4'] });
    // Use a path with a space and a non-ASCII letter, as is common on desktops.
    dir = mkdtempSync(join(tmpdir(), 'tsetcd übung '));
    for (const name of ['etcdctl', 'tsetcd']) symlinkSync(program, join(dir, name));
  });
  afterAll(async () => {
    for (const t of open) t.end();
    rmSync(dir, { recursive: true, force: true });
  });

  const at = (words: readonly string[], options: TerminalOptions = {}): Terminal => {
    const terminal = new Terminal([launcher, ...words], {
      ...options,
      env: { ETCDCTL_ENDPOINTS: member.endpoint, ...options.env },
    });
    open.push(terminal);
    return terminal;
  };
  const tsetcd = (words: readonly string[], options: TerminalOptions = {}): Terminal =>
    at([join(dir, 'tsetcd'), ...words], options);
  const piped = (words: readonly string[], env: Record<string, string> = {}, name = 'tsetcd') =>
    run(launcher, [join(dir, name), ...words], {
      env: {
        ETCDCTL_ENDPOINTS: member.endpoint,
        TERM: 'xterm',
        CI: undefined,
        NO_COLOR: undefined,
        FORCE_COLOR: undefined,
        ...env,
      },
    });

  it('rollback previews its changes and asks for confirmation', async () => {
    const client = connectClient({ endpoints: [member.endpoint] });
    const { header } = await client.put('rolled', 'then');
    await client.put('rolled', 'now');
    for (const [answer, value] of [
      ['n', 'now'],
      ['y', 'then'],
    ] as const) {
      const t = tsetcd(['rollback', 'rolled', '--one', `--to=${header?.revision}`]);
      await t.waitForOutput('~ rolled');
      await t.waitForOutput('Continue? [y/N]');
      t.type(`${answer}\n`);
      expect(await t.exit).toBe(0);
      expect(await client.getText('rolled')).toBe(value);
    }
    client.close();
  });

  it('txn --interactive asks for its sections', async () => {
    const t = tsetcd(['txn', '--interactive']);
    await t.waitForOutput('compares:');
    t.type('mod("t") = "0"\n\n');
    await t.waitForOutput('success requests (get, put, del):');
    t.type('put t 1\nget t\n\n');
    await t.waitForOutput('failure requests (get, put, del):');
    t.type('\n');
    await t.waitForOutput('SUCCESS');
    await t.waitForOutput('OK');
    expect(await t.exit).toBe(0);
  });

  it('watch --interactive shows events and exits with status 130 on Ctrl-C', async () => {
    const t = tsetcd(['watch', '--interactive']);
    t.type('watch w --rev=1\n');
    await t.waitForOutput('watch w --rev=1');
    await piped(['put', 'w', 'seen']);
    await t.waitForOutput('PUT');
    await t.waitForOutput('seen');
    t.type(ctrlC);
    expect(await t.exit).toBe(130);
  });

  it('passwords are asked for twice and never shown', async () => {
    const t = tsetcd(['user', 'add', 'alice']);
    await t.waitForOutput('Password of alice:');
    t.type('hunter2\n');
    await t.waitForOutput('Type password of alice again for confirmation:');
    t.type('hunter2\n');
    await t.waitForOutput('User alice created');
    expect(await t.exit).toBe(0);
    expect(t.text).not.toContain('hunter2');
  });

  it('the password prompt handles backspace, rejects a mismatch and exits with 130 on Ctrl-C', async () => {
    const t = tsetcd(['user', 'add', 'bob']);
    await t.waitForOutput('Password of bob:');
    t.type('abX\x7f\n');
    await t.waitForOutput('again for confirmation:');
    t.type('ab\n');
    await t.waitForOutput('User bob created');
    expect(await t.exit).toBe(0);
    const u = tsetcd(['user', 'passwd', 'bob']);
    await u.waitForOutput('Password of bob:');
    u.type('one\n');
    await u.waitForOutput('again for confirmation:');
    u.type('two\n');
    await u.waitForOutput('given passwords are different');
    expect(await u.exit).toBe(128);
    const v = tsetcd(['user', 'passwd', 'bob']);
    await v.waitForOutput('Password of bob:');
    v.type(ctrlC);
    expect(await v.exit).toBe(130);
  });

  it('del --confirm shows the number of keys and asks before deleting', async () => {
    for (const key of ['d/1', 'd/2']) await piped(['put', key, 'x']);
    const no = tsetcd(['del', 'd/', '--prefix', '--confirm']);
    await no.waitForOutput('delete 2 keys');
    await no.waitForOutput('d/1');
    await no.waitForOutput('[y/N]');
    no.type('n\n');
    expect(await no.exit).toBe(0);
    expect((await piped(['get', 'd/', '--prefix', '--keys-only'])).stdout).toContain('d/2');
    const yes = tsetcd(['del', 'd/', '--prefix'], { env: { TSETCD_CONFIRM: '1' } });
    await yes.waitForOutput('[y/N]');
    yes.type('y\n');
    await yes.waitForOutput('2');
    expect(await yes.exit).toBe(0);
    expect((await piped(['get', 'd/', '--prefix', '--keys-only'])).stdout).toBe('');
  });

  it('del --confirm deletes nothing if the keys change while the prompt is open', async () => {
    await piped(['put', 'e/1', 'x']);
    const t = tsetcd(['del', 'e/', '--prefix', '--confirm']);
    await t.waitForOutput('[y/N]');
    await piped(['put', 'e/2', 'x']);
    t.type('y\n');
    await t.waitForOutput('nothing was deleted: the keys changed while the prompt was open');
    expect(await t.exit).toBe(1);
    expect((await piped(['get', 'e/', '--prefix', '--keys-only'])).stdout).toBe('e/1\n\ne/2\n\n');
  });

  it('del --confirm succeeds if the member restarts while the prompt is open', async () => {
    await piped(['put', 'f/1', 'x']);
    const t = tsetcd(['del', 'f/', '--prefix', '--confirm']);
    await t.waitForOutput('[y/N]');
    await member.stop('SIGKILL');
    await member.start();
    t.type('y\n');
    expect(await t.exit).toBe(0);
    expect((await piped(['get', 'f/', '--prefix', '--keys-only'])).stdout).toBe('');
  });

  it('make-mirror shows a spinner with a rate, except when invoked as etcdctl', async () => {
    for (let i = 0; i < 3; i++) await piped(['put', `m/${i}`, 'x']);
    const words = ['make-mirror', member.endpoint, '--prefix=m/', '--dest-prefix=n/'];
    const t = tsetcd(words);
    await t.waitForOutput('make-mirror');
    const shown = async (): Promise<boolean> => (await piped(['get', 'n/2'])).stdout !== '';
    while (!(await shown())) await sleep(50);
    // The spinner is redrawn only when a key is copied, so keep writing until it shows a rate.
    for (let i = 0; !/make-mirror: \d+ keys?, \d+ keys?\/s/.test(t.text) && i < 200; i++)
      await piped(['put', `m/x${i}`, 'x']);
    expect(t.text).toMatch(/make-mirror: \d+ keys?, \d+ keys?\/s/);
    t.type(ctrlC);
    expect(await t.exit).toBe(130);
    // When invoked as etcdctl, the command copies the same keys but shows no spinner.
    await piped(['del', 'n/', '--prefix']);
    const link = at([join(dir, 'etcdctl'), ...words]);
    while (!(await shown())) await sleep(50);
    for (let i = 0; i < 20; i++) await piped(['put', `m/y${i}`, 'x']);
    await until('the last copy', async () => (await piped(['get', 'n/y19'])).stdout !== '');
    link.type(ctrlC);
    expect(await link.exit).toBe(130);
    expect(link.text).not.toContain('make-mirror');
  });

  it('check perf shows its progress and write rate', async () => {
    const t = tsetcd(['check', 'perf']);
    await until('how far check perf is', () =>
      /check perf: \d+ writes of 9000 writes \(\d+ %\), \d+ writes\/s/.test(t.text),
    );
    t.type(ctrlC);
    expect(await t.exit).toBe(130);
  });

  it('a slow snapshot save shows its progress and transfer rate', async () => {
    for (let i = 0; i < 4; i++) await piped(['put', `big/${i}`, 'x'.repeat(120_000)]);
    const slow = await Relay.start(member.endpoint);
    slow.throttleResponses(300_000);
    try {
      const t = tsetcd(['snapshot', 'save', join(dir, 'slow.db')], { env: { ETCDCTL_ENDPOINTS: slow.endpoint } });
      expect(await t.exit, t.text).toBe(0);
      expect(t.text).toMatch(/snapshot: [\d.]+ \w?B of [\d.]+ \w?B \(\d+ %\), [\d.]+ \w?B\/s/);
      expect(t.text).toContain('Snapshot saved');
    } finally {
      slow.close();
    }
  });

  // This test skips the compiled executable, because it simulates a slow disk by preloading a script through
  // NODE_OPTIONS.
  it.skipIf(isCompiled())('a slow snapshot restore shows its progress and rate, except when piped', async () => {
    const { endpoint, remove } = await startSingleMember();
    const [file, copy] = [join(dir, 'large.db'), join(dir, 'copy of large.db')];
    try {
      const client = connectClient({ endpoints: [endpoint] });
      const value = Buffer.alloc(1_500_000, 'x');
      for (let i = 0; i < 10; i++) await client.put(`large/${i}`, value);
      client.close();
      expect(await piped(['snapshot', 'save', file], { ETCDCTL_ENDPOINTS: endpoint })).toMatchObject({
        code: 0,
        stderr: '',
      });
    } finally {
      await remove();
    }
    // This preload script simulates a slow disk by delaying the first hundred reads of the snapshot file.
    const slowDisk = join(dir, 'slow-disk.cjs');
    writeFileSync(
      slowDisk,
      `const fs = require('node:fs');
       const { readSync } = fs;
       const { ino } = fs.statSync(${JSON.stringify(file)});
       let slow = 100;
       fs.readSync = (...read) => {
         if (fs.fstatSync(read[0]).ino === ino && slow-- > 0)
           Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30);
         return readSync(...read);
       };`,
    );
    const env = { NODE_OPTIONS: `--require "${slowDisk}"` };
    const t = tsetcd(['snapshot', 'restore', file, '--data-dir', join(dir, 'large.etcd')], { env });
    expect(await t.exit, t.text).toBe(0);
    expect(t.text).toMatch(/restore: [\d.]+ \w?B of [\d.]+ \w?B \(\d+ %\), [\d.]+ \w?B\/s/);
    const quiet = await piped(['snapshot', 'restore', file, '--data-dir', copy], env);
    expect(quiet.code).toBe(0);
    expect(quiet.stdout + quiet.stderr).not.toContain(escape);
    expect(quiet.stdout + quiet.stderr).not.toContain('B/s');
  });

  it('defrag shows sizes before and after, while piped defrag and snapshot save stay plain', async () => {
    const t = tsetcd(['defrag']);
    await t.waitForOutput('before');
    await t.waitForOutput('now');
    await t.waitForOutput('Finished defragmenting');
    expect(await t.exit).toBe(0);
    const save = await piped(['snapshot', 'save', join(dir, 'a b.db')]);
    expect(save).toMatchObject({ code: 0, stderr: '' });
    expect(save.stdout).toMatch(/^Snapshot saved at [^\n]+\nServer version [\d.]+\n$/);
    const quiet = await piped(['defrag']);
    expect(quiet).toMatchObject({ code: 0, stderr: '' });
    expect(quiet.stdout).not.toContain(escape);
  });

  it('errors are coloured and explained on a terminal, and plain in a pipe and under the name etcdctl', async () => {
    const [port] = await freePorts(1);
    const words = ['get', 'a', `--endpoints=127.0.0.1:${port}`, '--command-timeout=1s'];
    const env = { ETCDCTL_ENDPOINTS: undefined };
    const t = tsetcd(words, { env });
    await t.waitForOutput(`${escape}[31mError:${escape}[39m context deadline exceeded`);
    await t.waitForOutput('hint:');
    await t.waitForOutput('nothing is listening');
    expect(await t.exit).toBe(1);
    const plain = tsetcd(words, { env: { ...env, NO_COLOR: '1' } });
    await plain.waitForOutput('Error: context deadline exceeded');
    await plain.waitForOutput('hint: nothing is listening');
    expect(await plain.exit).toBe(1);
    expect(plain.text).not.toContain(escape);
    const link = at([join(dir, 'etcdctl'), ...words], { env });
    expect(await link.exit).toBe(1);
    expect(link.text).not.toContain(escape);
    expect(link.text).not.toContain('hint');
    const inPipe = async (more: Record<string, string | undefined>) =>
      run(launcher, [join(dir, 'tsetcd'), ...words], {
        env: { ETCDCTL_ENDPOINTS: undefined, CI: undefined, NO_COLOR: undefined, ...more },
      });
    expect(await inPipe({ FORCE_COLOR: undefined })).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/^Error: context deadline exceeded\nhint: nothing is listening at .*\n$/) as string,
    });
    expect((await inPipe({ FORCE_COLOR: '1' })).stderr).toContain(`${escape}[31mError:`);
    expect((await inPipe({ FORCE_COLOR: '0' })).stderr).toMatch(/^Error: context deadline exceeded\nhint: /);
  });

  it('server prints a ready message, and a second server reports that the port is in use', async () => {
    const [clientPort = 0, peerPort = 0] = await freePorts(2);
    const url = `http://127.0.0.1:${clientPort}`;
    const peer = `http://127.0.0.1:${peerPort}`;
    const flags = ['--listen-client-urls', url, '--advertise-client-urls', url, '--listen-peer-urls', peer];
    const server = (name: string): Terminal =>
      tsetcd([
        'server',
        '--data-dir',
        join(dir, name),
        ...flags,
        '--initial-advertise-peer-urls',
        peer,
        '--initial-cluster',
        `default=${peer}`,
      ]);
    const first = server('first');
    await first.waitForOutput(`\nThe member is ready at ${url}; Ctrl-C stops it.`);
    await first.waitForOutput(`--endpoints ${url} put greeting hello`);
    const second = server('second');
    await second.waitForOutput(`\nport ${peerPort} of 127.0.0.1 is in use by another program`);
    expect(await second.exit).toBe(1);
    first.type(ctrlC);
    await first.exit;
  });

  it('the endpoint status table fits into 100 columns', async () => {
    const t = tsetcd(['endpoint', 'status', '-w', 'table'], { env: { PAGER: 'cat' } });
    expect(await t.exit).toBe(0);
    expect(t.text).toContain('RAFT INDEX');
    expect(Math.max(...t.text.split(/\r?\n/).map((l) => l.length))).toBeLessThanOrEqual(100);
  });

  it('a mistyped flag or command gets a suggestion', async () => {
    const dashes = tsetcd(['lock', 'l', 'sh', '-c', 'true']);
    await dashes.waitForOutput('lock l -- sh');
    expect(await dashes.exit).toBe(1);
    const flag = tsetcd(['get', 'a', '--prefx']);
    await flag.waitForOutput('unknown flag: --prefx');
    await flag.waitForOutput('hint: did you mean --prefix?');
    expect(await flag.exit).toBe(1);
    const word = tsetcd(['lease', 'grnt', '60']);
    await word.waitForOutput('hint: did you mean grant?');
    expect(await word.exit).toBe(1);
  });

  it('a table longer than the screen goes through the pager, unless it is piped or unwanted', async () => {
    for (let i = 0; i < 12; i++) await piped(['put', `p/${i}`, 'x']);
    const words = ['get', 'p/', '--prefix', '-w', 'grid'];
    const PAGER = 'sed s/^/paged:/';
    const t = tsetcd(words, { env: { PAGER }, rows: 10 });
    await t.waitForOutput('paged:┌');
    await t.waitForOutput('paged:└');
    expect(await t.exit).toBe(0);
    const short = tsetcd(words, { env: { PAGER }, rows: 60 });
    await short.waitForOutput('└');
    expect(await short.exit).toBe(0);
    expect(short.text).not.toContain('paged:');
    const unwanted = tsetcd([...words, '--no-pager'], { env: { PAGER }, rows: 10 });
    await unwanted.waitForOutput('└');
    expect(await unwanted.exit).toBe(0);
    expect(unwanted.text).not.toContain('paged:');
    const missing = tsetcd(words, { env: { PAGER: 'no-such-pager-here' }, rows: 10 });
    await missing.waitForOutput('└');
    expect(await missing.exit).toBe(0);
    expect((await piped(words, { PAGER })).stdout).not.toContain('paged:');
    const link = at([join(dir, 'etcdctl'), 'endpoint', 'status', '-w', 'table'], { env: { PAGER }, rows: 3 });
    await link.waitForOutput('└');
    expect(await link.exit).toBe(0);
    expect(link.text).not.toContain('paged:');
  });

  it('shell prompts, completes keys with Tab, survives an unknown command and quits on exit', async () => {
    const t = tsetcd(['shell']);
    await t.waitForOutput('tsetcd> ');
    t.type('put shell/one 1\n');
    await t.waitForOutput('OK');
    await t.waitForOutput('tsetcd> ');
    t.type('get shell/o\t');
    await t.waitForOutput('shell/one');
    t.type('\n');
    await t.waitForOutput('1');
    await t.waitForOutput('tsetcd> ');
    t.type('nope\n');
    await t.waitForOutput('unknown command "nope"');
    await t.waitForOutput('tsetcd> ');
    t.type('exit\n');
    expect(await t.exit).toBe(0);
  });
});
