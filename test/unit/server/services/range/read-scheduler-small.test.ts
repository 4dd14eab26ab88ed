// Tests that only potentially large ranges are queued. Ranges with a small limit and single-key reads in a txn are not.
import { expect, it } from 'vitest';
import { RangeRequest, TxnRequest } from '../../../../../src/api/gen/etcdserverpb.ts';
import { KV } from '../../../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../../../src/base/bytes.ts';
import type { UnaryCall } from '../../../../../src/wire/call.ts';
import { ServicesFixture } from '../raftless-member.ts';
import { until } from '../../../../support/wait.mjs';

/** The properties of a client connection that the gRPC services use. */
interface Connection {
  largeReads: number;
  congested: boolean;
}

function ask(services: ServicesFixture, path: string, request: object, connection: Connection): { answered: boolean } {
  const outcome = { answered: false };
  const call = {
    metadata: new Map(),
    peer: { address: 'test', commonName: undefined, viaGateway: false },
    request,
    requestBytes: new Uint8Array(0),
    cancelled: false,
    connectionLoad: connection,
    get congested(): boolean {
      return connection.congested;
    },
    replyEncoded: () => (outcome.answered = true),
  };
  services.table.unary.get(path)?.handler(call as unknown as UnaryCall<unknown, unknown>);
  return outcome;
}

it('a Range with a limit of up to 500 keys overtakes queued larger ones', async () => {
  const services = new ServicesFixture();
  for (let i = 0; i < 600; i++) await services.put(`a${i}`);
  const busy = { largeReads: 2, congested: false };
  const range = (limit: number): { answered: boolean } =>
    ask(
      services,
      KV.range.path,
      { ...RangeRequest.create(), key: utf8Bytes('a'), rangeEnd: utf8Bytes('b'), serializable: true, limit },
      busy,
    );
  const [large, small] = [range(501), range(500)];
  await until(() => small.answered);
  await new Promise((resolve) => setImmediate(resolve));
  expect([large.answered, busy.largeReads]).toEqual([false, 2]);
  busy.largeReads = 0;
  await until(() => large.answered);
});

it('a Txn on a congested connection waits, since even a single value may be large', async () => {
  const services = new ServicesFixture();
  const slow = { largeReads: 0, congested: true };
  const txn = (rangeEnd: string, branch: 'success' | 'failure'): { answered: boolean } => {
    const ops = [{ requestRange: { key: utf8Bytes('a'), rangeEnd: utf8Bytes(rangeEnd), serializable: true } }];
    return ask(services, KV.txn.path, TxnRequest.decode(TxnRequest.encode({ [branch]: ops })), slow);
  };
  const ranges = [txn('b', 'success'), txn('b', 'failure')];
  const single = [txn('', 'success'), txn('', 'failure')];
  await new Promise((resolve) => setImmediate(resolve));
  expect([...ranges, ...single].map((call) => call.answered)).toEqual([false, false, false, false]);
  slow.congested = false;
  await until(() => [...ranges, ...single].every((call) => call.answered));
});
