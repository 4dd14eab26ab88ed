import { expect, it } from 'vitest';
import type { Permission } from '../../../../src/api/gen/authpb.ts';
import { pdqsort } from '../../../../src/base/pdqsort.ts';
import { UserPermissions } from '../../../../src/server/auth/permissions.ts';
import { grantsAccess, RoleGrants } from '../../../../src/server/auth/role-grants.ts';
import { fc } from '../../commands/seeded-fast-check.ts';

const keyCount = 60;
const noEnd = Buffer.alloc(0);
const permissions = fc
  .tuple(fc.nat(2), fc.integer({ min: 1, max: keyCount }), fc.oneof(fc.nat(3), fc.nat(3), fc.constant('unbounded')))
  .map(([permType, first, length]) => ({
    permType,
    key: Buffer.of(first),
    rangeEnd: length === 0 ? noEnd : Buffer.of(length === 'unbounded' ? 0 : first + length),
  }));
const isSameRange = (a: Permission, b: Permission) =>
  `${a.key.join()}-${a.rangeEnd.join()}` === `${b.key.join()}-${b.rangeEnd.join()}`;
const covers = ({ key, rangeEnd }: Permission, byte: number) =>
  rangeEnd.length === 0 ? key[0] === byte : key[0] <= byte && (rangeEnd[0] === 0 || byte < rangeEnd[0]);
const bytes = Array.from({ length: keyCount + 4 }, (_, i) => i);

it('RoleGrants keeps the order of etcd’s sort, and the covered keys, through random grants and revocations', async () => {
  const change = fc.tuple(fc.nat(3), permissions);
  await fc.assert(
    fc.property(fc.array(change, { minLength: 150, maxLength: 200 }), (changes) => {
      const role = new RoleGrants([]);
      let model: Permission[] = [];
      for (const [kind, permission] of changes) {
        if (kind === 0) {
          expect(role.revoke(permission)).toBe(model.some((p) => isSameRange(p, permission)));
          model = model.filter((p) => !isSameRange(p, permission));
        } else {
          role.grant(permission);
          const at = model.findIndex(({ key }) => key[0] >= permission.key[0]);
          if (at >= 0 && isSameRange(model[at], permission)) model[at] = permission;
          else pdqsort((model = [...model, permission]), (a, b) => a.key[0] < b.key[0]);
        }
        const describe = (list: readonly Permission[]) =>
          list.map((p) => [p.permType, ...p.key, ...p.rangeEnd]).join(' ');
        expect(describe(role.list)).toBe(describe(model));
        for (const write of [false, true])
          expect(bytes.filter((byte) => role.keys(write).endAt(String.fromCharCode(byte)) !== undefined).join()).toBe(
            bytes.filter((byte) => model.some((p) => grantsAccess(p, write) && covers(p, byte))).join(),
          );
      }
    }),
    { numRuns: 15 },
  );
});

it('UserPermissions gives the same answers for small and large roles as for one role with all their grants', async () => {
  const bounded = permissions.filter(({ rangeEnd }) => rangeEnd[0] !== 0);
  const roles = fc.array(fc.array(bounded, { maxLength: 30, size: 'max' }), { maxLength: 5 });
  await fc.assert(
    fc.property(roles, (lists) => {
      const answers = (user: UserPermissions) =>
        bytes.map((byte) => [
          user.allowedUpTo(Buffer.of(byte), false)?.join(),
          user.allows(Buffer.of(byte), Buffer.of(byte + 5), true),
        ]);
      expect(answers(new UserPermissions(lists.map((list) => new RoleGrants(list))))).toEqual(
        answers(new UserPermissions([new RoleGrants(lists.flat())])),
      );
    }),
    { numRuns: 50 },
  );
});
