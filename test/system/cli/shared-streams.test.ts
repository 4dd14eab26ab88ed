// Tests that long-running commands do not disturb the pipes that they share with other processes, for example by making
// them non-blocking.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, readFileSync, readSync, symlinkSync, writeSync } from 'node:fs';
import { text as readText } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { command, freePorts, program, referenceProgram, startSingleMember } from '../../support/member.ts';
import { Relay } from '../../support/net/relay.ts';
import { Workspace } from '../../support/sidecar/workspace.ts';
import { atFileEnd, atTestEnd } from '../../support/teardown.ts';
import { Terminal } from '../../support/terminal.ts';
import { until } from '../../support/wait.mjs';

let member, client, work, relay;
beforeAll(async () => {
  member = await startSingleMember();
  client = connect(member.endpoint);
  atFileEnd(() => client.close());
});
beforeEach(async () => {
  await client.delete('a', { prefix: true });
  relay = await Relay.start(member.endpoint);
  atTestEnd(() => relay.close());
  work = new Workspace(relay.endpoint);
  work.write('template', '{{.count}}');
  symlinkSync(program, work.path('etcdctl'));
});

const waitForConnection = () => until('a connection', () => relay.responseBytes > 0);

/** Closes the command's connections, and waits until it has connected again. */
function forceReconnection() {
  relay.closeConnections();
  relay.responseBytes = 0;
  return waitForConnection();
}

/**
 * Creates a named pipe. The test uses the descriptor `own`, and passes the blocking descriptor `shared` to child
 * processes.
 */
function openPipe(name, sharedEnd = constants.O_WRONLY) {
  execFileSync('mkfifo', [work.path(name)]);
  const own = openSync(work.path(name), constants.O_RDWR | constants.O_NONBLOCK);
  const shared = openSync(work.path(name), sharedEnd);
  const open = new Set([own, shared]);
  const close = (fd) => open.delete(fd) && closeSync(fd);
  atTestEnd(() => [own, shared].forEach(close));
  const untilBlocked = (action) => {
    try {
      for (;;) action();
    } catch (error) {
      if (error.code !== 'EAGAIN') throw error;
    }
  };
  const chunk = Buffer.alloc(4096);
  let text = '';
  return {
    shared,
    isBlocking() {
      const [, flags] = /flags:\s+(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${shared}`, 'utf8'));
      return (parseInt(flags, 8) & constants.O_NONBLOCK) === 0;
    },
    read: () => (untilBlocked(() => (text += chunk.latin1Slice(0, readSync(own, chunk)))), text),
    fill: () => untilBlocked(() => writeSync(own, 'x')),
    closeReader: () => close(own),
  };
}

function start(words, stdio) {
  const env = { ...work.env, TMPDIR: work.dir };
  const child = spawn(words[0], words.slice(1), { cwd: work.dir, env, stdio, detached: true });
  atTestEnd(() => (child.exitCode ?? child.signalCode) === null && process.kill(-child.pid, 'SIGKILL'));
  return Object.assign(child, { exit: once(child, 'exit') });
}

const names = { tsetcd: () => command, etcdctl: () => [...command.slice(0, -1), work.path('etcdctl')] };
if (referenceProgram('etcdctl') !== undefined) names['the real etcdctl'] = () => [referenceProgram('etcdctl')];
const etcdctlLines = [
  'watch a',
  'watch -i',
  'lease keep-alive LEASE',
  'lock a',
  'lock a sleep 200',
  'elect a b',
  'elect -l a',
  'make-mirror --prefix a --dest-prefix b ENDPOINT',
];
const supervisors = [
  'lock a --on-lost warn -- sleep 200',
  'register a h:1 --drain 0s',
  'register a h:1 --drain 0s -- sleep 200',
  'exec a/ --min-keys 0 --restart -- sleep 200',
  'render a/ --min-keys 0 --template-file template --to file --watch',
];
const ownLines = [
  ...supervisors,
  'wait a',
  'top --interval 500ms',
  'make-mirror --sync --prefix a* --dest-prefix c* ENDPOINT',
  'backup run --continuous --to backups',
];
/**
 * Commands that keep no connection to the member. Each entry has a title, the output that shows the command has
 * started, and its command line.
 */
const otherRows = [
  ['env sh -c', 'ready', () => ['env', 'sh', '-c', 'echo ready; sleep 200']],
  [
    'exec',
    'ready',
    () => [...command, 'exec', 'a/', '--min-keys=0', '--', 'sh', '-c', 'sleep 0.3; echo ready; sleep 200'],
  ],
  ['ui', 'http://', () => [...command, 'ui']],
  ['dev', '127.0.0.1', () => [...command, 'dev', '--port=0']],
];

async function expandLine(line) {
  const lease = (await client.grantLease(3)).ID.toString(16);
  return line.replace('LEASE', lease).replace('ENDPOINT', member.endpoint).split(' ');
}

/**
 * Checks that a command leaves its input and output pipes in blocking mode, and that another process can still write to
 * the output pipe. `exercise` must resolve once the command has done its work.
 */
async function expectPipesUnchanged(words, exercise) {
  const [input, output] = [openPipe('in', constants.O_RDONLY), openPipe('out')];
  execFileSync('sh', ['-c', 'echo watch a >in'], { cwd: work.dir });
  const job = start(words, [input.shared, output.shared, output.shared]);
  await exercise(output);
  expect({ input: input.isBlocking(), output: output.isBlocking() }).toEqual({ input: true, output: true });
  const writer = start(['head', '-c', '300000', '/dev/zero'], ['ignore', output.shared, 'ignore']);
  await until('the writer', () => output.read() !== undefined && writer.exitCode !== null);
  expect({ writer: writer.exitCode, job: job.exitCode }).toEqual({ writer: 0, job: null });
}

describe.runIf(process.platform === 'linux')('a command that shares its pipes', () => {
  const rows = [
    ...Object.keys(names).flatMap((name) => etcdctlLines.map((line) => [name, line])),
    ...ownLines.map((line) => ['tsetcd', line]),
  ];
  it.each(rows)('leaves them blocking through a reconnect: %s %s', async (name, line) => {
    await expectPipesUnchanged([...names[name](), ...(await expandLine(line))], async () => {
      await waitForConnection();
      // Wait for the key before dropping the connection, because `lock` and `elect` exit if the response to their first
      // write is lost.
      if (/^(lock|elect a)/.test(line)) await until('the key', async () => (await client.list('a/')).length > 0);
      if (!line.startsWith('make-mirror --prefix') && name !== 'the real etcdctl') await forceReconnection();
    });
  });

  it.each(otherRows)('leaves them blocking: %s', (_, sign, words) =>
    expectPipesUnchanged(words(), (output) => until(sign, () => output.read().includes(sign))),
  );

  it.each(['server', 'gateway', 'grpc-proxy'])(
    'leaves them blocking after a client has disconnected: %s',
    async (name) => {
      const [port, peer] = await freePorts(2);
      const url = `http://127.0.0.1:${port}`;
      const flags =
        name === 'server'
          ? [
              `--listen-client-urls=${url}`,
              `--advertise-client-urls=${url}`,
              `--listen-peer-urls=http://127.0.0.1:${peer}`,
            ]
          : ['start', `--listen-addr=127.0.0.1:${port}`, `--endpoints=${member.endpoint}`];
      await expectPipesUnchanged([...command, name, ...flags], async () => {
        const get = () => spawnSync(command[0], [...command.slice(1), `--endpoints=${url}`, 'get', 'a']).status === 0;
        for (const attempt of ['first', 'second']) await until(`the ${attempt} response`, get);
      });
    },
  );
});

describe.runIf(process.platform === 'linux').each(supervisors)('%s', (line) => {
  it.each(['a full pipe', 'a full socket', 'a pipe without a reader'])(
    'keeps working and stops, with %s as its log',
    async (log) => {
      const pipe = openPipe('out');
      if (log === 'a full pipe') pipe.fill();
      if (log === 'a pipe without a reader') pipe.closeReader();
      // Each of these commands logs something, at the start or when its key is deleted.
      await client.put('a/path', '');
      const words = [...command, ...line.replace('lock a', 'lock a/l').split(' ')];
      const filled = ['sh', '-c', 'timeout 0.3 yes >&2; exec "$@"', 'sh', ...words];
      const job =
        log === 'a full socket'
          ? start(filled, ['ignore', 'ignore', 'pipe'])
          : start(words, ['ignore', 'ignore', pipe.shared]);
      await waitForConnection();
      const isWriter = /^(lock|register)/.test(line);
      await until('its key', async () => (await client.list('a/')).length > Number(isWriter));
      await forceReconnection();
      if (isWriter) await client.delete('a/', { prefix: true });
      await forceReconnection();
      expect(job.exitCode).toBeNull();
      job.kill('SIGTERM');
      expect(await job.exit).toEqual([expect.any(Number), null]);
    },
  );
});

describe.runIf(process.platform === 'linux').each(Object.keys(names))('%s', (name) => {
  it('watch delivers every event to a reader that was busy during a compaction', async () => {
    const output = openPipe('out');
    const first = await client.put('a', 'first');
    start([...names[name](), 'watch', 'a', `--rev=${first.header.revision}`], ['ignore', output.shared, 'ignore']);
    await until('the first event', () => output.read().includes('first'));
    for (let i = 0; i < 60; i++) await client.put('a', Buffer.alloc(200_000, 'x'));
    await client.compact((await client.put('a', 'last')).header.revision);
    await until('the last event', () => output.read().includes('last'));
    expect(output.read().match(/^PUT$/gm)).toHaveLength(62);
  });

  it.skipIf(name === 'tsetcd')(
    'has the process name etcdctl, and prints control characters on a terminal',
    async () => {
      const job = start([...names[name](), 'watch', 'a'], 'ignore');
      await waitForConnection();
      expect(readFileSync(`/proc/${job.pid}/comm`, 'utf8')).toBe('etcdctl\n');
      await client.put('a', '\x1b[1m');
      const terminal = new Terminal([...names[name](), 'get', 'a'], { env: work.env });
      await terminal.exit;
      expect(terminal.text).toContain('\x1b[1m');
    },
  );
});

it.each(['env', 'exec a/ --min-keys 0 --', 'lock a --'])('Ctrl-C ends a shell loop over %s', async (line) => {
  const wrapper = line === 'env' ? ['env'] : [...command, ...line.split(' ')];
  const loop = `for i in 1 2; do "$@" sh -c "echo round $i; exec sleep 5"; done; echo survived`;
  const terminal = new Terminal(['bash', '-c', loop, 'bash', ...wrapper], { env: work.env });
  atTestEnd(() => terminal.end());
  await terminal.waitForOutput('round 1');
  terminal.type('\x03');
  await terminal.exit;
  expect(terminal.text).not.toMatch(/round 2|survived/);
});

it('exec unsets LISTEN_PIDFDID, which names its own process', async () => {
  const activate = 'export LISTEN_PID=$$ LISTEN_FDS=1 LISTEN_PIDFDID=7; exec "$@" 3>socket';
  await work.start(
    'sh',
    '-c',
    activate,
    'sh',
    ...command,
    'exec',
    'a/',
    '--min-keys=0',
    '--',
    'sh',
    '-c',
    'echo ${LISTEN_PIDFDID-unset} >&3',
  ).exit;
  expect(work.read('socket')).toBe('unset\n');
});

it('exec writes its warnings to a socket before the output of its command', async () => {
  for (const name of ['path', 'home', 'ld_preload']) await client.put(`a/${name}`, '');
  const job = start(['sh', '-c', 'exec "$@" 2>&1', 'sh', ...command, 'exec', 'a/', '--', 'echo', 'started'], 'pipe');
  expect(await readText(job.stdout)).toMatch(/^(tsetcd exec: warning: .*\n){2,}started\n$/);
});

it.runIf(process.platform === 'linux')('watch fails at the first event that does not fit on the disk', async () => {
  const { header } = await client.put('a', 'x');
  const words = [...command, 'watch', 'a', `--rev=${header.revision}`];
  const job = start(['sh', '-c', 'exec "$@" >/dev/full', 'sh', ...words], 'ignore');
  await until('the exit', () => job.exitCode !== null);
  expect(job.exitCode).toBe(1);
});

it.runIf(process.platform === 'linux')(
  'shell reads a value without a controlling terminal, as under su -c',
  async () => {
    const terminal = new Terminal(['setsid', '--wait', ...command, 'shell'], { env: work.env });
    atTestEnd(() => terminal.end());
    await terminal.waitForOutput('> ');
    terminal.type('put a\r');
    await terminal.waitForOutput('Ctrl-C cancels');
    terminal.type('typed\n\x04');
    await terminal.waitForOutput('OK');
    await terminal.waitForOutput('> ');
    terminal.type('get a\r');
    await terminal.waitForOutput('typed');
    terminal.type('exit\r');
    expect(await terminal.exit).toBe(0);
  },
);

it("register accepts --as '' without a warning", async () => {
  const job = start([...command, 'register', 'a', 'h:1', '--as=', '--put=a/1=h', '--drain=0s', '--', 'true'], 'pipe');
  expect(await readText(job.stderr)).not.toContain('--as');
  expect(await job.exit).toEqual([0, null]);
});

it.runIf(process.platform === 'linux').each(['a full disk', 'a pipe without a reader'])(
  'the warning about an ignored namespace does not fail a command whose log is %s',
  async (log) => {
    const redirect = log === 'a full disk' ? '2>/dev/full' : '3<>log 2>log 3<&-';
    const script = `mkfifo log; exec "$@" ${redirect}`;
    const job = start(['sh', '-c', script, 'sh', ...command, 'member', 'list', '--namespace=a/'], 'pipe');
    expect(await readText(job.stdout)).toContain('started');
    expect(await job.exit).toEqual([0, null]);
  },
);

it('watch -i prints events if the thread pool has one thread', async () => {
  const { header } = await client.put('a', 'x');
  const job = start(['env', 'UV_THREADPOOL_SIZE=1', ...command, 'watch', '-i'], 'pipe');
  let output = '';
  job.stdout.on('data', (bytes) => (output += bytes));
  job.stdin.write(`watch a --rev=${header.revision}\n`);
  await until('the event', () => output.endsWith('x\n'));
  expect(output).toBe('PUT\na\nx\n');
});

describe.runIf(process.platform === 'linux')('the error of a command whose log is full', () => {
  async function startFailing(line, sharesOutput) {
    const log = openPipe('log');
    log.fill();
    work.write('exit-75', 'exit 75');
    work.write('bad', '{{getv "missing"}}');
    for (const key of ['a/ok/x', 'a/b-c', 'a/b_c']) await client.put(key, '');
    const job = start([...command, ...line.split(' ')], ['ignore', sharesOutput ? log.shared : 'ignore', log.shared]);
    await waitForConnection();
    // The command must keep waiting to write its error to the full pipe. It would give up on any other message within
    // 1.5 s.
    expect(await Promise.race([job.exit, sleep(1500, 'waiting')])).toBe('waiting');
    return { log, job };
  }

  it.each([
    ['render a/ --template-file=bad --to=file', false, 1],
    ['render a/ --template-file=template --to=file --check=false', true, 1],
    ['exec a/ -- true', false, 3],
    ['exec a/ok/ -- ./missing', true, 1],
    ['exec a/ok/ --restart -- ./missing', true, 1],
    ['lock job -- false', true, 1],
    ['lock job -- sh exit-75', true, 75],
  ])('reaches a busy reader: %s', async (line, sharesOutput, status) => {
    const { log, job } = await startFailing(line, sharesOutput);
    await until('the error', () => log.read().includes('Error: '));
    expect(await job.exit).toEqual([status, null]);
  });

  it('is dropped at SIGTERM', async () => {
    const { job } = await startFailing('render a/ --template-file=bad --to=file', false);
    job.kill('SIGTERM');
    expect(await job.exit).toEqual([1, null]);
  });

  it('does not delay the exit of exec if no member responds', async () => {
    const log = openPipe('log');
    log.fill();
    work = new Workspace(`127.0.0.1:${(await freePorts(1))[0]}`);
    const words = ['exec', 'a/', '--dial-timeout=200ms', '--command-timeout=200ms', '--', 'true'];
    expect(await start([...command, ...words], ['ignore', 'ignore', log.shared]).exit).toEqual([1, null]);
  });
});

it.runIf(process.platform === 'linux')('render exits after an error although its log is full', async () => {
  const log = openPipe('log');
  log.fill();
  work.write('template', '{{getv "missing"}}');
  const words = ['render', 'a/', '--template-file=template', '--to=file'];
  const job = start([...command, ...words], ['ignore', log.shared, log.shared]);
  await until('the exit', () => job.exitCode !== null);
  expect(job.exitCode).toBe(1);
});

it.runIf(process.platform === 'linux')('`render --to` ends at SIGTERM while its output is full', async () => {
  const pipe = openPipe('out');
  pipe.fill();
  const job = start(
    [...command, ...'render a/ --min-keys 0 --template-file template --to file'.split(' ')],
    ['ignore', pipe.shared, 'ignore'],
  );
  await until('the file', () => work.read('file') !== '');
  await until('its end', () => !job.kill('SIGTERM'));
  expect(job.signalCode).toBe('SIGTERM');
});

it.runIf(process.platform === 'linux').each(['simple', 'jsonl', 'csv'])(
  'two `watch -w %s` commands keep their lines whole for a slow reader',
  async (format) => {
    const { header } = await client.put('start', '');
    await Promise.all(Array.from({ length: 200 }, (_, i) => client.put(`a/${i}`, 'x'.repeat(1000))));
    const watch = `"$@" watch a/ --prefix --rev=${header.revision} --count=200 -w ${format}`;
    const script = `{ ${watch} & ${watch}; } | while read -r line; do echo "$line"; done | sort | uniq -u | cut -c-80`;
    const job = work.start('sh', '-c', script, 'sh', ...command);
    await job.exit;
    // Both commands print the same lines, so any line that `uniq -u` finds only once has been garbled.
    expect(job.output()).toBe('');
  },
);
