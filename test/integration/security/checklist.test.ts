// Checks that each rule of the security checklist is named in a test title, or has an exemption below.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';

const top = join(import.meta.dirname, '../../..');
const rows = readFileSync(join(top, 'test/data/security/checklist.tsv'), 'utf8')
  .trim()
  .split('\n')
  .slice(1)
  .map((line) => line.split('\t')[0] ?? '');
const text = readFileSync(join(top, 'SECURITY.md'), 'utf8');

/** The rule IDs that appear in test titles, as in `it('S-001, S-002: …'`, `])('S-003: …'` or `describe('S-004: …'`. */
const tested = new Set<string>();
for (const file of readdirSync(join(top, 'test'), { recursive: true, encoding: 'utf8' })) {
  if (!file.endsWith('.test.ts')) continue;
  const source = readFileSync(join(top, 'test', file), 'utf8');
  for (const m of source.matchAll(/\(\s*(?:\n\s*)?['"`]((?:S-\d{3}(?:, )?)+):/g))
    for (const id of (m[1] ?? '').split(', ')) tested.add(id);
}
/** The rules without a test, each with its reason. */
const reasons = new Map([
  [
    'S-019',
    "CVE-2020-15136: etcd's TCP gateway checked TLS only for endpoints from SRV records. tsetcd's gateway does not " +
      'terminate TLS, so it does not authenticate servers. At start-up, it resolves and checks endpoints from flags ' +
      'and from SRV records in the same way.',
  ],
]);

describe('security checklist', () => {
  it('S-125: has a test or an exemption for each rule, and a threat model in SECURITY.md', () => {
    expect(rows.length).toBe(92);
    expect(rows.filter((id) => !tested.has(id) && !reasons.has(id))).toEqual([]);
    for (const heading of ['## Threat model', '## Unauthenticated clients', '## Limits'])
      expect(text).toContain(heading);
  });

  it('has no references to unknown rules and no exemptions for tested rules', () => {
    const known = new Set(rows);
    expect([...tested, ...reasons.keys()].filter((id) => !known.has(id))).toEqual([]);
    expect([...reasons.keys()].filter((id) => tested.has(id))).toEqual([]);
    for (const [id, reason] of reasons) expect(reason.length, id).toBeGreaterThan(40);
  });

  it('has a test for every pre-authentication rule', () => {
    const before = ['S-005', 'S-030', 'S-033', ...Array.from({ length: 10 }, (_, i) => `S-06${i}`)];
    expect(before.filter((id) => !tested.has(id))).toEqual([]);
  });
});
