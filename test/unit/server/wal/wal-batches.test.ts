// Tests how WAL saves are grouped into disk jobs, which jobs are flagged `brief` (small enough to run on the event
// loop), and the reported metrics.
import { expect, it } from 'vitest';
import { DiskError, type DiskOp } from '../../../../src/base/disk.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import {
  closeAndWait,
  dir,
  entries,
  entry,
  createMachine,
  metadata,
  noSnapshot,
  saveAndWait,
  state,
  type Machine,
} from './harness.ts';

interface Job {
  readonly kinds: string;
  readonly brief: boolean;
}

/** Records the jobs that are submitted to the WAL's disk thread. */
function watched(m: Machine): Job[] {
  const jobs: Job[] = [];
  const makeThread = m.disk.thread.bind(m.disk);
  m.disk.thread = (name) => {
    const thread = makeThread(name);
    if (name !== 'wal') return thread;
    const submit = thread.submit.bind(thread);
    thread.submit = (ops: readonly DiskOp[], done, brief = false) => {
      jobs.push({ kinds: ops.map((op) => op.kind).join(), brief });
      submit(ops, done, brief);
    };
    return thread;
  };
  return jobs;
}

it('WAL flags a disk job as brief only for small saves of a single-member cluster', async () => {
  const m = createMachine({ segmentBytes: 16_384 });
  const jobs = watched(m);
  const wal = WAL.create(m.options, metadata);
  let index = 0;
  const save = async (bytes: number, alone?: boolean): Promise<Job | undefined> => {
    let done = false;
    wal.save([entry(++index, 1, Buffer.alloc(bytes))], undefined, true, () => (done = true), alone);
    await m.clock.run(() => done);
    return jobs.at(-1);
  };
  expect(await save(100)).toEqual({ kinds: 'write,sync', brief: false });
  expect(await save(100, true)).toEqual({ kinds: 'write,sync', brief: true });
  // A `brief` job has at most 2,048 bytes, and the WAL record adds about 30 bytes to an entry's data.
  expect((await save(2000, true))?.brief).toBe(true);
  expect((await save(2040, true))?.brief).toBe(false);
  // A save that fills a segment and starts the next one is not flagged `brief`, however small it is.
  for (let i = 0; i < 8; i++) await save(1900, true);
  const cut = jobs.find((j) => j.kinds.includes('rename'));
  expect(cut).toEqual({ kinds: 'write,truncate,sync,truncate,write,sync,rename,syncDir', brief: false });
  await closeAndWait(m, wal);
});

it.each([
  { op: 'rename', isFatal: true },
  { op: 'syncDir', isFatal: false },
])('a cut whose $op fails because the directory was moved is fatal: $isFatal', async ({ op, isFatal }) => {
  const m = createMachine({ segmentBytes: 16_384 });
  const makeThread = m.disk.thread.bind(m.disk);
  m.disk.thread = (name) => {
    const thread = makeThread(name);
    const submit = thread.submit.bind(thread);
    thread.submit = (ops, done, brief) => {
      if (!ops.some(({ kind }) => kind === 'rename')) return submit(ops, done, brief);
      wal.areFilesInPlace = () => false;
      submit(ops, () => done(new DiskError({ code: 'ENOENT', op, path: dir }), 0), brief);
    };
    return thread;
  };
  let [hasFailed, saved] = [false, 0];
  const wal = WAL.create({ ...m.options, onFatal: () => (hasFailed = true) }, metadata);
  for (let index = 1; index <= 12 && !hasFailed; index++) {
    wal.save([entry(index, 1, Buffer.alloc(1900))], undefined, true, () => saved++);
    await m.clock.run(() => hasFailed || saved === index);
  }
  expect({ hasFailed, isComplete: saved === 12 }).toEqual({ hasFailed: isFatal, isComplete: !isFatal });
});

it('WAL reports each batch written and each sync to its metrics observer', async () => {
  const m = createMachine({ faults: { latencyMinMs: 5 } });
  const reported: string[] = [];
  let bytes = 0;
  const observer = {
    wrote: (n: number, ms: number) => ((bytes += n), reported.push(`wrote ${ms}`)),
    synced: (ms: number) => reported.push(`synced ${ms}`),
  };
  const wal = WAL.create({ ...m.options, observer }, metadata);
  const header = usedOf(m);
  await saveAndWait(m, wal, entries(1, 3), state(1, 0));
  expect(reported).toEqual(['wrote 0', 'synced 5']);
  expect(bytes).toBe(usedOf(m) - header);
  // Saves with only a HardState are buffered, and written without a sync once many have accumulated.
  reported.length = 0;
  for (let i = 0; i < 3000; i++) wal.save([], state(1, 1), false, () => undefined);
  await m.clock.run();
  expect(reported).toEqual([expect.stringContaining('wrote')]);
  await closeAndWait(m, wal);
});

/** Returns the used length of the first segment. Records are padded to a multiple of 8 bytes. */
function usedOf(m: Machine): number {
  const file = m.disk.open(`${dir}/0000000000000000-0000000000000000.wal`, { write: false });
  const all = Buffer.alloc(file.size());
  file.read(all, 0);
  file.close();
  return Math.ceil((all.findLastIndex((b) => b !== 0) + 1) / 8) * 8;
}

it('WAL completes an empty save before it closes', async () => {
  const m = createMachine();
  const wal = WAL.create(m.options, metadata);
  let done = false;
  wal.save([], undefined, false, () => (done = true));
  await closeAndWait(m, wal);
  expect(done).toBe(true);
});

it('WAL.close releases its thread, files and locks, whether idle or busy', async () => {
  for (const busy of [false, true]) {
    const m = createMachine({ faults: { latencyMinMs: 5 } });
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 3), state(1, 0));
    let last = false;
    if (busy) wal.save([entry(4)], state(1, 3), true, () => (last = true));
    await closeAndWait(m, wal);
    await closeAndWait(m, wal);
    expect(last).toBe(busy);
    const opened = WAL.open(m.options, noSnapshot);
    expect([opened.lastIndex, opened.wal.lastIndex]).toEqual(busy ? [4, 4] : [3, 3]);
    await closeAndWait(m, opened.wal);
    expect(m.clock.step()).toBe(false);
  }
});
