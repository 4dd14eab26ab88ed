// Tests the console's URLs for views and keys, both generated and typed by hand.
import { expect, it, vi } from 'vitest';

vi.stubGlobal('location', { hash: '', pathname: '/' });
const { formatRouteHash, parseRouteHash } = await import('../../../../src/console/page/route.ts');

it.each(['config/app', '/registry/pods', '50%', 'a b', '/abcd', { base64: '//79' }, undefined])(
  'the route hash round-trips the key %j',
  (key) => {
    expect(parseRouteHash(formatRouteHash({ view: 'keys', key }))).toEqual({ view: 'keys', key });
  },
);

it.each(['config/', '/', '', 'app', 'app*', { base64: '//79' }])(
  'the route hash round-trips the prefix %j',
  (prefix) => {
    expect(parseRouteHash(formatRouteHash({ view: 'keys', key: undefined, prefix }))).toEqual({ view: 'keys', prefix });
  },
);

it.each([
  ['', 'keys', undefined],
  ['#cluster', 'cluster', undefined],
  ['#nothing', 'keys', undefined],
  ['#keys/config/app', 'keys', 'config/app'],
  ['#keys//registry/pods', 'keys', '/registry/pods'],
  ['#keys/50%', 'keys', '50%'],
  ['#keys//50%', 'keys', '/50%'],
])('parseRouteHash reads "%s" as the view %s with the key %s', (hash, view, key) => {
  expect(parseRouteHash(hash)).toEqual({ view, key });
});

it.each([
  ['#prefix/app/', { prefix: 'app/' }],
  ['#prefix/app*', { prefix: 'app' }],
  ['#prefix/*', { prefix: '' }],
  ['#prefix/app', { prefix: 'app', isOpenEnded: true }],
])('parseRouteHash reads the prefix in "%s" as the commands do', (hash, route) => {
  expect(parseRouteHash(hash)).toEqual({ view: 'keys', ...route });
});
