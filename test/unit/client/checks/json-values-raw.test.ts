import { expect, it } from 'vitest';
import { formatUpdatedJson } from '../../../../src/client/checks/json-values.ts';

it.each([
  [JSON.rawJSON('1234567890123456790'), '1234567890123456790'],
  [{ toJSON: () => JSON.rawJSON('1234567890123456800') }, '1234567890123456800'],
])('updateJson stores the digits that its callback set, and keeps those of other numbers', (id, digits) => {
  expect(formatUpdatedJson('key', '[1234567890123456789,1.0]', [id, 1, 'raw:0'])).toBe(`[${digits},1.0,"raw:0"]`);
});

it('updateJson stores a BigInt whose toJSON returns its digits', ({ onTestFinished }) => {
  onTestFinished(() => void delete BigInt.prototype.toJSON);
  BigInt.prototype.toJSON = function () {
    return JSON.rawJSON(String(this));
  };
  expect(formatUpdatedJson('key', '[1234567890123456789,1.0]', [1234567890123456800n, 1])).toBe(
    '[1234567890123456800,1.0]',
  );
});
