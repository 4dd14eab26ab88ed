// Tests how a continuous backup handles failures and stop signals.
import { once } from 'node:events';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { EtcdError } from '../../../../src/client/errors.ts';
import type { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { runContinuousBackup } from '../../../../src/commands/backup/continuous.ts';
import { ChangeStream } from '../../../../src/backup/continuous/change-stream.ts';
import { SegmentWriter } from '../../../../src/backup/continuous/segment-writer.ts';
import { ReplicationLag } from '../../../../src/backup/continuous/replication-lag.ts';
import { CommandError, ExitCode } from '../../../../src/commands/process/exit.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';
import { withReason } from '../../../support/error-reason.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

const flagsFor = (dir: string, endpoints: readonly string[]): object => ({
  has: () => false,
  given: () => false,
  source: () => 'default',
  bool: (name: string) => name === 'insecure-transport',
  int: () => 0,
  duration: () => 0,
  string: (name: string) => (name === 'to' ? dir : ''),
  strings: (name: string) => (name === 'endpoints' ? endpoints : []),
});

it(
  'continuous backup exits within a minute of the stop signal when the storage hangs',
  { timeout: 60_000 },
  async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    const temp = scratch();
    const stop = new AbortController();
    const reported: unknown[] = [];
    let begun = (): void => undefined;
    const asked = new Promise<void>((resolve) => (begun = resolve));
    const client = (): Promise<never> => {
      begun();
      return new Promise(() => undefined);
    };
    const flags = { has: () => false, given: () => false, string: (name: string) => (name === 'to' ? temp.dir : '') };
    const inv = { flags, program: { env: {} }, client } as unknown as CommandInvocation;
    const running = runContinuousBackup(inv, {
      key: undefined,
      stop: stop.signal,
      everyMs: 1000,
      makeBase: () => Promise.reject(new Error('no backup is due')),
      report: (error) => {
        reported.push(error);
        if (!stop.signal.aborted) throw error;
      },
      clock: new RealClock(),
    });
    await Promise.race([asked, running]);
    stop.abort();
    await vi.advanceTimersByTimeAsync(60_000);
    expect(await running).toBe(false);
    expect(reported).toEqual([withReason('storageTimeoutAtStop')]);
    temp.remove();
  },
);

it('continuous backup discards its auth token when a call to the cluster times out', async () => {
  const temp = scratch();
  const stop = new AbortController();
  const forgetToken = vi.fn(() => true);
  const connection = {
    endpoints: ['a'],
    call: () => Promise.reject(new RpcError(errors.contextDeadlineExceeded)),
    forgetToken,
  };
  const flags = flagsFor(temp.dir, ['127.0.0.1:1']);
  const inv = { flags, program: { env: {} }, client: () => Promise.resolve({ connection }), commandTimeoutMs: 1000 };
  await runContinuousBackup(inv as unknown as CommandInvocation, {
    key: undefined,
    stop: stop.signal,
    everyMs: 1000,
    makeBase: () => Promise.reject(new Error('no backup is due')),
    report: () => stop.abort(),
    clock: new RealClock(),
  });
  expect(forgetToken).toHaveBeenCalled();
  temp.remove();
});

describe('runContinuousBackup', () => {
  const temp = scratch();
  let inv: CommandInvocation;
  beforeAll(async () => {
    const { member } = await CliFixture.open();
    const flags = flagsFor(temp.dir, member.endpoints);
    const client = (): Promise<unknown> => Promise.resolve(member.client);
    inv = { flags, program: { env: {} }, client, commandTimeoutMs: 5000 } as unknown as CommandInvocation;
  });
  afterAll(() => temp.remove());

  /** A clock that shortens delays to at most 20 ms. Timers of 10 s or more are timeouts, and stay unchanged. */
  const clock = new RealClock();
  clock.after = (ms, fn) => new RealClock().after(ms < 10_000 ? Math.min(ms, 20) : ms, fn);

  /** Simulates a base backup that runs until `stop` is aborted, which may already have happened. */
  async function failOnStop(stop: AbortSignal): Promise<never> {
    if (!stop.aborted) await once(stop, 'abort');
    throw stop.reason;
  }

  it('reports stoppedBeforeFullBackup when stopped during its first full backup', async () => {
    const stop = new AbortController();
    const reported: unknown[] = [];
    const isWhole = await runContinuousBackup(inv, {
      key: undefined,
      stop: stop.signal,
      everyMs: 60_000,
      // Request a stop during the base backup, which then fails as a real one would.
      makeBase: () => {
        stop.abort();
        return Promise.reject(stop.signal.reason as Error);
      },
      report: (error) => reported.push(error),
      clock,
    });
    expect([isWhole, reported]).toEqual([false, [withReason('stoppedBeforeFullBackup')]]);
  });

  it("keeps polling the cluster's revision while the storage hangs", async () => {
    const stop = new AbortController();
    const asked = vi.spyOn(ReplicationLag.prototype, 'saw');
    let answer = (): void => undefined;
    const hangs = new Promise<void>((resolve) => (answer = resolve));
    const cover = vi.spyOn(SegmentWriter.prototype, 'cover').mockResolvedValueOnce(undefined).mockReturnValue(hangs);
    const running = runContinuousBackup(inv, {
      key: undefined,
      stop: stop.signal,
      everyMs: 60_000,
      makeBase: () => failOnStop(stop.signal),
      report: () => undefined,
      clock,
    });
    await until('the place to hang', () => cover.mock.calls.length > 1);
    const { length } = asked.mock.calls;
    await until('further answers', () => asked.mock.calls.length > length + 1);
    stop.abort();
    answer();
    await running;
  });

  it('retries without reporting an error when the watch fails once during an election', async () => {
    const stop = new AbortController();
    const reported: unknown[] = [];
    const follow = vi.spyOn(ChangeStream.prototype, 'follow');
    follow.mockRejectedValueOnce(
      new EtcdError(new RpcError(errors.timeoutDueToLeaderFail), inv.flags.strings('endpoints')[0] ?? ''),
    );
    const running = runContinuousBackup(inv, {
      key: undefined,
      stop: stop.signal,
      everyMs: 60_000,
      makeBase: () => failOnStop(stop.signal),
      report: (error) => reported.push(error),
      clock,
    });
    await until('the next watch', () => follow.mock.calls.length > 1);
    stop.abort();
    await running;
    expect(reported).toEqual([withReason('stoppedBeforeFullBackup')]);
  });

  it('retries a failed first full backup without waiting for the backup interval', async () => {
    const stop = new AbortController();
    let attempts = 0;
    await runContinuousBackup(inv, {
      key: undefined,
      stop: stop.signal,
      everyMs: 3_600_000,
      makeBase: () => {
        if (++attempts === 3) stop.abort();
        return Promise.reject(new CommandError(ExitCode.Error, 'no member gives a snapshot'));
      },
      report: () => undefined,
      clock,
    });
    expect(attempts).toBe(3);
  });
});
