// Tests the exhaustion of HTTP/2 stream ids. Every connection starts near its last id, as if it had served a billion
// calls.
import http2 from 'node:http2';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Client, Session, Syncer } from '../../../src/client/index.ts';
import type { ChannelFactory } from '../../../src/client/options.ts';
import type { EmbeddedMember } from '../../../src/server/embed.ts';
import { connectGrpcJs } from '../../../src/wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { memberForAll } from '../../support/member-hooks.ts';
import { until } from '../../support/wait.mjs';
import { startProxyFor } from '../server/proxy/support.ts';

const callsPerConnection = 20;
const firstStreamId = 2 ** 31 + 1 - 2 * callsPerConnection;
let member: EmbeddedMember;
memberForAll((started) => (member = started), { listen: true });

const connectAged: ChannelFactory = (target, options) => connectHttp2(target, { ...options, firstStreamId });

/** Makes new grpc-js connections start near their last stream id. Returns an array that collects those connections. */
function ageNodeSessions(): http2.ClientHttp2Session[] {
  const { connect } = http2;
  const sessions: http2.ClientHttp2Session[] = [];
  const spy = vi.spyOn(http2, 'connect').mockImplementation((...args) => {
    const session = connect(...args);
    sessions.push(session);
    return session.once('connect', () => session.setNextStreamID(firstStreamId));
  });
  onTestFinished(() => spy.mockRestore());
  return sessions;
}

function open(connect: ChannelFactory): Client {
  const client = new Client({ endpoints: member.endpoints, connect });
  onTestFinished(() => client.close());
  return client;
}

const clients = {
  'grpc-js': () => (ageNodeSessions(), open(connectGrpcJs)),
  builtin: () => open(connectAged),
  async proxy() {
    const proxy = await startProxyFor(member, {
      client: { endpoints: member.endpoints, connect: connectAged, failFast: true },
    });
    onTestFinished(() => proxy.close());
    return proxy.client();
  },
};

describe.each(Object.entries(clients))('after the last stream id of %s', (key, create) => {
  it('each write is applied once, and a watch and a lease continue', async () => {
    const client = await create();
    const { header } = await client.get(key);
    const updates = new Syncer(client, { prefix: key, revision: header.revision }).updates();
    await updates.ready;
    const session = await Session.create(client);
    const writers = Array.from({ length: 7 }, async () => {
      for (let i = 0; i < 10; i++) await client.put(key, 'value').then(() => client.get(key));
    });
    await Promise.all(writers);
    expect((await member.client.getOne(key)).version).toBe(70);
    const versions: number[] = [];
    for await (const { events } of updates) if (versions.push(...events.map(({ kv }) => kv.version)) >= 70) break;
    expect(versions).toEqual(Array.from({ length: 70 }, (_, i) => i + 1));
    await new Promise((resolve) => (client.keepLease(session.lease, 60).onRenewed = resolve));
    expect(session.lost.aborted).toBe(false);
  });

  it('new watches and renewals succeed', async () => {
    const client = await create();
    const { ID } = await client.grantLease(60);
    for (let i = 0; i <= callsPerConnection; i++) expect((await client.keepLeaseOnce(ID)).TTL).toBe(60);
    for (let i = 0; i <= callsPerConnection; i++) {
      const watcher = client.watch(key);
      await watcher.ready;
      watcher.cancel();
    }
  });
});

it('grpc-js closes a used-up connection once its last stream has ended', async () => {
  const sessions = ageNodeSessions();
  const client = open(connectGrpcJs);
  const watcher = client.watch('key');
  await watcher.ready;
  while (sessions.length < 3) await client.get('key');
  await until('the idle connection to close', () => sessions[1].destroyed);
  expect(sessions[0].closed).toBe(false);
  watcher.cancel();
  await until('the connection of the watch to close', () => sessions[0].destroyed);
});
