/** The table of the busiest clients. Members report them only to administrators. */
import type { JSX } from 'preact';
import type { ClusterOverview } from '../../protocol.ts';
import { formatByteSize } from '../bytes.ts';
import { formatThousands, t } from '../texts.ts';
import { type Column, DataTable } from '../table/data-table.tsx';

type ClientLoad = NonNullable<ClusterOverview['clients']>[number];

const labels = t.cluster.clientColumns;

function formatCell(client: ClientLoad, field: keyof ClientLoad): string {
  const value = client[field];
  if (typeof value === 'string') return value || '–';
  return field === 'bytesPerSecond' ? formatByteSize(Math.round(value)) : formatThousands(Math.round(value * 10) / 10);
}

const columns = (Object.keys(labels) as (keyof typeof labels)[]).map((field): Column<ClientLoad> => ({
  label: labels[field],
  sortKey: (client) => client[field],
  cell: (client) => <bdi>{formatCell(client, field)}</bdi>,
}));

export function BusiestClients({ clients = [] }: Pick<ClusterOverview, 'clients'>): JSX.Element | null {
  if (clients.length === 0) return null;
  return (
    <DataTable
      title={t.cluster.clients}
      rows={clients}
      columns={columns}
      initialOrder={{ column: labels.callsPerSecond, descending: true }}
      nameOf={({ address, user, userAgent }) => JSON.stringify([address, user, userAgent])}
      actions={undefined}
      empty=""
    />
  );
}
