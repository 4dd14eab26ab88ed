// Tests that the client's JSON helpers preserve the digits of numbers, and warn when a value loses data.
import { beforeEach, expect, it, vi } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { warnOnce } from '../../../../src/client/checks/warnings.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

vi.mock('../../../../src/client/checks/warnings.ts', async (original) => ({
  ...(await original<object>()),
  warnOnce: vi.fn(),
}));
beforeEach(() => void vi.mocked(warnOnce).mockClear());

/** Returns the text that `updateJson` writes after `mutate` has changed the stored value. */
async function update(stored: string, mutate: (value) => unknown): Promise<string> {
  const script = new ScriptedLayer();
  script.answers.push({ kvs: [{ value: Buffer.from(stored), modRevision: 1 }] }, { succeeded: true });
  await new Client(script.layer).updateJson('key', (value) => (mutate(value), value));
  return String(Buffer.from(script.calls[1].request.success[0].requestPut.value));
}

const [big, neighbor, rounded] = ['1234567890123456789', '1234567890123456790', '1234567890123456800'];

it.each([
  big,
  `-${big}`,
  '9007199254740993',
  '0.12345678901234567890123',
  '1.50',
  '1E3',
  '1e-400',
  '-0',
  '0.30000000000000004',
])('updateJson keeps %s if another field changes', async (digits) => {
  const text = (tries: number): string => `{"a\\"[:,":"1.0\\\\","list":[null,{"n":${digits}}],"tries":${tries}}`;
  expect(await update(text(1), (value) => value.tries++)).toBe(text(2));
  expect(warnOnce).not.toHaveBeenCalled();
});

it.each([
  ['is replaced', `{"id":${big}}`, (v) => (v.id = 5), '{"id":5}', 0],
  ['is deleted', `{"id":${big}}`, (v) => delete v.id, '{}', 0],
  ['has an escaped name', `{ "\\u0061" : ${big} }`, () => {}, `{"a":${big}}`, 0],
  ['follows a deleted member', '{"a": [{"b": "]"}], "b": 1.0}', (v) => delete v.a, '{"b":1.0}', 0],
  ['has a name that JavaScript sorts', '[{"b":1.0,"2":2.0},3.0]', () => {}, '[{"2":2.0,"b":1.0},3.0]', 0],
  ['follows a value of another type', '[[1.0],2.0]', (v) => (v[0] = { 0: 1 }), '[{"0":1},2.0]', 0],
  ['follows a longer array', '[[1.0],2.0]', (v) => v[0].push(2), '[[1.0,2],2.0]', 0],
  ['changes behind an equal start', '[1.0, 1.05, 2.0]', (v) => (v[1] = 15), '[1.0,15,2.0]', 0],
  ['is part of a changed string', '["1.0 ", 2.0]', (v) => (v[0] = '1'), '["1",2.0]', 0],
  ['moves and is exact', '[1,2.50]', (v) => v.shift(), '[2.5]', 0],
  ['moves and is rounded', `[1,${big}]`, (v) => v.shift(), `[${rounded}]`, 1],
  ['takes the place of one that rounds alike', `[${big},${neighbor}]`, (v) => v.shift(), `[${rounded}]`, 1],
  ['may have been swapped', `[${big},${neighbor}]`, () => {}, `[${big},${neighbor}]`, 1],
  ['is too large for JavaScript', '[1e400]', () => {}, '[null]', 1],
])('updateJson warns only about a possible loss when a number %s', async (_, stored, mutate, written, warnings) => {
  expect(await update(stored, mutate)).toBe(written);
  expect(warnOnce).toHaveBeenCalledTimes(warnings);
});

it.each([
  ['Object.fromEntries', new Map([['a', 1]])],
  ['[...set]', new Set([1])],
  ['await', Promise.resolve(1)],
  ['plain object', new Error('lost')],
])('putJson and updateJson advise %s for a value that becomes {}', async (advice, value) => {
  await new Client(new ScriptedLayer().layer).putJson('key', value);
  expect(await update('[]', (list) => list.push({ value }))).toBe('[{"value":{}}]');
  expect(vi.mocked(warnOnce).mock.calls.map(([, message]) => message)).toEqual(
    Array(2).fill(expect.stringContaining(advice)),
  );
});

it('putJson stays silent about empty objects and values with toJSON', async () => {
  const values = [{}, Object.create(null), new Date(), Object.assign(new Set(), { toJSON: () => [] })];
  await new Client(new ScriptedLayer().layer).putJson('key', values);
  expect(warnOnce).not.toHaveBeenCalled();
});
