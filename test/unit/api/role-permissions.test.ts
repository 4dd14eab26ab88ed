import { expect, it } from 'vitest';
import { effectivePermissions } from '../../../src/api/role-permissions.ts';

it('effectivePermissions omits a permission with an empty key, except that of the role root', () => {
  const [empty, lowest] = [Buffer.of(), Buffer.of(0)].map((key) => ({ permType: 2, key, rangeEnd: Buffer.of(0) }));
  expect(effectivePermissions('app', [empty, lowest])).toEqual([lowest]);
  expect(effectivePermissions('root', [empty])).toEqual([empty]);
});
