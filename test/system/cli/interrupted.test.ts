// Kills bulk commands at various points. No data may be lost, and running the command again must finish the job.
// @module-tag long
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Client, connect, op } from '../../../src/client/index.ts';
import { startSingleMember, launcher, program, scratch } from '../../support/member.ts';

/** Enough keys for a command to need many transactions of 100 keys, so that it can be killed midway. */
const keys = 3000;
const kills = process.env['TSETCD_FULL'] === '1' ? 20 : 3;
const name = (i: number): string => String(i).padStart(5, '0');

let member: Awaited<ReturnType<typeof startSingleMember>>;
let client: Client;
const temp = scratch();

beforeAll(async () => {
  member = await startSingleMember();
  client = connect({ endpoints: [member.endpoint] });
});
afterAll(() => client.close());

async function fill(prefix: string, value: (i: number) => string): Promise<void> {
  for (let at = 0; at < keys; at += 100) {
    const puts = Array.from({ length: 100 }, (_, i) => op.put(prefix + name(at + i), value(at + i)));
    await client
      .txn()
      .then(...puts)
      .commit();
  }
}

async function pairs(prefix: string): Promise<Map<string, string>> {
  const { kvs } = await client.get(prefix, { prefix: true });
  return new Map(
    kvs.map((kv) => [Buffer.from(kv.key).toString().slice(prefix.length), Buffer.from(kv.value).toString()]),
  );
}

/** Starts a command, and kills it after its `n`-th write. Resolves with true if it finished before that. */
async function killedAt(words: readonly string[], n: number): Promise<boolean> {
  const child = spawn(launcher, [program, ...words], {
    env: { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint },
    stdio: 'ignore',
  });
  const ended = new Promise<number | null>((resolve) => child.once('exit', resolve));
  const stop = new AbortController();
  void (async () => {
    let revisions = 0;
    for await (const _ of client.watch('', { prefix: true, signal: stop.signal }))
      if (++revisions === n) child.kill('SIGKILL');
  })().catch(() => undefined);
  const code = await ended;
  stop.abort();
  return code === 0;
}

/** Repeatedly runs and kills the command, calling `look` to check the data each time. Then runs it to completion. */
async function throughKills(words: readonly string[], look: () => Promise<void>): Promise<void> {
  for (let i = 0; i < kills; i++) {
    await killedAt(words, 1 + ((i * 7) % (keys / 100)));
    await look();
  }
  expect(await killedAt(words, Infinity), words.join(' ')).toBe(true);
}

it(
  'rename, copy, apply and rollback lose nothing when killed, and complete when rerun',
  { timeout: 600_000 },
  async () => {
    await fill('a/', (i) => `v${i}`);
    const wanted = await pairs('a/');
    await throughKills(['rename', 'a/', 'b/'], async () => {
      const [from, to] = await Promise.all([pairs('a/'), pairs('b/')]);
      // Each key must be under exactly one prefix. The two reads are consistent, because the writer has been killed.
      expect(from.size + to.size).toBe(keys);
    });
    expect(await pairs('b/')).toEqual(wanted);
    await throughKills(['copy', 'b/', 'c/'], async () => expect(await pairs('b/')).toEqual(wanted));
    expect(await pairs('c/')).toEqual(wanted);

    const { header } = await client.get('c/');
    const file = join(temp.dir, 'wanted.jsonl');
    const lines = Array.from({ length: keys }, (_, i) => JSON.stringify({ key: `c/${name(i + 500)}`, value: `w${i}` }));
    writeFileSync(file, lines.join('\n'));
    await throughKills(['apply', '-f', file, '--prune=c/'], async () =>
      expect((await pairs('c/')).size).toBeGreaterThanOrEqual(keys - 500),
    );
    expect(await pairs('c/')).toEqual(new Map(lines.map((_, i) => [name(i + 500), `w${i}`])));
    await throughKills(['rollback', 'c/', `--to=${header?.revision}`], async () => {
      for (const [key, value] of await pairs('c/')) expect([wanted.get(key), `w${Number(key) - 500}`]).toContain(value);
    });
    expect(await pairs('c/')).toEqual(wanted);
  },
);
