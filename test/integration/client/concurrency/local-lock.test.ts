// Tests that locks and elections sharing a session exclude each other, and are not blocked by former owners or other
// names.
import { beforeEach, expect, it } from 'vitest';
import { type Client, Election, LeaseExpiredError, Mutex, Session } from '../../../../src/client/index.ts';
import { memberForAll } from '../../../support/member-hooks.ts';
import { until } from '../../../support/wait.mjs';

let client: Client;
let session: Session;
let other: Session;
let names = 0;
let name: string;
memberForAll(async (member) => {
  client = member.client;
  session = await Session.create(client);
  other = await Session.create(client);
});
beforeEach(() => {
  name = `m${names++}`;
});
const queued = async (): Promise<number> => (await client.get(`${name}/`, { prefix: true })).count;

it('a Mutex that was never locked does not release the lock of another Mutex of its session', async () => {
  await new Mutex(session, name).lock();
  await new Mutex(session, name).unlock();
  expect(await new Mutex(other, name).tryLock()).toBe(false);
});

it("tryLock succeeds in the same session after the holder's key was deleted", async () => {
  const [a, b] = [new Mutex(session, name), new Mutex(session, name)];
  await a.lock();
  const { lost } = a;
  await client.delete(a.key);
  expect(await b.tryLock()).toBe(true);
  expect([lost.aborted, await a.tryLock()]).toEqual([true, false]);
  await a.unlock();
  expect(await queued()).toBe(1);
});

it("a second waiter of one session gets the lock when the first one's key is deleted", async () => {
  const [far, a, b] = [new Mutex(other, name), new Mutex(session, name), new Mutex(session, name)];
  await far.lock();
  const first = a.lock();
  await until('the first to wait', async () => (await queued()) === 2);
  const second = b.lock();
  await far.unlock();
  await first;
  await client.delete(a.key);
  await second;
  expect(b.revision).toBeGreaterThan(a.revision);
});

it('aborting the wait to reacquire a lost lock leaves no key', async () => {
  const [a, far] = [new Mutex(session, name), new Mutex(other, name)];
  await a.lock();
  await client.delete(a.key);
  await far.lock();
  const abort = new AbortController();
  const again = a.lock({ signal: abort.signal });
  await until('it to wait', async () => (await queued()) === 2);
  abort.abort(new Error('enough'));
  await expect(again).rejects.toThrow('enough');
  expect([await queued(), a.revision]).toEqual([1, 0]);
});

it("a candidate whose key was deleted does not block the session's next campaign", async () => {
  const far = new Election(other, name);
  await far.campaign('far');
  const first = expect(new Election(session, name).campaign('first')).rejects.toBeInstanceOf(LeaseExpiredError);
  await until('it to wait', async () => (await queued()) === 2);
  await client.delete(`${name}/${session.lease.toString(16)}`);
  await far.resign();
  await first;
  const next = new Election(session, name);
  await next.campaign('next');
  await client.delete(next.key as Uint8Array);
  await expect(next.proclaim('still')).rejects.toThrow('not leader');
  await new Election(session, name).campaign('last');
});

it('locks of one session with similar names do not block each other', async () => {
  const locks = ['', 'x', 'x/', '/x', 'ä', 'a'].map((end) => new Mutex(session, name + end));
  for (const lock of locks.reverse()) await lock.lock();
  await Promise.all(locks.map((lock) => lock.unlock()));
});
