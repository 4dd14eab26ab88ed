/**
 * Lets a member start on a database that etcd or one of its tools wrote (`member/snap/db`), by converting that file to
 * a tsetcd store in place. The store keeps its position in the raft log. The WAL and raft snapshot files need no
 * conversion, since both programs use the same format.
 */
import { DataDirLockedError, type DataDirPaths, UnusableDataError } from '../bootstrap/data-dir.ts';
import { installConvertedStore } from '../bootstrap/database-file.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import { BootstrapError } from '../bootstrap/bootstrap-options.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import { checkJoinableClusterVersion, type RemoteClusterSource } from '../membership/remote-cluster.ts';
import { convertEtcdDatabase } from './convert-database.ts';
import { OfflineToolError } from './errors.ts';
import { lockWal } from './member-dir.ts';
import { readRaftState } from './migrate-data-dir.ts';
import type { OfflineToolContext } from './tool-context.ts';

/** How long a peer may take to report its version. One that is itself starting does not answer at all. */
const peerVersionMs = 3000;

export interface InPlaceConversionOptions {
  readonly remote?: Pick<RemoteClusterSource, 'version'> | undefined;
  readonly forcesNewCluster?: boolean;
  readonly dropsV2Keys?: boolean;
}

/**
 * Replaces the store by the content of etcd's bbolt file. The caller must hold the data directory's lock.
 * @throws BootstrapError, DataDirLockedError, UnusableDataError, DiskError
 */
export async function convertEtcdDatabaseInPlace(
  tool: OfflineToolContext,
  paths: DataDirPaths,
  { remote, forcesNewCluster = false, dropsV2Keys = false }: InPlaceConversionOptions = {},
): Promise<void> {
  let release: () => void;
  try {
    release = await lockWal(tool, paths);
  } catch (error) {
    if (error instanceof OfflineToolError)
      throw new DataDirLockedError(`the data directory ${paths.dataDir} is in use by etcd`, {
        cause: error,
        reason: 'dataDirInUseByEtcd',
      });
    throw error;
  }
  const built = `${paths.snapDir}/tmp-db-adopted`;
  try {
    const source = { paths, raft: readRaftState(tool, paths), forcesNewCluster, dropsV2Keys };
    await convertEtcdDatabase(tool, source, async (plan) => {
      if (remote !== undefined && !forcesNewCluster) await refuseOldPeers(plan.peersOfOldCluster, remote);
      tool.disk.removeTree(built);
      return built;
    });
    installConvertedStore(tool.disk, paths.snapDir, built);
  } catch (error) {
    tool.disk.removeTree(built);
    if (!(error instanceof OfflineToolError || error instanceof BoltFormatError)) throw error;
    throw new UnusableDataError(`${paths.databaseFile} is a bbolt file that cannot be imported: ${error.message}`, {
      cause: error,
    });
  } finally {
    release();
  }
}

/**
 * Refuses only if a peer reports an old server version. Silence or an old cluster version is no evidence: all members
 * may have been stopped, and be starting with this program.
 * @throws BootstrapError
 */
async function refuseOldPeers(
  peers: readonly ClusterMember[],
  remote: Pick<RemoteClusterSource, 'version'>,
): Promise<void> {
  const urls = peers.flatMap((peer) => peer.peerUrls);
  const versions = await Promise.all(urls.map(async (url) => (await remote.version([url], peerVersionMs))?.server));
  for (const [i, version] of versions.entries())
    if (version !== undefined && checkJoinableClusterVersion(version) !== undefined)
      throw new BootstrapError(
        `the member at ${urls[i]} runs etcd ${version}, which cannot run in one cluster with tsetcd. The data directory is unchanged: ` +
          'start etcd on it again, and upgrade the cluster to 3.6. Or stop all members, and then start them all with tsetcd ' +
          '(or convert each with `tsetcd util migrate-from-etcd --data-dir DIR --to NEW --whole-cluster`)',
        { reason: 'clusterTooOld' },
      );
}
