import { expect, it } from 'vitest';
import { clipRanges, coversRange, mergeGrants } from '../../../src/api/granted-ranges.ts';
import { UserPermissions } from '../../../src/server/auth/permissions.ts';
import { RoleGrants } from '../../../src/server/auth/role-grants.ts';
import { compareBytes, emptyBytes, keyAfter } from '../../../src/base/bytes.ts';
import { fc } from '../commands/seeded-fast-check.ts';

const keys = ['a', 'a/', 'a/1', 'a0', 'b', 'c', 'd'].map((text) => Buffer.from(text));
const unbounded = new Uint8Array(1);
const range = fc.record({ key: fc.constantFrom(...keys), rangeEnd: fc.constantFrom(...keys, unbounded) });
const grant = fc.record({
  key: fc.constantFrom(...keys),
  rangeEnd: fc.constantFrom(...keys, unbounded, emptyBytes),
  permType: fc.constantFrom(0, 1, 2),
});
const has = (ranges, key): boolean => coversRange(ranges, { key, rangeEnd: keyAfter(key) });

it("merged and clipped grants hold exactly the keys that the server's own check allows, each once", async () => {
  await fc.assert(
    fc.property(fc.array(grant, { maxLength: 5 }), range, (grants, bounds) => {
      const server = new UserPermissions([new RoleGrants(grants)]);
      const ranges = clipRanges(mergeGrants(grants, 'read'), bounds);
      for (const { key, rangeEnd } of ranges) expect(server.allows(key, rangeEnd, false)).toBe(true);
      for (const key of keys) {
        const isInBounds =
          compareBytes(bounds.key, key) <= 0 &&
          (bounds.rangeEnd === unbounded || compareBytes(key, bounds.rangeEnd) < 0);
        const expected = isInBounds && server.allows(key, emptyBytes, false);
        expect(ranges.filter((one) => has([one], key))).toHaveLength(expected ? 1 : 0);
      }
    }),
  );
});
