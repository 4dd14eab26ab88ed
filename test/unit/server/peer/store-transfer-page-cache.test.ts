// Tests which files of a store transfer bypass the operating system's page cache.
import { expect, it } from 'vitest';
import { type Disk, pageCacheBypassBytesMin } from '../../../../src/base/disk.ts';
import { indexPageLayout } from '../../../../src/store/index/page-format.ts';
import { Leader, Receiver } from './store-delivery.ts';

/** Counts the bytes that disk threads read or write with the hint to bypass the page cache. */
function countUncached(disk: Disk): { bytes: number } {
  const counted = { bytes: 0 };
  const threadOf = disk.thread.bind(disk);
  disk.thread = (name) => {
    const thread = threadOf(name);
    const submit = thread.submit.bind(thread);
    thread.submit = (ops, done) => {
      for (const op of ops)
        if ('position' in op && op.uncached === true) counted.bytes += (op.kind === 'read' ? op.into : op.bytes).length;
      submit(ops, done);
    };
    return thread;
  };
  return counted;
}

it.each([
  ['no files of a small store', 0, indexPageLayout.runs],
  ['the segments of a large store, and not its index', pageCacheBypassBytesMin, indexPageLayout.runs],
  ['no writes on a receiver that has to build the index', pageCacheBypassBytesMin, 0],
])('a store transfer bypasses the page cache for %s', async (_, moreBytes, layout) => {
  const [leader, receiver] = [new Leader(), new Receiver()];
  const files = await leader.files();
  const [first] = files.files;
  expect(first?.indexLayout).toBeDefined();
  const segmentBytes = files.files
    .filter((f) => f.indexLayout === undefined)
    .map((f) => f.open())
    .reduce(
      (sum, opened) => sum + (opened instanceof Uint8Array ? opened.length : (opened.file.close(), opened.bytes)),
      0,
    );
  const last = files.files.at(-1);
  Object.assign(last ?? {}, { bytesAbout: (last?.bytesAbout ?? 0) + moreBytes });
  const [read, written] = [countUncached(leader.disk), countUncached(receiver.disk)];
  const delivered = receiver.begin().send(await leader.bodyOf(files, {}, 2, layout));
  await receiver.settle();
  expect(delivered.outcomes).toEqual([{ refusal: undefined, index: files.consistentIndex }]);
  const wanted = moreBytes === 0 ? 0 : segmentBytes;
  expect([read.bytes, written.bytes]).toEqual([wanted, layout === 0 ? 0 : wanted]);
});
