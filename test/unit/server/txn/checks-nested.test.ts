// Tests that the operations of a nested txn count against the operation limit in either branch.
import { expect, it } from 'vitest';
import { TxnRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { errors } from '../../../../src/api/status.ts';
import { checkTxnRequest } from '../../../../src/server/txn/checks.ts';

const get = { requestRange: { key: Buffer.from('a') } };
const check = (request: MessageInit<TxnRequest>, max: number): unknown =>
  checkTxnRequest(TxnRequest.decode(TxnRequest.encode(request)), max);

it.each(['success', 'failure'] as const)(
  'checkTxnRequest counts operations nested under %s against the limit',
  (branch) => {
    const inner = (['success', 'failure'] as const).map((b) => ({ requestTxn: { [b]: [get, get] } }));
    for (const op of inner) {
      expect(check({ [branch]: [op] }, 2)).toBe(errors.tooManyOps);
      expect(check({ [branch]: [op] }, 3)).toBeUndefined();
    }
  },
);
