// Tests that the server's flag table has all flags of an etcd release, plus tsetcd's own.
import { describe, expect, it } from 'vitest';
import { surfaceTable } from '../../../conformance/surface/surface-table.ts';
import { featureGates, serverFlagTable } from '../../../../src/server/config/flag-table.ts';

/** The flags that only tsetcd has, as [name, type, default]. */
const own = [
  ['join', 'strings', ''],
  ['join-user', 'string', ''],
  ['join-password-file', 'string', ''],
  ['auto-free-space', 'bool', 'false'],
  ['scrub-interval', 'duration', '24h0m0s'],
  ['quota-prefix-bytes', 'strings', ''],
  ['unsafe-skip-fencing', 'bool', 'false'],
  ['backend-cache-bytes', 'uint', '100663296'],
  ['snapshot-send-bytes-per-second', 'uint', '0'],
  ['console-listen-urls', 'urls', ''],
  ['console-public-urls', 'strings', ''],
  ['audit-log', 'string', ''],
  ['audit-log-prefixes', 'strings', ''],
  [
    'audit-log-rotation-config-json',
    'string',
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
  ],
] as const;

const rows = surfaceTable('etcd-flags');
const ofEtcd = rows.filter((row) => row['program'] === 'etcd');

describe('serverFlagTable', () => {
  it('contains every etcd flag with its config file key', () => {
    const keys = ofEtcd.map((row) => [(row['name'] ?? '').replace(/^--/, ''), row['config_key']]);
    const known = new Map(serverFlagTable.map((flag) => [flag.name, flag.key ?? '']));
    expect(keys.length).toBeGreaterThan(100);
    expect(keys.filter(([name = '', key]) => known.get(name) !== key)).toEqual([]);
  });

  it('defines the tsetcd-only flags with their types and defaults', () => {
    const names = new Set(ofEtcd.map((row) => (row['name'] ?? '').replace(/^--/, '')));
    const others = serverFlagTable
      .filter((flag) => !names.has(flag.name))
      .map(({ name, kind, value }) => [name, kind, value]);
    expect(others).toEqual(expect.arrayContaining(own.map((flag) => [...flag])));
    for (const [name] of own) expect(serverFlagTable.find((flag) => flag.name === name)?.key, name).toBe(name);
  });

  it('has no duplicate flag names', () => {
    expect(new Set(serverFlagTable.map((flag) => flag.name)).size).toBe(serverFlagTable.length);
  });
});

it('feature gates have the same stages and defaults as in etcd', () => {
  const gates = rows.filter((row) => row['program'] === 'feature-gate');
  expect(featureGates.map(({ name, value, stage }) => [name, String(value), stage]).sort()).toEqual(
    gates.map((row) => [row['name'], row['default'], row['status']]).sort(),
  );
});
