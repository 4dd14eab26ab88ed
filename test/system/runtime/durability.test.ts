// Checks with strace that the runtime really makes the system calls on which durability depends.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import { command, scratch, startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

/**
 * A system call in strace's output. `start` and `end` are the lines on which it began and returned, which differ if
 * another thread made a call in between.
 */
interface SystemCall {
  text: string;
  readonly start: number;
  end: number;
}

function parseTrace(trace: string): SystemCall[] {
  const calls: SystemCall[] = [];
  const lastByThread = new Map<string, SystemCall>();
  trace.split('\n').forEach((line, index) => {
    const [, thread = '', text = ''] = /^(\d+) +(.*)/.exec(line) ?? [];
    const last = lastByThread.get(thread)!;
    if (text.startsWith('<...')) Object.assign(last, { text: last.text + text, end: index });
    else {
      calls.push({ text, start: index, end: index });
      lastByThread.set(thread, calls.at(-1)!);
    }
  });
  return calls;
}

const temp = scratch();
/**
 * Mix value sizes to cover both code paths: small writes may be synced on the event loop, and large writes on another
 * thread.
 */
const writes = Array.from({ length: 30 }, (_, i) => ({ key: `traced-${i}-key`, bytes: i % 3 === 0 ? 300_000 : 10 }));

async function traceMember(name: string, args: readonly string[]): Promise<SystemCall[]> {
  const file = join(temp.dir, name);
  const filter = 'trace=/^(p?write|send|f(data)?sync|rename)';
  // With `strace -D`, the member remains the test's direct child process, and so receives the test's signals.
  const strace = ['strace', '-D', '-f', '-y', '-s', '8192', '-e', filter, '-o', file];
  const member = await startSingleMember({ command: [...strace, ...command, 'server'], args });
  const client = connect(member.endpoint);
  for (const { key, bytes } of writes) {
    // Also read the key in the txn, so that the response contains the key and can be found in strace's output.
    const put = { key: Buffer.from(key), value: Buffer.alloc(bytes, 'v') };
    await client.call(rpc.KV.txn, {
      success: [{ requestPut: put }, { requestRange: { key: put.key, keysOnly: true } }],
    });
  }
  await client.compact(writes.length, { physical: true });
  await client.call(rpc.Maintenance.defragment, {});
  client.close();
  const exited = new RegExp(`^${member.pid} +\\+\\+\\+`, 'm');
  await member.stop();
  await until('the end of the trace', () => exited.test(readFileSync(file, 'latin1')));
  return parseTrace(readFileSync(file, 'latin1'));
}

const syncedPath = ({ text }: SystemCall) => /^f(?:data)?sync\(\d+<([^>]+)>.*= 0$/.exec(text)?.[1];

function isSyncedBeforeReply(calls: readonly SystemCall[], key: string): boolean {
  const find = (target: RegExp) => calls.find(({ text }) => target.test(text) && text.includes(key))!;
  const write = find(/^\w+\(\d+<[^>]+\.wal>/);
  const reply = find(/^\w+\(\d+<(socket|TCP)/);
  return calls.some((call) => syncedPath(call)?.endsWith('.wal') && call.start > write.end && call.end < reply.start);
}

describe.skipIf(spawnSync('strace', ['true']).status !== 0)('a member under strace', () => {
  let calls: SystemCall[];
  beforeAll(async () => {
    calls = await traceMember('safe', ['--snapshot-count=10']);
  });

  it('syncs the WAL between writing an entry and acknowledging it', () => {
    expect(writes.filter(({ key }) => !isSyncedBeforeReply(calls, key))).toEqual([]);
  });

  it('syncs the directory after each rename', () => {
    const renames = calls.filter(({ text }) => /^rename.*= 0$/.test(text));
    const unsynced = renames.filter(({ text, end }) => {
      const target = [...text.matchAll(/"([^"]+)"/g)][1]![1]!;
      return !calls.some((call) => call.start > end && syncedPath(call) === dirname(target));
    });
    expect(renames.length).toBeGreaterThan(2);
    expect(unsynced).toEqual([]);
  });

  it('acknowledges without a sync under --unsafe-no-fsync', async () => {
    const unsafe = await traceMember('unsafe', ['--unsafe-no-fsync']);
    expect(writes.filter(({ key }) => isSyncedBeforeReply(unsafe, key))).toEqual([]);
  });
});
