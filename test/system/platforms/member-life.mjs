// `node member-life.mjs [PROGRAM [STEP…]]`: tests a member's life cycle and the platform-dependent commands, using only
// Node and dist/. It runs on every platform, and under Wine (`windows.test.ts`). PROGRAM is bin/tsetcd or a single
// executable. Prints `ok STEP` for each step.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const top = join(import.meta.dirname, '../../..');
const { connect, rpc } = createRequire(import.meta.url)(join(top, 'dist/client.cjs'));
const [program = join(top, 'bin/tsetcd'), ...selected] = process.argv.slice(2);
const command = readFileSync(program).subarray(0, 2).toString() === '#!' ? [process.execPath, program] : [program];
const isWindows = process.platform === 'win32';
/** The timeout when waiting for a condition. */
const waitMsMax = 120_000;

/** The path contains a space and a non-ASCII letter, as many home directories do. */
const dir = mkdtempSync(join(tmpdir(), 'tsetcd life é-'));
const baseEnv = { ...process.env, XDG_CONFIG_HOME: '', HOME: dir, APPDATA: dir, LOCALAPPDATA: dir };
const running = new Set();

function launch(args, env = {}) {
  const child = spawn(command[0], [...command.slice(1), ...args], { cwd: dir, env: { ...baseEnv, ...env } });
  const started = { child, output: '', exited: once(child, 'close').then(([status]) => status) };
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text) => (started.output += text));
  running.add(started);
  void started.exited.then(() => running.delete(started));
  return started;
}

async function run(args, { env, input = '', status = 0 } = {}) {
  const started = launch(args, env);
  started.child.stdin.end(input);
  assert.equal(await started.exited, status, `${args.join(' ')}: ${started.output}`);
  return started.output;
}

async function until(what, condition) {
  for (const end = Date.now() + waitMsMax; !(await condition()); await sleep(50))
    assert.ok(Date.now() < end, `waited too long for ${what}`);
}

async function freeUrl() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  await once(server.close(), 'close');
  return `http://127.0.0.1:${port}`;
}

class Member {
  static async create(name) {
    return Object.assign(new Member(), { name, url: await freeUrl(), peerUrl: await freeUrl(), flags: [] });
  }

  get dataDir() {
    return join(dir, 'data', this.name);
  }

  get identity() {
    return [`--name=${this.name}`, `--data-dir=${this.dataDir}`, `--initial-advertise-peer-urls=${this.peerUrl}`];
  }

  get args() {
    const urls = [`--listen-client-urls=${this.url}`, `--advertise-client-urls=${this.url}`];
    return ['server', ...this.identity, ...urls, `--listen-peer-urls=${this.peerUrl}`, ...this.flags];
  }

  async start() {
    this.process = launch(this.args);
    await until(`${this.name} to serve`, () => {
      assert.ok(running.has(this.process), this.process.output);
      return this.process.output.includes('ready to serve client requests');
    });
    this.client = connect({ endpoints: [this.url], requestTimeoutMs: waitMsMax });
  }

  async kill() {
    await this.client.close();
    this.process.child.kill('SIGKILL');
    await this.process.exited;
    assert.doesNotMatch(this.process.output, /"level":"fatal"|check file permission|EPERM|ENOTEMPTY/);
  }

  /** Runs a tsetcd client command against this member. */
  run(args, options) {
    return run([`--endpoints=${this.url}`, '--command-timeout=120s', '--dial-timeout=120s', ...args], options);
  }
}

/**
 * Runs the command in `restore` to create a data directory, and checks that a member serves reads and writes from it.
 */
async function checkRestored(name, restore) {
  const member = await Member.create(name);
  await run([...restore, ...member.identity, `--initial-cluster=${name}=${member.peerUrl}`]);
  await member.start();
  assert.equal(await member.client.getText('greeting'), 'héllo');
  await member.client.put('after', 'the restore');
  await member.kill();
}

const one = await Member.create('one');
const steps = {
  async 'write, kill, restart'() {
    for (let i = 0; i < 20; i++) await one.client.put('counter', String(i));
    await one.kill();
    await one.start();
    assert.equal(await one.client.getText('counter'), '19');
  },

  async 'a second member is refused'() {
    const second = await Member.create('one');
    assert.match(await run(second.args, { status: 1 }), /in use by another process/);
  },

  async 'compact, defragment'() {
    const { header } = await one.client.put('counter', 'last');
    await one.client.call(rpc.KV.compact, { revision: header.revision, physical: true });
    await one.client.call(rpc.Maintenance.defragment, {});
    await one.kill();
    await run(['util', 'defrag', '--data-dir', one.dataDir]);
    await one.start();
    assert.equal(await one.client.getText('counter'), 'last');
    await assert.rejects(one.client.call(rpc.KV.range, { key: Buffer.from('counter'), revision: 3 }), /compacted/);
  },

  async 'snapshot, restore'() {
    await one.run(['snapshot', 'save', 'saved.db']);
    await checkRestored('from-snapshot', ['snapshot', 'restore', 'saved.db']);
  },

  async 'back up, restore'() {
    await one.run(['backup', 'run', '--to', join(dir, 'backups')]);
    await checkRestored('from-backup', ['backup', 'restore', '--from', join(dir, 'backups')]);
  },

  async contexts() {
    await run(['context', 'add', 'local', `--endpoints=${one.url}`]);
    await run(['context', 'add', 'other', `--endpoints=${one.url}`]);
    assert.match(await run(['--context=local', '--command-timeout=120s', 'get', 'greeting']), /héllo/);
    for (const name of ['local', 'other']) await run(['context', 'remove', name]);
  },

  async 'pipes, editor'() {
    await one.run(['import', '-'], { input: '{"key":"piped","value":"é"}\r\n' });
    assert.equal(await one.client.getText('piped'), 'é');
    writeFileSync(join(dir, 'editor.cjs'), "require('node:fs').appendFileSync(process.argv[2], ' edited');");
    await one.run(['edit', 'piped'], { env: { VISUAL: `"${process.execPath}" editor.cjs` } });
    assert.equal(await one.client.getText('piped'), 'é edited');
  },

  async 'a script under a lock'() {
    const tools = join(dir, 'my tools');
    mkdirSync(tools);
    writeFileSync(join(dir, 'print.cjs'), 'console.log(JSON.stringify(process.argv.slice(2))); process.exitCode = 7;');
    if (isWindows) writeFileSync(join(tools, 'tool.cmd'), `@"${process.execPath}" print.cjs %*\r\n`);
    else writeFileSync(join(tools, 'tool'), `#!/bin/sh\nexec "${process.execPath}" print.cjs "$@"\n`, { mode: 0o755 });
    const pathName = Object.keys(baseEnv).find((name) => name.toUpperCase() === 'PATH');
    const env = { [pathName]: `${tools}${delimiter}${baseEnv[pathName]}` };
    const args = ['plain', 'two words', 'a&b', 'c:\\a dir\\'];
    const printed = await one.run(['lock', 'name', '--', 'tool', ...args], { env, status: 7 });
    assert.ok(printed.includes(JSON.stringify(args)), printed);
  },

  async 'three members'() {
    const members = [await Member.create('a'), await Member.create('b'), await Member.create('c')];
    const cluster = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
    for (const member of members)
      member.flags = [`--initial-cluster=${cluster}`, '--snapshot-count=10', '--snapshot-catchup-entries=5'];
    await Promise.all(members.map((member) => member.start()));
    const statuses = await Promise.all(members.map(({ client }) => client.status()));
    const behind = members[statuses.findIndex(({ header, leader }) => header.memberId !== leader)];
    const { client } = members.find((member) => member !== behind);
    await behind.kill();
    // Retry failed puts, since a busy machine can cause an election.
    const put = (value) => client.put('counter', value).then(Boolean, () => false);
    for (let i = 0; i < 150; i++) await until('a put', () => put(String(i)));
    await behind.start();
    assert.equal(await behind.client.getText('counter'), '149');
    assert.match(behind.process.output, /applied snapshot/);
    await behind.kill();
    await behind.start();
    assert.equal(await behind.client.getText('counter'), '149');
    for (const member of members) await member.kill();
  },
};

try {
  await one.start();
  await one.client.put('greeting', 'héllo');
  for (const name of selected.length > 0 ? selected : Object.keys(steps))
    await steps[name]().then(
      () => console.log(`ok ${name}`),
      (error) => {
        console.log(`FAILED ${name}: ${error.stack}`);
        process.exitCode = 1;
      },
    );
  await one.kill();
} finally {
  for (const { child } of running) child.kill('SIGKILL');
  await Promise.all([...running].map(({ exited }) => exited));
  rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
}
// Exit explicitly, because clients left open by a failed step would keep the process alive.
process.exit();
