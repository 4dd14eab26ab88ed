// Tests `make-mirror`, and the output of the `check` load tests.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { KV } from '../../../../src/api/gen/methods.ts';
import { FailoverConnection } from '../../../../src/client/connection.ts';
import { formatPerfVerdicts } from '../../../../src/commands/tools/check.ts';
import { processClock } from '../../../../src/host/process-clock.ts';
import { runWriteLoad } from '../../../../src/ops/write-load.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { CliFixture, type RunningCli } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';

/** A polling timeout that is long enough for a busy machine. */
const soon = { timeout: 15_000 };
let from: CliFixture;
let to: CliFixture;
beforeAll(async () => {
  from = await CliFixture.open();
  // In-memory members share a name and URL, so the destination needs its own token to get a different cluster id.
  to = await CliFixture.open({ 'initial-cluster-token': 'other' });
});
beforeEach(async () => {
  for (const { member } of [from, to]) await member.client.delete('', { prefix: true });
});

describe('make-mirror', () => {
  const mirror = (...words: string[]): RunningCli => from.start(['make-mirror', ...words, ...to.member.endpoints]);
  const ended = async (line: RunningCli): Promise<void> => {
    line.disconnect();
    expect((await line.done).code).toBe(1);
  };

  it('copies existing keys, then mirrors puts and deletes', async () => {
    await from.put({ 'a/1': 'x', 'a/2': 'y', b: 'z' });
    const line = mirror('--prefix=a/');
    await expect.poll(() => to.pairs(''), soon).toEqual({ 'a/1': 'x', 'a/2': 'y' });
    await from.put({ 'a/3': 'new', b: 'other' });
    await from.member.client.delete('a/1');
    await expect.poll(() => to.pairs(''), soon).toEqual({ 'a/2': 'y', 'a/3': 'new' });
    await ended(line);
  });

  it('keeps a newer value when one of several members applies an earlier write late', async () => {
    await to.put({ a: 'stale' });
    await from.put({ a: 'first' });
    const calls = vi.spyOn(FailoverConnection.prototype, 'call');
    onTestFinished(() => calls.mockRestore());
    const line = from.start(['make-mirror', `${to.member.endpoints.join()},${unreachableEndpoint}`]);
    await expect.poll(() => to.pairs(''), soon).toEqual({ a: 'first' });
    const writes = calls.mock.calls.filter(([{ name }]) => name === 'Put' || name === 'Txn');
    expect(writes).not.toEqual([]);
    await from.put({ a: 'second' });
    await expect.poll(() => to.pairs(''), soon).toEqual({ a: 'second' });
    for (const [method, request] of writes) await to.member.client.call(method, request);
    expect(await to.pairs('')).toEqual({ a: 'second' });
    await ended(line);
  });

  it('mirrors a transaction that deletes all keys and puts one of them again', async () => {
    await from.put({ a: 'old', b: 'old' });
    const line = mirror();
    await expect.poll(() => to.pairs(''), soon).toEqual({ a: 'old', b: 'old' });
    const requestDeleteRange = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
    const requestPut = { key: Buffer.from('b'), value: Buffer.from('new') };
    await from.member.client.call(KV.txn, { success: [{ requestDeleteRange }, { requestPut }] });
    await expect.poll(() => to.pairs(''), soon).toEqual({ b: 'new' });
    await ended(line);
  });

  it.each([
    '--force',
    '--max-deletes=1',
    '--sync --sum-batches',
    '--sync --rev=5',
    '--sync --promote',
    '--sync --namespace=a/',
  ])('rejects %s with status 128', async (flags) => {
    expect((await mirror(...flags.split(' ')).done).code).toBe(128);
  });

  it('rewrites the prefix with --dest-prefix, and strips it with --no-dest-prefix', async () => {
    await from.put({ 'a/1': 'x' });
    const renamed = mirror('--prefix=a/', '--dest-prefix=copy/');
    await expect.poll(() => to.pairs(''), soon).toEqual({ 'copy/1': 'x' });
    await ended(renamed);
    const bare = mirror('--prefix=a/', '--no-dest-prefix');
    await expect.poll(() => to.pairs(''), soon).toEqual({ 'copy/1': 'x', '1': 'x' });
    await ended(bare);
  });

  it('starts at --rev, and splits a revision that exceeds --max-txn-ops', async () => {
    const revision = await from.put({ old: '0' });
    await from.ok(['txn'], { stdin: '\nput a 1\nput b 2\nput c 3\n\n\n' });
    const line = mirror(`--rev=${revision + 1}`, '--max-txn-ops=2');
    await expect.poll(() => to.pairs(''), soon).toEqual({ a: '1', b: '2', c: '3' });
    const { kvs } = await to.member.client.get('', { prefix: true });
    expect(kvs.map((kv) => kv.modRevision - (kvs[0]?.modRevision ?? 0))).toEqual([0, 0, 1]);
    await ended(line);
  });

  it('copies more keys than fit in one page', async () => {
    for (let i = 0; i < 1001; i += 100)
      await from.ok(['import'], {
        stdin: JSON.stringify(
          Object.fromEntries(Array.from({ length: Math.min(100, 1001 - i) }, (_, j) => [`k${i + j}`, ''])),
        ),
      });
    const line = mirror();
    await expect.poll(async () => Object.keys(await to.pairs('')).length, soon).toBe(1001);
    await ended(line);
  });

  it('refuses to mirror a cluster into itself with overlapping prefixes', async () => {
    const own = from.member.endpoints[0] ?? '';
    expect(await from.failure(['make-mirror', own])).toEqual(exitsWith(128, 'mirrorLoop', '--dest-prefix'));
    expect(await from.fails(['make-mirror', '--prefix=a/', '--dest-prefix=a/b/', own])).toMatchObject({ code: 128 });
    expect(await from.fails(['make-mirror', '--dest-prefix=a', '--no-dest-prefix', own])).toMatchObject({ code: 128 });
    expect(await from.fails(['make-mirror'])).toMatchObject({ code: 128 });
  });

  it('requires confirmation for a protected destination, but not a protected source', async () => {
    const home = mkdtempSync(join(tmpdir(), 'tsetcd-mirror-'));
    const env = { HOME: home };
    const protect = (cli: CliFixture): Promise<unknown> =>
      cli.run(['context', 'add', 'prod', '--protected', `--endpoints=${cli.member.endpoints.join(',')}`], { env });
    try {
      await from.put({ 'a/1': 'x' });
      await protect(to);
      const words = ['make-mirror', '--prefix=a/', to.member.endpoints[0] ?? ''];
      expect(await from.failure(words, { env })).toEqual(exitsWith(1, 'confirmationRequired', 'prod'));
      expect((await from.run([...words, '--dry-run'], { env })).stdout).toMatch(
        /^would write the keys with the prefix "a\/" of this cluster to /,
      );
      expect((await from.run(words, { env, terminal: true, stdin: 'n\n' })).stderr).toMatch(
        /Continue on prod\? \[y\/N\] $/,
      );
      expect(await to.pairs('')).toEqual({});
      const meant = from.start([...words, '--yes'], { env });
      await expect.poll(() => to.pairs(''), soon).toEqual({ 'a/1': 'x' });
      await ended(meant);
      await protect(from);
      const read = from.start([...words, '--dest-prefix=b/'], { env });
      await expect.poll(() => to.pairs('b/'), soon).toEqual({ 'b/1': 'x' });
      await ended(read);
    } finally {
      rmSync(home, { recursive: true });
    }
  });

  it('fails when --rev is compacted', async () => {
    const revision = await from.put({ a: '1', b: '2' });
    await from.member.client.compact(revision);
    const { code, stderr } = await mirror('--rev=2').done;
    expect({ code, stderr }).toEqual({
      code: 1,
      stderr: expect.stringContaining('required revision has been compacted') as string,
    });
  });
});

describe('the write load of `check`', () => {
  const load = { prefix: 'load/', clients: 5, rate: Infinity, total: 40, durationMs: 60_000, valueBytes: 10 };
  const options = (): Parameters<typeof runWriteLoad>[0] => ({
    endpoints: from.member.endpoints,
    connect: connectHttp2,
  });

  it('writes each key once, and reports progress and latency', async () => {
    const reported: number[] = [];
    const result = await runWriteLoad(options(), { ...load, onProgress: (done) => reported.push(done) }, processClock);
    expect(result).toMatchObject({ done: 40, errors: new Map() });
    expect(reported).toEqual(Array.from({ length: 40 }, (_, i) => i + 1));
    const pairs = Object.entries(await from.pairs('load/'));
    expect(pairs).toHaveLength(40);
    expect(pairs.every(([, value]) => value === 'v'.repeat(10))).toBe(true);
    expect(result.slowestSeconds).toBeGreaterThan(0);
    expect(result.slowestSeconds).toBeLessThanOrEqual(result.seconds);
    expect(result.stddevSeconds).toBeLessThanOrEqual(result.slowestSeconds);
  });

  it('respects its rate and duration limits', async () => {
    const slow = await runWriteLoad(options(), { ...load, rate: 200, total: 30 }, processClock);
    expect(slow.done).toBe(30);
    expect(slow.seconds).toBeGreaterThan(0.12);
    const none = await runWriteLoad(options(), { ...load, durationMs: 0 }, processClock);
    expect(none).toMatchObject({ done: 0, slowestSeconds: 0, stddevSeconds: 0 });
  });

  it('counts failed writes by error', async () => {
    const result = await runWriteLoad(options(), { ...load, total: 3, valueBytes: 3 * 1024 * 1024 }, processClock);
    expect(result.done).toBe(3);
    expect([...result.errors.values()]).toEqual([3]);
  });

  it.each([
    [
      'a passing run',
      { done: 9100, seconds: 10, slowestSeconds: 0.5, stddevSeconds: 0.1 },
      ['PASS: Throughput is 910 writes/s', 'PASS: Slowest request took 0.500000s', 'PASS: Stddev is 0.100000s'],
    ],
    [
      'a run that is too slow',
      { done: 9000, seconds: 10, slowestSeconds: 0.51, stddevSeconds: 0.11 },
      [
        'FAIL: Throughput too low: 900 writes/s',
        'Slowest request took too long: 0.510000s',
        'Stddev too high: 0.110000s',
      ],
    ],
  ])('formatPerfVerdicts prints the verdicts for %s', (_what, result, verdicts) => {
    expect(formatPerfVerdicts({ ...result, errors: new Map() }, 1000)).toEqual(verdicts);
  });

  it('is refused for a non-empty prefix or an unknown --load', async () => {
    await from.put({ 'mine/a': '1' });
    for (const name of ['perf', 'datascale']) {
      expect(await from.fails(['check', name, '--prefix=mine/'])).toMatchObject({
        code: 3,
        error: expect.stringContaining('has keys. Delete with ') as string,
      });
      expect(await from.fails(['check', name, '--load=huge'])).toEqual({ code: 4, error: 'unknown load option huge' });
      expect(await from.fails(['check', name, '--load=toString'])).toMatchObject({ code: 4 });
    }
  });
});
