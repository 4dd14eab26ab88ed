import { expect, it } from 'vitest';
import { enumName } from '../../../src/api/enum-name.ts';
import { AlarmType } from '../../../src/api/gen/etcdserverpb.ts';

it("enumName returns a known value's name, and an unknown value's number", () => {
  expect([0, 1, 2, 99].map((value) => enumName(AlarmType, value))).toEqual(['NONE', 'NOSPACE', 'CORRUPT', '99']);
});
