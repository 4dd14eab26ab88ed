// Tests how Auth RPCs become raft proposals, and that a login is retried if users change meanwhile.
import { describe, expect, it, vi } from 'vitest';
import type { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, type MethodDef } from '../../../../src/api/gen/methods.ts';
import type { RaftRequest } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { emptyBytes } from '../../../../src/base/bytes.ts';
import type { AuthStore } from '../../../../src/server/auth/auth-store.ts';
import { registerAuthService } from '../../../../src/server/services/auth.ts';
import { ServiceContext } from '../../../../src/server/services/context.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { InProcessChannel } from '../../../../src/wire/in-process.ts';
import {
  RaftlessMember,
  noAuth,
  rejectionStatus,
  ZeroSnapshot,
} from '../../../unit/server/services/raftless-member.ts';
import { until } from '../../../support/wait.mjs';

type Done = (error: Status | undefined, request: RaftRequest | undefined) => void;

function server(auth: Partial<AuthStore> & { revision?: number }) {
  const store = { ...noAuth, ...auth };
  const member = new RaftlessMember({ auth: store });
  const table = new GrpcHandlerTable();
  const context = new ServiceContext(table, member, { snapshots: new ZeroSnapshot(0) });
  registerAuthService(context);
  const channel = new InProcessChannel({ table, clock: member.clock });
  const login = (signal?: AbortSignal) =>
    channel.unary(Auth.authenticate, { name: 'ann', password: 'secret' }, { signal });
  return { store, member, context, channel, login };
}

it('each Auth RPC proposes the prepared raft request of the matching type', async () => {
  const kinds: string[] = [];
  const { channel, member } = server({
    prepare: (request, done) => {
      kinds.push(...Object.keys(request).filter((k) => request[k as keyof RaftRequest] !== undefined));
      done(undefined, { authUserAdd: { name: 'prepared' } });
    },
  });
  const proposed: RaftRequest[] = [];
  member.propose = (request, _auth, completion) => {
    proposed.push(request);
    completion.complete(undefined, { error: undefined, rev: 5, body: [], whenCompacted: undefined });
  };
  const calls = Object.values(Auth).filter((m) => m !== (Auth.authenticate as unknown)) as MethodDef<
    object,
    { header: { revision: number } }
  >[];
  for (const m of calls) expect((await channel.unary(m, {})).header.revision).toBe(5);
  const fields = calls.map((m) => (m.name.startsWith('Auth') ? `a${m.name.slice(1)}` : `auth${m.name}`));
  expect(kinds.filter((k) => k.startsWith('auth'))).toEqual(fields satisfies string[] as (keyof InternalRaftRequest)[]);
  expect(new Set(proposed.map((r) => r.authUserAdd?.name))).toEqual(new Set(['prepared']));
});

it('an Auth RPC returns the error from preparing or applying its request', async () => {
  let done: [Status | undefined, RaftRequest | undefined] = [errors.requestTooManyRequests, undefined];
  const { channel } = server({ prepare: (_request, told) => told(...done) });
  expect(await rejectionStatus(channel.unary(Auth.userAdd, { name: 'a' }))).toEqual(errors.requestTooManyRequests);
  done = [undefined, { authUserAdd: { name: 'a' } }];
  expect(await rejectionStatus(channel.unary(Auth.userAdd, { name: 'a' }))).toEqual(errors.authNotEnabled);
});

describe('Authenticate', () => {
  const proposal: RaftRequest = { authenticate: { name: 'ann', simpleToken: 't' } };
  const result = { error: undefined, rev: 3, body: [emptyBytes], whenCompacted: undefined };

  it('checks the password only when there is a leader, and does not propose it', async () => {
    const asked: unknown[] = [];
    const { login, member, context } = server({
      enabled: true,
      prepare: (request, done, from) => {
        asked.push(request.authenticate, from);
        done(undefined, proposal);
      },
    });
    const proposed: unknown[] = [];
    member.propose = (request, auth, completion) => {
      proposed.push(request, auth);
      completion.complete(undefined, result);
    };
    expect((await login()).header?.revision).toBe(3);
    expect(asked).toEqual([{ name: 'ann', password: 'secret', simpleToken: '' }, 'in-process']);
    expect(proposed).toEqual([proposal, undefined]);
    member.loseLeader();
    expect(await rejectionStatus(login())).toEqual(errors.noLeader);
    expect(asked).toHaveLength(2);
    expect([context.logins.remembered, context.logins.waiting]).toEqual([0, 0]);
  });

  it('counts only a wrong password as a failed login', async () => {
    let refused: Status = errors.requestTooManyRequests;
    const { login, context, store, member } = server({
      enabled: true,
      prepare: (_request, done) => done(refused, undefined),
    });
    expect(await rejectionStatus(login())).toEqual(refused);
    expect(context.logins.remembered).toBe(0);
    refused = errors.authFailed;
    expect(await rejectionStatus(login())).toEqual(refused);
    expect(context.logins.remembered).toBe(3);
    // A successful login clears the failures recorded for its connection.
    store.prepare = (_request, done) => done(undefined, proposal);
    member.propose = (_request, _auth, completion) => completion.complete(undefined, result);
    await login();
    expect(context.logins.remembered).toBe(2);
  });

  it('fails with "too many requests" when the login queue is full', async () => {
    const { login, context } = server({ enabled: true, prepare: () => expect.unreachable() });
    context.logins.enter = () => false;
    expect(await rejectionStatus(login())).toEqual(errors.requestTooManyRequests);
  });

  it('does not throttle failed logins while auth is disabled', async () => {
    const { login, context } = server({
      enabled: false,
      prepare: (_request, done) => done(errors.authFailed, undefined),
    });
    for (let i = 0; i < 20; i++) expect(await rejectionStatus(login())).toEqual(errors.authFailed);
    expect(context.logins.remembered).toBe(0);
  });

  it('makes at most 10 attempts when users change before the token is applied', async () => {
    let changes = 1;
    let looked = 0;
    const { login, member, store, context } = server({
      enabled: true,
      prepare: (_request, done) => {
        looked++;
        done(undefined, proposal);
      },
    });
    member.propose = (_request, _auth, completion) => {
      if (changes-- > 0) Object.assign(store, { revision: store.revision + 1 });
      completion.complete(undefined, result);
    };
    const leave = vi.spyOn(context.logins, 'left');
    await login();
    expect(looked).toBe(2);
    // The login leaves the backoff queue only once, despite the retry.
    expect(leave).toHaveBeenCalledTimes(1);
    changes = Infinity;
    looked = 0;
    // The login must fail, since the checked password may be outdated.
    expect(await rejectionStatus(login())).toEqual(errors.authOldRevision);
    expect(looked).toBe(10);
    expect(context.logins.waiting).toBe(0);
  });

  it.each([
    ['the proposal', [errors.timeout, undefined]],
    ['apply', [undefined, { ...result, error: errors.authFailed }]],
  ] as const)('returns the error when %s fails', async (_, answer) => {
    const { login, member } = server({ enabled: true, prepare: (_request, done) => done(undefined, proposal) });
    member.propose = (_request, _auth, completion) =>
      completion.complete(...(answer as [Status | undefined, typeof result | undefined]));
    expect(await rejectionStatus(login())).toEqual(answer[0] ?? errors.authFailed);
  });

  it('starts the next queued login when one finishes, skipping cancelled ones', async () => {
    const atWork: Done[] = [];
    const names: string[] = [];
    const { channel, context, member } = server({
      enabled: true,
      prepare: (request, done) => {
        names.push(request.authenticate?.name ?? '');
        atWork.push(done);
      },
    });
    member.propose = (_request, _auth, completion) => completion.complete(undefined, result);
    const abort = new AbortController();
    const login = (name: string, signal?: AbortSignal) =>
      channel.unary(Auth.authenticate, { name, password: 'p' }, { signal });
    const first = ['a', 'b', 'c', 'd'].map((name) => login(name));
    await until(() => atWork.length === 4);
    const gone = rejectionStatus(login('e', abort.signal));
    const last = login('f');
    expect(context.logins.waiting).toBe(2);
    abort.abort();
    await gone;
    for (const done of atWork.splice(0)) done(undefined, proposal);
    await Promise.all(first);
    await until(() => atWork.length === 1);
    atWork[0]?.(undefined, proposal);
    await last;
    expect(names).toEqual(['a', 'b', 'c', 'd', 'f']);
  });
});
