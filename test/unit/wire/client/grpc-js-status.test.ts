// The texts come from the running Node, so that a release that rewords them fails here.
import { once } from 'node:events';
import { type ClientHttp2Session, connect, createServer } from 'node:http2';
import { expect, it, onTestFinished } from 'vitest';
import { Code } from '../../../../src/api/status.ts';
import { isOutOfStreamIds, localStatus, wasNotProcessed } from '../../../../src/wire/client/grpc-js-status.ts';

/** Both of grpc-js's reports of an error of Node: with and without a write in flight. */
const reportsOf = (message: string) => [
  { code: Code.Unavailable, details: `Write error: ${message}` },
  { code: Code.Internal, details: `Received RST_STREAM with code 2 triggered by internal client error: ${message}` },
];

async function failRequest(prepare: (session: ClientHttp2Session) => void): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const session = connect(`http://127.0.0.1:${server.address().port}`);
  onTestFinished(() => {
    session.destroy();
    server.close();
  });
  await once(session, 'connect');
  prepare(session);
  return (await once(session.request(), 'error'))[0].message;
}

const keepOpen = (session: ClientHttp2Session): void => void session.request().on('error', () => {});

it.each([
  ['closing', (session) => (keepOpen(session), session.close())],
  ['closed', (session) => session.destroy()],
])('a call that Node refuses on a %s connection counts as not processed', async (_, prepare) => {
  expect(reportsOf(await failRequest(prepare)).map(wasNotProcessed)).toEqual([true, true]);
});

it('recognizes that the stream IDs are used up', async () => {
  const message = await failRequest((session) => {
    session.setNextStreamID(2 ** 31 - 1);
    keepOpen(session);
  });
  expect(reportsOf(message).map(isOutOfStreamIds)).toEqual([true, true]);
});

it.each(['write EPIPE', 'read ECONNRESET', 'Session closed with error code 2'])(
  'a call that ends with "%s" has lost its connection, and may have been processed',
  (message) => {
    for (const report of reportsOf(message)) {
      expect(wasNotProcessed(report)).toBe(false);
      expect(localStatus(report, { canceled: false, closed: false, deadline: Infinity })).toEqual({
        code: Code.Unavailable,
        message: 'error reading from server: EOF',
      });
    }
  },
);
