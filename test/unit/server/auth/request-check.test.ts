// Tests which permission checks each request makes, and that the first denial decides the result.
import { describe, expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import type { RaftRequest } from '../../../../src/api/proposal.ts';
import { checkRequestPermissions, type PermissionChecker } from '../../../../src/server/auth/request-check.ts';

const info = { username: 'ann', revision: 3 };

/** Returns a request's permission checks in order. The check that `refuse` names is denied. */
function asked(request: RaftRequest, refuse?: string): { questions: string[]; denied: Status | undefined } {
  const questions: string[] = [];
  const ask = (question: string): Status | undefined => {
    questions.push(question);
    return question === refuse ? errors.permissionDenied : undefined;
  };
  const judge: PermissionChecker = {
    checkRange: (who, key, end, write) =>
      ask(
        `${who?.username} ${write ? 'writes' : 'reads'} ${bytesToLatin1(key)}${end.length > 0 ? `-${bytesToLatin1(end)}` : ''}`,
      ),
    checkAdmin: () => ask('admin'),
    checkLease: (_who, id, write) => (id === 0n ? undefined : ask(`${write ? 'writes' : 'reads'} lease ${id}`)),
    hasRole: (user, role) => user === 'ann' && role === 'own',
  };
  return { denied: checkRequestPermissions(judge, info, request), questions };
}

const key = utf8Bytes('k');
const range = { key, rangeEnd: utf8Bytes('m') };

describe('checkRequestPermissions: key requests', () => {
  it.each<[string, RaftRequest, string[]]>([
    ['a put', { put: { key } }, ['ann writes k']],
    ['a put with a lease', { put: { key, lease: 5n } }, ['ann writes k', 'writes lease 5']],
    ['a put with prevKv', { put: { key, lease: 5n, prevKv: true } }, ['ann writes k', 'writes lease 5', 'ann reads k']],
    ['a range', { range }, ['ann reads k-m']],
    ['a delete', { deleteRange: range }, ['ann writes k-m']],
    ['a delete with prevKv', { deleteRange: { ...range, prevKv: true } }, ['ann writes k-m', 'ann reads k-m']],
    ['a lease revoke', { leaseRevoke: { ID: 7n } }, ['writes lease 7']],
    [
      'a txn',
      {
        txn: {
          compare: [range, { key: utf8Bytes('c') }],
          success: [{ requestPut: { key } }, { requestRange: range }],
          failure: [
            { requestDeleteRange: range },
            { requestTxn: { compare: [{ key: utf8Bytes('n') }], failure: [{ requestPut: { key: utf8Bytes('o') } }] } },
            {},
          ],
        },
      },
      [
        'ann reads k-m',
        'ann reads c',
        'ann writes k',
        'ann reads k-m',
        'ann writes k-m',
        'ann reads n',
        'ann writes o',
      ],
    ],
    // Missing fields are treated as empty.
    [
      'a txn with empty operations',
      { txn: { success: [{ requestPut: {} }, { requestRange: {} }, { requestDeleteRange: {} }] } },
      ['ann writes ', 'ann reads ', 'ann writes '],
    ],
  ])('checks each permission needed for %s and stops at the first denial', (_, request, questions) => {
    expect(asked(request)).toEqual({ questions, denied: undefined });
    for (const [i, question] of questions.entries()) {
      const first = questions.indexOf(question);
      if (first === i)
        expect(asked(request, question)).toEqual({
          questions: questions.slice(0, i + 1),
          denied: errors.permissionDenied,
        });
    }
  });
});

describe('checkRequestPermissions: other requests', () => {
  it.each([
    'authEnable',
    'authDisable',
    'authUserAdd',
    'authUserDelete',
    'authUserChangePassword',
    'authUserGrantRole',
    'authUserRevokeRole',
    'authUserList',
    'authRoleAdd',
    'authRoleDelete',
    'authRoleGrantPermission',
    'authRoleRevokePermission',
    'authRoleList',
  ] as const)('requires admin permission for %s', (name) => {
    expect(asked({ [name]: {} }, 'admin')).toEqual({ questions: ['admin'], denied: errors.permissionDenied });
    expect(asked({ [name]: {} }).denied).toBeUndefined();
  });

  it('lets a non-admin user read only their own user and roles', () => {
    expect(asked({ authUserGet: { name: 'ann' } }, 'admin').denied).toBeUndefined();
    expect(asked({ authUserGet: { name: 'bob' } }, 'admin').denied).toBe(errors.permissionDenied);
    expect(asked({ authUserGet: { name: 'bob' } }).denied).toBeUndefined();
    expect(asked({ authRoleGet: { role: 'own' } }, 'admin').denied).toBeUndefined();
    expect(asked({ authRoleGet: { role: 'other' } }, 'admin').denied).toBe(errors.permissionDenied);
    expect(asked({ authRoleGet: { role: 'other' } }).denied).toBeUndefined();
  });

  it('checks no permission for auth status, login, compaction, lease grant and alarm', () => {
    for (const request of [
      { authStatus: {} },
      { authenticate: {} },
      { compaction: {} },
      { leaseGrant: {} },
      { alarm: {} },
      {},
    ])
      expect(asked(request, 'admin')).toEqual({ questions: [], denied: undefined });
  });
});
