// Checks that each etcd flag has the same default, environment variable and configuration key in tsetcd, and is either
// implemented or rejected for a reason given in docs/reference/configuration.md.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parseDuration } from '../../../src/base/duration.ts';
import { flagEnvVarName, featureGates, serverFlagTable } from '../../../src/server/config/flag-table.ts';
import { run, launcher, program, repoRoot } from '../../support/member.ts';
import { surfaceTable } from './surface-table.ts';

const rows = surfaceTable('etcd-flags');
const reasons = readFileSync(join(repoRoot, 'docs/reference/configuration.md'), 'utf8');

/** Converts a flag's default value from its notation in the table of etcd's flags to command-line syntax. */
function asGiven(row: Readonly<Record<string, string>>): string {
  // By default, etcd allows every origin, and tsetcd none.
  if (row['name'] === '--cors') return '';
  const text = row['default'] ?? '';
  if (text.startsWith('(empty')) return '';
  return text.replace(/ \(=>.*\)$/, '').replace(/^""$/, '');
}

const alike = (a: string, b: string): boolean =>
  a === b || (parseDuration(a) !== undefined && parseDuration(a) === parseDuration(b));

describe('server flags', () => {
  it.each(rows.filter((r) => r['program'] === 'etcd').map((r) => [(r['name'] ?? '').replace(/^--/, ''), r] as const))(
    "--%s matches etcd's definition",
    (name, row) => {
      const flag = serverFlagTable.find((f) => f.name === name);
      expect(flag).toBeDefined();
      if (flag === undefined) return;
      if (row['section'] === 'ignored') {
        expect(flag.kind).toBe('ignored');
        return;
      }
      expect(
        alike(flag.value, asGiven(row)) || (flag.kind === 'bool' && flag.value === row['default']),
        `${flag.value} for ${asGiven(row)}`,
      ).toBe(true);
      expect(flag.key ?? '').toBe(row['config_key']);
      if (row['section'] !== 'meta') expect(flagEnvVarName(name)).toBe(row['env']);
      if (flag.reason !== undefined) expect(reasons, 'refused without a reason').toContain(`\`--${name}\``);
    },
  );

  it.each(rows.filter((r) => r['program'] === 'feature-gate').map((r) => [r['name'] ?? '', r] as const))(
    "feature gate %s has etcd's default and stage",
    (name, row) => {
      const gate = featureGates.find((g) => g.name === name);
      expect(gate).toMatchObject({ value: row['default'] === 'true', stage: row['status'] });
    },
  );
});

describe.each(['gateway start', 'grpc-proxy start'])('flags of %s', (command) => {
  const own = rows.filter((r) => r['program'] === `etcd ${command}`);
  it(`--help lists all ${own.length} of etcd's flags`, async () => {
    expect(own.length).toBeGreaterThan(5);
    const { stdout, stderr } = await run(launcher, [program, ...command.split(' '), '--help']);
    expect(own.map((r) => r['name'] ?? '').filter((name) => !`${stdout}${stderr}`.includes(name))).toEqual([]);
  });
});
