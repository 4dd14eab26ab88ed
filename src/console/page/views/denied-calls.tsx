/** The table of calls that lacked a permission. Members report them only to administrators. */
import type { JSX } from 'preact';
import type { ClusterOverview } from '../../protocol.ts';
import { formatSecondsAsDuration } from '../bytes.ts';
import { formatThousands, t } from '../texts.ts';
import { type Column, DataTable } from '../table/data-table.tsx';

type Denial = NonNullable<ClusterOverview['denials']>[number];

const labels = t.cluster.denials;

const columns: readonly Column<Denial>[] = [
  ...(['user', 'call', 'needs'] as const).map((field): Column<Denial> => ({
    label: labels[field],
    sortKey: (d) => d[field],
    cell: (d) => <bdi>{d[field]}</bdi>,
  })),
  { label: labels.count, sortKey: (d) => d.count, cell: (d) => formatThousands(d.count) },
  { label: labels.age, sortKey: (d) => d.ageSeconds, cell: (d) => formatSecondsAsDuration(d.ageSeconds) },
  {
    label: labels.commands,
    sortKey: (d) => d.commands.join('\n'),
    cell: (d) =>
      d.isAllowedNow
        ? labels.allowed
        : d.commands.map((command) => (
            <div key={command}>
              <code>{command}</code>
            </div>
          )),
  },
];

export function DeniedCalls({ denials = [] }: Pick<ClusterOverview, 'denials'>): JSX.Element | null {
  if (denials.length === 0) return null;
  return (
    <DataTable
      title={labels.title}
      rows={denials}
      columns={columns}
      initialOrder={{ column: labels.age, descending: false }}
      nameOf={({ user, call, needs }) => JSON.stringify([user, call, needs])}
      actions={undefined}
      empty=""
    />
  );
}
