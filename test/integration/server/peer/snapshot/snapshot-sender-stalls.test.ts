// Tests that a snapshot upload times out after a minute without progress, and how much of an error response is read.
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { newRaftMessage } from '../../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../../src/raft/types.ts';
import { PeerClient } from '../../../../../src/server/peer/peer-client.ts';
import { sendSnapshot } from '../../../../../src/server/peer/snapshot/snapshot-sender.ts';
import type { BoltSnapshot } from '../../../../../src/store/bbolt/bolt-snapshot.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { until } from '../../../../support/wait.mjs';

let clock: FakeClock;
let server: Server;
let client: PeerClient;
/** Responds once the whole body has arrived. If undefined, the server never responds. */
let answer: ((response: ServerResponse) => void) | undefined;
let outcomes: unknown[];
/** Supplies the chunk that the sender is waiting for. */
let give: ((piece: Uint8Array | undefined) => void) | undefined;
/** Resolves the pending computation of the snapshot's size. */
let counted: () => void;

beforeEach(async () => {
  clock = new FakeClock();
  [answer, outcomes, give] = [undefined, [], undefined];
  server = createServer((request, response) => {
    request.resume();
    request.on('error', () => undefined);
    request.on('end', () => answer?.(response));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  client = new PeerClient({ urls, dialMs: 60_000, lookup: () => undefined });
});
afterEach(() => {
  client.close();
  server.closeAllConnections();
  server.close();
});

function send(more: Partial<Message> = {}): void {
  // Capture the current `outcomes` array, so that a late abort is not recorded in the next test's array.
  const mine = outcomes;
  const snapshot = {
    totalBytes: () => new Promise<number>((resolve) => (counted = () => resolve(1))),
    next: () => new Promise((resolve) => (give = resolve)),
    giveBack: () => undefined,
    close: () => undefined,
  } as unknown as BoltSnapshot;
  const own = { memberId: 1n, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] };
  const message = { ...newRaftMessage(MessageType.MsgSnap, 2n), from: 1n, ...more };
  sendSnapshot({ own, client, clock, message, snapshot }, (error, _bytes, answered) =>
    mine.push(error?.message ?? answered),
  );
}
/** Runs the sender's stall check `count` times. The checks are 15 s apart. */
const looks = (count: number): void => {
  for (let i = 0; i < count; i++) clock.step();
};

it.each([100, 300_000])(
  'sendSnapshot restarts its 60 s stall timeout after sending a chunk of %i bytes',
  async (bytes) => {
    send();
    counted();
    await until('the first question', () => give !== undefined);
    looks(3);
    const first = give;
    give = undefined;
    first?.(Buffer.alloc(bytes));
    await until('the next question', () => give !== undefined);
    looks(4);
    expect([clock.now, outcomes]).toEqual([105_000, []]);
    looks(1);
    expect(outcomes).toEqual(['i/o timeout']);
  },
);

it('sendSnapshot starts its stall timeout only once the database size is computed', async () => {
  // This message is larger than the socket can buffer before it has connected.
  send({ snapshot: { data: Buffer.alloc(200_000), metadata: { index: 5, term: 2, confState: undefined } } });
  looks(8);
  counted();
  for (let i = 0; i < 10; i++) await Promise.resolve();
  looks(4);
  expect([clock.now, outcomes]).toEqual([180_000, []]);
});

it('sendSnapshot reads about 1 KiB of an error response as UTF-8', async () => {
  answer = (response) => {
    response.writeHead(500);
    for (const part of [Buffer.of(0xc3), Buffer.of(0xbc), 'a'.repeat(1022), 'b', 'c']) response.write(part);
    response.end();
  };
  send();
  counted();
  await until('the first question', () => give !== undefined);
  give?.(undefined);
  await until('the refusal', () => outcomes.length > 0);
  expect(outcomes).toEqual([{ status: 500, text: `ü${'a'.repeat(1022)}b` }]);
});
