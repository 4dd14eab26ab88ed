// Tests which stored positions a Topic trusts: after a copy, beside earlier versions, and without permission for its other keys.
import { readFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Client, connect, op, rpc, Topic, withLeasing } from '../../../../src/client/index.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { memberForEach } from '../../../support/member-hooks.ts';
import { until } from '../../../support/wait.mjs';

let client: Client;
memberForEach((member) => (client = member.client));

async function publish(from: Client, ...texts: string[]): Promise<void> {
  for (const text of texts) await new Topic(from, 't').publish(text);
}

/** Publishes a last message, and processes all messages up to it. */
async function readAll(from: Client, last: string): Promise<string[]> {
  await publish(from, last);
  const [texts, stop] = [[] as string[], new AbortController()];
  for await (const { text } of new Topic(from, 't').subscribe('s', { from: 'oldest', signal: stop.signal }))
    if (texts.push(text) && text === last) stop.abort();
  return texts;
}

/** Writes messages in one revision, as a copy does. */
const publishTogether = (to: Client, ...names: string[]) =>
  to
    .txn()
    .then(...names.map((name) => op.put(`t/messages/${name}`, name)))
    .commit();

async function startSite(flags = {}): Promise<Awaited<ReturnType<typeof startMember>>> {
  const member = await startMember({ listen: 'http://127.0.0.1:0', flags });
  onTestFinished(() => member.close());
  return member;
}

async function advance(site: Client, revision: number): Promise<void> {
  while ((await site.put('x', '')).header.revision < revision);
}

async function copy(from: Client, to: Client): Promise<void> {
  for (const { key, value } of await from.list('t/')) await to.put(key, value);
}

/** Moves the position to the newest message, as version 0.7.0 does. */
async function moveAsEarlierVersion(): Promise<void> {
  await client.put('t/positions/s', String((await client.list('t/messages/')).at(-1).modRevision));
}

it.each([
  ['lower', 0],
  ['similar', 49],
  ['higher', 100],
])('neither skips nor trims unread messages in a copy with a %s revision', async (_, revision) => {
  await advance(client, 53);
  await readAll(client, 'read');
  await publish(client, '1', '2', '3', '4', '5');
  const { client: standby } = await startSite();
  await advance(standby, revision);
  await copy(client, standby);
  expect(await new Topic(standby, 't').trim()).toBe(0);
  expect(await readAll(standby, 'new')).toEqual(['read', '1', '2', '3', '4', '5', 'new']);
  expect(await readAll(standby, 'next')).toEqual(['next']);
  expect(await new Topic(standby, 't').trim()).toBe(8);
});

it('does not skip when a running subscriber reconnects to a copy', async () => {
  const [primary, standby] = [await startSite(), await startSite()];
  const moving = connect({ endpoints: primary.endpoints, transport: 'builtin' });
  onTestFinished(() => moving.close());
  await advance(primary.client, 50);
  await readAll(primary.client, 'read');
  const { modRevision } = await primary.client.getOne('t/positions/s');
  const next = new Topic(moving, 't').subscribe('s').next();
  await until('the claim', async () => (await primary.client.getOne('t/positions/s')).modRevision > modRevision);
  await copy(primary.client, standby.client);
  moving.endpoints = standby.endpoints;
  await primary.close();
  expect((await next).value).toMatchObject({ text: 'read' });
});

it('trusts a position that an earlier version has stored or moved', async () => {
  await publish(client, '1');
  await moveAsEarlierVersion();
  expect(await readAll(client, '2')).toEqual(['2']);
  await publish(client, '3');
  await moveAsEarlierVersion();
  expect(await readAll(client, '4')).toEqual(['4']);
});

it('trusts a position after an earlier version has unsubscribed and subscribed again', async () => {
  await readAll(client, '1');
  await client.delete('t/positions/s');
  await moveAsEarlierVersion();
  expect(await new Topic(client, 't').trim()).toBe(1);
  expect(await readAll(client, '2')).toEqual(['2']);
});

it('reads and writes format 1 of the subscription, and unsubscribe deletes it', async () => {
  const sample = readFileSync(new URL('../../../data/topic-subscription-1.json', import.meta.url), 'utf8');
  await publish(client, '1');
  await moveAsEarlierVersion();
  await client.put('t/subscriptions/s', sample);
  expect(await readAll(client, '2')).toEqual(['1', '2']);
  const { createRevision } = await client.getOne('t/positions/s');
  expect(await client.getJson('t/subscriptions/s')).toEqual({ ...JSON.parse(sample), createRevision });
  await new Topic(client, 't').unsubscribe('s');
  expect((await client.list('t/')).map(({ value }) => String(value))).toEqual(['1', '2']);
});

it('works for a user with permission for only the messages and positions', async () => {
  const { client: root, endpoints } = await startSite({ 'bcrypt-cost': '4' });
  for (const name of ['root', 'app']) {
    await root.call(rpc.Auth.userAdd, { name, password: 'secret' });
    await root.call(rpc.Auth.roleAdd, { name });
    await root.call(rpc.Auth.userGrantRole, { user: name, role: name });
  }
  for (const part of ['messages', 'positions']) {
    const perm = { permType: 2, key: Buffer.from(`t/${part}/`), rangeEnd: Buffer.from(`t/${part}0`) };
    await root.call(rpc.Auth.roleGrantPermission, { name: 'app', perm });
  }
  await root.call(rpc.Auth.authEnable, {});
  const app = connect({ endpoints, username: 'app', password: 'secret', transport: 'builtin' });
  onTestFinished(() => app.close());
  expect(await readAll(app, '1')).toEqual(['1']);
  expect(await readAll(app, '2')).toEqual(['2']);
  await publishTogether(app, 'a', 'b');
  expect(await readAll(app, '3')).toEqual(['a', 'b', '3']);
  expect(await new Topic(app, 't').trim()).toBe(5);
  await new Topic(app, 't').unsubscribe('s');
  expect(await app.list('t/positions/')).toEqual([]);
});

it('delivers a message once that was deleted and recreated', async () => {
  await publishTogether(client, 'a', 'b');
  await client.delete('t/', { prefix: true });
  await publishTogether(client, 'a', 'b');
  expect(await readAll(client, 'last')).toEqual(['a', 'b', 'last']);
});

describe('among messages that share a revision, a subscriber', () => {
  /** Receives `count` messages. After a `break`, the last one is not acknowledged. */
  async function read(count: number, end: 'abort' | 'break' = 'abort'): Promise<string> {
    const [texts, stop] = [[] as string[], new AbortController()];
    for await (const { text } of new Topic(client, 't').subscribe('s', { from: 'oldest', signal: stop.signal })) {
      if (texts.push(text) < count) continue;
      if (end === 'break') break;
      stop.abort();
    }
    return texts.join('');
  }

  it('resumes after the last acknowledged one, also after a compaction', async () => {
    const { header } = await publishTogether(client, ...'abcdef');
    expect([await read(2), await read(1, 'break'), await read(2, 'break')]).toEqual(['ab', 'c', 'cd']);
    // Earlier versions read only the position.
    expect(await client.getText('t/positions/s')).toBe(String(header.revision - 1));
    expect(await new Topic(client, 't').trim()).toBe(0);
    await client.compact((await client.put('x', '')).header.revision, { physical: true });
    expect([await read(1), await read(2)]).toEqual(['d', 'ef']);
    expect(await new Topic(client, 't').trim()).toBe(6);
  });

  it('keeps the order of their writes, and skips none whose name is out of order', async () => {
    await publishTogether(client, ...'acbed');
    expect([await read(2), await read(2), await read(1)]).toEqual(['ac', 'cb', 'c']);
    await client.compact((await client.put('x', '')).header.revision, { physical: true });
    expect(await read(3)).toBe('cde');
  });

  it.each(['0', '1'])('starts again when %s is written to its position', async (position) => {
    await publishTogether(client, ...'abcd');
    await read(2);
    await client.put('t/positions/s', position);
    expect([await read(1), await read(1)]).toEqual(['a', 'b']);
  });

  it('resumes where a process stopped that has advanced during the takeover', async () => {
    await publishTogether(client, ...'abcd');
    const old = new Topic(client, 't').subscribe('s', { from: 'oldest' });
    for (const _ of 'ab') await old.next();
    const call = client.connection.call.bind(client.connection);
    vi.spyOn(client.connection, 'call').mockImplementationOnce(async (...args) => {
      const subscription = await call(...args);
      await old.next();
      return subscription;
    });
    expect(await read(1)).toBe('c');
    await expect(old.next()).rejects.toMatchObject({ code: 'superseded' });
  });

  it('reads and writes the progress in format 1', async () => {
    const sample = readFileSync(new URL('../../../data/topic-subscription-1-progress.json', import.meta.url), 'utf8');
    await publishTogether(client, ...'abcd');
    await client.txn().then(op.put('t/positions/s', '1'), op.put('t/subscriptions/s', sample)).commit();
    expect(await read(1)).toBe('c');
    expect(await client.getText('t/subscriptions/s')).toBe(sample.trim().replace('"b"', '"c"'));
  });
});

it('trims 100 messages through withLeasing', async () => {
  const puts = Array.from({ length: 100 }, (_, i) => op.put(`t/messages/${i}`, ''));
  await client
    .txn()
    .then(...puts)
    .commit();
  await moveAsEarlierVersion();
  expect(await new Topic(withLeasing(client, 'owners/'), 't').trim()).toBe(100);
});
