// Tests that a stream ends exactly once and releases its resources, whichever side ends it.
import { beforeEach, expect, it } from 'vitest';
import { Lease } from '../../../../src/api/gen/methods.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { ServiceContext } from '../../../../src/server/services/context.ts';
import type { StreamCallScope } from '../../../../src/server/services/stream-scope.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { RaftlessMember, noAuth, ZeroSnapshot } from '../../../unit/server/services/raftless-member.ts';

let member: RaftlessMember;
let said: unknown[];
beforeEach(() => {
  said = [];
});

function open(metadata: Record<string, string> = {}, denied?: Status) {
  const info = { username: 'ann', revision: 1 };
  const auth =
    denied === undefined
      ? noAuth
      : { ...noAuth, enabled: true, authInfo: () => ({ error: undefined, info }), checkUser: () => denied };
  member = new RaftlessMember({ auth });
  const table = new GrpcHandlerTable();
  const audit = {
    requested: (_m: unknown, _peer: unknown, user: unknown, message: unknown, why: unknown) =>
      said.push([user, message, why]),
  };
  const context = new ServiceContext(table, member, { snapshots: new ZeroSnapshot(0), audit: audit as never });
  let scope: StreamCallScope<unknown, unknown> | undefined;
  context.stream(Lease.leaseKeepAlive, (opened) => (scope = opened as never));
  const call = {
    metadata: new Map(Object.entries(metadata).map(([k, v]) => [k, [v]])),
    peer: { address: '', commonName: undefined, viaGateway: false },
    onMessage: undefined as ((m: unknown) => void) | undefined,
    onCancel: undefined as (() => void) | undefined,
    end: () => said.push('end'),
    fail: (status: Status) => said.push(status),
  };
  table.streams.get(Lease.leaseKeepAlive.path)!.handler(call as never);
  scope!.onStreamEnd(() => said.push('over'));
  return { scope: scope!, call };
}

it.each<[string, (o: ReturnType<typeof open>) => void, unknown[]]>([
  ['its handler', ({ scope }) => scope.end(), ['over', 'end']],
  ['an error', ({ scope }) => scope.fail(errors.timeout), ['over', errors.timeout]],
  ['its client', ({ call }) => call.onCancel?.(), ['over']],
  ['member shutdown', () => member.stop(), ['over', errors.stopped]],
  ['the loss of the leader', () => member.loseLeader(), ['over', errors.noLeader]],
])('a stream ended by %s cleans up exactly once', (_, end, wanted) => {
  const opened = open({ hasleader: 'true' });
  expect([opened.scope.over, member.listeners]).toEqual([false, 2]);
  end(opened);
  expect([opened.scope.over, member.listeners, said]).toEqual([true, 0, wanted]);
  for (const again of [
    () => opened.scope.end(),
    () => opened.scope.fail(errors.timeout),
    () => opened.call.onCancel?.(),
  ])
    again();
  expect(said).toEqual(wanted);
  // A cleanup callback registered after the stream has ended runs immediately.
  opened.scope.onStreamEnd(() => said.push('late'));
  expect(said.at(-1)).toBe('late');
});

it('a stream without require-leader stays open when the leader is lost', () => {
  const { scope } = open({ hasleader: 'false' });
  member.loseLeader();
  expect(scope.over).toBe(false);
});

it('an authorized stream message reaches the handler and the audit log', () => {
  const message = { ID: 5n };
  const { scope, call } = open({}, undefined);
  const seen: unknown[] = [];
  scope.onRequest = (request) =>
    seen.push(
      request.shape((m) => m === message),
      request.open(),
      request.info,
    );
  call.onMessage?.(message);
  expect(seen).toEqual([true, message, undefined]);
  expect(said).toEqual([[undefined, message, undefined]]);
});

it('a denied message ends the stream unless the handler handles the denial', () => {
  const message = { ID: 5n };
  const { scope, call } = open({}, errors.permissionDenied);
  const refusals: Status[] = [];
  scope.onRequest = (request) => expect(request.open((status) => refusals.push(status))).toBeUndefined();
  call.onMessage?.(message);
  expect([scope.over, refusals]).toEqual([false, [errors.permissionDenied]]);
  scope.onRequest = (request) => expect(request.open()).toBeUndefined();
  call.onMessage?.(message);
  const reported = ['ann', message, errors.permissionDenied.message];
  expect([scope.over, said]).toEqual([true, [reported, 'over', errors.permissionDenied, reported]]);
});
