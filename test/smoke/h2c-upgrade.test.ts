// Tests HTTP/1.1 requests that offer an upgrade to cleartext HTTP/2 (h2c), as Java's HttpClient and `curl --http2` do.
// JavaScript runtimes differ in how they parse the body of such a request.
import { once } from 'node:events';
import { request } from 'node:http';
import { expect, it } from 'vitest';
import { httpGet, startSingleMember } from '../support/member.ts';

it('a member reads the body of a request that offers an upgrade to h2c', async () => {
  const url = `${(await startSingleMember()).url}/kv/greeting`;
  const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': '' };
  for (const value of ['hello', 'x'.repeat(300_000)]) {
    const [response] = await once(request(url, { method: 'PUT', headers, agent: false }).end(value), 'response');
    response.resume();
    expect(await httpGet(url, 30_000)).toEqual({ status: 200, body: value });
  }
});
