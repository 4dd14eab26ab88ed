/** Checks whether a member belongs to the initial cluster of its configuration. */
import type { PeerUrlComparer } from './url-comparer.ts';

export interface InitialClusterConfig {
  readonly name: string;
  /** Peer URLs by name. */
  readonly cluster: ReadonlyMap<string, readonly string[]>;
  /** The member's own peer URLs. */
  readonly advertised: readonly string[];
}

/**
 * @returns etcd's error message; undefined if the initial cluster contains the member's name and URLs, and no duplicate
 * URL
 */
export async function findInitialClusterProblem(
  of: InitialClusterConfig,
  urls: PeerUrlComparer,
): Promise<string | undefined> {
  const { name, cluster, advertised } = of;
  const own = cluster.get(name);
  if (own === undefined) return `couldn't find local name ${JSON.stringify(name)} in the initial cluster configuration`;
  const seen = new Set<string>();
  for (const url of [...cluster.values()].flat()) {
    if (seen.has(url)) return `initial cluster ${formatInitialCluster(cluster)} has duplicate url`;
    seen.add(url);
  }
  const { same, left, right, unknownHost } = await urls.compare(advertised, own);
  if (same) return undefined;
  const quoted = (list: readonly string[]): string => `[${list.map((u) => JSON.stringify(u)).join(' ')}]`;
  const why =
    unknownHost !== undefined
      ? `lookup ${unknownHost}: no such host`
      : left.length !== right.length
        ? `len(${quoted(left)}) != len(${quoted(right)})`
        : `resolved urls: ${JSON.stringify(left.join(','))} != ${JSON.stringify(right.join(','))}`;
  const missing = [...own].sort().filter((u) => !advertised.includes(u));
  if (missing.length > 0) {
    const named = missing.map((u) => `${name}=${u}`).join(',');
    return `--initial-cluster has ${named} but missing from --initial-advertise-peer-urls=${[...advertised].sort().join(',')} (${why})`;
  }
  const extra = [...advertised].sort().filter((u) => !own.includes(u));
  return `--initial-advertise-peer-urls has ${extra.join(',')} but missing from --initial-cluster=${formatInitialCluster(cluster)} (${why})`;
}

function formatInitialCluster(cluster: ReadonlyMap<string, readonly string[]>): string {
  return [...cluster]
    .flatMap(([name, urls]) => urls.map((u) => `${name}=${u}`))
    .sort()
    .join(',');
}
