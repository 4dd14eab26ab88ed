// Checks that every server flag and feature gate is either used by the source or documented as having no effect.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { featureGates, serverFlagTable } from '../../../src/server/config/flag-table.ts';
import { repoRoot } from '../../support/member.ts';

const read = (path: string): string => readFileSync(join(repoRoot, path), 'utf8');
const readSourcesExcept = (excluded: RegExp): string =>
  ['src/server', 'src/commands/server']
    .flatMap((dir) =>
      readdirSync(join(repoRoot, dir), { recursive: true, encoding: 'utf8' }).map((name) => `${dir}/${name}`),
    )
    .filter((path) => path.endsWith('.ts') && !excluded.test(path))
    .concat('src/member-console.ts')
    .map(read)
    .join('\n');

it('every server flag and feature gate is read, refused, or documented as having no effect', () => {
  const sources = readSourcesExcept(/flag-table|config-file|start-log/);
  const documented = read('docs/reference/configuration.md').split('## What is refused')[1]!;
  const names = [...serverFlagTable.filter(({ kind }) => kind !== 'ignored'), ...featureGates].map(({ name }) => name);
  // The source builds the names of client and peer TLS flags as `${prefix}name`, so search for that form too.
  const isRead = (name: string): boolean =>
    sources.includes(`'${name}'`) || sources.includes(`{prefix}${name.replace(/^peer-/, '')}`);
  expect(names.filter((name) => !isRead(name) && !documented.includes(name))).toEqual([]);
});

it('every field of the server configuration is used, except the one of --downgrade-check-time', () => {
  const words = new Set(readSourcesExcept(/server.config.|start-log/).match(/\w+/g));
  const fields = read('src/server/config/config.ts').match(/(?<=readonly )\w+(?=:)/g)!;
  expect(fields.filter((field) => !words.has(field))).toEqual(['downgradeCheckMs']);
});
