// Tests the Election service: campaigning, proclaiming, observing, and cleaning up after a caller disconnects.
import { beforeEach, describe, expect, it } from 'vitest';
import { Election, KV, Lease } from '../../../../src/api/gen/methods.ts';
import { Code, errors, type Status } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes, utf8Text } from '../../../../src/base/bytes.ts';
import { until } from '../../../support/wait.mjs';
import { noAuth, rejectionStatus, ServicesFixture } from './raftless-member.ts';

const name = utf8Bytes('e');

let services: ServicesFixture;
beforeEach(async () => {
  services = new ServicesFixture();
  for (const ID of [0x1an, 0x1bn]) await services.channel.unary(Lease.leaseGrant, { ID, TTL: 100 });
});

const campaign = (lease: bigint, value: string) =>
  services.channel.unary(Election.campaign, { name, lease, value: utf8Bytes(value) });
const leader = async (): Promise<string> =>
  utf8Text((await services.channel.unary(Election.leader, { name })).kv?.value ?? utf8Bytes(''));
const candidates = async (): Promise<string[]> =>
  (await services.channel.unary(KV.range, { key: utf8Bytes('e/'), rangeEnd: utf8Bytes('e0') })).kvs.map(
    (kv) => `${bytesToLatin1(kv.key)}=${bytesToLatin1(kv.value)}`,
  );

describe('Election.Campaign', () => {
  it('elects a sole candidate at once, with a key attached to its lease', async () => {
    const won = await campaign(0x1an, 'a');
    expect(won.header?.revision).toBe(2);
    expect(won.leader).toMatchObject({ rev: 2, lease: 0x1an });
    expect([bytesToLatin1(won.leader!.name), bytesToLatin1(won.leader!.key)]).toEqual(['e', 'e/1a']);
    expect(await candidates()).toEqual(['e/1a=a']);
    expect(services.member.backend.leaseKeys(0x1an).map(bytesToLatin1)).toEqual(['e/1a']);
  });

  it('blocks a second candidate until the leader resigns', async () => {
    const first = await campaign(0x1an, 'a');
    let won = false;
    const second = campaign(0x1bn, 'b').then((answer) => {
      won = true;
      return answer;
    });
    await until(() => services.member.kv.watchers.watcherCount === 1);
    expect([won, await leader()]).toEqual([false, 'a']);
    await services.channel.unary(Election.resign, { leader: first.leader });
    // The response has the revision at which the candidate's key was created.
    expect(await second).toMatchObject({ header: { revision: 3 }, leader: { rev: 3, lease: 0x1bn } });
    expect(await leader()).toBe('b');
    expect(services.member.kv.watchers.watcherCount).toBe(0);
    expect(services.member.listeners).toBe(0);
  });

  it("fails when the candidate's lease is revoked while it waits", async () => {
    const first = await campaign(0x1an, 'a');
    const second = rejectionStatus(campaign(0x1bn, 'b'));
    await until(() => services.member.kv.watchers.watcherCount === 1);
    await services.channel.unary(Lease.leaseRevoke, { ID: 0x1bn });
    await services.channel.unary(Election.resign, { leader: first.leader });
    expect(await second).toEqual(errors.electionNotLeader);
  });

  it('updates the value when repeated by the leader, and writes nothing if it is unchanged', async () => {
    await campaign(0x1an, 'a');
    expect((await campaign(0x1an, 'a')).leader?.rev).toBe(2);
    expect(services.member.kv.currentRev).toBe(2);
    expect((await campaign(0x1an, 'new')).leader?.rev).toBe(2);
    expect(services.member.kv.currentRev).toBe(3);
    expect(await candidates()).toEqual(['e/1a=new']);
  });

  it('grants a 60 s lease when none is given', async () => {
    const { leader: won } = await campaign(0n, 'a');
    expect(won?.lease).not.toBe(0n);
    expect(bytesToLatin1(won!.key)).toBe(`e/${won?.lease.toString(16)}`);
    expect(services.member.lessor.lookup(won!.lease)?.ttl).toBe(60);
  });
});

describe('a cancelled Election.Campaign', () => {
  it('writes no key if it is cancelled before its lease is granted', async () => {
    const abort = new AbortController();
    const asked = rejectionStatus(
      services.channel.unary(Election.campaign, { name, value: name }, { signal: abort.signal }),
    );
    abort.abort();
    expect((await asked).code).toBe(Code.Canceled);
    await until(() => services.member.listeners === 0);
    expect(services.member.kv.currentRev).toBe(1);
  });

  it.each([
    { lease: 0n, left: [] },
    // The key is kept, so that the caller can campaign again with the same lease and find that it leads.
    { lease: 0x1an, left: ['e/1a=e'] },
  ])('deletes its key unless the caller supplied the lease (lease $lease)', async ({ lease, left }) => {
    const abort = new AbortController();
    const { member } = services;
    const propose = member.proposeEncoded.bind(member);
    member.proposeEncoded = (...args) => {
      propose(...args);
      abort.abort();
    };
    const asked = services.channel.unary(Election.campaign, { name, lease, value: name }, { signal: abort.signal });
    expect((await rejectionStatus(asked)).code).toBe(Code.Canceled);
    await until(() => member.listeners === 0);
    expect(await candidates()).toEqual(left);
  });
});

describe('election leadership', () => {
  it("Proclaim updates the leader's value and keeps its key and lease", async () => {
    const { leader: me } = await campaign(0x1an, 'a');
    expect(
      (await services.channel.unary(Election.proclaim, { leader: me, value: utf8Bytes('b') })).header?.revision,
    ).toBe(3);
    expect(await candidates()).toEqual(['e/1a=b']);
    expect(services.member.backend.leaseKeys(0x1an)).toHaveLength(1);
  });

  it('Proclaim fails and Resign has no effect for a former leader', async () => {
    const { leader: former } = await campaign(0x1an, 'a');
    await services.channel.unary(Election.resign, { leader: former });
    expect(await candidates()).toEqual([]);
    expect(await rejectionStatus(services.channel.unary(Election.proclaim, { leader: former, value: name }))).toEqual(
      errors.electionNotLeader,
    );
    await campaign(0x1an, 'again');
    expect(await rejectionStatus(services.channel.unary(Election.proclaim, { leader: former, value: name }))).toEqual(
      errors.electionNotLeader,
    );
    await services.channel.unary(Election.resign, { leader: former });
    expect(await candidates()).toEqual(['e/1a=again']);
  });

  it('Leader fails without candidates, and Proclaim and Resign fail without a leader key', async () => {
    expect(await rejectionStatus(services.channel.unary(Election.leader, { name }))).toEqual(errors.electionNoLeader);
    expect(await rejectionStatus(services.channel.unary(Election.proclaim, { value: name }))).toEqual(
      errors.electionLeaderMissing,
    );
    expect(await rejectionStatus(services.channel.unary(Election.resign, {}))).toEqual(errors.electionLeaderMissing);
  });

  it('Leader returns the earliest candidate, regardless of key order and later updates', async () => {
    await campaign(0x1bn, 'first');
    const second = campaign(0x1an, 'second');
    await until(() => services.member.kv.watchers.watcherCount === 1);
    await campaign(0x1bn, 'first still');
    const answer = await services.channel.unary(Election.leader, { name });
    expect([bytesToLatin1(answer.kv!.value), answer.header?.revision]).toEqual(['first still', 4]);
    await services.channel.unary(Lease.leaseRevoke, { ID: 0x1bn });
    expect((await second).leader?.rev).toBe(3);
  });
});

describe('Election.Observe', () => {
  const observe = () => {
    const opened = services.stream(Election.observe);
    opened.stream.send({ name });
    return opened;
  };
  const told = (opened: ReturnType<typeof observe>): string[] =>
    opened.received.map((m) => `${bytesToLatin1(m.kv!.value)} at ${m.header?.revision}, ${m.kv?.modRevision}`);

  it('streams each new leader and proclaimed value in order', async () => {
    const { leader: first } = await campaign(0x1an, 'a');
    await services.put('other');
    const opened = observe();
    await until(() => opened.received.length === 1);
    await services.channel.unary(Election.proclaim, { leader: first, value: utf8Bytes('a2') });
    await until(() => opened.received.length === 2);
    const second = campaign(0x1bn, 'b');
    await services.channel.unary(Election.proclaim, { leader: first, value: utf8Bytes('a3') });
    await until(() => opened.received.length === 3);
    await services.channel.unary(Election.resign, { leader: first });
    await second;
    await until(() => opened.received.length === 4);
    expect(told(opened)).toEqual(['a at 3, 2', 'a2 at 4, 4', 'a3 at 6, 6', 'b at 7, 5']);
    opened.stream.cancel();
    await until(() => services.member.kv.watchers.watcherCount === 0);
    expect(services.member.listeners).toBe(0);
  });

  it('waits for the first leader when there is none', async () => {
    const opened = observe();
    await until(() => services.member.kv.watchers.watcherCount === 1);
    await services.put('e');
    await services.put('e0');
    await campaign(0x1an, 'a');
    await until(() => opened.received.length === 1);
    expect(told(opened)).toEqual(['a at 4, 4']);
    await until(() => services.member.kv.watchers.watcherCount === 1);
    opened.stream.cancel();
    await until(() => services.member.kv.watchers.watcherCount === 0);
    expect(services.member.listeners).toBe(0);
  });

  it('loses no updates while the client is paused', async () => {
    const { leader: me } = await campaign(0x1an, 'a');
    const opened = observe();
    await until(() => opened.received.length === 1);
    opened.stream.pause();
    // The first update fills the connection's buffer, and the rest exceed what is queued for one observer.
    for (let i = 0; i < 100; i++)
      await services.channel.unary(Election.proclaim, {
        leader: me,
        value: utf8Bytes(`${i} `.padEnd(i === 0 ? 70_000 : 0)),
      });
    opened.stream.resume();
    await until(() => opened.received.length === 101);
    expect(opened.received.slice(1).map((m) => parseInt(bytesToLatin1(m.kv!.value)))).toEqual(
      Array.from({ length: 100 }, (_, i) => i),
    );
    opened.stream.cancel();
  });

  it('releases its watcher when a paused client cancels', async () => {
    const { leader: me } = await campaign(0x1an, 'a');
    const opened = observe();
    await until(() => opened.received.length === 1);
    opened.stream.pause();
    for (let i = 0; i < 3; i++)
      await services.channel.unary(Election.proclaim, { leader: me, value: new Uint8Array(40_000) });
    opened.stream.cancel();
    await until(() => services.member.kv.watchers.watcherCount === 0);
    expect(services.member.listeners).toBe(0);
  });

  it('ends with "server stopped" when the member stops', async () => {
    await campaign(0x1an, 'a');
    const opened = observe();
    await until(() => opened.received.length === 1);
    services.member.stop();
    await until(() => opened.end !== undefined);
    expect(opened.end).toEqual(errors.stopped);
  });

  it('ends with OK and no messages when the caller lacks read permission', async () => {
    const denied: Status = errors.permissionDenied;
    services = new ServicesFixture({ auth: { ...noAuth, enabled: true, check: () => denied } });
    const opened = observe();
    await until(() => opened.end !== undefined);
    expect([opened.end?.code, opened.received.length]).toEqual([0, 0]);
  });
});
