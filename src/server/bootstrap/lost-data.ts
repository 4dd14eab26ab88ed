/**
 * Refuses a member that has served before and has lost its data. It no longer knows its votes and
 * acknowledgements, so a quorum with it could miss acknowledged writes.
 */
import { formatIdAsHex } from '../membership/ids.ts';
import type { MemberId } from '../../raft/types.ts';
import type { RemoteClusterView } from '../membership/remote-cluster.ts';
import { BootstrapError, type BootstrapOptions } from './bootstrap-options.ts';

/** How long to look for a reason against the usual advice, ms. Only a member that is refused waits for it. */
const probeTimeoutMs = 5000;

/**
 * A member that was killed before it published its client URLs has promised nothing yet, and may start.
 *
 * @throws BootstrapError
 */
export async function refuseLostData(
  { config, remote }: Pick<BootstrapOptions, 'config' | 'remote'>,
  { clusterId, members }: RemoteClusterView,
  memberId: MemberId,
): Promise<void> {
  const own = members.find((m) => m.id === memberId);
  if (own === undefined || own.clientUrls.length === 0) return;
  const elsewhere = own.peerUrls.filter((url) => !config.listenPeerUrls.includes(url));
  const others = members.filter((m) => m !== own).flatMap((m) => m.peerUrls);
  const [there, serving] = await Promise.all([
    // This process does not list members yet, so another one answers.
    remote?.members(elsewhere, probeTimeoutMs, true),
    remote?.serves === undefined ? 'unknown' : remote.serves(clusterId, others, probeTimeoutMs),
  ]);
  if (there?.clusterId === clusterId)
    throw new BootstrapError(
      `member ${formatIdAsHex(memberId)} runs at ${elsewhere.join(',')} with its data, and must not start here a second time, with an empty data directory. Leave it there. ` +
        'For a further member, start with another --name, addresses of its own, and --join',
    );
  const replace = `etcdctl member remove ${formatIdAsHex(memberId)}; etcdctl member add ${own.name} --peer-urls=${own.peerUrls.join(',')}`;
  throw new BootstrapError(
    `member ${formatIdAsHex(memberId)} has already been bootstrapped, but its data directory is empty: writes that it acknowledged could be lost. ` +
      (serving === undefined
        ? 'The others have no leader, so they cannot replace it now. Start all members that have their data. ' +
          'If those are no majority, go on with the newest of them, which tsetcd cluster rescue finds, and let this one join it'
        : `Unless it runs elsewhere with its data, remove it from the cluster and add it again: ${replace}`),
  );
}
