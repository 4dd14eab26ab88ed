// Tests permission checks against results recorded from etcd 3.7.1's interval tree (pkg/adt) for random grants. Most
// cases are empty ranges, for which etcd's result depends on the shape of the tree.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { Permission_Type } from '../../../../src/api/gen/authpb.ts';
import { PermissionIntervalTree } from '../../../../src/server/auth/permission-interval-tree.ts';
import { UserPermissions } from '../../../../src/server/auth/permissions.ts';
import { RoleGrants } from '../../../../src/server/auth/role-grants.ts';

type Range = readonly [key: string, rangeEnd: string];
interface Case {
  readonly grants: readonly Range[];
  readonly covered: readonly Range[];
  readonly not: readonly Range[];
}

const cases = readFileSync(new URL('../../../data/security/covered-ranges.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Case);
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

it('UserPermissions matches the recorded results of etcd’s interval tree on random grants', () => {
  const wrong: unknown[] = [];
  for (const { grants, covered, not } of cases) {
    const user = new UserPermissions([
      new RoleGrants(
        grants.map(([key, rangeEnd]) => ({
          permType: Permission_Type.READ,
          key: bytes(key),
          rangeEnd: bytes(rangeEnd),
        })),
      ),
    ]);
    const judge = (expected: boolean, ranges: readonly Range[]): void => {
      for (const [key, end] of ranges)
        if (user.allows(bytes(key), bytes(end), false) !== expected) wrong.push({ grants, key, end, expected });
    };
    judge(true, covered);
    judge(false, not);
    expect(user.allows(bytes('b'), bytes('a'), true)).toBe(false);
  }
  expect(wrong).toEqual([]);
});

it('PermissionIntervalTree checks range coverage after 5,000 sorted insertions', () => {
  const tree = new PermissionIntervalTree();
  for (let i = 0; i < 5_000; i++) tree.add(String(i).padStart(6, '0'), `${String(i).padStart(6, '0')}~`);
  expect(tree.covers('002000', '002000x')).toBe(true);
  expect(tree.covers('002000', '002001x')).toBe(false);
});
