// Tests what bulk commands skip and report when another client writes, compacts or revokes leases concurrently.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { KV, type MethodDef } from '../../../../src/api/gen/methods.ts';
import type { TxnRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { CliFixture } from '../../../support/command-line.ts';
import type { RunResult } from '../../../support/member.ts';
import { scratch } from '../../../support/scratch.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

let cli: CliFixture;
const dir = scratch().dir;
beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
});
afterEach(() => {
  vi.restoreAllMocks();
});

/** Runs `act` just before each matching transaction that a command sends. */
function before(fits: (txn: MessageInit<TxnRequest>) => boolean, act: () => Promise<unknown>): void {
  const call = CommandInvocation.prototype.call;
  vi.spyOn(CommandInvocation.prototype, 'call').mockImplementation(async function (
    this: CommandInvocation,
    method: MethodDef,
    request,
    options,
  ) {
    if (method.path === KV.txn.path && fits(request as MessageInit<TxnRequest>)) await act();
    return call.call(this, method, request as object, options);
  } as typeof call);
}
const writes = ({ compare }: MessageInit<TxnRequest>): boolean => (compare?.length ?? 0) > 0;
/** Wraps a predicate so that it matches only once. */
const once = (fits: (txn: MessageInit<TxnRequest>) => boolean): ((txn: MessageInit<TxnRequest>) => boolean) => {
  let done = false;
  return (txn) => !done && (done = fits(txn));
};
const lines = (pairs: Readonly<Record<string, string>>): string =>
  Object.entries(pairs)
    .map(([key, value]) => `${JSON.stringify({ key, value })}\n`)
    .join('');

/** Returns the lines of stderr that precede the final error message. */
const listed = ({ stderr }: RunResult): string[] => stderr.split('\n').slice(0, -2);

describe('a key written concurrently by another client', () => {
  it('is skipped by `import`, which writes the other keys', async () => {
    before(once(writes), () => cli.put({ b: 'theirs' }));
    const result = await cli.run([jsonErrors, 'import'], { stdin: lines({ a: '1', b: '2', c: '3' }) });
    expect([result.stdout.split('\n')[1], listed(result)]).toEqual(['created 2, changed 0', ['  b']]);
    expect(parseFailure(result)).toEqual(exitsWith(1, 'changedKeysSkipped', '1 key ', 'import'));
    expect(await cli.pairs('')).toEqual({ a: '1', b: 'theirs', c: '3' });
  });

  it('makes `apply` write nothing, and is skipped by `copy`', async () => {
    const file = join(dir, 'a.env');
    writeFileSync(file, 'A=1\nB=2\nC=3\n');
    before(once(writes), () => cli.put({ A: 'theirs', B: 'theirs' }));
    const applied = await cli.run([jsonErrors, 'apply', '-f', file]);
    expect([applied.stdout, listed(applied)]).toEqual(['', ['  A', '  B']]);
    expect(parseFailure(applied)).toEqual(exitsWith(1, 'keyChanged'));
    expect(await cli.pairs('')).toEqual({ A: 'theirs', B: 'theirs' });
    vi.restoreAllMocks();
    await cli.put({ 'from/a': '1', 'from/b': '2' });
    before(once(writes), () => cli.put({ 'to/b': 'theirs' }));
    const copied = await cli.run([jsonErrors, 'copy', 'from/', 'to/']);
    expect([copied.stdout, listed(copied)]).toEqual(['created 1\n', ['  to/b']]);
    expect(parseFailure(copied)).toEqual(exitsWith(1, 'changedKeysSkipped', 1));
    expect(await cli.pairs('to/')).toEqual({ 'to/a': '1', 'to/b': 'theirs' });
  });

  it('is not moved by `rename`', async () => {
    await cli.put({ 'from/a': '1' });
    before(once(writes), () => cli.put({ 'from/a': 'newer' }));
    expect(await cli.run(['rename', 'from/', 'to/'])).toMatchObject({ code: 1, stdout: 'nothing to do\n' });
    expect(await cli.pairs('')).toEqual({ 'from/a': 'newer' });
  });

  it('is not overwritten by `edit`, which keeps the edited text in a file', async () => {
    await cli.put({ k: 'old' });
    before(once(writes), () => cli.put({ k: 'theirs' }));
    const env = { PATH: process.env['PATH'], EDITOR: `sh -c 'printf mine > "$1"' sh` };
    const result = await cli.run([jsonErrors, 'edit', 'k'], { env });
    expect([parseFailure(result), await cli.pairs('')]).toEqual([exitsWith(1, 'keyChanged'), { k: 'theirs' }]);
    const [, kept = ''] = /^Your text is in (.*\/k)\n/.exec(result.stderr) ?? [];
    expect(kept).not.toBe('');
    rmSync(join(kept, '..'), { recursive: true });
  });

  it('is listed by `import`, up to 20 keys', async () => {
    const pairs = Object.fromEntries(Array.from({ length: 21 }, (_, i) => [`k${10 + i}`, '1']));
    before(once(writes), async () => {
      for (const key of Object.keys(pairs)) await cli.put({ [key]: 'theirs' });
    });
    const result = await cli.run([jsonErrors, 'import'], { stdin: lines(pairs) });
    expect(listed(result)).toEqual(
      Object.keys(pairs)
        .slice(0, 20)
        .map((key) => `  ${key}`),
    );
    expect(parseFailure(result)).toEqual(exitsWith(1, 'changedKeysSkipped', 21));
  });
});

describe('an import', () => {
  /**
   * Generates `n` keys. `import` reads existing keys in batches, and the tests use enough keys to write and compact
   * between two batches.
   */
  const many = (n: number): Record<string, string> =>
    Object.fromEntries(Array.from({ length: n }, (_, i) => [`k${100 + i}`, 'new']));
  const atSecondLook = (act: () => Promise<number>): void => {
    let looks = 0;
    before(
      (txn) => !writes(txn) && ++looks === 2,
      async () => cli.member.client.compact(await act()),
    );
  };

  it('continues when the revision of its plan is compacted', async () => {
    await cli.put({ k100: 'old', k249: 'old' });
    atSecondLook(() => cli.put({ elsewhere: '' }));
    expect(await cli.run(['import', '--overwrite'], { stdin: lines(many(150)) })).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/\ncreated 148, changed 2\n$/) as string,
      stderr: '',
    });
    expect(await cli.pairs('')).toEqual({ ...many(150), elsewhere: '' });
  });

  it('skips keys changed after planning, even if the history was compacted since', async () => {
    await cli.put({ k100: 'old', k101: 'old' });
    atSecondLook(async () => {
      await cli.member.client.delete('k101');
      return cli.put({ k100: 'theirs' });
    });
    const result = await cli.run([jsonErrors, 'import', '--overwrite'], { stdin: lines(many(150)) });
    expect(listed(result)).toEqual(['  k100', '  k101']);
    expect(parseFailure(result)).toEqual(exitsWith(1, 'changedKeysSkipped', 2, 'import'));
    const { k101: _, ...others } = many(150);
    expect(await cli.pairs('')).toEqual({ ...others, k100: 'theirs' });
  });

  it('grants one lease per lease id in the file, with a TTL of at least one second', async () => {
    const stdin = [
      { key: 'a', value: '1', lease: 'ff', ttl: 0 },
      { key: 'b', value: '1', lease: 'ff', ttl: 0 },
    ];
    const granted: unknown[] = [];
    const call = CommandInvocation.prototype.call;
    vi.spyOn(CommandInvocation.prototype, 'call').mockImplementation(async function (
      this: CommandInvocation,
      method: MethodDef,
      request,
      options,
    ) {
      if (method.name === 'LeaseGrant') granted.push(request);
      return call.call(this, method, request as object, options);
    } as typeof call);
    expect(await cli.ok(['import'], { stdin: stdin.map((o) => `${JSON.stringify(o)}\n`).join('') })).toContain(
      'created 2, changed 0, under 1 new lease\n',
    );
    expect(granted).toEqual([{ TTL: 1 }]);
  });
});
