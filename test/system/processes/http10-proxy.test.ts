// Tests that an interrupted response of a member does not look complete behind nginx, which sends HTTP/1.0 requests.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { type MemberProcess, startSingleMember } from '../../support/member.ts';
import { isInstalled, type RunningProxy, startHttp10Proxy } from '../../support/net/system-proxies.ts';

/** The values take more space as JSON than the buffers of two connections have. */
const keyCount = 24;
const range = { key: btoa('big/'), range_end: btoa('big0') };

describe.skipIf(!isInstalled('nginx'))('a member behind nginx', () => {
  let member: MemberProcess;
  let proxy: RunningProxy;
  beforeAll(async () => {
    member = await startSingleMember();
    proxy = await startHttp10Proxy(member.endpoint);
    const client = connect({ endpoints: [member.endpoint] });
    for (let i = 0; i < keyCount; i++) await client.put(`big/${i}`, randomBytes(1_000_000));
    client.close();
  });
  afterAll(() => proxy.close());

  /** Resolves with the unread response. */
  async function send(path: string, body?: object): Promise<IncomingMessage> {
    const sent = request(`http://${proxy.endpoint}${path}`, { method: body ? 'POST' : 'GET', agent: false });
    const [response] = await once(sent.end(JSON.stringify(body)), 'response');
    expect(response.statusCode).toBe(200);
    return response;
  }
  const lists = { gateway: () => send('/v3/kv/range', range), kv: () => send('/kv/big/?prefix') };

  it('sends a single value with its length', async () => {
    const response = await send('/kv/big/0');
    expect(response.resume().headers['content-length']).toBe('1000000');
  });

  it.each(Object.entries(lists))('completes a long list from the %s path', async (_, list) => {
    expect(JSON.parse(await text(await list())).kvs).toHaveLength(keyCount);
  });

  it("fails the lists that its shutdown interrupts, and delivers a stream's final error line", async () => {
    const [gateway, kv] = await Promise.all([lists.gateway(), lists.kv()]);
    const stream = send('/v3/watch', { create_request: { key: btoa('quiet') } }).then(text);
    await expect.poll(async () => text(await send('/metrics'))).toMatch(/^etcd_debugging_mvcc_watcher_total 1$/m);
    await member.stop();
    const read = (response: IncomingMessage): Promise<string> =>
      text(response).then(
        () => 'complete',
        ({ code }) => code,
      );
    expect({ gateway: await read(gateway), kv: await read(kv) }).toEqual({ gateway: 'ECONNRESET', kv: 'ECONNRESET' });
    expect(await stream).toMatch(/{"error":.*}\n$/);
  });
});
