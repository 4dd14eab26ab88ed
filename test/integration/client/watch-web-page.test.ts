// Tests watches at an endpoint that answers with plain HTTP instead of gRPC, as a misconfigured reverse proxy does.
import { once } from 'node:events';
import { constants, createServer } from 'node:http2';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Watch } from '../../../src/api/gen/methods.ts';
import { connect } from '../../../src/client/index.ts';
import { until } from '../../support/wait.mjs';

const page = (status, body?) => (stream) => {
  const type = body === undefined ? {} : { 'content-type': 'text/html' };
  stream.respond({ ':status': status, ...type }, { endStream: body === undefined });
  if (body !== undefined) stream.end(body);
};
const reset = (stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR);
function endWithoutTrailers(stream) {
  stream.respond({ 'content-type': 'application/grpc' });
  stream.end();
}
function confirmAndEnd(stream) {
  const body = Watch.watch.response.encode({ created: true, header: { revision: 1 } });
  stream.respond({ 'content-type': 'application/grpc' });
  stream.end(Buffer.concat([Buffer.from([0, 0, 0, 0, body.length]), body]));
}

describe.each(['grpc-js', 'builtin'] as const)('a watch on the %s transport', (transport) => {
  /** Each watch stream gets the next answer, and then the last one again. */
  async function serve(seen, answers) {
    const server = createServer().on('stream', (stream, headers) => {
      stream.on('error', () => {});
      if (headers[':path'] !== Watch.watch.path) return reset(stream);
      answers[Math.min(seen.streams++, answers.length - 1)](stream);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    return `127.0.0.1:${server.address().port}`;
  }

  function open(...endpoints) {
    const client = connect({ transport, endpoints, reachTimeoutMs: 60_000 });
    onTestFinished(() => client.close());
    return client;
  }

  async function watchAt(...answers) {
    const seen = { streams: 0, error: undefined };
    const client = open(await serve(seen, answers));
    void (async () => {
      for await (const _ of client.watch('k'));
    })().catch((error) => (seen.error = error));
    return seen;
  }

  it('moves on from an endpoint that answers with a web page, and fails only if all do', async () => {
    const seen = { streams: 0 };
    const pages = [await serve(seen, [page(200, '<html>')]), await serve(seen, [page(302)])];
    const working = await serve({ streams: 0 }, [confirmAndEnd]);
    await until('a watch that begins at a web page', async () => {
      await open(...pages, working).watch('k').ready;
      return seen.streams > 0;
    });
    await expect(open(...pages).watch('k').ready).rejects.toThrow('unexpected');
  });

  it.each([
    ['a redirect', page(301, '<html>Moved</html>'), 'unexpected HTTP status code received from server: 301'],
    ['an empty 200', page(200), 'unexpected content-type ""'],
    ['a page with status 200', page(200, '<html>Welcome</html>'), 'unexpected content-type "text/html"'],
    ['a short text with status 200', page(200, 'ok'), 'unexpected content-type "text/html"'],
    ['status 405', page(405, '<html>Not allowed</html>'), 'unexpected HTTP status code received from server: 405'],
  ])('fails at %s if it was never confirmed', async (_name, answer, message) => {
    const seen = await watchAt(answer);
    await until('the watch to fail or retry', () => seen.error !== undefined || seen.streams > 1);
    expect(seen).toMatchObject({ streams: 1, error: { message: expect.stringContaining(message) } });
  });

  it.each([
    ['status 500', [page(500, 'Internal Server Error')]],
    ['status 502', [page(502, '<html>Bad Gateway</html>')]],
    ['status 429', [page(429)]],
    ['a reset', [reset]],
    ['a gRPC response without trailers', [endWithoutTrailers]],
    ['a redirect, once it is established', [confirmAndEnd, page(301, '<html>Moved</html>')]],
    ['an empty 200, once it is established', [confirmAndEnd, page(200)]],
  ])('retries after %s', async (_name, answers) => {
    const seen = await watchAt(...answers);
    await until('the watch to fail or retry', () => seen.error !== undefined || seen.streams > 3);
    expect(seen.error).toBeUndefined();
  });
});
