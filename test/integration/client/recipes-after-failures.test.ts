// Tests locks and recipes after their keys are deleted or restored, and during a cluster outage.
import { describe, expect, it } from 'vitest';
import { Lock } from '../../../src/api/gen/methods.ts';
import { errors } from '../../../src/api/status.ts';
import { Client } from '../../../src/client/client.ts';
import { unreachableError } from '../../../src/client/errors.ts';
import {
  Election,
  listService,
  Mutex,
  op,
  registerService,
  Session,
  Topic,
  watchService,
  withLock,
} from '../../../src/client/index.ts';
import { PassThroughLayer } from '../../../src/client/layers/layer.ts';
import { memberForEach } from '../../support/member-hooks.ts';
import { until } from '../../support/wait.mjs';

let client: Client;
memberForEach((member) => (client = member.client));

const keyOf = (name: string, { lease }: Session): string => `${name}/${lease.toString(16)}`;
const keys = async (prefix: string): Promise<string[]> => (await client.list(prefix)).map(({ key }) => String(key));

describe('keys that share a create revision', () => {
  async function restored(): Promise<[Session, Session]> {
    const sessions: [Session, Session] = [await Session.create(client), await Session.create(client)];
    await client
      .txn()
      .then(...sessions.map((session) => op.put(keyOf('job', session), '', { lease: session.lease })))
      .commit();
    return sessions;
  }

  it('give a Mutex only one owner', async () => {
    const [a, b] = await restored();
    expect([await new Mutex(a, 'job').tryLock(), await new Mutex(b, 'job').tryLock()]).toEqual([false, true]);
  });

  it.each([
    ['an election', (session: Session) => new Election(session, 'job').campaign('')],
    ['the lock service', ({ lease }: Session) => client.call(Lock.lock, { name: Buffer.from('job'), lease })],
  ])('give %s only one owner', async (_, acquire) => {
    const [a, b] = await restored();
    const acquiring = acquire(a);
    await until(
      'two revisions',
      async () => new Set((await client.list('job/')).map((kv) => kv.createRevision)).size === 2,
    );
    await acquire(b);
    await b.close();
    await acquiring;
  });

  it("do not let a nested lock's key hide the owner of a Mutex", async () => {
    const [a, b] = [await Session.create(client), await Session.create(client)];
    await client
      .txn()
      .then(op.put('job/!/1', ''), op.put(keyOf('job', a), ''), op.put('job/nested/1', ''))
      .commit();
    expect(await new Mutex(b, 'job').tryLock()).toBe(false);
  });

  it('do not make a restarted Topic subscriber skip a message', async () => {
    const topic = new Topic(client, 't');
    await client.txn().then(op.put('t/messages/1', 'a'), op.put('t/messages/2', 'b')).commit();
    await topic.publish('c');
    for await (const { text } of topic.subscribe('s', { from: 'oldest' })) if (text === 'b') break;
    const again: string[] = [];
    for await (const { text } of topic.subscribe('s')) if (again.push(text) > 0 && text === 'c') break;
    expect(again).toContain('b');
  });
});

it('registerService recreates its deleted key until the registration is closed', async () => {
  const registration = await registerService(client, 'web', 'a:1');
  for (let i = 0; i < 2; i++) {
    await client.delete('web/', { prefix: true });
    await until('the registration', async () => (await listService(client, 'web')).length === 1);
  }
  await registration.close();
  expect(await keys('web/')).toEqual([]);
});

describe('during a cluster outage', () => {
  /** Fails the next `failures` calls as if no member were reachable. */
  class Outage extends PassThroughLayer {
    failures = 0;
    override call: PassThroughLayer['call'] = (method, request, options) =>
      this.failures-- > 0
        ? Promise.reject(unreachableError(this.endpoints, 0, errors.noLeader))
        : this.below.call(method, request, options);
  }

  it('a waiting withLock queues again if its session expires', async () => {
    const holder = new Mutex(await Session.create(client), 'job');
    await holder.lock();
    const outage = new Outage(client.connection);
    const result = withLock(new Client(outage), 'job', () => 'done');
    const waiting = await until('the waiter', async () =>
      (await client.list('job/')).find(({ key }) => !key.equals(holder.key)),
    );
    await client.revokeLease(waiting.lease);
    outage.failures = 1;
    await holder.unlock();
    expect(await result).toBe('done');
  });

  it('withLock fails as unreachable if it has not yet reached a member', async () => {
    const outage = Object.assign(new Outage(client.connection), { failures: 1 });
    await expect(withLock(new Client(outage), 'job', () => 'done')).rejects.toMatchObject({ reason: 'unreachable' });
  });

  it('Topic.subscribe and watchService keep running and deliver the next update', async () => {
    const outage = new Outage(client.connection);
    const remote = new Client(outage);
    const topic = new Topic(client, 't');
    await topic.publish('a');
    await topic.publish('b');
    const [messages, lists] = [new Topic(remote, 't').subscribe('s', { from: 'oldest' }), watchService(remote, 'web')];
    await Promise.all([messages.next(), lists.next()]);
    await client.put('web/a:1', '{"Addr":"a:1"}');
    outage.failures = 2;
    const [message, list] = await Promise.all([messages.next(), lists.next()]);
    expect([message.value?.text, list.value]).toEqual(['b', [{ address: 'a:1', metadata: null }]]);
    await Promise.all([messages.return(), lists.return()]);
  });
});
