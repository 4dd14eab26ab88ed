/** The table of the busiest clients. Members report them only to administrators. */
import type { JSX } from 'preact';
import type { ClusterOverview } from '../../protocol.ts';
import { formatByteSize } from '../bytes.ts';
import { formatThousands, t } from '../texts.ts';

export function BusiestClients({ clients = [] }: Pick<ClusterOverview, 'clients'>): JSX.Element | null {
  if (clients.length === 0) return null;
  const rows = clients.map((c) => [
    c.address,
    c.user,
    c.userAgent,
    c.member,
    formatThousands(c.callsPerSecond),
    formatByteSize(Math.round(c.bytesPerSecond)),
    formatThousands(Math.round(c.keysScannedPerSecond)),
    formatThousands(c.watchers),
  ]);
  return (
    <>
      <h2>{t.cluster.clients}</h2>
      <table class="data" aria-label={t.cluster.clients}>
        <thead>
          <tr>
            {t.cluster.clientColumns.map((label) => (
              <th key={label} scope="col">
                {label}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((cells, rank) => (
            <tr key={rank}>
              {cells.map((cell, i) => (
                <td key={i}>
                  <bdi>{cell || '–'}</bdi>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </>
  );
}
