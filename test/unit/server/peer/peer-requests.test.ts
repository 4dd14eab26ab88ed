// Tests the non-raft requests between members, from the client function through to the peer port's handler.
import { describe, expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { emptyKeyspaceCompactRev } from '../../../../src/server/consensus/peer-transport.ts';
import { formatMemberJson, type ClusterMember } from '../../../../src/server/membership/member-json.ts';
import {
  type PeerHttpResponse,
  type PeerRequestOptions,
  type PeerClient,
  PeerTimeoutError,
} from '../../../../src/server/peer/peer-client.ts';
import {
  fetchPeerHashKv,
  forwardMemberPromote,
  forwardLeaseRenew,
  fetchPeerRevision,
  fetchPeerRevisionTimes,
  fetchPeerRow,
  forwardLeaseTimeToLive,
  fetchPeerVersion,
  parseMembersResponse,
} from '../../../../src/server/peer/peer-requests.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';
import { decodeRevisionTimes } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import { localIdentity, PeerPort } from './peer-port.ts';

const timeoutMs = 1000;
/** Calls `ask`, and returns the arguments that its callback received. */
const told = <T>(ask: (done: (...answer: T[]) => void) => void): T[] => {
  let answer: T[] | undefined;
  ask((...args) => (answer = args));
  expect(answer).toBeDefined();
  return answer as T[];
};
/** A fake peer that gives the same response to every request. With an undefined status, the request fails. */
const answering = (
  status: number | undefined,
  text = '',
  ErrorType = Error as new (text: string) => Error,
): PeerClient =>
  ({
    request: (_options: unknown, done: (error: Error | undefined, answer: PeerHttpResponse | undefined) => void) =>
      status === undefined
        ? done(new ErrorType(text), undefined)
        : done(undefined, { status, headers: {}, body: Buffer.from(text) }),
  }) as unknown as PeerClient;

describe('fetchPeerVersion', () => {
  it.each([
    ['3.7.0', { server: '3.7.1', cluster: '3.7.0' }],
    [undefined, { server: '3.7.1', cluster: 'not_decided' }],
  ])("returns the peer's versions when the cluster version is %s", (version, expected) => {
    const port = new PeerPort({ cluster: { version }, backend: { get: () => utf8Bytes('3.6.0') } });
    expect(told<unknown>((done) => fetchPeerVersion(port.client, timeoutMs, done))[0]).toEqual({
      ...expected,
      appliesRaise: true,
    });
    expect(JSON.parse(port.request('GET', '/version').text)).toMatchObject({ storage: '3.6.0' });
  });

  it('returns the reason when the request fails', () => {
    expect(told<unknown>((done) => fetchPeerVersion(answering(500), timeoutMs, done))).toEqual([
      undefined,
      'unexpected response with status 500',
    ]);
    expect(told<unknown>((done) => fetchPeerVersion(answering(undefined, 'away'), timeoutMs, done))).toEqual([
      undefined,
      'away',
    ]);
  });
});

describe('peer request for revision times', () => {
  const port = new PeerPort({});
  port.times.add(5, 100, 'ann');
  port.times.add(9, 200, 'bob');
  const ask = (client: PeerClient, clusterId = localIdentity.clusterId): Buffer | 'unknown' | undefined =>
    told<Buffer | 'unknown' | undefined>((done) =>
      fetchPeerRevisionTimes(client, { from: 3, clusterId, timeoutMs }, done),
    )[0];

  it('returns the revision times recorded by the peer', () => {
    const table = new RevisionTimesTable();
    const reading = decodeRevisionTimes(ask(port.client) as Buffer, table);
    while (reading.next().done !== true);
    expect([5, 6, 9, 10].map((revision) => table.find(revision)?.user)).toEqual(['ann', 'bob', 'bob', undefined]);
  });

  it('returns no times from another cluster, an etcd or an unreachable peer', () => {
    expect(ask(port.client, 5n)).toBeUndefined();
    expect(ask(answering(404, '404 page not found'))).toBe('unknown');
    expect(ask(answering(undefined, 'away'))).toBeUndefined();
    expect(port.request('POST', '/members/revision-times').status).toBe(405);
  });
});

describe('peer HashKV request', () => {
  const result = { hash: 123, hashRevision: 5, compactRevision: 3, bare: false };
  const portWith = (outcome: object | undefined, code?: string): PeerPort =>
    new PeerPort({
      kv: {
        currentRev: 9,
        hashByRev: (rev: number, done: (error: unknown, result: unknown) => void) =>
          done(
            code === undefined ? undefined : { code },
            outcome === undefined ? undefined : { ...outcome, hashRevision: rev },
          ),
      },
    });
  const ask = (client: PeerClient, clusterId = localIdentity.clusterId): unknown =>
    told<unknown>((done) => fetchPeerHashKv(client, { rev: 5, clusterId, timeoutMs }, done))[0];

  it('returns the hash with its revision and compaction revision', () => {
    expect(ask(portWith(result).client)).toEqual({ hash: 123, hashRevision: 5, compactRevision: 3, revision: 9 });
    expect(ask(portWith({ ...result, bare: true }).client)).toMatchObject({ compactRevision: emptyKeyspaceCompactRev });
    expect(ask(portWith({ ...result, bare: true, compactRevision: -1 }).client)).toMatchObject({ compactRevision: -1 });
  });

  it('is the fallback that fetchPeerRevision uses for an etcd peer', () => {
    const revisions: unknown[] = [];
    const timeouts = new Set<number>();
    /** A fake etcd peer at revision 9, compacted at 5, which does not report IDs. */
    const etcd = {
      request(
        { path, body, timeoutMs: ms = 0 }: PeerRequestOptions,
        done: (error: Error | undefined, answer: PeerHttpResponse) => void,
      ) {
        const { revision = 0 } = JSON.parse(String(body ?? '{}')) as { revision?: number };
        if (path === '/members/hashkv') {
          revisions.push(revision);
          timeouts.add(ms);
        }
        const text =
          revision > 9
            ? 'mvcc: required revision is a future revision\n'
            : revision > 0 && revision < 5
              ? 'mvcc: required revision has been compacted\n'
              : '{"header":{"revision":9}}';
        done(undefined, {
          status: path !== '/members/hashkv' ? 404 : text.startsWith('{') ? 200 : 400,
          headers: {},
          body: Buffer.from(text),
        });
      },
    } as unknown as PeerClient;
    const newest = (client: PeerClient, from: number): unknown =>
      told<unknown>((done) =>
        fetchPeerRevision(client, { from, clusterId: localIdentity.clusterId, timeoutMs, readTimeoutMs: 60_000 }, done),
      )[0];
    expect([newest(etcd, 10), newest(etcd, 8), newest(etcd, 2)]).toEqual([9, 9, 9]);
    expect(newest(etcd, 20)).toBe(19);
    expect(revisions).toEqual([10, 8, 2, -1, 20]);
    // The timeout is long, since etcd may have to read gigabytes of rows.
    expect([...timeouts]).toEqual([60_000]);
    expect(newest(portWith(result).client, 20)).toBe(9);
    expect([newest(answering(undefined, 'away'), 1), newest(answering(500), 1)]).toEqual([undefined, undefined]);
  });

  it('returns nothing for another cluster, a compacted revision or invalid JSON', () => {
    expect(ask(portWith(result).client, 5n)).toBeUndefined();
    expect(ask(portWith(undefined, 'compacted').client)).toBeUndefined();
    expect(ask(answering(200, '{'))).toBeUndefined();
  });

  it.each([
    ['{"revision":5}', 200, ''],
    ['{}', 200, ''],
    ['{"revision":1.5}', 400, 'error unmarshalling request\n'],
    ['{"revision":"5"}', 400, 'error unmarshalling request\n'],
    ['null', 400, 'error unmarshalling request\n'],
    ['', 400, 'error unmarshalling request\n'],
  ])('with body %j gets status %i', (body, status, text) => {
    const answer = portWith(result).request('GET', '/members/hashkv', {}, body);
    expect(answer.status).toBe(status);
    if (text !== '') expect(answer.text).toBe(text);
  });

  it('distinguishes a future revision from a compacted one', () => {
    const textOf = (code: string): string =>
      portWith(undefined, code).request('GET', '/members/hashkv', {}, '{"revision":5}').text;
    expect(textOf('future-revision')).toBe('mvcc: required revision is a future revision\n');
    expect(textOf('compacted')).toBe('mvcc: required revision has been compacted\n');
  });
});

describe('peer request for a stored row', () => {
  const damaged = new StoreCorruptError({ path: 'x', offset: 1, what: 'x' });
  const reported: unknown[] = [];
  const port = new PeerPort(
    { kv: { reportCorruptRow: (error: unknown) => void reported.push(error) } },
    {},
    ({ main, sub }) => {
      if (main === 5) throw damaged;
      return main === 7 ? Uint8Array.of(main, sub, 0xff) : undefined;
    },
  );
  const ask = (main: number, client = port.client, from = localIdentity): unknown =>
    told<unknown>((done) => fetchPeerRow(client, { own: from, revision: { main, sub: 2 }, timeoutMs }, done))[0];

  it('returns the raw bytes, or false if the row is missing or corrupt', () => {
    expect([...(ask(7) as Buffer)]).toEqual([7, 2, 0xff]);
    expect(ask(6)).toBe(false);
    expect([ask(5), reported]).toEqual([false, [damaged]]);
  });

  it('returns no row from another cluster or from an etcd', () => {
    expect(ask(7, port.client, { ...localIdentity, clusterId: 5n })).toBeUndefined();
    expect(ask(7, answering(404))).toBe(false);
  });

  it('does not treat the row as missing when the peer is unreachable or starting', () => {
    expect([ask(7, answering(undefined)), ask(7, answering(503))]).toEqual([undefined, undefined]);
  });
});

describe('lease forwarding', () => {
  const id = -7n;
  const info = { ttl: 33, grantedTtl: 60, keys: [Buffer.from('k')] };
  const portWith = (error: Status | undefined, value: unknown, isLeader = true): PeerPort =>
    new PeerPort({
      isLeader,
      renewLease: (asked: bigint, done: (error: Status | undefined, ttl: unknown) => void) => (
        expect(asked).toBe(id),
        done(error, value)
      ),
      leaseTimeToLive: (asked: bigint, keys: boolean, done: (error: Status | undefined, info: unknown) => void) => (
        expect([asked, keys]).toEqual([id, true]),
        done(error, value)
      ),
    });
  const renew = (client: PeerClient): unknown[] =>
    told<unknown>((done) => forwardLeaseRenew(client, { id, timeoutMs }, done));
  const timeToLive = (client: PeerClient): unknown[] =>
    told<unknown>((done) => forwardLeaseTimeToLive(client, { id, withKeys: true, timeoutMs }, done));

  it("returns the leader's renewal and time-to-live responses", () => {
    expect(renew(portWith(undefined, 60).client)).toEqual([undefined, 60]);
    const [error, found] = timeToLive(portWith(undefined, info).client);
    expect([error, found]).toEqual([undefined, { ...info, keys: [expect.anything()] }]);
    expect(String((found as typeof info).keys[0])).toBe('k');
  });

  it('reports a missing lease, and maps other failures to a retryable "no leader"', () => {
    const gone = { ttl: -1, grantedTtl: 0, keys: [] };
    expect(renew(portWith(errors.leaseNotFound, 0).client)).toEqual([errors.leaseNotFound, 0]);
    expect(timeToLive(portWith(undefined, gone).client)).toEqual([undefined, gone]);
    for (const ask of [renew, timeToLive]) {
      expect(ask(portWith(errors.timeoutWaitAppliedIndex, undefined).client)[0]).toBe(errors.timeoutWaitAppliedIndex);
      expect(ask(portWith(errors.timeout, undefined).client)[0]).toBe(errors.noLeader);
      expect(ask(portWith(undefined, info, false).client)[0]).toBe(errors.noLeader);
      expect(ask(answering(200, 'no protobuf'))[0]).toBe(errors.noLeader);
      // An empty response body does not contain the requested lease ID, so it counts as a failure.
      expect(ask(answering(200))[0]).toBe(errors.noLeader);
    }
  });

  it('limits time-to-live responses to 100 MiB and renewal responses to 4 MiB', () => {
    const asked: unknown[] = [];
    const client = {
      request: (options: PeerRequestOptions) => asked.push([options.path, options.timeoutMs, options.bytesMax]),
    } as unknown as PeerClient;
    forwardLeaseTimeToLive(client, { id, withKeys: true, timeoutMs }, () => undefined);
    forwardLeaseRenew(client, { id, timeoutMs }, () => undefined);
    expect(asked).toEqual([
      ['/leases/internal', timeoutMs, 100 * 2 ** 20],
      ['/leases', timeoutMs, 4 * 2 ** 20],
    ]);
  });

  it('rejects a request body above 64 KiB', () => {
    const port = portWith(undefined, 60);
    expect(port.request('POST', '/leases', {}, new Uint8Array(65_537))).toMatchObject({ status: 413 });
    expect(port.request('POST', '/leases', {}, new Uint8Array(65_536))).toMatchObject({ status: 400 });
    expect(port.request('POST', '/leases/internal', {}, '')).toMatchObject({
      status: 400,
      text: 'error unmarshalling request\n',
    });
  });
});

describe('member promotion forwarding', () => {
  const members: ClusterMember[] = [1n, 2n].map((id) => ({
    id,
    name: `m${id}`,
    peerUrls: [`http://h${id}:1`],
    clientUrls: [],
    isLearner: false,
  }));
  const portWith = (error: Status | undefined): PeerPort =>
    new PeerPort({
      promoteMember: (id: bigint, done: (error: Status | undefined, result: unknown) => void) => (
        expect(id).toBe(2n),
        done(error, error === undefined ? { members } : undefined)
      ),
    });
  const promote = (client: PeerClient): unknown[] =>
    told<unknown>((done) => forwardMemberPromote(client, { id: 2n, timeoutMs }, done));

  it('returns the promoted member and the member list', () => {
    expect(promote(portWith(undefined).client)).toEqual([undefined, { member: members[1], members }]);
  });

  it.each([errors.memberNotFound, errors.memberNotLearner, errors.learnerNotReady, errors.timeout])(
    "preserves the leader's error: $message",
    (error) => {
      expect(promote(portWith(error).client)[0]).toBe(error);
    },
  );

  it('maps other failures to timeout, no-leader or unknown errors', () => {
    expect(promote(portWith(errors.timeoutDueToLeaderFail).client)[0]).toBe(errors.timeout);
    expect(promote(portWith(errors.unhealthy).client)[0]).toMatchObject({
      message: /^member promote: unknown error\(.*Internal Server Error/,
    });
    expect(promote(answering(412, 'x'))[0]).toMatchObject({ message: 'member promote: unknown error(x)' });
    expect(promote(answering(200, '{'))[0]).toBe(errors.timeout);
    expect(promote(answering(undefined, 'POST: timed out', PeerTimeoutError))[0]).toBe(errors.timeout);
    expect(promote(answering(undefined, 'ECONNREFUSED'))[0]).toBe(errors.noLeader);
  });

  it.each(['', 'x', '-1', '18446744073709551616', '1'.repeat(21)])(
    'responds with 404 to the invalid member ID %j',
    (id) => {
      expect(portWith(undefined).request('POST', `/members/promote/${id}`)).toMatchObject({
        status: 404,
        text: `member ${id} not found in cluster\n`,
      });
    },
  );
});

it('GET /downgrade/enabled returns the downgrade state after a linearizable read', () => {
  const portWith = (error: Status | undefined, enabled: boolean): PeerPort =>
    new PeerPort({
      cluster: { downgrade: { enabled } },
      linearizableRead: (done: (error: Status | undefined) => void) => done(error),
    });
  for (const enabled of [true, false])
    expect(portWith(undefined, enabled).request('GET', '/downgrade/enabled')).toMatchObject({
      status: 200,
      text: String(enabled),
    });
  expect(portWith(errors.timeout, true).request('GET', '/downgrade/enabled').status).toBe(500);
});

it('peer requests default missing response fields to zero', () => {
  const hash = told<unknown>((done) =>
    fetchPeerHashKv(answering(200, '{}'), { rev: 5, clusterId: 1n, timeoutMs }, done),
  )[0];
  expect(hash).toEqual({ hash: 0, hashRevision: 0, compactRevision: 0, revision: 0 });
  for (const client of [answering(500), answering(200, 'no protobuf')])
    expect(told<unknown>((done) => forwardLeaseRenew(client, { id: 1n, timeoutMs }, done))).toEqual([
      errors.noLeader,
      0,
    ]);
});

describe('parseMembersResponse', () => {
  const named = (name: string, i: number): ClusterMember => ({
    id: BigInt(i + 1),
    name,
    peerUrls: ['http://h:1'],
    clientUrls: [],
    isLearner: false,
  });

  it('parses names that contain quotes, braces and backslashes', () => {
    const all = ['a"}', '{"', '\\', '\\"{', '}{', '"'].map(named);
    expect(parseMembersResponse(`[${all.map(formatMemberJson).join(',')}]`)).toEqual(all);
  });

  it('ignores unknown fields with nested objects', () => {
    const found = parseMembersResponse('[{"id":1,"more":{"a":{},"b":[{}]},"name":"x"}, {"id":2,"name":"y"}]');
    expect(found?.map((m) => `${m.id} ${m.name}`)).toEqual(['1 x', '2 y']);
    expect([parseMembersResponse('[]'), parseMembersResponse('['), parseMembersResponse('[{"id":1}')]).toEqual([
      [],
      undefined,
      undefined,
    ]);
  });
});
