// Tests what RPC handlers record for the slow request log: row counts, the read index wait and the work time.
import { beforeEach, expect, it } from 'vitest';
import { KV } from '../../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { InProcessChannel } from '../../../../src/wire/in-process.ts';
import type { CompletedCallInfo } from '../../../../src/wire/server/observer.ts';
import { ServicesFixture } from './raftless-member.ts';

let channel: InProcessChannel;
let handled: CompletedCallInfo[];
beforeEach(() => {
  const { member, table } = new ServicesFixture();
  const txn = member.kv.write();
  for (let i = 0; i < 1100; i++) txn.put(utf8Bytes(`k${String(i).padStart(4, '0')}`), utf8Bytes('v'), 0n);
  txn.end();
  handled = [];
  const observer = {
    started() {},
    received() {},
    sent() {},
    handled: (call: CompletedCallInfo) => void handled.push(call),
  };
  channel = new InProcessChannel({ table, clock: member.clock, observer: { method: () => observer } as never });
});

const all = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l') };

it.each([
  ['without a limit', all, 1100, true],
  ['with a limit', { ...all, limit: 1050 }, 1050, true],
  ['with a small limit', { ...all, limit: 10 }, 10, false],
  ['sorted', { ...all, sortOrder: 2 }, 1100, true],
  ['sorted, with a limit', { ...all, sortOrder: 2, limit: 10 }, 10, true],
])('Range records row counts and timings for the slow request log: %s', async (_, request, rows, timed) => {
  await channel.unary(KV.range, request);
  const [call] = handled;
  expect([call?.rows, call?.rowsInAll]).toEqual([rows, 1100]);
  expect([call?.agreedMs !== undefined, call?.workedMs !== undefined]).toEqual([true, timed]);
});

it('a serializable Range and Compact record work time but no read index wait', async () => {
  await channel.unary(KV.range, { ...all, serializable: true });
  await channel.unary(KV.compact, { revision: 2 });
  expect(handled.map((call) => [call.agreedMs !== undefined, call.workedMs !== undefined])).toEqual([
    [false, true],
    [false, true],
  ]);
});
