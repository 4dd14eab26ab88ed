// Checks that every exported function, option and field has a doc comment, and that docs/api is up to date.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { repoRoot } from '../../support/member.ts';

it('the API reference is current and documents every export', () => {
  let said = '';
  try {
    execFileSync(process.execPath, [join(repoRoot, 'scripts/generate/api-reference.mjs'), '--check'], {
      encoding: 'utf8',
    });
  } catch (error) {
    said = (error as { stderr: string }).stderr;
  }
  expect(said).toBe('');
}, 180_000);
