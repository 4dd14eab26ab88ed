import { expect, it } from 'vitest';
import { planVariables } from '../../../src/sidecar/variables.ts';

const plan = (values: Record<string, string>) =>
  planVariables(
    Object.entries(values).map(([key, value]) => ({
      key: Buffer.from(`p/${key}`),
      value: Buffer.from(value, 'latin1'),
    })),
    Buffer.from('p/'),
    { INHERITED: '' },
  );

it('planVariables maps keys to environment variable names', () => {
  expect(plan({ 'db/host': 'a', 'node.env': '' }).variables).toEqual({ DB_HOST: 'a', NODE_ENV: '' });
});

it.each(['path', 'ld/preload', 'Node-Options', 'bash_env', 'pythonpath', '_java_options', 'inherited', '1a', ''])(
  'planVariables ignores the key %j with a warning',
  (key) => {
    expect(plan({ [key]: 'x' })).toEqual({ variables: {}, ignored: [expect.stringContaining(`"p/${key}"`)] });
  },
);

it.each([
  ['both set A_B', { 'a/b': '', 'a-b': '' }],
  ['NUL', { a: '\0' }],
  ['invalid UTF-8', { a: '\xff' }],
  ['128 KiB', { a: 'x'.repeat(128 * 1024 - 2) }],
  ['768 KiB', Object.fromEntries([...'abcdefgh'].map((key) => [key, 'x'.repeat(100_000)]))],
])('planVariables rejects invalid input with the error "%s"', (message, values) => {
  expect(() => plan(values)).toThrow(message);
});

it('planVariables names the variables after a prefix with another separator', () => {
  const kvs = [{ key: Buffer.from('shop-admin/password'), value: Buffer.from('x') }];
  expect(planVariables(kvs, Buffer.from('shop-'), {}).variables).toEqual({ ADMIN_PASSWORD: 'x' });
});
