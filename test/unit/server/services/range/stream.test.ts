// Tests that RangeStream's chunks add up to the response of Range, and which requests it rejects.
import { beforeEach, describe, expect, it } from 'vitest';
import {
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  type RangeRequest,
} from '../../../../../src/api/gen/etcdserverpb.ts';
import { KV } from '../../../../../src/api/gen/methods.ts';
import type { KeyValue } from '../../../../../src/api/gen/mvccpb.ts';
import { errors } from '../../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../../src/base/bytes.ts';
import { readRowKey } from '../../../../../src/server/mvcc/key-value.ts';
import { encodeRevisionKey } from '../../../../../src/store/bbolt/revision-key.ts';
import { StoreCorruptError } from '../../../../../src/store/backend.ts';
import type { ServerConfig } from '../../../../../src/server/config/config.ts';
import { ModelBackend } from '../../mvcc/model-backend.ts';
import { noAuth, type RecordedStream, ServicesFixture } from '../raftless-member.ts';
import { until } from '../../../../support/wait.mjs';

const keys = 25;
const keyOf = (i: number): string => `k${String(i).padStart(2, '0')}`;
const all = Array.from({ length: keys }, (_, i) => keyOf(i));

let services: ServicesFixture;
/** Starts a member that writes all keys at revision 2, and updates the first key at revision 3. */
function start(valueBytes: number, options: ConstructorParameters<typeof ServicesFixture>[0] = {}): void {
  services = new ServicesFixture(options);
  const { kv } = services.member;
  const txn = kv.write();
  all.forEach((key, i) => txn.put(utf8Bytes(key), utf8Bytes(String(i).padStart(valueBytes, '0')), 0n));
  txn.end();
  const later = kv.write();
  later.put(utf8Bytes(keyOf(0)), utf8Bytes('0'.repeat(valueBytes + 1)), 0n);
  later.end();
}
beforeEach(() => start(2));

type Stream = RecordedStream<RangeRequest, { rangeResponse: unknown }>;
function open(request: Partial<RangeRequest>): Stream {
  const stream = services.stream(KV.rangeStream);
  stream.stream.send({ key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), ...request });
  return stream as unknown as Stream;
}
/** Reads a RangeStream to its end. Returns the keys, the chunk sizes and the last chunk's metadata. */
async function read(request: Partial<RangeRequest>) {
  const stream = services.stream(KV.rangeStream);
  stream.stream.send({ key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), ...request });
  await until(() => stream.end !== undefined);
  const chunks = stream.received.map((m) => m.rangeResponse!);
  const last = chunks.at(-1);
  expect(chunks.slice(0, -1).every((c) => c.header === undefined && !c.more && c.count === 0)).toBe(true);
  return {
    end: stream.end,
    sizes: chunks.map((c) => c.kvs.length),
    kvs: chunks.flatMap((c) => c.kvs),
    keys: chunks.flatMap((c) => c.kvs.map((kv) => bytesToLatin1(kv.key))),
    tail: [last?.header?.revision, last?.more, last?.count],
  };
}

describe('RangeStream in key order', () => {
  it.each([
    ['everything', {}, [10, 15], false],
    ['keys up to the limit', { limit: 12 }, [10, 2], true],
    ['one chunk when the limit equals the chunk size', { limit: 10 }, [10], true],
    ['all keys when the limit equals the key count', { limit: keys }, [10, 15], false],
    ['all keys in one chunk when the limit is negative', { limit: -1 }, [keys], false],
    ['only the count with countOnly', { countOnly: true }, [0], false],
    ['the full count with countOnly and a limit', { countOnly: true, limit: 3 }, [0], false],
  ])('returns %s', async (_, request, sizes, more) => {
    const answer = await read(request);
    expect(answer.end?.code).toBe(0);
    expect(answer.sizes).toEqual(sizes);
    expect(answer.keys).toEqual(
      all.slice(
        0,
        sizes.reduce((a, b) => a + b),
      ),
    );
    expect(answer.tail).toEqual([3, more, keys]);
  });

  it('reads at the requested revision and reports the current one in the header', async () => {
    const old = await read({ revision: 2 });
    expect([bytesToLatin1(old.kvs[0]!.value), old.tail]).toEqual(['00', [3, false, keys]]);
    expect(bytesToLatin1((await read({})).kvs[0]!.value)).toBe('000');
    expect((await read({ revision: 4 })).end).toEqual(errors.futureRev);
  });

  it('omits values with keysOnly', async () => {
    const answer = await read({ keysOnly: true });
    expect(answer.keys).toEqual(all);
    expect(answer.kvs.every((kv) => kv.value.length === 0 && kv.modRevision >= 2)).toBe(true);
  });

  it('handles a single key and an empty range', async () => {
    expect(await read({ key: utf8Bytes('k03'), rangeEnd: new Uint8Array(0) })).toMatchObject({
      keys: ['k03'],
      tail: [3, false, 1],
    });
    expect(await read({ key: utf8Bytes('a'), rangeEnd: utf8Bytes('b') })).toMatchObject({
      sizes: [0],
      tail: [3, false, 0],
    });
  });
});

const limited = (maxRequestBytes: number): { config: Partial<ServerConfig> } => ({ config: { maxRequestBytes } });

it.each([
  ['halved while they are large, down to one key', 1000, [10, 5, 2, 1, 1, 1, 1, 1, 1, 1, 1]],
  ['kept while they are about as large as a request', 10_000, [10, 10, 5]],
  ['doubled while they are small', 100_000, [10, 15]],
])('RangeStream chunk sizes are %s', async (_, maxRequestBytes, sizes) => {
  start(1000, limited(maxRequestBytes));
  expect((await read({})).sizes).toEqual(sizes);
  // At revision 2, sorting by value gives the same order as sorting by key.
  expect(await read({ sortTarget: Target.VALUE, revision: 2 })).toMatchObject({
    sizes,
    keys: all,
    tail: [3, false, keys],
  });
});

describe('RangeStream with a sort target other than the key', () => {
  it.each([
    [{}, [10, 15], false],
    [{ limit: 12 }, [10, 2], true],
    [{ limit: 3 }, [3], true],
    [{ limit: -1 }, [keys], false],
  ])('honours the limit and reports the total count: %o', async (request, sizes, more) => {
    const answer = await read({ sortTarget: Target.MOD, revision: 2, ...request });
    expect(answer.sizes).toEqual(sizes);
    expect(answer.tail).toEqual([3, more, keys]);
    expect(answer.end?.code).toBe(0);
  });

  it('returns each key once, sorted across chunks', async () => {
    const written = ['k03', 'k20', 'k07', 'k11'];
    for (const key of written) await services.put(key);
    const answer = await read({ sortTarget: Target.MOD });
    expect(answer.keys.toSorted()).toEqual(all);
    expect(answer.keys.slice(-4)).toEqual(written);
  });

  it('sorts a result that fits in one chunk', async () => {
    const answer = await read({ rangeEnd: utf8Bytes('k05'), sortTarget: Target.MOD });
    expect(answer.keys).toEqual(['k01', 'k02', 'k03', 'k04', 'k00']);
    expect(answer.tail).toEqual([3, false, 5]);
    expect(await read({ sortTarget: Target.MOD, countOnly: true })).toMatchObject({
      sizes: [0],
      tail: [3, false, keys],
    });
  });
});

it.each([
  ['an empty key', { key: new Uint8Array(0) }, errors.emptyKey],
  ['descending order', { sortOrder: Order.DESCEND }, errors.rangeStreamSort],
  [
    'a sort order on a target other than the key',
    { sortOrder: Order.ASCEND, sortTarget: Target.MOD },
    errors.rangeStreamSort,
  ],
  ['minModRevision', { minModRevision: 1 }, errors.rangeStreamFilter],
  ['maxModRevision', { maxModRevision: 1 }, errors.rangeStreamFilter],
  ['minCreateRevision', { minCreateRevision: 1 }, errors.rangeStreamFilter],
  ['maxCreateRevision', { maxCreateRevision: 1 }, errors.rangeStreamFilter],
])('RangeStream rejects %s', async (_, request, status) => {
  expect(await read(request)).toMatchObject({ end: status, sizes: [] });
});

it('RangeStream accepts an explicit ascending sort by key', async () => {
  expect((await read({ sortOrder: Order.ASCEND })).keys).toEqual(all);
});

it('RangeStream needs a leader unless serializable, and reads nothing once cancelled', async () => {
  services.member.loseLeader();
  expect((await read({})).end).toEqual(errors.noLeader);
  expect((await read({ serializable: true })).keys).toEqual(all);
  let caughtUp: (() => void) | undefined;
  services.member.linearizableRead = (done) => (caughtUp = () => done(undefined));
  const stream = open({});
  await until(() => caughtUp !== undefined);
  let reads = 0;
  services.member.kv.rangeSliced = () => reads++;
  stream.stream.cancel();
  caughtUp?.();
  expect(reads).toBe(0);
  expect(services.member.listeners).toBe(0);
});

it.each([Target.KEY, Target.VALUE])(
  'RangeStream fails when the auth revision changes mid-stream (sort target %s)',
  async (sortTarget) => {
    const info = { username: 'ann', revision: 1 };
    const auth = { ...noAuth, enabled: true, authInfo: () => ({ error: undefined, info }) };
    start(30_000, { auth });
    const stream = open({ sortTarget });
    stream.stream.pause();
    await services.put('a');
    auth.revision++;
    stream.stream.resume();
    await until(() => stream.end !== undefined);
    expect(stream.end).toEqual(errors.authOldRevision);
  },
);

describe('concurrent RangeStream calls', () => {
  const brief = (kvs: readonly KeyValue[]): string[] =>
    kvs.map(({ key, value }) => `${bytesToLatin1(key)} ${bytesToLatin1(value)}`);

  /** Opens a stream for each request, and starts reading only when all are open. */
  async function together(requests: readonly Partial<RangeRequest>[], meanwhile = (): unknown => undefined) {
    const streams = requests.map((request) => {
      const stream = services.stream(KV.rangeStream);
      stream.stream.pause();
      stream.stream.send({ key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), ...request });
      return stream;
    });
    await services.put('a');
    await meanwhile();
    for (const { stream } of streams) stream.resume();
    await until(() => streams.every((stream) => stream.end !== undefined));
    return streams.map(({ received, end }) => ({ end, kvs: brief(received.flatMap((m) => m.rangeResponse!.kvs)) }));
  }

  it('share store reads for identical requests, except for the first chunk', async () => {
    start(10_000);
    const { kvs } = await read({});
    const { backend } = services.member;
    const read0 = backend.read.bind(backend);
    let reads = 0;
    backend.read = (version) => (reads++, read0(version));
    for (const answer of await together([{}, {}, {}, {}])) expect(answer.kvs).toEqual(brief(kvs));
    expect(reads).toBe(10 + keys);
  });

  it('return the same results as when each runs alone', async () => {
    start(10_000);
    const kinds = [
      {},
      { revision: 2 },
      { keysOnly: true },
      { limit: 12 },
      { limit: -1 },
      { countOnly: true },
      { key: utf8Bytes('k02') },
    ];
    const requests = [...kinds, { rangeEnd: utf8Bytes('k23') }].flatMap((request) => [request, request, request]);
    const alone = [];
    for (const request of requests) alone.push(brief((await read(request)).kvs));
    expect((await together(requests)).map((answer) => answer.kvs)).toEqual(alone);
  });

  it('all fail when their revision is compacted', async () => {
    start(10_000);
    const answers = await together([{ revision: 2 }, { revision: 2 }, { revision: 2 }], () =>
      services.member.kv.compact(3, () => undefined),
    );
    expect(answers.map((answer) => answer.end)).toEqual([errors.compacted, errors.compacted, errors.compacted]);
  });
});

describe('RangeStream when a snapshot replaces the store', () => {
  /** Copies the member's store with an extra compacted row in front, so that every row has a different position. */
  function received(): ModelBackend {
    const { backend } = services.member;
    const next = new ModelBackend();
    const gone = { key: utf8Bytes('gone'), kv: utf8Bytes('gone'), lease: 0n };
    next.append({ main: 1, sub: 0, tombstone: true, ...gone });
    const rows = backend.scan(0, Infinity);
    for (let row = rows.next(); row !== undefined; row = rows.next())
      next.append({ ...row, key: readRowKey(row.value), kv: row.value, lease: 0n });
    rows.close();
    next.kill(gone.key, { main: 1, sub: 0 });
    return next;
  }

  it.each([Target.KEY, Target.VALUE])('continues on the new store (sort target %s)', async (sortTarget) => {
    start(30_000);
    const stream = open({ sortTarget, revision: 2 });
    stream.stream.pause();
    await services.put('k01', 'written since');
    const sent = stream.received.length;
    services.member.kv.restore(received());
    stream.stream.resume();
    await until(() => stream.end !== undefined);
    expect(stream.end?.code).toBe(0);
    const chunks = (
      stream.received as unknown as { rangeResponse: { kvs: { key: Uint8Array; value: Uint8Array }[] } }[]
    ).map((m) => m.rangeResponse.kvs);
    expect(chunks.length).toBeGreaterThan(sent + 1);
    expect(chunks.flat().map((kv) => `${bytesToLatin1(kv.key)} ${Number(bytesToLatin1(kv.value))}`)).toEqual(
      all.map((key, i) => `${key} ${i}`),
    );
  });

  it('fails if its revision is compacted in the new store', async () => {
    start(30_000);
    const stream = open({ revision: 2 });
    stream.stream.pause();
    await services.put('k01', 'written since');
    const next = received();
    next.put('meta', utf8Bytes('finishedCompactRev'), encodeRevisionKey(4, 0));
    next.put('meta', utf8Bytes('scheduledCompactRev'), encodeRevisionKey(4, 0));
    services.member.kv.restore(next);
    stream.stream.resume();
    await until(() => stream.end !== undefined);
    expect(stream.end).toEqual(errors.compacted);
  });
});

it('RangeStream fails on a corrupt row and reports it without a handler error', async () => {
  const { kv, backend } = services.member;
  const damage = new StoreCorruptError({ path: 'log', offset: 7, what: 'a row with a wrong checksum' });
  const read0 = backend.read.bind(backend);
  backend.read = (version) => {
    if (version.sub === 3) throw damage;
    return read0(version);
  };
  const met: unknown[] = [];
  Object.assign(kv, { reportCorruptRow: (error: unknown) => met.push(error) });
  expect((await read({})).end).toEqual(errors.damagedRow);
  expect([met, services.errors]).toEqual([[damage], []]);
});
