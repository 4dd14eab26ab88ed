// Tests how the grants of a user's roles combine into permissions.
import { expect, it } from 'vitest';
import { Permission_Type } from '../../../../src/api/gen/authpb.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { isValidPermissionRange, UserPermissions } from '../../../../src/server/auth/permissions.ts';
import { RoleGrants } from '../../../../src/server/auth/role-grants.ts';

const { READ, WRITE, READWRITE } = Permission_Type;
const grant = (permType: number, key: string, end = '') => ({
  permType,
  key: utf8Bytes(key),
  rangeEnd: utf8Bytes(end),
});
const all = '\0';

it('UserPermissions distinguishes READ, WRITE and READWRITE grants', () => {
  const user = new UserPermissions([new RoleGrants([grant(READ, 'r'), grant(WRITE, 'w'), grant(READWRITE, 'x')])]);
  const may = (key: string): string =>
    `${user.allows(utf8Bytes(key), utf8Bytes(''), false) ? 'r' : ''}${user.allows(utf8Bytes(key), utf8Bytes(''), true) ? 'w' : ''}`;
  expect(['r', 'w', 'x', 'y', 'r0'].map(may)).toEqual(['r', 'w', 'rw', '', '']);
});

it('UserPermissions merges adjacent grants, but not grants with a gap between them', () => {
  const user = new UserPermissions([
    new RoleGrants([grant(READ, 'c', 'e'), grant(READWRITE, 'a', 'c'), grant(READ, 'f', 'h')]),
  ]);
  const reads = (key: string, end: string): boolean => user.allows(utf8Bytes(key), utf8Bytes(end), false);
  expect([reads('a', 'e'), reads('b', 'd'), reads('a', 'f'), reads('a', all), reads('f', 'h')]).toEqual([
    true,
    true,
    false,
    false,
    true,
  ]);
  expect([
    user.allows(utf8Bytes('a'), utf8Bytes('c'), true),
    user.allows(utf8Bytes('a'), utf8Bytes('d'), true),
  ]).toEqual([true, false]);
});

it('UserPermissions allows an inverted range only within a grant of the same access type', () => {
  const user = new UserPermissions([new RoleGrants([grant(READ, 'a', 'm')])]);
  expect(user.allows(utf8Bytes('c'), utf8Bytes('b'), false)).toBe(true);
  expect(user.allows(utf8Bytes('c'), utf8Bytes('b'), true)).toBe(false);
  expect(user.allows(utf8Bytes('z'), utf8Bytes('y'), false)).toBe(false);
});

it.each(['', 'm', all])('UserPermissions gives no effect to a stored grant from the empty key to %j', (end) => {
  const user = new UserPermissions([new RoleGrants([grant(READWRITE, '', end), grant(READ, 'x', 'z')])]);
  const reads = ([key = '', to = '']: string[]): boolean => user.allows(utf8Bytes(key), utf8Bytes(to), false);
  expect([['\0'], ['a'], ['a', 'b'], ['c', 'b'], ['x', all], ['y']].filter(reads)).toEqual([['y']]);
});

it('UserPermissions.allowedUpTo returns the end of the granted range that contains a key', () => {
  const user = new UserPermissions([new RoleGrants([grant(READ, 'a', 'c'), grant(READWRITE, 'x', all)])]);
  const upTo = (key: string, write: boolean): string | undefined => {
    const end = user.allowedUpTo(utf8Bytes(key), write);
    return end === undefined ? undefined : bytesToLatin1(end);
  };
  expect([upTo('b', false), upTo('y', false), upTo('y', true), upTo('b', true)]).toEqual([
    'c',
    undefined,
    undefined,
    undefined,
  ]);
});

it('isValidPermissionRange rejects an empty key and an empty or inverted range', () => {
  const grants = [['a'], ['a', 'b'], ['a', all], ['a', 'a'], ['b', 'a'], [''], ['', 'b'], ['', all]] as const;
  expect(grants.map(([key, end]) => isValidPermissionRange(grant(READ, key, end)))).toEqual([
    true,
    true,
    true,
    false,
    false,
    false,
    false,
    false,
  ]);
});
