// Tests the commands' process helpers: signals, child processes, password prompts, addresses, file names and non-UTF-8
// arguments.
import { execFileSync } from 'node:child_process';
import { EventEmitter } from 'node:events';
import fs, { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import tty from 'node:tty';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { runChildCommand } from '../../../../src/commands/process/child.ts';
import {
  formatListenError,
  notifySystemdReady,
  addressInUseMessage,
  parseTcpAddress,
} from '../../../../src/commands/process/daemon.ts';
import { formatIoError } from '../../../../src/base/text/io-error.ts';
import { formatToolLogLine } from '../../../../src/commands/process/log-line.ts';
import { askPassword } from '../../../../src/commands/process/password.ts';
import { byteExactCommand, readRawEnv } from '../../../../src/host/platform/raw-arguments.ts';
import { waitForAbort, removeSignalHandlers, createStopSignal } from '../../../../src/commands/process/signals.ts';
import { resolveAtomicWriteTarget } from '../../../../src/commands/process/atomic-write-target.ts';
import { bytesToArgument } from '../../../../src/base/text/quote.ts';
import { resetStdin } from '../../../support/command-line.ts';
import { stubModule } from '../../../support/stub-module.ts';
import { scratch } from '../../../support/member.ts';

const temp = scratch();
const at = (name: string): string => join(temp.dir, name);
let restore = (): void => undefined;
afterEach(() => {
  restore();
  restore = () => undefined;
  vi.restoreAllMocks();
});
const path = { PATH: process.env['PATH'] };
/** Mocks `process.kill`, and returns the list in which each pid and signal is recorded. */
function sent(): unknown[] {
  const all: unknown[] = [];
  vi.spyOn(process, 'kill').mockImplementation((pid, signal) => {
    all.push([pid, signal]);
    return true;
  });
  return all;
}

describe('stop signal handlers', () => {
  const before = (['SIGINT', 'SIGTERM'] as const).map((name) => [name, process.listeners(name)] as const);
  const own = (): ((name: NodeJS.Signals) => void)[] =>
    before.flatMap(([name, others]) => process.listeners(name).filter((l) => !others.includes(l))) as ((
      name: NodeJS.Signals,
    ) => void)[];
  afterEach(() => {
    for (const [name, others] of before) {
      process.removeAllListeners(name);
      for (const listener of others) process.on(name, listener);
    }
  });

  it('request a graceful stop first, and kill the process on a later signal unless it is busy', async () => {
    const killed = sent();
    let now = 1000;
    vi.spyOn(performance, 'now').mockImplementation(() => now);
    let busy = true;
    const stop = createStopSignal(() => busy);
    const listeners = own();
    expect(listeners).toHaveLength(2);
    expect(stop.aborted).toBe(false);
    const over = waitForAbort(stop);
    listeners[0]?.('SIGINT');
    await over;
    await waitForAbort(stop);
    listeners[1]?.('SIGTERM');
    expect([killed, own().length]).toEqual([[], 2]);
    busy = false;
    // An immediate repeat is ignored, since one signal may be sent to both the process and its group.
    listeners[1]?.('SIGTERM');
    expect(killed).toEqual([]);
    now += 1000;
    listeners[1]?.('SIGTERM');
    expect([killed, own()]).toEqual([[[process.pid, 'SIGTERM']], []]);
  });

  it('are removed by removeSignalHandlers', () => {
    createStopSignal();
    removeSignalHandlers();
    expect(own()).toEqual([]);
  });
});

describe('child processes', () => {
  it.each([
    [['true'], undefined],
    [
      ['sh', '-c', 'exit 7'],
      [7, 'exit status 7'],
    ],
    [
      ['sh', '-c', 'kill -KILL $$'],
      [255, 'signal: killed'],
    ],
    [
      ['sh', '-c', 'kill -USR1 $$'],
      [255, 'signal: user defined signal 1'],
    ],
    [
      ['sh', '-c', 'kill -PROF $$'],
      [255, 'signal: SIGPROF'],
    ],
    [['no-such-program'], [1, 'exec: "no-such-program": executable file not found in $PATH']],
    [['/'], [1, 'spawn / EACCES']],
  ])('runChildCommand reports the exit status and message of %j', async (words, ending) => {
    const failure = await runChildCommand(words, path);
    expect(failure && [failure.exit, failure.message]).toEqual(ending);
  });

  it('byteExactCommand preserves non-UTF-8 bytes in arguments and variables', () => {
    const bytes = (hex: string): string => bytesToArgument(Buffer.from(hex, 'hex'));
    const plain = { words: ['a', "b'c"], env: { A: 'ü' } };
    expect(byteExactCommand(plain.words, plain.env)).toEqual(plain);
    const show = 'printf "%s|" "$@" "$GIVEN" | od -An -tx1 | tr -d " \\n"';
    const { words, env } = byteExactCommand(['sh', '-c', show, 'sh', "it's", '', bytes('61ff62fe')], {
      ...path,
      GIVEN: bytes('78c3'),
      'not-a.name': bytes('ff'),
    });
    const [file = '', ...rest] = words;
    const hex = (text: string): string => Buffer.from(text).toString('hex');
    expect(execFileSync(file, rest, { env, encoding: 'utf8' })).toBe(
      `${hex("it's||")}61ff62fe${hex('|')}78c3${hex('|')}`,
    );
  });

  it('readRawEnv leaves valid UTF-8 and non-inherited variables unchanged', () => {
    const env = { A: 'ü', B: undefined };
    expect(readRawEnv(env)).toBe(env);
    // The process did not inherit this variable, so its raw bytes are unavailable.
    expect(readRawEnv({ TSETCD_NO_SUCH: 'a\ufffd', A: '1' })).toEqual({ TSETCD_NO_SUCH: 'a\ufffd', A: '1' });
  });
});

describe('askPassword', () => {
  class Keyboard extends EventEmitter {
    static last: Keyboard;
    readonly raw: boolean[] = [];
    destroyed = false;
    constructor() {
      super();
      Keyboard.last = this;
    }
    setRawMode(raw: boolean): this {
      this.raw.push(raw);
      return this;
    }
    destroy(): void {
      this.destroyed = true;
    }
    type(...bytes: (string | number)[]): void {
      this.emit('data', Buffer.concat(bytes.map((b) => (typeof b === 'string' ? Buffer.from(b) : Buffer.from([b])))));
    }
  }
  let shown = '';
  const standIn = (terminal: boolean, input = ''): void => {
    shown = '';
    let left = Buffer.from(input);
    // A test may call this helper twice, so remove the earlier stubs first.
    restore();
    const { openSync, readSync, writeSync } = fs;
    const undo = [
      stubModule(fs, {
        openSync: ((name: string, ...rest: unknown[]) =>
          name === '/dev/tty' ? -7 : (openSync as (...args: unknown[]) => number)(name, ...rest)) as typeof openSync,
        writeSync: ((fd: number, bytes: Uint8Array, from: number = 0, ...rest: number[]) => {
          if (fd !== 1 && fd !== 2) return writeSync(fd, bytes, from, ...rest);
          shown += Buffer.from(bytes.subarray(from)).toString();
          return bytes.length - from;
        }) as typeof writeSync,
        readSync: ((fd: number, chunk: Uint8Array, ...rest: unknown[]) => {
          if (fd !== 0) return (readSync as (...args: unknown[]) => number)(fd, chunk, ...rest);
          chunk.set(left);
          const n = left.length;
          left = Buffer.alloc(0);
          return n;
        }) as typeof readSync,
      }),
      stubModule(tty, { isatty: () => terminal, ReadStream: Keyboard as unknown as typeof tty.ReadStream }),
    ];
    restore = () => undo.forEach((one) => one());
    resetStdin();
  };
  const asked = async (...typed: (string | number)[]): Promise<unknown> => {
    standIn(true);
    const answer = askPassword('Password: ').catch((error: Error & { exit?: number }) => [error.exit, error.message]);
    await expect.poll(() => shown).toBe('Password: ');
    expect(Keyboard.last.raw).toEqual([true]);
    Keyboard.last.type(...typed);
    return answer;
  };

  it('reads without echo and handles backspace', async () => {
    expect(await asked('abü', 127, 'X', 8, 'c', 13, 'more')).toBe('abc');
    expect([shown, Keyboard.last.raw, Keyboard.last.destroyed]).toEqual(['Password: \n', [true, false], true]);
    expect(await asked('x', 10)).toBe('x');
    expect(await asked('x', 4)).toEqual([1, 'EOF']);
  });

  it('restores the terminal and raises SIGINT on Ctrl-C', async () => {
    const killed = sent();
    const answer = asked('x', 3, 13);
    await expect.poll(() => killed).toEqual([[process.pid, 'SIGINT']]);
    expect([Keyboard.last.raw, shown]).toEqual([[true, false], 'Password: \n']);
    // `process.kill` is mocked, so the prompt is still waiting. Press Enter to finish it.
    Keyboard.last.type(13);
    await answer;
  });

  it('reads one line from stdin when it is not a terminal', async () => {
    standIn(false, 'first\r\nsecond');
    expect([await askPassword('A: '), await askPassword('B: ')]).toEqual(['first', 'second']);
    expect(shown).toBe('A: \nB: \n');
  });
});

describe('server process helpers', () => {
  it.each([
    ['127.0.0.1:80', { host: '127.0.0.1', port: 80 }],
    ['[::1]:65535', { host: '::1', port: 65_535 }],
    [':0', { host: '', port: 0 }],
    ['a:65536', undefined],
    ['a', undefined],
    ['http://a:1', undefined],
  ])('parseTcpAddress parses %s only if it is a valid host and port', (text, address) => {
    expect(parseTcpAddress(text)).toEqual(address);
  });

  it('format listen errors as Go does', () => {
    const failed = (code: string, more: object = { address: '127.0.0.1', port: 1 }): Error =>
      Object.assign(new Error('oh'), { code, ...more });
    expect(['EADDRINUSE', 'EADDRNOTAVAIL', 'EACCES', 'EOTHER'].map((code) => formatListenError(failed(code)))).toEqual([
      'listen tcp 127.0.0.1:1: bind: address already in use',
      'listen tcp 127.0.0.1:1: bind: cannot assign requested address',
      'listen tcp 127.0.0.1:1: bind: permission denied',
      'oh',
    ]);
    expect(formatListenError(failed('EACCES', {}))).toBe('listen tcp :: bind: permission denied');
    expect(formatListenError(failed('EADDRNOTAVAIL', { address: 'fd00:7::1', port: 7380 }))).toBe(
      'listen tcp [fd00:7::1]:7380: bind: cannot assign requested address',
    );
    expect(formatListenError(failed('EACCES', { address: '/run/x', port: -1 }))).toBe(
      'listen unix /run/x: bind: permission denied',
    );
    expect(addressInUseMessage(failed('EADDRINUSE'))).toBe(
      'port 1 of 127.0.0.1 is in use by another program: is a member already running?',
    );
    expect(addressInUseMessage(failed('EACCES'))).toBeUndefined();
  });

  it('notifySystemdReady only logs when NOTIFY_SOCKET is unset', () => {
    const reported: string[] = [];
    notifySystemdReady({ ...silentLog, info: (text: string) => void reported.push(text) } as Log, {});
    expect(reported).toEqual(['notifying init daemon', 'successfully notified init daemon']);
  });

  it('formatToolLogLine writes timestamps with six fractional digits', () => {
    const line = JSON.parse(formatToolLogLine('warn', 'text', { a: 1 })) as Record<string, string>;
    expect(line).toEqual({ level: 'warn', ts: line['ts'], logger: 'etcd-client', msg: 'text', a: 1 });
    expect(line['ts']).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}000Z$/);
  });
});

describe('files', () => {
  it('resolveAtomicWriteTarget follows symlinks and returns undefined for a device', () => {
    mkdirSync(at('folder'));
    writeFileSync(at('file'), '');
    symlinkSync('file', at('to-file'));
    symlinkSync('to-none', at('to-link'));
    symlinkSync('folder/none', at('to-none'));
    const real = realpathSync(temp.dir);
    expect(['file', 'to-file', 'to-link', 'none', 'folder'].map((name) => resolveAtomicWriteTarget(at(name)))).toEqual([
      join(real, 'file'),
      join(real, 'file'),
      at('folder/none'),
      at('none'),
      at('folder'),
    ]);
    expect(resolveAtomicWriteTarget('/dev/null')).toBeUndefined();
  });

  it('formatIoError formats file errors as Go does', () => {
    const failed = (more: object): Error => Object.assign(new Error('oh'), more);
    expect(formatIoError(failed({ code: 'ENOENT', path: '/a' }))).toBe('open /a: no such file or directory');
    expect(formatIoError(failed({ code: 'EACCES', path: '/a', dest: '/b', syscall: 'rename' }))).toBe(
      'rename /a /b: permission denied',
    );
    expect([formatIoError(failed({ code: 'ENOENT' })), formatIoError(failed({ code: 'EODD', path: '/a' }))]).toEqual([
      'oh',
      'oh',
    ]);
  });
});
