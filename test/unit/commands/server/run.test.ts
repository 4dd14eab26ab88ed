// Tests the output and exit status of `tsetcd server` for command lines that do not start a member.
import fs from 'node:fs';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { fatalStopMessage, serverExitCode } from '../../../../src/commands/server/failure.ts';
import { runServer } from '../../../../src/commands/server/run.ts';
import { ExitCode } from '../../../../src/host/process.ts';
import { AuthTokenOptionsError } from '../../../../src/server/auth/token-options.ts';
import { BootstrapError } from '../../../../src/server/bootstrap/bootstrap.ts';
import { DataDirLockedError, UnusableDataError } from '../../../../src/server/bootstrap/data-dir.ts';
import { WalError } from '../../../../src/server/wal/errors.ts';
import { stubModule } from '../../../support/stub-module.ts';

class Exit extends Error {
  readonly code: unknown;
  constructor(code: unknown) {
    super(`exit ${String(code)}`);
    this.code = code;
  }
}

let out = '';
let restore = (): void => undefined;
beforeEach(() => {
  out = '';
  const take = (text: string | Uint8Array): true => {
    out += Buffer.from(text as Uint8Array).toString();
    return true;
  };
  vi.spyOn(process.stdout, 'write').mockImplementation(take);
  vi.spyOn(process.stderr, 'write').mockImplementation(take);
  vi.spyOn(process, 'exit').mockImplementation((code): never => {
    throw new Exit(code);
  });
  const { fstatSync, write, writeSync } = fs;
  restore = stubModule(fs, {
    // Make stderr look like a file, so that the log is written synchronously.
    fstatSync: ((fd: number) => (fd === 2 ? { isFile: () => true, size: 0 } : fstatSync(fd))) as typeof fstatSync,
    writeSync: ((fd: number, data: Uint8Array | string, ...rest: number[]) => {
      if (fd !== 2) return writeSync(fd, data as Uint8Array, ...rest);
      take(data);
      return data.length;
    }) as typeof writeSync,
    write: ((fd: number, data: Uint8Array | string, ...rest: unknown[]) => {
      if (fd !== 2) return (write as (...args: unknown[]) => void)(fd, data, ...rest);
      take(data);
      setImmediate(rest.at(-1) as (error: null, n: number) => void, null, data.length);
    }) as unknown as typeof write,
  });
});
afterEach(() => {
  restore();
  vi.restoreAllMocks();
});

async function ended(argv: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<unknown> {
  try {
    await runServer('tsetcd server', argv, env);
  } catch (error) {
    if (error instanceof Exit) return error.code;
    throw error;
  }
  return 'it runs';
}

it.each<readonly [readonly string[], NodeJS.ProcessEnv, number, string]>([
  [['--version'], {}, 0, 'etcd Version: 3.'],
  [['--help'], {}, 0, '--listen-client-urls'],
  [['-h'], {}, 0, '--listen-client-urls'],
  [['--check-config', '--name=me'], {}, 0, 'name = me'],
  [['--nope'], {}, 2, 'flag provided but not defined: -nope'],
  [['--heartbeat-interval=900'], {}, 1, 'failed to verify flags'],
  [['--name=a'], { ETCD_NAME: 'b' }, 1, 'conflicting environment variable'],
  [['--config-file=/nowhere/at/all'], {}, 1, 'open /nowhere/at/all: no such file or directory'],
  [[], { ETCD_CONFIG_FILE: '/nowhere/at/all' }, 1, 'open /nowhere/at/all: no such file or directory'],
  [['--config-file=/'], {}, 1, 'read /: is a directory'],
  [['--log-outputs=/nowhere/at/all'], {}, 1, 'open /nowhere/at/all: no such file or directory'],
  [['--log-level=loud'], {}, 2, 'loud'],
])('the server with arguments %j and environment %j exits with status %d', async (argv, env, code, text) => {
  expect(await ended(argv, env)).toBe(code);
  expect(out).toContain(text);
});

describe('serverExitCode', () => {
  it.each<readonly [string, unknown, number]>([
    ['unusable data', new UnusableDataError('x'), ExitCode.DataRefused],
    ['a corrupt WAL', new WalError('corrupt', 'x', { path: '/a' }), ExitCode.DataRefused],
    ['a locked WAL', new WalError('locked', 'x', { path: '/a' }), ExitCode.Startup],
    ['a full disk', new DiskError({ code: 'ENOSPC', op: 'write', path: '/a' }), ExitCode.Disk],
    ['a directory in use', new DataDirLockedError('x'), ExitCode.Startup],
    ['a cluster bootstrap error', new BootstrapError('x'), ExitCode.Startup],
    ['bad token options', new AuthTokenOptionsError('x'), ExitCode.Startup],
    ['a port that is taken', Object.assign(new Error('x'), { syscall: 'listen' }), ExitCode.Startup],
    ['another system error', Object.assign(new Error('x'), { syscall: 'connect' }), ExitCode.Internal],
    ['a programming error', new TypeError('x'), ExitCode.Internal],
    ['a thrown value that is not an Error', { syscall: 'listen' }, ExitCode.Internal],
  ])('returns the documented exit code for %s', (_what, error, code) => {
    expect(serverExitCode(error)).toBe(code);
  });
});

it('fatalStopMessage advises freeing disk space for ENOSPC', () => {
  const stopped = (code: string): string => fatalStopMessage(new DiskError({ code, op: 'write', path: '/data/wal' }));
  expect(stopped('ENOSPC')).toMatch(/its disk is full. Free some space there/);
  expect(stopped('EIO')).toMatch(/it cannot continue/);
});
