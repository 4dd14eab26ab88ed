// Tests that a slow consumer of a command's output gets the whole range at one revision, despite a compaction.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, op, type Client } from '../../../src/client/index.ts';
import { startSingleMember, launcher, program } from '../../support/member.ts';

let member: Awaited<ReturnType<typeof startSingleMember>>;
let client: Client;
const keys = 2000;

beforeAll(async () => {
  member = await startSingleMember();
  client = connect(member.endpoint);
  // Write more data than a command buffers for a slow consumer.
  const value = 'v'.repeat(10_000);
  for (let i = 0; i < keys; i += 100)
    await client
      .txn()
      .then(...Array.from({ length: 100 }, (_, j) => op.put(`slow/${i + j}`, value)))
      .commit();
}, 60_000);
afterAll(() => client.close());

it.each([
  ['get', 'slow/', '--prefix'],
  ['get', 'slow/', '--prefix', '-w', 'fields'],
  ['export', 'slow/'],
  ['diff', 'slow/', 'none/'],
])(
  '`%s %s` prints every key to a slow reader despite a concurrent compaction',
  { timeout: 60_000 },
  async (...words) => {
    const child = spawn(launcher, [program, ...words, '--command-timeout=30s'], {
      env: { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const ended = new Promise((resolve) => child.once('close', resolve));
    await once(child.stdout, 'readable');
    const { header } = await client.put('elsewhere', '');
    await client.compact(header?.revision ?? 0, { physical: true });
    let text = '';
    child.stdout.on('data', (d: Buffer) => (text += d.toString('latin1')));
    expect(await ended).toBe(words[0] === 'diff' ? 1 : 0);
    expect(text.match(words[0] === 'diff' ? /^- \d+$/gm : /slow\/\d+\b/g)?.length).toBe(keys);
  },
);
