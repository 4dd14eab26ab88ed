// Tests that the client's JSON helpers preserve the digits of numbers, and refuse a value that would lose data.
import { expect, it } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

/** Returns the text that `updateJson` writes after `mutate` has changed the stored value. */
async function update(stored: string, mutate: (value) => unknown): Promise<string> {
  const script = new ScriptedLayer();
  script.answers.push({ kvs: [{ value: Buffer.from(stored), modRevision: 1 }] }, { succeeded: true });
  await new Client(script.layer).updateJson('key', (value) => (mutate(value), value));
  return String(Buffer.from(script.calls[1].request.success[0].requestPut.value));
}

const [big, neighbor] = ['1234567890123456789', '1234567890123456790'];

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
});

it.each([
  ['is replaced', `{"id":${big}}`, (v) => (v.id = 5), '{"id":5}'],
  ['is deleted', `{"id":${big}}`, (v) => delete v.id, '{}'],
  ['has an escaped name', `{ "\\u0061" : ${big} }`, () => {}, `{"a":${big}}`],
  ['follows a deleted member', '{"a": [{"b": "]"}], "b": 1.0}', (v) => delete v.a, '{"b":1.0}'],
  ['has a name that JavaScript sorts', '[{"b":1.0,"2":2.0},3.0]', () => {}, '[{"2":2.0,"b":1.0},3.0]'],
  ['follows a value of another type', '[[1.0],2.0]', (v) => (v[0] = { 0: 1 }), '[{"0":1},2.0]'],
  ['follows a longer array', '[[1.0],2.0]', (v) => v[0].push(2), '[[1.0,2],2.0]'],
  ['changes behind an equal start', '[1.0, 1.05, 2.0]', (v) => (v[1] = 15), '[1.0,15,2.0]'],
  ['is part of a changed string', '["1.0 ", 2.0]', (v) => (v[0] = '1'), '["1",2.0]'],
  ['moves and is exact', '[1,2.50]', (v) => v.shift(), '[2.5]'],
])('updateJson writes the exact result when a number %s', async (_, stored, mutate, written) => {
  expect(await update(stored, mutate)).toBe(written);
});

it.each([
  ['moves and is rounded', `[1,${big}]`, (v) => v.shift()],
  ['takes the place of one that rounds alike', `[${big},${neighbor}]`, (v) => v.shift()],
  ['may have been swapped', `[${big},${neighbor}]`, () => {}],
  ['is too large for JavaScript', '[1e400]', () => {}],
])('updateJson throws a TypeError when a number %s', async (_, stored, mutate) => {
  await expect(update(stored, mutate)).rejects.toThrow(TypeError);
});

it.each([
  ['Object.fromEntries', new Map([['a', 1]])],
  ['[...set]', new Set([1])],
  ['await', Promise.resolve(1)],
  ['plain object', new Error('lost')],
  ['null or a string', NaN],
  ['null or a string', -Infinity],
  ['null or a string', new Date(NaN)],
])('putJson and updateJson send nothing, and advise %s for %s', async (advice, value) => {
  const script = new ScriptedLayer();
  await expect(new Client(script.layer).putJson('key', value)).rejects.toThrow(advice);
  expect(script.calls).toEqual([]);
  await expect(update('[]', (list) => list.push({ value }))).rejects.toThrow(advice);
});

it('putJson stores null, empty objects and values with toJSON', async () => {
  const script = new ScriptedLayer();
  const values = [null, {}, Object.create(null), new Date(0), Object.assign(new Set(), { toJSON: () => [] })];
  await new Client(script.layer).putJson('key', values);
  expect(String(Buffer.from(script.calls[0].request.value))).toBe('[null,{},{},"1970-01-01T00:00:00.000Z",[]]');
});
