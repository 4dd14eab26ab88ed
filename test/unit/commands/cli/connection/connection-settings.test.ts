import { expect, it } from 'vitest';
import {
  mergeConnectionSettings,
  type Settings,
  type SettingSource,
} from '../../../../../src/commands/cli/connection/connection-settings.ts';

const from = (source: SettingSource, values: object): Settings =>
  new Map(Object.entries(values).map(([name, value]) => [name, { value, source }]));
const saved = from('context', { endpoints: 'a', cert: 'c', key: 'k', user: 'ops', 'password-file': 'f' });

it.each([
  [{ user: 'root:secret' }, 'endpoints cert key'],
  [{ user: 'root' }, 'endpoints cert key'],
  [{ user: 'ops' }, 'endpoints cert key password-file'],
  [{ password: 'p' }, 'endpoints cert key user'],
  [{ 'password-command': 'p' }, 'endpoints cert key user'],
  [{ 'auth-jwt-token': 't' }, 'endpoints cert key'],
  [{ cert: 'renewed' }, 'endpoints key user password-file'],
  [{ 'discovery-srv': 'd' }, 'cert key user password-file'],
])('with the flags %j, a named context supplies the settings: %s', (given, expected) => {
  const { settings } = mergeConnectionSettings({ given: from('flag', given), saved, isDefault: false });
  expect([...settings].filter(([, { source }]) => source === 'context').map(([name]) => name)).toEqual(
    expected.split(' '),
  );
});

it('mergeConnectionSettings ignores the current context if other endpoints are given', () => {
  const given = from('variable', { endpoints: 'b' });
  expect(mergeConnectionSettings({ given, saved, isDefault: true })).toEqual({
    settings: given,
    isBypassed: true,
    overrides: ['endpoints'],
  });
});
