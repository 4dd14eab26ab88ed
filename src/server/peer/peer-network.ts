/**
 * Assembles everything that a listening member needs for its peers: transport, routes and metrics.
 * Loaded only by such members.
 */
import { BlockList, isIP } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import type { Disk, DiskThread } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { MetricsRegistry } from '../../base/metrics.ts';
import type { MemberId } from '../../raft/types.ts';
import type { HttpHandler } from '../../wire/http/http.ts';
import type { RemoteClusterSource } from '../membership/remote-cluster.ts';
import type { ServerConfig } from '../config/config.ts';
import type { Member } from '../consensus/member.ts';
import type { Revision } from '../../store/backend.ts';
import type { PeerFence } from '../fencing/peer-fence.ts';
import type { PeerDialTls } from './peer-client.ts';
import { PeerMetrics } from './peer-metrics.ts';
import { RemoteClusterClient } from './remote-cluster.ts';
import { type PeerRoutes, createPeerRoutes, type PeerRoutesOptions } from './routes.ts';
import { StoreTransferInbox, type StoreTransferInboxOptions } from './snapshot/store-inbox.ts';
import { HttpTransport } from './transport.ts';

/** The connect timeout is this plus one election timeout, ms. */
const dialBaseMs = 1000;
/** The request timeout is this plus two election timeouts, ms. */
const requestBaseMs = 5000;

export function createRemoteClusterClient(
  config: ServerConfig,
  clock: Clock,
  log: Log,
  tls: PeerDialTls | undefined,
): RemoteClusterSource {
  return new RemoteClusterClient({
    clock,
    log,
    dialMs: dialBaseMs + config.electionMs,
    tls,
    localAddress: memberLocalAddress(config),
  });
}

/**
 * Returns the source address for connections to peers, if the feature gate `SetMemberLocalAddr` is enabled. It is the
 * first IP address in the member's advertised peer URLs that is neither loopback nor unspecified.
 */
function memberLocalAddress(config: ServerConfig, log?: Log): string | undefined {
  if (config.featureGates.get('SetMemberLocalAddr') !== true) return undefined;
  const urls = config.initialAdvertisePeerUrls;
  log?.info('searching for a suitable member local address in AdvertisePeerURLs', { 'advertise-peer-urls': urls });
  for (const url of urls) {
    const [, long, short] = /^https?:\/\/(?:\[([^\]]*)\]|([^:/]*))/.exec(url) ?? [];
    const host = long ?? short ?? '';
    if (isIP(host) === 0 || noNetwork.check(host, isIP(host) === 4 ? 'ipv4' : 'ipv6')) continue;
    log?.info('setting member local address', { LocalAddr: host });
    return host;
  }
  log?.warn('unable to set a member local address due to lack of suitable local addresses', {
    'advertise-peer-urls': urls,
  });
  return undefined;
}

/** Loopback and unspecified addresses. */
const noNetwork = new BlockList();
noNetwork.addSubnet('127.0.0.0', 8, 'ipv4');
noNetwork.addAddress('0.0.0.0', 'ipv4');
noNetwork.addAddress('::', 'ipv6');
noNetwork.addAddress('::1', 'ipv6');

export interface PeerNetworkOptions {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly log: Log;
  readonly disk: Disk;
  readonly registry: MetricsRegistry;
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  readonly serverVersion: string;
  readonly snapDir: string;
  readonly databasePath: (index: number) => string;
  /** Returns a row's on-disk record, for a peer whose own copy is corrupt. See `LogBackend.rowCopy`. */
  readonly rowCopy: (revision: Revision) => Uint8Array | undefined;
  readonly tls: PeerDialTls | undefined;
  readonly timesFrom: PeerRoutesOptions['timesFrom'];
  readonly buildIndex: StoreTransferInboxOptions['buildIndex'];
}

export interface PeerNetwork {
  readonly transport: HttpTransport;
  readonly handler: HttpHandler;
  /** Sets the member that receives raft messages, and the filter (`fence`) that checks each message first. */
  bind(member: Member, fence: Omit<PeerFence, 'close'>): void;
  /** Called when a learner was promoted at another member's request. */
  onPromoted: PeerRoutesOptions['onPromoted'];
  close(): void;
}

export function createPeerNetwork(options: PeerNetworkOptions): PeerNetwork {
  const { config, clock, log, disk, memberId, clusterId, serverVersion, snapDir, databasePath, rowCopy } = options;
  const metrics = new PeerMetrics(options.registry);
  const inbox = new StoreTransferInbox({ disk, clock, dir: snapDir, databasePath, buildIndex: options.buildIndex });
  let storeThread: DiskThread | undefined;
  let bound: Member | undefined;
  let routes: PeerRoutes | undefined;
  const transport = new HttpTransport({
    own: {
      memberId,
      clusterId,
      serverVersion,
      peerUrls: () => bound?.cluster.member(memberId)?.peerUrls ?? config.initialAdvertisePeerUrls,
    },
    clock,
    log,
    metrics,
    dialMs: dialBaseMs + config.electionMs,
    readTimeoutMs: config.raftReadTimeoutMs,
    writeTimeoutMs: config.raftWriteTimeoutMs,
    requestTimeoutMs: requestBaseMs + 2 * config.electionMs,
    tls: options.tls,
    localAddress: memberLocalAddress(config, log),
    sendBytesPerSecond: config.snapshotSendBytesPerSecond,
    storeThread: () => (storeThread ??= disk.thread('snapshot-read')),
  });
  const peerNetwork: PeerNetwork = {
    transport,
    onPromoted: undefined,
    handler: (request, response) => routes?.handler(request, response),
    bind(member, fence) {
      bound = member;
      const onPromoted: PeerRoutesOptions['onPromoted'] = (id, peer) => peerNetwork.onPromoted?.(id, peer);
      routes = createPeerRoutes({
        member,
        serverVersion,
        transport,
        metrics,
        disk,
        snapDir,
        databasePath,
        rowCopy,
        onPromoted,
        partitionReport: fence.report,
        timesFrom: options.timesFrom,
        inbox,
      });
      transport.bind({
        step: fence.step,
        reportUnreachable: (id) => member.loop.reportUnreachable(id),
        reportActive: (id) => member.loop.reportActive(id),
        reportSnapshot: (id, ok) => member.loop.reportSnapshot(id, ok),
        isRemoved: (id) => member.cluster.isDurablyRemoved(id),
        removed: fence.removed,
        reportCorruptRow: (error) => member.reportCorruptTransfer(error),
      });
    },
    close() {
      transport.stop();
      routes?.close();
      inbox.close();
      storeThread?.close();
    },
  };
  return peerNetwork;
}
