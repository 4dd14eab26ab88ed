import { expect, it } from 'vitest';
import { findGrpcProxyVariable } from '../../../../src/wire/client/no-proxy.ts';

it.each([
  ['etcd.test:2379', {}, 'https_proxy'],
  ['etcd.test:2379', { grpc_proxy: 'set' }, 'grpc_proxy'],
  ['etcd.test:2379', { https_proxy: '', HTTPS_PROXY: 'set', http_proxy: 'set' }, undefined],
  ['etcd.test:2379', { NO_PROXY: 'etcd.test:2380' }, 'https_proxy'],
  ['etcd.test:2379', { NO_PROXY: '.etcd.test' }, 'https_proxy'],
  ['a.etcd.test:2379', { NO_PROXY: '.etcd.test', no_proxy: 'other' }, undefined],
  ['dns:///etcd.test:2379', { NO_PROXY: 'etcd.test' }, undefined],
  ['10.1.2.3:2379', { NO_PROXY: '10.0.0.0/8' }, undefined],
  ['[::ffff:127.0.0.1]:2379', {}, undefined],
])('the proxy variable for %s with %o is %s', (address, env, variable) => {
  const target = { text: address, address, secure: false, unix: false };
  expect(findGrpcProxyVariable(target, { https_proxy: 'set', ...env })).toBe(variable);
});
