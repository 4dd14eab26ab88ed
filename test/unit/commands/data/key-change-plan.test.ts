// Tests KeyChangePlan, which keeps a bulk command's changes in order, and spills them from memory to a file as they
// grow.
import { expect, it } from 'vitest';
import { KeyChangePlan } from '../../../../src/commands/data/key-change-plan.ts';
import { openAnonymousTempFile } from '../../../../src/host/disk/anonymous-file.ts';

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
