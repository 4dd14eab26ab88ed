/** Checks a member's existing data against the cluster found at the `--join` endpoints. */
import { readStoredMembers } from '../membership/conf-state.ts';
import { computeClusterId, formatIdAsHex } from '../membership/ids.ts';
import type { MemberIdentity } from '../membership/remote-cluster.ts';
import { BootstrapError, type BootstrapOptions } from './bootstrap-options.ts';

/**
 * Refuses a start with `--join` if the data directory is left over from another, single-member cluster. The member
 * would continue in that cluster instead of joining.
 * @throws BootstrapError
 */
export function checkJoinData({ config, backend, paths, log }: BootstrapOptions, own: MemberIdentity): void {
  if (config.join === undefined || config.forceNewCluster) return;
  const { found, endpoints } = config.join;
  const isAlone = readStoredMembers(backend).length === 1;
  if (found === undefined && isAlone)
    log.warn(
      'no answer from the endpoints of --join; continuing with the existing data, as the only member of its cluster',
      { endpoints, 'data-dir': paths.dataDir },
    );
  if (found === undefined || found.clusterId === own.clusterId) return;
  // Refuse only if this member bootstrapped a single-member cluster and is still alone. Any other member may just have
  // outdated `--join` endpoints or credentials.
  if (isAlone && computeClusterId([own.memberId]) === own.clusterId)
    throw new BootstrapError(
      `${paths.dataDir} holds the data of another cluster (${formatIdAsHex(own.clusterId)}) than the one that --join names, and this member would continue in that cluster. ` +
        'To join, start it with an empty data directory; to continue with this data, leave out --join',
      { reason: 'dataOfAnotherCluster' },
    );
  if (found.clusterId !== 0n)
    log.warn(
      '--join names a different cluster than the one in the data directory; continuing with the existing data. To join the other cluster, start with an empty data directory',
      { 'cluster-id': own.clusterId, 'cluster-id-of-join': found.clusterId, 'data-dir': paths.dataDir },
    );
}
