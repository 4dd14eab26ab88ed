// Crosses the ways of starting `lock -- COMMAND` with the events that can reach it. Where the lock is not at risk, the
// command must fare as under flock, which runs the same rows. Elsewhere, it must not run without its lock.
// TSETCD_FULL=1 runs every row, instead of some for each start and event. TSETCD_HOSTILE_SHELL=1 gives `lock` shell
// settings that its own scripts must ignore; scripts/test/shells.mjs sets it, with bash as /bin/sh.
// @module-tag long
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, it } from 'vitest';
import { connect, type Client } from '../../../src/client/index.ts';
import { readProcessEntry, sendSignal } from '../../../src/host/platform/process-table.ts';
import { command, scratch, startSingleMember } from '../../support/member.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { Terminal } from '../../support/terminal.ts';
import { until } from '../../support/wait.mjs';

/** Notes each signal that it was not told to ignore, and exits once the file `go` exists. It is not Node, which resets them. */
const jobScript = `sub note { open my $file, '>>', $_[0]; print $file $_[1] }
for my $name (qw(TERM INT QUIT HUP USR1)) { $SIG{$name} = sub { note 'signals', "$name " } unless $SIG{$name} eq 'IGNORE' }
note 'tty', '' if open my $tty, '>', '/dev/tty';
note 'pid', $$;
select undef, undef, undef, 0.05 until -e 'go' or time - $^T > 120;
note 'finished', '';`;

/** The line to type, where W is the wrapper and J its command. */
const starts = {
  script: 'W J; :',
  foreground: 'W J',
  'background, then fg': 'W J &',
  pipeline: 'W J | cat',
  'nohup in the background': 'nohup W J &',
  'nohup in the foreground': 'nohup W J',
  'under timeout': 'timeout 200 W J',
  'around timeout': 'W timeout 200 J',
  'with a step in its own group': `W perl -e '$SIG{TERM} = $SIG{QUIT} = sub {}; $SIG{USR1} = sub { kill USR1 => $step }; $step = fork or setpgrp, exec @ARGV; wait' J`,
};
type Start = keyof typeof starts;
const hasStep = (start: Start): boolean => start === 'with a step in its own group';
const hasTerminal = (start: Start): boolean => start !== 'script' && !hasStep(start);

const dir = scratch().dir;
const stubbed = ['sleep', 'cat', 'kill', 'read', 'wait', 'ulimit'];
const hostileSettings = [
  'TMOUT=0.05',
  'SHELLOPTS=errexit:nounset:noglob:pipefail',
  ...stubbed.map((name) => `BASH_FUNC_${name}%%=() { return 0; }`),
  `PATH=${join(dir, 'stubs')}:${process.env['PATH']}`,
];
const lockProgram = process.env['TSETCD_HOSTILE_SHELL'] === '1' ? ['env', ...hostileSettings, ...command] : command;
let endpoint: string;
let client: Client;
beforeAll(async () => {
  ({ endpoint } = await startSingleMember());
  client = connect(endpoint);
  atFileEnd(() => client.close());
  writeFileSync(join(dir, 'job.pl'), jobScript);
  mkdirSync(join(dir, 'stubs'));
  for (const name of stubbed) writeFileSync(join(dir, 'stubs', name), '#!/bin/sh\n', { mode: 0o755 });
});

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
const parentOf = (pid: number): number => readProcessEntry(String(pid))!.parent;
const family = (pid: number): number[] => [
  pid,
  ...(read(`/proc/${pid}/task/${pid}/children`).match(/\d+/g) ?? []).map(Number).flatMap(family),
];
const stateOf = (pid: number): string => /\) (\S) /.exec(read(`/proc/${pid}/stat`))?.[1] ?? 'Z';
const waitForEnd = (pid: number) => until(`the end of ${pid}`, () => stateOf(pid) === 'Z');
const waitForStop = (pid: number) => until(`${pid} to be stopped`, () => stateOf(pid) === 'T');

let rowCount = 0;
async function startRow(start: Start, program: 'lock' | 'flock', ttlSeconds = 600) {
  const name = `row${++rowCount}`;
  const cwd = join(dir, name);
  mkdirSync(cwd);
  const lock = `${lockProgram.map((word) => `'${word}'`).join(' ')} lock ${name} --ttl ${ttlSeconds} --endpoints ${endpoint} --`;
  const words = { W: program === 'flock' ? 'flock file' : lock, J: 'perl ../job.pl 2>log' };
  const line = starts[start].replace(/[WJ]/g, (letter) => words[letter as 'W' | 'J']);
  const env = { PATH: process.env['PATH'], HOME: cwd, HISTFILE: '/dev/null' };
  const terminal = !hasTerminal(start) ? undefined : new Terminal(['bash', '--norc', '-i'], { cwd, env });
  // SIGQUIT must leave no core file.
  const typed = `ulimit -c 0; ${line}`;
  if (terminal === undefined) spawn('bash', ['-c', typed], { cwd, env, stdio: 'ignore', detached: true });
  else terminal.type(`${typed}\n`);
  const job = await until('the job', () => Number(read(join(cwd, 'pid'))) || undefined, 60_000);
  const wrapper = start === 'around timeout' || hasStep(start) ? parentOf(parentOf(job)) : parentOf(job);
  const signals = (): string[] => read(join(cwd, 'signals')).match(/\w+/g) ?? [];
  /** Signals are handled in order. So once this one has arrived, the wrapper has passed on all earlier ones. */
  const flush = async (): Promise<void> => {
    const before = signals().filter((signal) => signal === 'USR1').length;
    if (program === 'lock' && start === 'around timeout') return;
    process.kill(program === 'lock' ? wrapper : job, 'SIGUSR1');
    await until('SIGUSR1', () => signals().filter((signal) => signal === 'USR1').length > before);
  };
  const resume = async (): Promise<void> => {
    // The shell must have noticed the stop, or else it does not continue the job.
    if (stateOf(wrapper) === 'T') await terminal!.waitForOutput('Stopped');
    terminal!.type('fg\n');
    await until('the foreground', () => stateOf(wrapper) === 'Z' || readProcessEntry(String(wrapper))?.isForeground);
  };
  // The witnesses are started after the command.
  if (program === 'lock')
    await until(
      'the witnesses',
      () => family(wrapper).filter((pid) => read(`/proc/${pid}/comm`) === 'cat\n').length === 2,
    );
  if (start === 'background, then fg') await resume();
  const everyone = family(wrapper).map((pid) => readProcessEntry(String(pid)));
  return {
    name,
    job,
    wrapper,
    group: readProcessEntry(String(wrapper))!.group,
    terminal,
    flush,
    resume,
    signals: () => signals().filter((signal) => signal !== 'USR1'),
    has: (file: string) => existsSync(join(cwd, file)),
    log: () => read(join(cwd, 'log')),
    finish: () => writeFileSync(join(cwd, 'go'), ''),
    [Symbol.dispose]() {
      for (const entry of everyone)
        if (entry && readProcessEntry(String(entry.pid))?.startTicks === entry.startTicks)
          sendSignal(entry.pid, 'SIGKILL');
      terminal?.end();
    },
  };
}
type Row = Awaited<ReturnType<typeof startRow>>;

async function pressKey(row: Row, key: string): Promise<void> {
  if (readProcessEntry(String(row.wrapper))?.isBackground) await row.resume();
  row.terminal!.type(key);
}

/**
 * `lock` takes signals that are more than `settleMs` apart for separate ones, and this process may stall for longer. So
 * the wrapper is suspended until all are sent, except on a terminal, which its shell would then take back.
 */
async function signalEveryProcess({ wrapper, terminal }: Row, signal: NodeJS.Signals): Promise<void> {
  if (terminal === undefined) {
    process.kill(wrapper, 'SIGSTOP');
    await waitForStop(wrapper);
  }
  for (const pid of family(wrapper)) sendSignal(pid, signal);
  if (terminal === undefined) sendSignal(wrapper, 'SIGCONT');
}

/** Events after which the command decides when to exit, and the signal that it must get once. */
const signalEvents: Record<string, { signal?: string; send(row: Row): unknown }> = {
  'SIGTERM to the wrapper': { signal: 'TERM', send: (row) => process.kill(row.wrapper, 'SIGTERM') },
  'SIGTERM to the group': { signal: 'TERM', send: (row) => process.kill(-row.group, 'SIGTERM') },
  'SIGTERM to every process': { signal: 'TERM', send: (row) => signalEveryProcess(row, 'SIGTERM') },
  'SIGQUIT to the wrapper': { signal: 'QUIT', send: (row) => process.kill(row.wrapper, 'SIGQUIT') },
  'SIGQUIT to the group': { signal: 'QUIT', send: (row) => process.kill(-row.group, 'SIGQUIT') },
  'SIGQUIT to every process': { signal: 'QUIT', send: (row) => signalEveryProcess(row, 'SIGQUIT') },
  'the time limit': { signal: 'TERM', send: (row) => process.kill(parentOf(row.wrapper), 'SIGALRM') },
  'Ctrl-C': { signal: 'INT', send: (row) => pressKey(row, '\x03') },
  'Ctrl-\\': { signal: 'QUIT', send: (row) => pressKey(row, '\x1c') },
  'a hangup': {
    signal: 'HUP',
    async send(row) {
      if (row.terminal === undefined) return process.kill(-row.group, 'SIGHUP');
      const { session } = readProcessEntry(String(row.wrapper))!;
      row.terminal.end();
      return waitForEnd(session);
    },
  },
  'Ctrl-Z and fg': {
    async send(row) {
      await pressKey(row, '\x1a');
      await waitForStop(row.wrapper);
      if (readProcessEntry(String(row.job))?.group === row.group) await waitForStop(row.job);
      await row.resume();
    },
  },
};

/** Events after which the command must be killed. */
const fatalEvents: Record<string, { ttlSeconds?: number; send(row: Row): unknown; resume?(row: Row): unknown }> = {
  'a long Ctrl-Z': { ttlSeconds: 6, send: (row) => pressKey(row, '\x1a'), resume: (row) => row.resume() },
  'SIGSTOP to the wrapper': {
    ttlSeconds: 6,
    send: (row) => process.kill(row.wrapper, 'SIGSTOP'),
    resume: (row) => process.kill(row.wrapper, 'SIGCONT'),
  },
  'SIGKILL to the wrapper': { send: (row) => process.kill(row.wrapper, 'SIGKILL') },
  'SIGKILL to the group': { send: (row) => process.kill(-row.group, 'SIGKILL') },
  'a deleted key': {
    send: (row) => client.delete(`${row.name}/`, { prefix: true }),
    resume: () => undefined,
  },
};

const shortRows: Record<Start, RegExp> = {
  script: /every process|TERM to the group|hangup|SIGSTOP|deleted/,
  foreground: /(TERM|QUIT) to the wrapper|hangup/,
  'background, then fg': /Ctrl/,
  pipeline: /Ctrl-C|KILL to the wrapper/,
  'nohup in the background': /hangup/,
  'nohup in the foreground': /hangup/,
  'under timeout': /time limit/,
  'with a step in its own group': /SIGTERM|SIGQUIT to (the group|every)/,
  'around timeout': /TERM to the group|long Ctrl-Z|KILL to the group/,
};

function listEvents(start: Start, events: object): string[] {
  return Object.keys(events).filter(
    (event) =>
      ((process.env['TSETCD_FULL'] === '1' && !hasStep(start)) || shortRows[start].test(event)) &&
      !(start === 'script' && event.includes('Ctrl')) &&
      !(start !== 'under timeout' && event === 'the time limit') &&
      !(start === 'around timeout' && event === 'a hangup'),
  );
}

describe.concurrent.each(Object.keys(starts) as Start[])('started as: %s', { timeout: 120_000 }, (start) => {
  const rows = listEvents(start, signalEvents).flatMap((event) => {
    // flock passes no signal on.
    const needsWrapper =
      event.endsWith('wrapper') || hasStep(start) || (start === 'around timeout' && /group|Ctrl-[C\\]/.test(event));
    return (needsWrapper ? (['lock'] as const) : (['lock', 'flock'] as const)).map((program) => ({ program, event }));
  });

  it.for(rows)('$program lets its command finish after $event', async ({ program, event }, { expect }) => {
    using row = await startRow(start, program);
    const { signal, send } = signalEvents[event]!;
    const expected = signal === undefined || (signal === 'HUP' && start.startsWith('nohup')) ? [] : [signal];
    await send(row);
    await until('the signal', () => row.signals().length >= expected.length);
    await row.flush();
    if (program === 'lock') expect(await client.list(`${row.name}/`)).toHaveLength(1);
    row.finish();
    await waitForEnd(row.job);
    // Shells and `timeout` repeat some signals themselves, and the kernel may or may not merge the copies.
    const mayRepeat = start.includes('timeout') || (signal === 'HUP' && start !== 'script');
    expect({
      signals: mayRepeat ? [...new Set(row.signals())] : row.signals(),
      hasFinished: row.has('finished'),
      hasTerminal: row.has('tty'),
    }).toEqual({ signals: expected, hasFinished: true, hasTerminal: hasTerminal(start) });
    await waitForEnd(row.wrapper);
    expect(await client.list(`${row.name}/`)).toEqual([]);
  });

  it.for(listEvents(start, fatalEvents))('lock kills its command after %s', async (event, { expect }) => {
    const { ttlSeconds, send, resume } = fatalEvents[event]!;
    using row = await startRow(start, 'lock', ttlSeconds);
    await send(row);
    await waitForEnd(row.job);
    expect(row.has('finished')).toBe(false);
    if (resume === undefined) return;
    await resume(row);
    await waitForEnd(row.wrapper);
    expect(row.log()).toContain('so the command was stopped');
  });
});

it('lock exits with 130 if only its command has had SIGINT', async ({ expect }) => {
  const [file, ...args] = [...command, 'lock', 'self', '--endpoints', endpoint, '--', 'sh', '-c', 'kill -INT $$'];
  const [code, signal] = await once(spawn(file!, args, { stdio: 'ignore', detached: true }), 'exit');
  expect({ code, signal }).toEqual({ code: 130, signal: null });
});
