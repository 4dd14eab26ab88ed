import { expect, it } from 'vitest';
import { findLogins, maskPasswordFlags, maskSetting } from '../../../../src/base/text/secrets.ts';

it.each([
  ['ETCD_ROOT_PASSWORD', 'secret', '***'],
  ['ETCDCTL_USERNAME', 'root:a:b', 'root:***'],
  ['ETCDCTL_ENDPOINT', 'http://a:2379,http://root:p@ss@b:2379', 'http://a:2379,http://root:***@b:2379'],
  ['password-file', '/run/password', '/run/password'],
  ['ETCDCTL_API', '3', '3'],
])('maskSetting shows %s=%s as %s', (name, value, shown) => {
  expect(maskSetting(name, value)).toBe(shown);
});

it('maskPasswordFlags masks both forms of a flag, but not a file name', () => {
  const argv = '--discovery-password a --discovery-password=b --join-password-file c'.split(' ');
  expect(maskPasswordFlags(argv).join(' ')).toBe(
    '--discovery-password *** --discovery-password=*** --join-password-file c',
  );
});

it('maskPasswordFlags masks a password after a user name', () => {
  const argv = '--join-user a:b --join-user=a:b --join-user a --join c:2379'.split(' ');
  expect(maskPasswordFlags(argv).join(' ')).toBe('--join-user a:*** --join-user=a:*** --join-user a --join c:2379');
});

it.each([
  ['root:pw@a:2379', [['root:pw@', 'root:***@']]],
  ['https://root:p/w@a:2379', [['root:p/w@', 'root:***@']]],
  ['a:2379 --user root:pw', [['-user root:pw', '-user root:***']]],
  ['https://root@a:2379', []],
  ['unix:/run/etcd@1.sock', []],
])('findLogins finds in %s: %j', (value, found) => expect(findLogins(value)).toEqual(found));
