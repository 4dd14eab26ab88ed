/** Ranks the clients that the Usage service reports. Members, commands and the console use the same order. */
import type { ClientUsage, UsageResponse } from './gen/tsetcdpb.ts';
import type { ClientLoad } from './client-load.ts';

const listedMax = 10;

/** The number of small calls per second that would cost a member about as much as this client does. */
export function clientLoadScore({ calls, bytes, keysScanned, watchers }: ClientUsage, periodMs: number): number {
  return ((calls + bytes / 1024 + keysScanned / 16) * 1000) / periodMs + watchers / 16;
}

/** Merges the reports of several members into a list of the busiest clients, busiest first. */
export function rankClients(
  reports: readonly { readonly member: string; readonly usage: UsageResponse | undefined }[],
  scoreMin = 0,
): ClientLoad[] {
  const all = reports.flatMap(
    ({ member, usage }) =>
      usage?.clients.map((client) => {
        const { periodMs } = usage;
        const { calls, bytes, keysScanned, ...rest } = client;
        const rate = (count: number): number => Math.round((count * 10_000) / periodMs) / 10;
        const rates = {
          callsPerSecond: rate(calls),
          bytesPerSecond: rate(bytes),
          keysScannedPerSecond: rate(keysScanned),
        };
        return { score: clientLoadScore(client, periodMs), load: { member, ...rest, ...rates } };
      }) ?? [],
  );
  const busy = all.filter(({ score }) => score >= scoreMin).sort((a, b) => b.score - a.score);
  return busy.slice(0, listedMax).map(({ load }) => load);
}
