/** The start-up steps for `--join` and discovery. */
import type { HostLog } from '../../host/log/log.ts';
import type { RealDisk } from '../../host/disk/real-disk.ts';
import { BootstrapError, isDataDirInitialized } from '../../server/bootstrap/bootstrap.ts';
import { resolveDataDirPaths } from '../../server/bootstrap/data-dir.ts';
import type { ServerConfig } from '../../server/config/config.ts';
import type { RawServerOptions } from '../../server/config/options.ts';
import type { JoinOptions } from '../../ops/join/join.ts';
import { processClock } from '../../host/process-clock.ts';
import type { RunningServer } from '../../server/server-types.ts';

interface StartupContext {
  readonly disk: RealDisk;
  readonly log: HostLog;
  readonly env: NodeJS.ProcessEnv;
  readonly findHold: JoinOptions['findHold'];
}

/**
 * Discovers the other members, if this is the first start and discovery is configured.
 * @throws BootstrapError
 */
export async function applyDiscovery(
  config: ServerConfig,
  { disk, log, env, findHold }: StartupContext,
): Promise<ServerConfig> {
  const paths = resolveDataDirPaths(config);
  const initialized = isDataDirInitialized(disk, paths);
  const { join } = config;
  if (join !== undefined) {
    const [{ joinCluster, fetchCurrentMembership }, { joinClientOptions }] = await Promise.all([
      import('../../ops/join/join.ts'),
      import('./join-client.ts'),
    ]);
    const joining = { ...config, join };
    return (initialized ? fetchCurrentMembership : joinCluster)({
      config: joining,
      log,
      clock: processClock,
      findHold,
      clientOptions: () => joinClientOptions(joining, env),
    });
  }
  if (config.discovery === undefined || initialized) return config;
  const [{ discoverCluster }, { discoveryClientOptions }] = await Promise.all([
    import('../../ops/join/discovery.ts'),
    import('./discovery-client.ts'),
  ]);
  return discoverCluster(config, log, discoveryClientOptions, processClock);
}

/** @throws BootstrapError if a member that was told to join would bootstrap a separate cluster */
export function refuseIgnoredJoin(
  { ignored = [], configFile, given }: RawServerOptions,
  config: ServerConfig,
  disk: RealDisk,
): void {
  // An empty variable is not given, and a template may leave the key of a file empty.
  const isEmpty = configFile === undefined && given.has('join') && config.join === undefined;
  if (isEmpty && !isDataDirInitialized(disk, resolveDataDirPaths(config)))
    throw new BootstrapError(
      '--join is empty, and this member has no data: give the client endpoints of the cluster to join, or leave out --join to bootstrap a new one',
      { reason: 'emptyJoin' },
    );
  const join = ignored.find((name) => name === '--join' || name === 'ETCD_JOIN');
  if (join === undefined || config.initialClusterState === 'existing') return;
  if (isDataDirInitialized(disk, resolveDataDirPaths(config))) return;
  throw new BootstrapError(
    `${join} is ignored because of the configuration file, so this member would bootstrap a separate cluster. In ${configFile}, add "join: ENDPOINTS", and remove initial-cluster and initial-cluster-state`,
    { reason: 'joinIgnored' },
  );
}

/** Has a member that joined as a learner ask to become a voter, in the background. */
export async function startPromotion(
  started: RunningServer,
  server: ServerConfig,
  { log, env, findHold, signal }: Omit<StartupContext, 'disk'> & { readonly signal: AbortSignal },
): Promise<void> {
  const { join } = server;
  if (join === undefined) return;
  const [{ requestPromotionToVoter }, { fetchMemberParticipation }, { joinClientOptions }] = await Promise.all([
    import('../../ops/join/join.ts'),
    import('../../ops/join/voter-connectivity.ts'),
    import('./join-client.ts'),
  ]);
  requestPromotionToVoter(started, log, {
    present: () => fetchMemberParticipation(() => joinClientOptions({ ...server, join }, env)),
    advertised: server.initialAdvertisePeerUrls,
    findHold,
    signal,
  });
}
