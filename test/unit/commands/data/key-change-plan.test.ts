// Tests KeyChangePlan, which keeps a bulk command's changes in order, and spills them from memory to a file as they
// grow.
import { expect, it } from 'vitest';
import { planWrite } from '../../../../src/bulk/planned-change.ts';
import { KeyChangePlan } from '../../../../src/commands/data/key-change-plan.ts';
import { openAnonymousTempFile } from '../../../../src/host/disk/anonymous-file.ts';
import { countHeldBytes } from '../../../support/held-bytes.ts';

it('KeyChangePlan spills many small changes to a file, and keeps their order', () => {
  let files = 0;
  const plan = new KeyChangePlan(() => {
    files++;
    return openAnonymousTempFile();
  });
  const keys = 100_000;
  for (let i = 0; i < keys; i++) {
    const key = Buffer.from(`k${i}`);
    plan.add({ sign: '-', key, compare: [], operations: [{ requestDeleteRange: { key } }], bytes: key.length });
  }
  expect(files).toBe(1);
  let next = 0;
  for (const batch of plan.batches())
    for (const { key } of batch) if (Buffer.from(key).toString() === `k${next}`) next++;
  expect(next).toBe(keys);
  plan.close();
});

it('KeyChangePlan holds only a few of the pages from which its changes were planned', () => {
  const plan = new KeyChangePlan();
  for (let i = 0; i < 190; i++) {
    const page = Buffer.alloc(1_000_000).fill(i, 0, 105);
    plan.add(planWrite(page.subarray(0, 5), undefined, { value: page.subarray(5, 105) }));
  }
  const [full, rest] = plan.batches();
  expect([...full, ...rest].map(({ operations }) => operations)).toEqual(
    Array.from({ length: 190 }, (_, i) => [{ requestPut: { key: Buffer.alloc(5, i), value: Buffer.alloc(100, i) } }]),
  );
  expect(countHeldBytes(full)).toBe(100 * 105);
  expect(countHeldBytes(rest)).toBeLessThan(10_000_000);
});
