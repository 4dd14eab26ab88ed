/**
 * Limits on the state that clients can accumulate in a member with cheap requests: far above normal use, and far below
 * the level that would crash the process.
 */
export interface ServiceLimits {
  /** Maximum number of watchers per stream, and per member; each takes about half a KiB. */
  readonly watchersPerStreamMax: number;
  readonly watchersMax: number;
  /**
   * Maximum number of leases in the cluster, checked before a grant is proposed; each takes about a quarter of a KiB.
   */
  readonly leasesMax: number;
}

export const defaultServiceLimits: ServiceLimits = {
  watchersPerStreamMax: 250_000,
  watchersMax: 1_000_000,
  leasesMax: 2_000_000,
};
