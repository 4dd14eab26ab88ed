/**
 * Assembles everything that a listening member needs for its peers: transport, routes and metrics.
 * Loaded only by such members.
 */
import { BlockList, isIP } from 'node:net';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Disk, DiskThread } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { MetricsRegistry } from '../../base/metrics.ts';
import { type MemberId, type Message, noMemberId } from '../../raft/types.ts';
import type { HttpHandler } from '../../wire/http.ts';
import { timestampsToAgeSeconds } from '../membership/member-timestamps.ts';
import { readForceRemovedMembers } from '../membership/force-removed.ts';
import type { RemoteClusterSource } from '../membership/remote-cluster.ts';
import type { ServerConfig } from '../config/config.ts';
import type { Member } from '../consensus/member.ts';
import type { Revision } from '../../store/backend.ts';
import type { RevisionTimesTable } from '../../store/times/times-table.ts';
import { PeerDataLossDetector } from './data-loss-detector.ts';
import {
  withPeerDistrustChecks,
  PeerAdmission,
  newMemberAdmissionRule,
  returningCandidateVoteRule,
  returningMemberAdmissionRule,
  type PeerDistrustReason,
} from './peer-admission.ts';
import { createFormerClusterGuard } from './former-members.ts';
import { AbsenceLog } from './absence-log.ts';
import { lacksPeerNewestWrite } from './newest-write.ts';
import type { PeerDialTls } from './peer-client.ts';
import { PeerMetrics } from './peer-metrics.ts';
import { RemoteClusterClient } from './remote-cluster.ts';
import { RemovalNoticeHandler, type PartitionReport } from './removal-notices.ts';
import { type PeerRoutes, createPeerRoutes, type PeerRoutesOptions } from './routes.ts';
import { DivergedPeers } from './diverged-peers.ts';
import { StoreTransferInbox, type StoreTransferInboxOptions } from './snapshot/store-inbox.ts';
import { HttpTransport } from './transport.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** Connect timeout, in addition to an election timeout, ms. */
const dialBaseMs = 1000;
/** Request timeout, in addition to two election timeouts, ms. */
const requestBaseMs = 5000;

/** How often to look whether members that had split off are back, ms. */
const rejoinCheckIntervalMs = 5000;
/**
 * How long such a member must be connected, ms. An etcd that is forced to go on alone connects for a moment
 * before it removes the others.
 */
const rejoinConnectedMs = 10_000;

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
 * With the gate `SetMemberLocalAddr`, the first network address in the member's peer URLs.
 * Connections to peers start from it.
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
  readonly memberDir: string;
  readonly snapDir: string;
  readonly databasePath: (index: number) => string;
  /** See `LogBackend.rowCopy`. */
  readonly rowCopy: (revision: Revision) => Uint8Array | undefined;
  readonly tls: PeerDialTls | undefined;
  readonly times: () => RevisionTimesTable;
  readonly timesFrom: PeerRoutesOptions['timesFrom'];
  readonly buildIndex: StoreTransferInboxOptions['buildIndex'];
  /** Called when a peer reports that this member was removed from the cluster; `forcedBy` as in `RemovalNoticeHandler`. */
  readonly onRemoved: (forcedBy: MemberId) => void;
  /** Which rules of the first meeting hold for this member; undefined when none does. */
  readonly meeting: { readonly isNew: boolean; readonly onRefused: () => void } | undefined;
}

export interface PeerNetwork {
  readonly transport: HttpTransport;
  readonly handler: HttpHandler;
  /** Sets the member that receives the messages. */
  bind(member: Member): void;
  /** Called when a member got its vote because another member asked for it. */
  onPromoted: PeerRoutesOptions['onPromoted'];
  close(): void;
}

export function createPeerNetwork(options: PeerNetworkOptions): PeerNetwork {
  const {
    config,
    clock,
    log,
    disk,
    memberId,
    clusterId,
    serverVersion,
    snapDir,
    databasePath,
    rowCopy,
    onRemoved,
    meeting,
  } = options;
  const metrics = new PeerMetrics(options.registry);
  const { buildIndex } = options;
  const inbox = new StoreTransferInbox({ disk, clock, dir: snapDir, databasePath, buildIndex });
  const splitOff = new DivergedPeers({ disk, log, memberDir: options.memberDir });
  const forcedOut = readForceRemovedMembers(disk, options.memberDir, log);
  let goneOn: AbsenceLog | undefined;
  let backTimer: Timer | undefined;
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
  const side: PeerNetwork = {
    transport,
    onPromoted: undefined,
    handler: (request, response) => routes?.handler(request, response),
    bind(member) {
      bound = member;
      const members = (): readonly ClusterMember[] => member.cluster.members();
      const isConnectedWith = (id: MemberId): boolean => transport.activeSince(id) !== undefined;
      // A learner never forgets its leader.
      const leader = (): MemberId =>
        member.leader === memberId || isConnectedWith(member.leader) ? member.leader : noMemberId;
      const isLed = (): boolean => {
        const voters = members().filter((m) => !m.isLearner);
        // A leader that was cut off notices that only after a while.
        const isFollowed = (): boolean =>
          voters.filter(({ id }) => id === memberId || isConnectedWith(id)).length > voters.length / 2;
        return leader() !== noMemberId && (leader() !== memberId || isFollowed());
      };
      const hasMet = transport.hasEverConnected.bind(transport);
      const gone = new AbsenceLog({
        disk,
        log,
        memberDir: options.memberDir,
        clock,
        memberId,
        members,
        isConnectedWith,
        hasEverConnected: hasMet,
        isLed,
      });
      goneOn = gone;
      backTimer = clock.every(rejoinCheckIntervalMs, () =>
        splitOff.forget((id) => clock.mono() - (transport.activeSince(id) ?? Infinity) >= rejoinConnectedMs),
      );
      const standing = (): PartitionReport => ({
        forcedOut: timestampsToAgeSeconds(clock.wall(), forcedOut),
        goneOnWithout: gone.secondsAgo,
        nowSeconds: clock.wall() / 1000,
      });
      const onPromoted: PeerRoutesOptions['onPromoted'] = (id, peer) => side.onPromoted?.(id, peer);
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
        standing,
        timesFrom: options.timesFrom,
        inbox,
      });
      const ask = transport.requestMembers.bind(transport);
      const lacksWriteOf = (peer: MemberId, done: (does: boolean) => void): void =>
        transport.newestWrite(peer, member.kv.currentRev + 1, (newest) =>
          done(
            newest !== undefined &&
              lacksPeerNewestWrite({ revision: member.kv.currentRev, rowCopy, times: options.times() }, newest),
          ),
        );
      const hasLeader = (): boolean => member.leader !== noMemberId;
      const onDoubt = (peer: MemberId, suspicion: PeerDistrustReason | undefined): void =>
        log.warn(describeDistrustReason(suspicion), { 'remote-peer-id': peer });
      let step = (m: Message): void => member.step(m);
      if (meeting !== undefined) {
        const { isNew, onRefused } = meeting;
        const askMore = withPeerDistrustChecks({
          memberId,
          ask,
          lacksWriteOf,
          emptied: new PeerDataLossDetector({ memberId, members }),
        });
        const rules = isNew
          ? [{ rule: newMemberAdmissionRule }]
          : [
              { rule: returningCandidateVoteRule, ask: askMore },
              { rule: returningMemberAdmissionRule },
              // A leader of a former cluster may appear at any time.
              { ...createFormerClusterGuard({ memberId, members, ask }), hasLeader: () => false },
            ];
        for (const rule of rules) {
          const first = new PeerAdmission({ memberId, clock, ask, hasLeader, step, onDoubt, onRefused, ...rule });
          step = (m) => first.step(m);
        }
      }
      const notices = new RemovalNoticeHandler({
        memberId,
        clock,
        log,
        leader,
        members,
        splitOff,
        ownStanding: standing,
        secondsWithLeader: () => gone.secondsWithLeader,
        newestTime: options.times().newestTime,
        requestPartitionReport: (peer, done) => transport.requestPartitionReport(peer, done),
        onRemoved,
      });
      transport.bind({
        step,
        reportUnreachable: (id) => member.loop.reportUnreachable(id),
        reportSnapshot: (id, ok) => member.loop.reportSnapshot(id, ok),
        isRemoved: (id) => member.cluster.isDurablyRemoved(id),
        removed: (from) => notices.received(from),
        damaged: (error) => void member.kv.damaged(error),
      });
    },
    close() {
      goneOn?.close();
      backTimer?.cancel();
      transport.stop();
      routes?.close();
      inbox.close();
      storeThread?.close();
    },
  };
  return side;
}

function describeDistrustReason(suspicion: PeerDistrustReason | undefined): string {
  switch (suspicion) {
    case 'lost its data':
      return (
        'another member has lost its data, so its vote does not count: others, which are away, may have writes that this one lacks. Start those. ' +
        'If they are gone for good, stop this member and that one, and go on with the data that is left: tsetcd cluster rescue'
      );
    case 'served elsewhere':
      return (
        'another member runs with the data of a former cluster, from before a restore, and must not lead this one. ' +
        'Stop it, keep its directory if you may need it, and replace that member: tsetcd cluster replace'
      );
    default:
      return 'another member does not know that this one has served; it may have lost its data, so its vote counts only if no leader appears for half a minute';
  }
}
