/** `-w table`, for the four lists that etcdctl prints as tables. */
import { formatDuration } from '../../base/duration.ts';
import { renderBoxTable } from './box-table.ts';
import { endpointStatusCells } from './simple.ts';
import type { OutputFormat } from './response-kinds.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import type { PrintOptions } from './print-options.ts';

/** The columns of `endpoint status` that etcdctl lacks. They come last, so that the others keep their positions. */
const extraStatusColumns = [
  ['tsetcd', 'release'],
  ['name', 'name'],
] as const;

export const endpointStatusHeader = [
  'endpoint',
  'ID',
  'version',
  'storage version',
  'db size',
  'in use',
  'percentage not in use',
  'quota',
  'is leader',
  'is learner',
  'raft term',
  'raft index',
  'raft applied index',
  'errors',
  'downgrade target version',
  'downgrade enabled',
];

/** Prints a table. `wide` marks a table that may be transposed to fit the terminal. */
type DrawTable = (header: readonly string[], rows: readonly (readonly string[])[], wide: boolean) => void;

export function createEtcdctlTableFormat(draw: DrawTable, bytes?: (size: number) => string): OutputFormat {
  return {
    memberList: (r) =>
      draw(
        ['ID', 'status', 'name', 'peer addrs', 'client addrs', 'is learner'],
        r.members.map((m) => [
          formatUnpaddedHexId(m.ID),
          m.name === '' ? 'unstarted' : 'started',
          m.name,
          m.peerURLs.join(','),
          m.clientURLs.join(','),
          String(m.isLearner),
        ]),
        true,
      ),
    endpointHealth: (list) =>
      draw(
        ['endpoint', 'health', 'took', 'error'],
        list.map((h) => [h.endpoint, String(h.health), formatDuration(h.tookMs), h.error]),
        false,
      ),
    endpointStatus: (list) => {
      const extras = extraStatusColumns.filter(([, field]) => list.some((s) => s[field] !== undefined));
      draw(
        [...endpointStatusHeader, ...extras.map(([title]) => title)],
        list.map((s) => [
          ...endpointStatusCells(s.endpoint, s.status, bytes),
          ...extras.map(([, field]) => s[field] ?? ''),
        ]),
        true,
      );
    },
    endpointHashKv: (list) =>
      draw(
        ['endpoint', 'hash', 'hash revision'],
        list.map((h) => [h.endpoint, String(h.hash.hash), String(h.hash.hashRevision)]),
        false,
      ),
  };
}

export function tableFormat(options: PrintOptions): OutputFormat {
  return createEtcdctlTableFormat((header, rows, wide) =>
    options.page(renderBoxTable(header, rows, { align: 'right', columns: options.columns, mayTranspose: wide })),
  );
}
