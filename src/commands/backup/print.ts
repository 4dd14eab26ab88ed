/** Formats backups as rows, for the output of `run`, `list` and `restore`. */
import { humanBytes } from '../../base/text/human-bytes.ts';
import type { Manifest } from '../../backup/catalog.ts';

const header = ['name', 'time', 'revision', 'size', 'version', 'cluster', 'encrypted'];

/** The formats of the commands that print backups as rows. */
export const manifestFormats = ['simple', 'json', 'table', 'grid'];

const row = (e: Manifest): string[] => [
  e.name,
  e.time,
  String(e.revision),
  humanBytes(e.bytes),
  e.version,
  e.clusterId,
  String(e.keyId !== undefined),
];

/**
 * Returns a note for each differential backup that names the backup it depends on. The notes are meant for standard
 * error, since scripts parse the table on standard output.
 */
export const describeDifferentialBackups = (manifests: readonly Manifest[]): string[] =>
  manifests.flatMap(({ name, since }) =>
    since === undefined ? [] : `${name} is a differential backup: it needs ${since}`,
  );

export function manifestToJsonObject({
  format: _format,
  timeMs: _timeMs,
  trace: _trace,
  isAltered: _isAltered,
  mark: _mark,
  contains: _contains,
  containsNeeded: _needed,
  ...rest
}: Manifest): object {
  return rest;
}

export async function formatManifests(
  manifests: readonly Manifest[],
  format: string,
  showsHeadings = false,
): Promise<string> {
  const headings = showsHeadings ? `${header.join(', ').toUpperCase()}\n` : '';
  if (format === 'simple') return headings + manifests.map((e) => `${row(e).join(', ')}\n`).join('');
  const { renderBoxTable } = await import('../printers/box-table.ts');
  return renderBoxTable(header, manifests.map(row), {
    align: 'right',
    columns: process.stdout.columns,
    mayTranspose: true,
  });
}
