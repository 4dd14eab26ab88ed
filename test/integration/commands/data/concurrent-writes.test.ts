// Commands on many keys while somebody else writes, compacts or ends leases: what is left alone, and what is said of it.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { KV, type MethodDef } from '../../../../src/api/gen/methods.ts';
import type { TxnRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { Desk } from '../../../support/command-line.ts';
import type { Ran } from '../../../support/member.ts';
import { scratch } from '../../../support/scratch.ts';
import { exitsWith, failureOf, jsonErrors } from '../../../support/error-reason.ts';

let desk: Desk;
const dir = scratch().dir;
beforeAll(async () => {
  desk = await Desk.open();
});
beforeEach(async () => {
  await desk.member.client.delete('', { prefix: true });
});
afterEach(() => {
  vi.restoreAllMocks();
});

/** Does something right before each transaction of commands that fits. */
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
/** The first of them only. */
const once = (fits: (txn: MessageInit<TxnRequest>) => boolean): ((txn: MessageInit<TxnRequest>) => boolean) => {
  let done = false;
  return (txn) => !done && (done = fits(txn));
};
const lines = (pairs: Readonly<Record<string, string>>): string =>
  Object.entries(pairs)
    .map(([key, value]) => `${JSON.stringify({ key, value })}\n`)
    .join('');

/** The lines of standard error above the error. */
const listed = ({ stderr }: Ran): string[] => stderr.split('\n').slice(0, -2);

describe('a key written concurrently by another client', () => {
  it('is skipped by `import`, which writes the other keys', async () => {
    before(once(writes), () => desk.put({ b: 'theirs' }));
    const ran = await desk.run([jsonErrors, 'import'], { stdin: lines({ a: '1', b: '2', c: '3' }) });
    expect([ran.stdout.split('\n')[1], listed(ran)]).toEqual(['created 2, changed 0', ['  b']]);
    expect(failureOf(ran)).toEqual(exitsWith(1, 'changedKeysSkipped', '1 key ', 'import'));
    expect(await desk.pairs('')).toEqual({ a: '1', b: 'theirs', c: '3' });
  });

  it('is skipped by `apply` and `copy`', async () => {
    const file = join(dir, 'a.env');
    writeFileSync(file, 'A=1\nB=2\n');
    before(once(writes), () => desk.put({ A: 'theirs', B: 'theirs' }));
    const applied = await desk.run([jsonErrors, 'apply', '-f', file]);
    expect([applied.stdout, listed(applied)]).toEqual(['nothing to do\n', ['  A', '  B']]);
    expect(failureOf(applied)).toEqual(exitsWith(1, 'changedKeysSkipped', 2));
    vi.restoreAllMocks();
    await desk.put({ 'from/a': '1', 'from/b': '2' });
    before(once(writes), () => desk.put({ 'to/b': 'theirs' }));
    const copied = await desk.run([jsonErrors, 'copy', 'from/', 'to/']);
    expect([copied.stdout, listed(copied)]).toEqual(['created 1\n', ['  to/b']]);
    expect(failureOf(copied)).toEqual(exitsWith(1, 'changedKeysSkipped', 1));
    expect(await desk.pairs('to/')).toEqual({ 'to/a': '1', 'to/b': 'theirs' });
  });

  it('is not moved by `rename`', async () => {
    await desk.put({ 'from/a': '1' });
    before(once(writes), () => desk.put({ 'from/a': 'newer' }));
    expect(await desk.run(['rename', 'from/', 'to/'])).toMatchObject({ code: 1, stdout: 'nothing to do\n' });
    expect(await desk.pairs('')).toEqual({ 'from/a': 'newer' });
  });

  it('is not overwritten by `edit`, which keeps the edited text in a file', async () => {
    await desk.put({ k: 'old' });
    before(once(writes), () => desk.put({ k: 'theirs' }));
    const env = { PATH: process.env['PATH'], EDITOR: `sh -c 'printf mine > "$1"' sh` };
    const ran = await desk.run([jsonErrors, 'edit', 'k'], { env });
    expect([failureOf(ran), await desk.pairs('')]).toEqual([exitsWith(1, 'keyChanged'), { k: 'theirs' }]);
    const [, kept = ''] = /^Your text is in (.*\/k)\n/.exec(ran.stderr) ?? [];
    expect(kept).not.toBe('');
    rmSync(join(kept, '..'), { recursive: true });
  });

  it('is listed by `import`, up to 20 keys', async () => {
    const pairs = Object.fromEntries(Array.from({ length: 21 }, (_, i) => [`k${10 + i}`, '1']));
    before(once(writes), async () => {
      for (const key of Object.keys(pairs)) await desk.put({ [key]: 'theirs' });
    });
    const ran = await desk.run([jsonErrors, 'import'], { stdin: lines(pairs) });
    expect(listed(ran)).toEqual(
      Object.keys(pairs)
        .slice(0, 20)
        .map((key) => `  ${key}`),
    );
    expect(failureOf(ran)).toEqual(exitsWith(1, 'changedKeysSkipped', 21));
  });
});

describe('an import', () => {
  /** More than one look-up takes; the last keys are looked up behind somebody else's writes, at whose revision all before is compacted. */
  const many = (n: number): Record<string, string> =>
    Object.fromEntries(Array.from({ length: n }, (_, i) => [`k${100 + i}`, 'new']));
  const atSecondLook = (act: () => Promise<number>): void => {
    let looks = 0;
    before(
      (txn) => !writes(txn) && ++looks === 2,
      async () => desk.member.client.compact(await act()),
    );
  };

  it('continues when the revision of its plan is compacted', async () => {
    await desk.put({ k100: 'old', k249: 'old' });
    atSecondLook(() => desk.put({ elsewhere: '' }));
    expect(await desk.run(['import', '--overwrite'], { stdin: lines(many(150)) })).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/\ncreated 148, changed 2\n$/) as string,
      stderr: '',
    });
    expect(await desk.pairs('')).toEqual({ ...many(150), elsewhere: '' });
  });

  it('skips keys changed after planning, even if the history was compacted since', async () => {
    await desk.put({ k100: 'old', k101: 'old' });
    atSecondLook(async () => {
      await desk.member.client.delete('k101');
      return desk.put({ k100: 'theirs' });
    });
    const ran = await desk.run([jsonErrors, 'import', '--overwrite'], { stdin: lines(many(150)) });
    expect(listed(ran)).toEqual(['  k100', '  k101']);
    expect(failureOf(ran)).toEqual(exitsWith(1, 'changedKeysSkipped', 2, 'import'));
    const { k101: _, ...others } = many(150);
    expect(await desk.pairs('')).toEqual({ ...others, k100: 'theirs' });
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
    expect(await desk.ok(['import'], { stdin: stdin.map((o) => `${JSON.stringify(o)}\n`).join('') })).toContain(
      'created 2, changed 0, under 1 new lease\n',
    );
    expect(granted).toEqual([{ TTL: 1 }]);
  });
});
