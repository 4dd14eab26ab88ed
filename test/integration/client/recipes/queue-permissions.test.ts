// Tests the permissions that a queue's consumer needs.
// @module-tag builtin-transport
import { readFileSync } from 'node:fs';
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
  withNamespace,
} from '../../../../src/client/index.ts';
import { startMember } from '../../../../src/server/embed.ts';

/** Starts a member with one item in the queue `jobs`, and connects as a user who may access only `prefixes`. */
async function connectWorker(prefixes: string[], keys: Record<string, string> = {}): Promise<Client> {
  const member = await startMember({ listen: true, flags: { 'bcrypt-cost': 4 } });
  onTestFinished(() => member.close());
  const { client: admin, endpoints } = member;
  await new PriorityQueue(admin, 'jobs').enqueue('job', 1);
  for (const [key, value] of Object.entries(keys)) await admin.put(key, value);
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

/** By format, the keys of the queue `app/jobs` after its worker has died with the item `taken`. */
const samples = JSON.parse(readFileSync(new URL('../../../data/queue-claims.json', import.meta.url), 'utf8'));

/** Returns the calls that are denied from now on. */
function recordDenials(client: Client): unknown[] {
  const denied: unknown[] = [];
  const call = client.connection.call.bind(client.connection);
  client.connection.call = (method, ...rest) =>
    call(method, ...rest).catch((error) => {
      if (error.reason === 'permissionDenied') denied.push(method.path);
      throw error;
    });
  return denied;
}

it.each([
  ['', 'Queue'],
  ['team/', 'Queue'],
  ['', 'PriorityQueue'],
])(
  'a grant of the parent prefix suffices to take an item, and causes no denial (namespace "%s", %s)',
  async (namespace, kind) => {
    const name = kind === 'Queue' ? '17' : '00001/0000000000000000';
    const worker = await connectWorker([`${namespace}app/`], { [`${namespace}app/jobs/${name}`]: 'job' });
    const denied = recordDenials(worker);
    const client = withNamespace(worker, namespace);
    const [queue, session] = [
      new (kind === 'Queue' ? Queue : PriorityQueue)(client, 'app/jobs'),
      await Session.create(client),
    ];
    await (await queue.take(session)).putBack();
    await queue.take(session);
    expect(await client.getText(`app/__jobs/taken/${name}`)).toBe('job');
    expect(denied).toEqual([]);
  },
);

it.each(Object.keys(samples))('a worker requeues an item that was taken in format %s', async (format) => {
  const client = await connectWorker(['app/', '__app/jobs/'], samples[format]);
  const [queue, session] = [new Queue(client, 'app/jobs'), await Session.create(client)];
  for (const text of ['waiting', 'taken']) {
    const item = await queue.take(session);
    expect(item.text).toBe(text);
    await item.done();
  }
  expect([...(await client.list('app/')), ...(await client.list('__app/jobs/'))]).toEqual([]);
});

it('a waiting worker gets the item of a format 1 worker that dies', async () => {
  const client = await connectWorker(['app/', '__app/jobs/'], {
    '__app/jobs/taken/17': 'job',
    '__app/jobs/taker/17': '',
    'app/jobs/18': 'other',
  });
  const [queue, session] = [new Queue(client, 'app/jobs'), await Session.create(client)];
  expect((await queue.take(session)).text).toBe('other');
  const taking = queue.take(session);
  expect(await client.getText('__app/jobs/taken/17')).toBe('job');
  await client.delete('__app/jobs/taker/17');
  expect((await taking).text).toBe('job');
});

it('a worker continues after its grant for format 1 is revoked', async () => {
  const client = await connectWorker(['app/', '__app/jobs/'], { 'app/jobs/17': 'one', 'app/jobs/18': 'two' });
  const [queue, session] = [new Queue(client, 'app/jobs'), await Session.create(client)];
  await queue.take(session);
  using root = connect({ endpoints: client.endpoints, username: 'root', password: 'secret' });
  const key = Buffer.from('__app/jobs/');
  await root.call(rpc.Auth.roleRevokePermission, { role: 'worker', key, rangeEnd: prefixEnd(key) });
  expect((await queue.take(session)).text).toBe('two');
});

it('the error for a user with only the grants for format 1 names the new prefix, and no item is lost', async () => {
  const client = await connectWorker(['app/jobs/', '__app/jobs/'], { 'app/jobs/17': 'job' });
  await expect(new Queue(client, 'app/jobs').take(await Session.create(client))).rejects.toThrow('"app/__jobs/"');
  expect(await client.getText('app/jobs/17')).toBe('job');
});

it('dequeue needs permission for only the items, and causes no denial', async () => {
  const client = await connectWorker(['jobs/']);
  const denied = recordDenials(client);
  expect((await new PriorityQueue(client, 'jobs').dequeue()).text).toBe('job');
  expect(denied).toEqual([]);
});
