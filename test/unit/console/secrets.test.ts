import { expect, it } from 'vitest';
import { maskChangedSecrets, maskSecrets, secretMask } from '../../../src/console/secrets.ts';
import { previewValue } from '../../../src/console/values.ts';

it.each([
  'db/password',
  'DB_PASSWORD',
  '/registry/secrets/default/db',
  'ci/token.txt',
  'stripe/apiKey',
  'tls/server.key',
])('the whole value of %s is masked', (key) => {
  expect(maskSecrets(key, 'x')).toBe(secretMask);
  expect(maskSecrets(key, { base64: '/w==' })).toBe(secretMask);
});

it.each([
  ['{"user":"a","password":"b\\"c","port":1}', '{"user":"a","password":"*","port":1}'],
  ['{"secretAccessKey": 1e5}', '{"secretAccessKey": "*"}'],
  ['{"token":"cut off…', '{"token":"*"'],
  ['user: a\n  db_password: correct horse\nport: 1', 'user: a\n  db_password: *\nport: 1'],
  ['export API_KEY=abc\r\nA=1', 'export API_KEY=*\r\nA=1'],
  ['{"url":"postgres://app:b@db:5432/x?token=c&d=e"}', '{"url":"postgres://app:*@db:5432/x?token=*&d=e"}'],
  ['db:\n  password: |-\n    one\n\n    two\n  port: 1', 'db:\n  password: *\n  port: 1'],
  ['DB_PASS=b\nBYPASS=1', 'DB_PASS=*\nBYPASS=1'],
  ['Server=db;Pwd=b;Port=1', 'Server=db;Pwd=*;Port=1'],
  ['host=db password=b port=1', 'host=db password=* port=1'],
  ['-----BEGIN EC PRIVATE KEY-----\nabc', '*'],
])('the secrets in %j are masked', (value, masked) => {
  expect(maskSecrets('config', value)).toBe(masked.replaceAll('*', secretMask));
});

it.each([
  ['token-service/port', '80'],
  ['db/password', ''],
  ['config', '{"tokenTtl":60,"password":"","secret":{"name":"a"},"hint":"token: "}'],
  ['config', 'http://db:5432/x'],
])('the key %s with the value %j is not masked', (key, value) => {
  expect(maskSecrets(key, value)).toBe(value);
});

it('a password in a URL is masked where the preview truncates it', () => {
  const preview = previewValue(Buffer.from(`${'x'.repeat(135)} postgres://app:correcthorsebattery@db/x`));
  expect(maskSecrets('config', preview)).toMatch(new RegExp(`//app:${secretMask}…$`));
});

it.each([
  ['db/password', 'a', 'b', '*', '*(new)'],
  ['db', '{"token":"a","port":1}', '{"token":"a","port":2}', '{"token":"*","port":1}', '{"token":"*","port":2}'],
  ['db', 'TOKEN=a\nPASSWORD=b', 'TOKEN=a\nPASSWORD=a', 'TOKEN=*\nPASSWORD=*', 'TOKEN=*\nPASSWORD=*(new)'],
  ['db', 'amqp://u:a@mq', 'amqp://u:b@mq', 'amqp://u:*@mq', 'amqp://u:*(new)@mq'],
])('a diff of %s from %j to %j shows which secret has changed', (key, before, after, ...masked) => {
  const found = maskChangedSecrets(key, { before, after });
  expect([found.before, found.after]).toEqual(masked.map((text) => text.replaceAll('*', secretMask)));
});

it.each([
  ['Bearer eyJh.b-c_d', 'Bearer ••••••••'],
  ['{"Authorization":"Basic dTpw"}', '{"Authorization":"Basic ••••••••"}'],
  ['app:p@ss:1@tcp(db:3306)/shop', 'app:••••••••@tcp(db:3306)/shop'],
  ['the basic plan', 'the basic plan'],
  ['app@tcp(db:3306)/shop', 'app@tcp(db:3306)/shop'],
])('maskSecrets masks only the credentials, if any, in %s', (value, masked) => {
  expect(maskSecrets('setting', value)).toBe(masked);
});
