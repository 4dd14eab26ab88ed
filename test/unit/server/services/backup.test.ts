// Tests the differential backup RPC, which lists the base backup's surviving rows and sends the newer rows as a file.
import { expect, it } from 'vitest';
import { Backup, type ChangesRequest, type ChangesResponse } from '../../../../src/api/gen/tsetcdpb.ts';
import { KV } from '../../../../src/api/gen/methods.ts';
import { Code, errors } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { until } from '../../../support/wait.mjs';
import { type RecordedStream, ServicesFixture } from './raftless-member.ts';

async function changesSince(
  services: ServicesFixture,
  revision: number,
): Promise<RecordedStream<ChangesRequest, ChangesResponse>> {
  const s = services.stream(Backup.changes);
  s.stream.send({ revision });
  s.stream.halfClose();
  await until(() => s.end !== undefined);
  return s;
}

/** Decodes the responses' `kept` field as pairs of one-byte numbers. */
function keptIn(s: RecordedStream<ChangesRequest, ChangesResponse>): string[] {
  const bytes = s.received.flatMap((m) => [...m.kept]);
  return bytes.flatMap((main, i) => (i % 2 === 0 ? [`${main}.${bytes[i + 1]}`] : []));
}

it('the differential backup RPC lists rows that survived compaction and sends newer rows', async () => {
  const services = new ServicesFixture();
  const { member, snapshots } = services;
  const open = snapshots.open.bind(snapshots);
  const asked: (number | undefined)[] = [];
  snapshots.open = (after?: number) => {
    asked.push(after);
    return open();
  };
  for (const key of ['a', 'b', 'c', 'd', 'a']) await services.put(key);
  const all = await changesSince(services, 6);
  expect([keptIn(all), all.end?.code, new Set(all.received.map((m) => m.compacted))]).toEqual([[], 0, new Set([0])]);
  expect(all.received.reduce((sum, m) => sum + m.blob.length, 0)).toBe(401_408 + 32);
  expect(all.received.at(-1)?.remainingBytes).toBe(0);
  await services.channel.unary(KV.deleteRange, { key: utf8Bytes('b') });
  await services.put('c');
  await services.put('e');
  await new Promise<void>((resolve) => member.kv.compact(9, () => resolve()));
  // Of the revisions up to 6, the compaction keeps only 6 (key `a`) and 5 (key `d`). Key `b` was deleted, and `c` was
  // overwritten at revision 8.
  const left = await changesSince(services, 6);
  expect([keptIn(left), left.received[0]?.compacted]).toEqual([['6.0', '5.0'], 9]);
  expect(keptIn(await changesSince(services, 5))).toEqual(['5.0']);
  expect([asked, snapshots.readers]).toEqual([[6, 6, 5], 0]);
});

it('the differential backup RPC rejects a base revision that the store does not have', async () => {
  const services = new ServicesFixture();
  expect([(await changesSince(services, 2)).end, (await changesSince(services, 0)).end]).toEqual([
    errors.futureRev,
    errors.futureRev,
  ]);
});

it('the differential backup RPC is aborted by a concurrent compaction', async () => {
  const services = new ServicesFixture();
  const { member, snapshots } = services;
  for (let i = 0; i < 600; i++) await services.put(`k${i}`);
  await new Promise<void>((resolve) => member.kv.compact(300, () => resolve()));
  // Use a clock that advances by 1 ms per read, so that the RPC's index scan yields to the event loop midway.
  const { clock } = member;
  let now = 0;
  Object.defineProperty(member, 'clock', {
    value: {
      mono: () => (now += 1),
      defer: (fn: () => void) =>
        clock.defer(() => {
          if (member.kv.compactRev === 300) member.kv.compact(301, () => undefined);
          fn();
        }),
    },
  });
  const { end } = await changesSince(services, 601);
  expect([end?.code, snapshots.readers]).toEqual([Code.Aborted, 0]);
});
