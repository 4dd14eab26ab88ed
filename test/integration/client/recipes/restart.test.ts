// Tests that waiting recipes survive a member restart, and a compaction of the revisions that they watch from.
// @module-tag builtin-transport
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Barrier, connect, Queue, RWMutex, Session, Topic, watchService } from '../../../../src/client/index.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { freePorts } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

it('waiting recipes resume after a member restart and a compaction', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'tsetcd-test-'));
  const listen = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  let member = await startMember({ dataDir, listen });
  const client = connect({ endpoints: [listen] });
  const session = await Session.create(client, { ttlSeconds: 60 });
  const holder = new RWMutex(session, 'l');
  await holder.lock();
  const barrier = new Barrier(client, 'b');
  await barrier.hold();
  const news = new Topic(client, 't').subscribe('s');
  const services = watchService(client, 'web');
  await services.next();

  const next = new RWMutex(session, 'l');
  const waits = [new Queue(client, 'q').dequeue(), barrier.wait(), next.readLock(), news.next(), services.next()];
  await until('the reader to wait', async () => (await client.get('l/read/', { prefix: true })).count === 1);
  await until('the subscriber', async () => (await client.get('t/positions/s')).count === 1);

  await member.close();
  member = await startMember({ dataDir, listen });
  for (let i = 0; i < 5; i++) await member.client.put('x', String(i));
  const { header } = await member.client.get('x');
  await member.client.compact(header?.revision ?? 0);

  await new Queue(client, 'q').enqueue('item');
  await barrier.release();
  await holder.unlock();
  await new Topic(client, 't').publish('message');
  await client.put('web/a', '{"Op":0,"Addr":"a:1"}');
  const [item, , , message, found] = await Promise.all(waits);
  expect(item).toMatchObject({ text: 'item' });
  expect(message).toMatchObject({ value: { text: 'message' } });
  expect(found).toMatchObject({ value: [{ address: 'a:1', metadata: null }] });
  expect(next.lost.aborted).toBe(false);

  await news.return();
  await services.return();
  await session.close();
  client.close();
  await member.close();
  rmSync(dataDir, { recursive: true });
});
