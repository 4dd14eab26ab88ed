// Tests barriers and read-write locks, including participants that die or cancel.
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { AlarmRequest_AlarmAction, AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { Maintenance } from '../../../../src/api/gen/methods.ts';
import {
  Barrier,
  BarrierFullError,
  DoubleBarrier,
  LeaseExpiredError,
  RWMutex,
  Session,
  type Client,
} from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';
import { sleep, until } from '../../../support/wait.mjs';
import { withReason } from '../../../support/error-reason.ts';

let client: Client;
memberForEach((member) => (client = member.client));

const count = async (prefix: string): Promise<number> =>
  (await client.get(prefix, { prefix: true, countOnly: true })).count;
const sessions = (n: number): Promise<Session[]> =>
  Promise.all(Array.from({ length: n }, () => Session.create(client)));

describe('Barrier', () => {
  it("blocks waiters until it is released or its holder's lease is revoked", async () => {
    const barrier = new Barrier(client, 'b');
    await barrier.wait();
    await barrier.hold();
    await expect(barrier.hold()).rejects.toThrow(withReason('barrierHeld'));
    let passed = 0;
    const waiting = [1, 2].map(() => new Barrier(client, 'b').wait().then(() => passed++));
    await client.put('b', 'a write is no release');
    await expect(barrier.wait({ signal: AbortSignal.timeout(50) })).rejects.toBeDefined();
    expect(passed).toBe(0);
    await barrier.release();
    await Promise.all(waiting);
    const session = await Session.create(client);
    await barrier.hold({ session });
    const last = barrier.wait();
    await client.revokeLease(session.lease);
    await last;
  });
});

describe('DoubleBarrier', () => {
  it('needs a few reads for each arrival, however many wait', async () => {
    const barriers = (await sessions(30)).map((session) => new DoubleBarrier(session, 'many', 30));
    const txns = vi.spyOn(client, 'txn');
    const entered = [];
    for (const barrier of barriers) {
      entered.push(barrier.enter());
      await until('the arrival', async () => (await count('many/waiters/')) === entered.length);
      await sleep(5);
    }
    await Promise.all(entered);
    expect(txns.mock.calls.length).toBeLessThan(8 * barriers.length);
  });

  it('lets all processes leave while the database is full', async () => {
    const barriers = (await sessions(3)).map((session) => new DoubleBarrier(session, 'full', 3));
    await Promise.all(barriers.map((barrier) => barrier.enter()));
    const { header } = await client.get('full');
    const alarm = { action: AlarmRequest_AlarmAction.ACTIVATE, memberID: header!.memberId, alarm: AlarmType.NOSPACE };
    await client.call(Maintenance.alarm, alarm);
    await expect(client.put('other', '')).rejects.toThrow(withReason('noSpace'));
    await Promise.all(barriers.map((barrier) => barrier.leave()));
    expect(await count('full/')).toBe(0);
  });

  it('makes all participants enter and leave together, in two successive rounds', async () => {
    const parts = (await sessions(3)).map((s) => new DoubleBarrier(s, 'd', 3));
    for (let round = 0; round < 2; round++) {
      let [entered, left] = [0, 0];
      const enter = (p: DoubleBarrier): Promise<number> => p.enter().then(() => entered++);
      const first = parts.slice(0, 2).map(enter);
      await until('two to wait', async () => (await count('d/waiters/')) === 2);
      expect(entered).toBe(0);
      await Promise.all([...first, ...parts.slice(2).map(enter)]);
      const leave = (p: DoubleBarrier): Promise<number> => p.leave().then(() => left++);
      const leaving = parts.slice(1).map(leave);
      await until('the first to be alone', async () => (await count('d/waiters/')) === 1);
      expect(left).toBe(0);
      await Promise.all([...leaving, ...parts.slice(0, 1).map(leave)]);
      expect(await count('d/')).toBe(0);
    }
  });

  it('rejects an extra participant, and drops those that abort or lose their lease', async () => {
    const [a, b, c] = await sessions(3);
    const [one, two, three] = [a!, b!, c!].map((s) => new DoubleBarrier(s, 'd', 2));
    await expect(one!.enter({ signal: AbortSignal.timeout(50) })).rejects.toBeDefined();
    expect(await count('d/')).toBe(0);
    await Promise.all([one!.enter(), two!.enter()]);
    await expect(three!.enter()).rejects.toBeInstanceOf(BarrierFullError);
    const leaving = one!.leave();
    await client.revokeLease(b!.lease);
    await leaving;
    await two!.leave();
    const alone = new DoubleBarrier(a!, 'd', 2).enter();
    await until('one to wait', async () => (await count('d/waiters/')) === 1);
    await client.revokeLease(a!.lease);
    await expect(alone).rejects.toBeInstanceOf(LeaseExpiredError);
  });
});

describe('DoubleBarrier edge cases', () => {
  it('works with a count of 1, and rejects invalid counts and a repeated enter or leave', async () => {
    const [session] = await sessions(1);
    const alone = new DoubleBarrier(session!, 'd', 1);
    await alone.enter();
    await expect(alone.enter()).rejects.toThrow(withReason('alreadyEntered'));
    await alone.leave();
    await expect(alone.leave()).rejects.toThrow(withReason('notEntered'));
    for (const n of [0, -1, 1.5, NaN]) expect(() => new DoubleBarrier(session!, 'd', n)).toThrow(TypeError);
  });

  it('rejects one of three concurrent participants with BarrierFullError when the count is 2', async () => {
    const parts = (await sessions(3)).map((s) => new DoubleBarrier(s, 'd', 2));
    const outcomes = await Promise.allSettled(parts.map((p) => p.enter()));
    const refused = outcomes.filter((o) => o.status === 'rejected');
    expect(refused.map((o) => o.reason as unknown)).toEqual([expect.any(BarrierFullError)]);
    expect(await count('d/waiters/')).toBe(2);
    await Promise.all(parts.filter((_, i) => outcomes[i]?.status === 'fulfilled').map((p) => p.leave()));
  });

  it('is not opened by a `ready` key left from an earlier round', async () => {
    await client.put('d/ready', '');
    const [a, b] = (await sessions(2)).map((s) => new DoubleBarrier(s, 'd', 2));
    let entered = false;
    const first = a!.enter().then(() => (entered = true));
    await until('one to wait', async () => (await count('d/waiters/')) === 1);
    // This round trip ensures that the waiter's own read has completed.
    await client.get('d/ready');
    expect(entered).toBe(false);
    await Promise.all([first, b!.enter()]);
  });

  it('opens even if the last participant dies before writing the `ready` key', async () => {
    const [session] = await sessions(1);
    const entering = new DoubleBarrier(session!, 'd', 2).enter();
    await until('one to wait', async () => (await count('d/waiters/')) === 1);
    await client.put('d/waiters/another', '');
    await entering;
  });

  it('blocks leave() of the first participant until the others leave', async () => {
    const [a, b, c] = (await sessions(3)).map((s) => new DoubleBarrier(s, 'd', 3));
    const entering = [a!.enter()];
    await until('the first', async () => (await count('d/waiters/')) === 1);
    await Promise.all([...entering, b!.enter(), c!.enter()]);
    const left: string[] = [];
    const first = a!.leave().then(() => left.push('first'));
    const second = b!.leave().then(() => left.push('second'));
    await until('the second to give up its key', async () => (await count('d/waiters/')) === 2);
    expect(left).toEqual([]);
    expect(await count('d/ready')).toBe(1);
    await Promise.all([first, second, c!.leave()]);
    expect(await count('d/')).toBe(0);
  });

  it('an aborted enter() rejects with the abort reason and leaves no key', async () => {
    const [session] = await sessions(1);
    const why = new Error('enough');
    const abort = new AbortController();
    const waiting = new DoubleBarrier(session!, 'd', 2).enter({ signal: abort.signal });
    await until('one to wait', async () => (await count('d/waiters/')) === 1);
    abort.abort(why);
    await expect(waiting).rejects.toBe(why);
    expect(await count('d/')).toBe(0);
  });
});

describe('RWMutex', () => {
  it('grants shared read locks and exclusive write locks in arrival order', async () => {
    const session = await Session.create(client);
    const lock = (): RWMutex => new RWMutex(session, 'l');
    const [r1, r2, w, r3] = [lock(), lock(), lock(), lock()];
    const log: string[] = [];
    await r1.readLock();
    await r2.readLock();
    const writing = w.lock().then(() => log.push('w'));
    await until('the writer to wait', async () => (await count('l/write/')) === 1);
    const reading = r3.readLock().then(() => log.push('r3'));
    await until('the reader to wait', async () => (await count('l/read/')) === 3);
    await r1.unlock();
    expect(log).toEqual([]);
    await r2.unlock();
    await writing;
    expect(log).toEqual(['w']);
    expect(w.revision).toBeGreaterThan(r2.revision);
    await w.unlock();
    await reading;
    await expect(r3.readLock()).rejects.toThrow(withReason('alreadyLocked'));
    expect((await client.txn().if(r3.isOwner()).commit()).succeeded).toBe(true);
    expect((await client.txn().if(w.isOwner()).commit()).succeeded).toBe(false);
    await session.close();
  });

  it("removes an aborted waiter's key, and passes on the lock when the holder's lease is revoked", async () => {
    const [a, b] = await sessions(2);
    const [dying, next] = [new RWMutex(a!, 'l'), new RWMutex(b!, 'l')];
    await dying.lock();
    const { lost } = dying;
    const why = new Error('enough');
    const abort = new AbortController();
    const waiting = next.readLock({ signal: abort.signal });
    await until('the reader to wait', async () => (await count('l/read/')) === 1);
    abort.abort(why);
    await expect(waiting).rejects.toBe(why);
    expect(await count('l/read/')).toBe(0);
    const again = next.readLock();
    await client.revokeLease(a!.lease);
    await again;
    await until('the loss to be told', () => lost.aborted);
    await b!.close();
    expect(next.lost.aborted).toBe(true);
  });
});

it('RWMutex.unlock() aborts `lost`, resets the revision and allows locking again', async () => {
  const session = await Session.create(client);
  const lock = new RWMutex(session, 'l');
  expect([lock.revision, lock.lost.aborted]).toEqual([0, true]);
  await lock.unlock();
  await lock.lock();
  const { lost, revision } = lock;
  expect([lost.aborted, revision > 0]).toEqual([false, true]);
  await lock.unlock();
  expect([lost.aborted, lock.revision, await count('l/')]).toEqual([true, 0, 0]);
  await lock.readLock();
  expect(lock.revision).toBeGreaterThan(revision);
  await session.close();
});

it('Barrier.wait() resolves if the barrier is held again right after its release', async () => {
  const barrier = new Barrier(client, 'b');
  await barrier.hold();
  const watch = vi.spyOn(client, 'watchRange');
  const waiting = barrier.wait();
  await until('the waiter to watch', () => watch.mock.calls.length > 0);
  await Promise.all([barrier.release(), client.put('b', 'held again')]);
  await waiting;
  expect(await count('b')).toBe(1);
});

describe('DoubleBarrier with a newcomer', () => {
  let parts: DoubleBarrier[];
  let own: Session[];
  beforeEach(async () => {
    own = await sessions(4);
    parts = own.map((session) => new DoubleBarrier(session, 'd', 2));
    const entering = parts[0].enter();
    await until('the first', async () => (await count('d/waiters/')) === 1);
    await Promise.all([entering, parts[1].enter()]);
  });

  it('makes it wait for the next round if a process has left', async () => {
    const leaving = parts[1].leave();
    await until('the second to leave', async () => (await count('d/waiters/')) === 1);
    let hasEntered = false;
    const next = parts[2].enter().then(() => (hasEntered = true));
    await until('the newcomer', async () => (await count('d/waiters/')) === 2);
    await Promise.all([leaving, parts[0].leave()]);
    expect(hasEntered).toBe(false);
    await Promise.all([next, parts[3].enter()]);
  });

  it('lets it replace a process that has died, and waits for it', async () => {
    await own[1].close();
    await parts[2].enter();
    await expect(parts[0].leave({ signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ name: 'TimeoutError' });
    await Promise.all([parts[0].leave(), parts[2].leave()]);
    expect(await count('d/')).toBe(0);
  });
});
