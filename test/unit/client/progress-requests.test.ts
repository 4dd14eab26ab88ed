// Tests watches against progress notifications that arrive in the orders seen from real etcd releases.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { errors, RpcError } from '../../../src/api/status.ts';
import { sendsProgressAfterEvents } from '../../../src/client/progress-requests.ts';
import { WatchClient } from '../../../src/client/watch.ts';
import { until } from '../../support/wait.mjs';
import { ScriptedLayer } from './scripted-layer.ts';

let script: ScriptedLayer<WatchRequest, WatchResponse>;
let client: WatchClient;
let version: string | Error;

beforeEach(() => {
  script = new ScriptedLayer();
  version = '3.7.4';
  const versionOf = (): Promise<string> =>
    version instanceof Error ? Promise.reject(version) : Promise.resolve(version);
  client = new WatchClient(Object.assign(script.layer, { versionOf }));
});
afterEach(() => client.close());

const answer = (message: MessageInit<WatchResponse>): void =>
  script.last.answer(WatchResponse.decode(WatchResponse.encode(message)));
const notify = (revision: number): void => answer({ header: { revision }, watchId: -1 });
const event = (watchId: number, modRevision: number): void =>
  answer({ header: { revision: 9 }, watchId, events: [{ kv: { modRevision } }] });
const sent = (send: () => void): Promise<unknown> => {
  const before = script.streams[0]?.sent.length ?? 0;
  send();
  return until('a request', () => script.streams[0]?.sent.length === before + 1);
};
const request = (): Promise<unknown> => sent(() => client.requestProgress());

/**
 * Opens a watch that the member confirms at revision 9. Returns an array that collects the watch's events and progress
 * notifications.
 */
async function watch(watchId: number, startRevision: number): Promise<string[]> {
  const log: string[] = [];
  await sent(() => {
    client.watch({ key: Buffer.from('k'), startRevision }).onBatch = ({ events, revision }) =>
      log.push(events.length === 0 ? `progress ${revision}` : `event ${events[0]?.kv.modRevision}`);
  });
  answer({ header: { revision: 9 }, watchId, created: true });
  return log;
}

it('a progress notification requested before a watch was created does not advance that watch', async () => {
  const standing = await watch(0, 5);
  await request();
  const late = await watch(1, 3);
  notify(9);
  event(1, 4);
  await request();
  notify(9);
  expect(standing).toEqual(['progress 9', 'progress 9']);
  expect(late).toEqual(['progress 2', 'event 4', 'progress 9']);
});

it.each([
  ['an event of the watch', () => event(1, 4), 9],
  ['a revision after its confirmation', () => undefined, 10],
])('after ignored progress requests, a new watch accepts a notification given %s', async (_, happen, revision) => {
  await watch(0, 5);
  for (let i = 0; i < 3; i++) await request();
  const late = await watch(1, 3);
  happen();
  await request();
  notify(revision);
  expect(late.at(-1)).toBe(`progress ${revision}`);
});

it.each([
  ['an old member', '3.4.23', 2],
  ['a member that does not report its version in time', new RpcError(errors.contextDeadlineExceeded), 2],
  ['a member that reports its version only to root', new RpcError(errors.permissionDenied), 9],
])('a watch drops no event that follows a progress notification from %s', async (_, reported, revision) => {
  version = reported;
  const log = await watch(0, 3);
  await request();
  notify(9);
  // The event at revision 4 must be delivered, even if the client has already reported progress up to revision 9.
  event(0, 4);
  expect(log).toEqual([`progress ${revision}`, 'event 4']);
});

it('sendsProgressAfterEvents is true from etcd 3.4.25 and 3.5.8 on', () => {
  expect(['3.3.27', '3.4.24', '3.4.25', '3.5.0', '3.5.7', '3.5.8', '3.6.0'].filter(sendsProgressAfterEvents)).toEqual([
    '3.4.25',
    '3.5.8',
    '3.6.0',
  ]);
});
