// Tests the permissions that a queue's consumer needs.
// @module-tag builtin-transport
import { expect, it, onTestFinished } from 'vitest';
import {
  type Client,
  connect,
  errors,
  prefixEnd,
  PriorityQueue,
  Queue,
  rpc,
  Session,
} from '../../../../src/client/index.ts';
import { startMember } from '../../../../src/server/embed.ts';

/** Starts a member with one item in the queue `jobs`, and connects as a user who may access only `prefixes`. */
async function connectWorker(prefixes: string[]): Promise<Client> {
  const member = await startMember({ listen: true, flags: { 'bcrypt-cost': 4 } });
  onTestFinished(() => member.close());
  const { client: admin, endpoints } = member;
  await new PriorityQueue(admin, 'jobs').enqueue('job', 1);
  for (const name of ['root', 'worker']) {
    await admin.call(rpc.Auth.userAdd, { name, password: 'secret' });
    await admin.call(rpc.Auth.roleAdd, { name });
    await admin.call(rpc.Auth.userGrantRole, { user: name, role: name });
  }
  for (const key of prefixes.map((prefix) => Buffer.from(prefix)))
    await admin.call(rpc.Auth.roleGrantPermission, {
      name: 'worker',
      perm: { permType: 2, key, rangeEnd: prefixEnd(key) },
    });
  await admin.call(rpc.Auth.authEnable, {});
  const client = connect({ endpoints, username: 'worker', password: 'secret' });
  onTestFinished(() => client.close());
  return client;
}

it('a PriorityQueue consumer puts an item back with permission for only the items and their claims', async () => {
  const client = await connectWorker(['jobs/', '__jobs/taken/', '__jobs/taker/']);
  const [queue, session] = [new PriorityQueue(client, 'jobs'), await Session.create(client)];
  await (await queue.take(session)).putBack();
  expect((await queue.take(session)).text).toBe('job');
});

it('a denial names the second prefix of a queue, and keeps its status', async () => {
  const client = await connectWorker(['jobs/']);
  const named = expect.stringContaining('"__jobs/"');
  const denial = { reason: 'permissionDenied', status: errors.permissionDenied, message: named, stack: named };
  await expect(new Queue(client, 'jobs').take(await Session.create(client))).rejects.toMatchObject(denial);
  await expect(new PriorityQueue(client, 'jobs').enqueue('job', 1)).rejects.toMatchObject(denial);
});
