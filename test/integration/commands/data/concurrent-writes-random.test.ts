// Tests bulk commands during random concurrent writes.
// @module-tag long
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it, vi } from 'vitest';
import { KV, type MethodDef } from '../../../../src/api/gen/methods.ts';
import { forEachHistoryEvent, type KeyChange } from '../../../../src/bulk/key-history.ts';
import { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { random } from '../../../support/random.ts';
import { scratch } from '../../../support/scratch.ts';

const rounds = process.env['TSETCD_FULL'] === '1' ? 1000 : 8;
const firstSeed = Number(process.env['TSETCD_SEED'] ?? 1);
const keys = 24;
const dir = scratch().dir;
const file = join(dir, 'wanted.json');
const names = Array.from({ length: keys }, (_, i) => String(10 + i));
const batchesWarning = /^warning: the changes did not fit into one revision.*\n/i;

let cli: CliFixture;
beforeAll(async () => {
  // Small transactions give the concurrent writer more chances to interleave.
  cli = await CliFixture.open({ 'max-txn-ops': 5 });
});

type Pairs = Readonly<Record<string, string>>;

interface Job {
  readonly words: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** Given the keys before the command, returns the keys expected afterwards if no other client writes. */
  readonly result: (before: Pairs) => Pairs;
}

const below = (prefix: string, pairs: Pairs): (readonly [string, string])[] =>
  Object.entries(pairs).flatMap(([key, value]) =>
    key.startsWith(prefix) ? [[key.slice(prefix.length), value] as const] : [],
  );
const at = (prefix: string, pairs: readonly (readonly [string, string])[]): Pairs =>
  Object.fromEntries(pairs.map(([name, value]) => [prefix + name, value]));
const without = (prefix: string, pairs: Pairs): Pairs =>
  Object.fromEntries(Object.entries(pairs).filter(([key]) => !key.startsWith(prefix)));

const jobs: Readonly<
  Record<string, (then: { readonly revision: number; readonly pairs: Pairs }, wanted: Pairs) => Job>
> = {
  apply: (_, wanted) => ({
    words: ['apply', '-f', file, '--prune=a/'],
    result: (b) => ({ ...without('a/', b), ...wanted }),
  }),
  import: (_, wanted) => ({ words: ['import', file, '--overwrite'], result: (b) => ({ ...b, ...wanted }) }),
  copy: () => ({ words: ['copy', 'a/', 'b/', '--overwrite'], result: (b) => ({ ...b, ...at('b/', below('a/', b)) }) }),
  rename: () => ({
    words: ['rename', 'a/', 'b/', '--overwrite'],
    result: (b) => ({ ...without('a/', b), ...at('b/', below('a/', b)) }),
  }),
  rollback: ({ revision, pairs }) => ({
    words: ['rollback', 'a/', `--to=${revision}`],
    result: (b) => ({ ...without('a/', b), ...at('a/', below('a/', pairs)) }),
  }),
  edit: () => ({
    words: ['edit', 'a/10'],
    env: { PATH: process.env['PATH'], EDITOR: `sh -c 'echo edited > "$1"' sh` },
    result: (b) => ({ ...b, 'a/10': 'edited' }),
  }),
  undelete: () => ({ words: ['undelete', 'a/10'], result: (b) => b }),
};
/** These commands read one key and write it once, so every concurrent write happens after their read. */
const ofOneKey: readonly string[] = ['edit', 'undelete'];

/** A concurrent client that makes random puts and deletes, and records their revisions. */
class Others {
  readonly revisions = new Set<number>();
  readonly #next: ReturnType<typeof random>;
  #values = 0;

  constructor(next: ReturnType<typeof random>) {
    this.#next = next;
  }

  async write(): Promise<void> {
    const { client } = cli.member;
    const key = `${this.#next() < 0.5 ? 'a/' : 'b/'}${names[Math.floor(this.#next() * keys)] ?? ''}`;
    // Delete only existing keys, since deleting a missing key creates no revision.
    const deletes = this.#next() < 0.3 && (await client.getOne(key)) !== undefined;
    const { header } = await (deletes ? client.delete(key) : client.put(key, `theirs ${++this.#values}`));
    this.revisions.add(header?.revision ?? 0);
  }
}

it.each(Object.keys(jobs).flatMap((name) => Array.from({ length: rounds }, (_, i) => [name, firstSeed + i] as const)))(
  '%s loses no concurrent write, and completes when rerun (seed %d)',
  async (name, seed) => {
    const next = random(seed);
    const { client } = cli.member;
    const some = (prefix: string, value: string): Pairs =>
      Object.fromEntries(names.filter(() => next() < 0.7).map((n) => [prefix + n, `${value} ${n}`]));
    await client.delete('', { prefix: true });
    await cli.put({ 'a/10': 'then', ...some('a/', 'then'), ...some('b/', 'then') });
    const then = { pairs: await cli.pairs(''), revision: (await client.get('a/10')).header?.revision ?? 0 };
    await cli.put({ 'a/11': 'now', ...some('a/', 'now') });
    if (name === 'undelete') await client.delete('a/10');
    const wanted = { 'a/11': 'wanted', ...some('a/', 'wanted') };
    writeFileSync(file, JSON.stringify(wanted));
    const job = jobs[name]?.(then, wanted);
    if (job === undefined) throw new Error(name);

    const there = await cli.pairs('');
    /** The keys that may not have existed when the command read the store to plan its writes. */
    const absent = new Set(
      ['a/', 'b/'].flatMap((prefix) => names.map((n) => prefix + n)).filter((key) => !Object.hasOwn(there, key)),
    );
    const others = new Others(random(seed + 1_000_000));
    const from = ((await client.get('a/10')).header?.revision ?? 0) + 1;
    const call = CommandInvocation.prototype.call;
    const calls = vi.spyOn(CommandInvocation.prototype, 'call').mockImplementation(async function (
      this: CommandInvocation,
      method: MethodDef,
      request,
      options,
    ) {
      if (method.path === KV.txn.path) while (next() < 0.5) await others.write();
      return call.call(this, method, request as object, options);
    } as typeof call);
    const result = await cli.run(job.words, { env: job.env ?? {} });
    calls.mockRestore();

    const to = (await client.get('a/10')).header?.revision ?? 0;
    const last = new Map<string, KeyChange>();
    const ours = new Set<string>();
    let began = ofOneKey.includes(name) ? from - 1 : Infinity;
    const see = (change: KeyChange): void => {
      const key = String(change.kv.key);
      if (others.revisions.has(change.kv.modRevision)) {
        if (change.deleted && began === Infinity) absent.add(key);
      } else {
        began = Math.min(began, change.kv.modRevision);
        ours.add(key);
        const before = last.get(key);
        // The command must not overwrite a concurrent change. The exception is a key that another client created and
        // deleted again, since nothing is lost then.
        const isLost = before !== undefined && before.kv.modRevision > began && !(before.deleted && absent.has(key));
        expect(isLost, `what somebody else did to ${key} after the plan was made is lost`).toBe(false);
      }
      last.set(key, change);
    };
    const all = new Uint8Array(1);
    if (to >= from)
      await forEachHistoryEvent(client, { key: all, rangeEnd: all }, { from, to, timeoutMs: 10_000 }, see);
    // The command must report every key that it skipped.
    const named = [...result.stderr.matchAll(/^ {2}(\S+)$/gm)].map(([, key = '']) => key);
    const errors = result.stderr.replace(batchesWarning, '');
    expect(result.code, result.stderr).toBe(errors === '' || errors === 'nothing was changed\n' ? 0 : 1);
    for (const key of named) expect(ours.has(key), `${key} was left alone`).toBe(false);

    if (ofOneKey.includes(name)) {
      if (name === 'edit' && result.code === 1)
        rmSync(join(/^Your text is in (.*)$/m.exec(result.stderr)?.[1] ?? '', '..'), { recursive: true });
      return;
    }
    // Without concurrent writes, a second run completes the job, and a third has nothing to do.
    const before = await cli.pairs('');
    const { code, stderr } = await cli.run(job.words);
    expect({ code, stderr: stderr.replace(batchesWarning, '') }).toEqual({ code: 0, stderr: '' });
    expect(await cli.pairs('')).toEqual(job.result(before));
    expect(await cli.ok(job.words)).toMatch(/nothing to do|created 0, changed 0/);
  },
);
