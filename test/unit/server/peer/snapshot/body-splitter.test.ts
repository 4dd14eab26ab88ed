import { expect, it } from 'vitest';
import { HttpBodySplitter } from '../../../../../src/server/peer/snapshot/body-splitter.ts';

it.each([1, 2, 3, 5, 100])('HttpBodySplitter splits a body that arrives in chunks of %i bytes', (chunkBytes) => {
  const parts = new HttpBodySplitter();
  const got: string[] = [];
  parts.whole(2, (a) => {
    got.push(a.toString());
    parts.whole(0, (none) => {
      got.push(`(${none.toString()})`);
      let streamed = '';
      parts.stream(
        4,
        (chunk) => (streamed += Buffer.from(chunk).toString()),
        () => {
          got.push(streamed);
          parts.whole(1, (b) => got.push(b.toString()));
        },
      );
    });
  });
  const body = Buffer.from('abcdefghij');
  for (let at = 0; at < body.length; at += chunkBytes) parts.push(body.subarray(at, at + chunkBytes));
  // The remaining bytes were never requested, so they are not delivered.
  expect(got).toEqual(['ab', '()', 'cdef', 'g']);
});

it('HttpBodySplitter discards the rest of the body once stopped', () => {
  const parts = new HttpBodySplitter();
  let bytes = 0;
  parts.stream(
    10,
    (chunk) => {
      bytes += chunk.length;
      parts.stop();
    },
    () => expect.unreachable(),
  );
  parts.push(Buffer.alloc(4));
  parts.push(Buffer.alloc(20));
  expect(bytes).toBe(4);
});
