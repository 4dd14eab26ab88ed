import { expect, it } from 'vitest';
import { splitHostPort, toListenOptions } from '../../../src/base/host-port.ts';

it.each([
  ['a:1', { host: 'a', port: 1 }],
  ['[::1]:2', { host: '::1', port: 2 }],
  [':3', { host: '', port: 3 }],
  ['user:word@a:4', { host: 'a', port: 4 }],
  ['a', undefined],
  ['::1', undefined],
  ['a:b', undefined],
])('splitHostPort splits or rejects the address %s', (text, parts) => expect(splitHostPort(text)).toEqual(parts));

it('toListenOptions omits the host only for all interfaces, so that both address families are served', () => {
  for (const host of ['', '0.0.0.0', '::']) expect(toListenOptions({ host, port: 1 })).toEqual({ port: 1 });
  expect(toListenOptions({ host: '::1', port: 1 })).toEqual({ host: '::1', port: 1 });
});
