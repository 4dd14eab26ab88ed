// @module-tag builtin-transport
import { expect, it, onTestFinished } from 'vitest';
import { connect, prefixEnd, PriorityQueue, rpc, Session } from '../../../../src/client/index.ts';
import { startMember } from '../../../../src/server/embed.ts';

it('a PriorityQueue consumer puts an item back with permission for only the items and their claims', async () => {
  const member = await startMember({ listen: true, flags: { 'bcrypt-cost': 4 } });
  onTestFinished(() => member.close());
  const { client: admin, endpoints } = member;
  await new PriorityQueue(admin, 'jobs').enqueue('job', 1);
  for (const name of ['root', 'worker']) {
    await admin.call(rpc.Auth.userAdd, { name, password: 'secret' });
    await admin.call(rpc.Auth.roleAdd, { name });
    await admin.call(rpc.Auth.userGrantRole, { user: name, role: name });
  }
  for (const key of ['jobs/', '__jobs/taken/', '__jobs/taker/'].map((prefix) => Buffer.from(prefix)))
    await admin.call(rpc.Auth.roleGrantPermission, {
      name: 'worker',
      perm: { permType: 2, key, rangeEnd: prefixEnd(key) },
    });
  await admin.call(rpc.Auth.authEnable, {});
  const client = connect({ endpoints, username: 'worker', password: 'secret' });
  onTestFinished(() => client.close());
  const [queue, session] = [new PriorityQueue(client, 'jobs'), await Session.create(client)];
  await (await queue.take(session)).putBack();
  expect((await queue.take(session)).text).toBe('job');
});
