// Tests that recipes leak no abort listeners on a session's signal, which may live for months.
import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { type Client, DoubleBarrier, Election, Mutex, Queue, RWMutex, Session } from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';

let client: Client;
memberForEach((member) => (client = member.client));

it.each<[string, (session: Session) => Promise<unknown>]>([
  [
    'a lock',
    async (session) => {
      const lock = new Mutex(session, 'm');
      await lock.lock();
      await lock.unlock();
    },
  ],
  [
    'a read-write lock',
    async (session) => {
      const lock = new RWMutex(session, 'l');
      await lock.readLock();
      await lock.unlock();
    },
  ],
  [
    'a double barrier',
    async (session) => {
      const barrier = new DoubleBarrier(session, 'd', 1);
      await barrier.enter();
      await barrier.leave();
    },
  ],
  [
    'an election',
    async (session) => {
      const election = new Election(session, 'e');
      await election.campaign('me');
      await election.resign();
    },
  ],
  [
    'an item of a queue',
    async (session) => {
      const queue = new Queue(client, 'q');
      await queue.enqueue('item');
      await (await queue.take(session)).done();
    },
  ],
])('%s leaves no abort listener on session.lost after use', async (_, use) => {
  const session = await Session.create(client);
  await use(session);
  expect(getEventListeners(session.lost, 'abort')).toEqual([]);
  await session.close();
});
