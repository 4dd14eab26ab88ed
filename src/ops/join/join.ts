/**
 * `tsetcd server --join`: joins a running cluster in one step. The cluster adds the member as a learner, which does not
 * count towards the quorum. The member starts, and is promoted once it has caught up. Each step first checks the
 * current state, so that the same command line resumes after an interruption.
 */
import type { Member, MemberListResponse } from '../../api/gen/etcdserverpb.ts';
import { Cluster, Maintenance } from '../../api/gen/methods.ts';
import { Code, RpcError, type ErrorName } from '../../api/status.ts';
import { type Log, silentLog } from '../../base/log.ts';
import { compareMinorVersions, etcdServerVersion } from '../../base/version.ts';
import { Client } from '../../client/client.ts';
import { type EtcdError, etcdErrorName } from '../../client/errors.ts';
import { isForwardedPromoteError } from '../../client/failover/forwarded-promote-error.ts';
import { isGrpcProxyMemberList } from '../../client/health/member-list.ts';
import { RealClock } from '../../host/real-clock.ts';
import type { ServerConfig } from '../../server/config/config.ts';
import type { JoinConfig } from '../../server/config/join.ts';
import { formatIdAsHex } from '../../server/membership/ids.ts';
import { checkJoinableClusterVersion, type RemoteClusterSource } from '../../server/membership/remote-cluster.ts';
import { createRemoteClusterClient } from '../../server/peer/peer-network.ts';
import { openPeerTls, openClientTls, reservePorts } from '../../server/start/listeners.ts';
import type { CleanupStack } from '../../server/start/cleanup-stack.ts';
import { formatReplaceCommand } from '../../server/membership/replace-command.ts';
import { JoinError } from './join-error.ts';
import { checkJoinQuota } from './join-quota.ts';
import { findMissingVoterConnection, type MemberParticipation } from './voter-connectivity.ts';
import type { ClientOptions } from '../../client/options.ts';
import { sleep } from '../../base/sleep.ts';
import type { OperationClock } from '../../base/clock.ts';
import type { RunningServer } from '../../server/server-types.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { areSameMemberUrls } from '../../base/text/member-url.ts';
import { describeUnreachablePeers } from './unreachable-peers.ts';

/**
 * How long to retry a step that the cluster keeps rejecting for the same reason, ms. Members that have just connected
 * need five seconds before they count as healthy.
 */
const retryTimeoutMs = 20_000;
/** How long to retry while another learner is catching up, which may be slow, ms. */
const learnerMs = 15 * 60_000;
const retryMs = 500;
const callMs = 7000;
const peerMs = 3000;
/**
 * Timeout for fetching the member list, ms. Used only when the member already has its data, and just needs the
 * addresses of the other members.
 */
const memberListTimeoutMs = 2000;

export interface JoinOptions {
  readonly config: ServerConfig & { readonly join: JoinConfig };
  readonly log: Log;
  /** The clock for retry delays. Its timers must keep the process alive. */
  readonly clock: OperationClock;
  /** How this member connects to the cluster as a client. @throws JoinError */
  clientOptions(): Promise<ClientOptions>;
  /** Asked just before the member is added or promoted. Returns the reason if that must wait. */
  readonly findHold?: (() => Promise<string | undefined>) | undefined;
}

/**
 * Returns the configuration with all members of the cluster, including this one.
 * @throws JoinError when the cluster cannot add it now
 */
export async function joinCluster(options: JoinOptions): Promise<ServerConfig> {
  const { config, log, clientOptions } = options;
  const tls = await checkLocalPortsAndFiles(config);
  const client = new Client(await clientOptions());
  try {
    log.info('joining a running cluster', {
      endpoints: config.join.endpoints,
      'advertise-peer-urls': config.initialAdvertisePeerUrls,
    });
    const remote = createRemoteClusterClient(config, new RealClock(), silentLog, tls);
    return await new ClusterJoiner(options, client, remote).run();
  } finally {
    client.close();
  }
}

/**
 * Asks the cluster for its current members. This member's own data may not list them all yet, or may belong to another
 * cluster.
 */
export async function fetchCurrentMembership({
  config,
  clientOptions,
}: Omit<JoinOptions, 'clock'>): Promise<ServerConfig> {
  let client: Client | undefined;
  try {
    client = new Client(await clientOptions());
    const { members, header: found } = await client.call(
      Cluster.memberList,
      { linearizable: false },
      { timeoutMs: memberListTimeoutMs },
    );
    // A gRPC proxy does not list the members, so treat it like no response.
    if (isGrpcProxyMemberList(members)) return config;
    return Object.freeze({
      ...config,
      initialCluster: buildInitialCluster(config, members),
      join: { ...config.join, found },
    });
  } catch (error) {
    const isUnreachable = !(error instanceof RpcError) || noResponseCodes.includes(error.code);
    return isUnreachable
      ? config
      : Object.freeze({ ...config, join: { ...config.join, found: { memberId: 0n, clusterId: 0n } } });
  } finally {
    client?.close();
  }
}

/** Codes of calls that got no response. All other codes are rejections, which only a running member can send. */
const noResponseCodes: readonly Code[] = [Code.Unavailable, Code.DeadlineExceeded, Code.Canceled];

/** Checks ports and files first, so that the cluster does not get a member that cannot start. */
async function checkLocalPortsAndFiles(config: ServerConfig): ReturnType<typeof openPeerTls> {
  const undo: CleanupStack = [];
  try {
    await reservePorts(config, silentLog, undo);
    await openClientTls(config, silentLog);
    return await openPeerTls(config, silentLog);
  } finally {
    for (const close of undo.reverse()) await close();
  }
}

/** Why the cluster cannot add the member yet. Blockers with the same `key` have the same cause. */
interface JoinBlocker {
  readonly key: string;
  /** A stable name for the cause: the `event` of the log line, and the `reason` of the error if the join gives up. */
  readonly reason: string;
  readonly what: string;
  readonly forMs?: number;
}

class ClusterJoiner {
  readonly #config: JoinOptions['config'];
  readonly #log: Log;
  readonly #clock: OperationClock;
  readonly #client: Client;
  readonly #remote: RemoteClusterSource;
  readonly #findHold: JoinOptions['findHold'];
  #isQuotaChecked = false;

  constructor({ config, log, clock, findHold }: JoinOptions, client: Client, remote: RemoteClusterSource) {
    this.#config = config;
    this.#log = log;
    this.#clock = clock;
    this.#client = client;
    this.#remote = remote;
    this.#findHold = findHold;
  }

  async run(): Promise<ServerConfig> {
    let known: { readonly key: string; readonly since: number } | undefined;
    for (;;) {
      const found = await this.#step();
      if (!('key' in found)) return found;
      const now = this.#clock.mono();
      if (known?.key !== found.key) {
        this.#log.info('waiting for the cluster', { event: found.reason, reason: found.what });
        known = { key: found.key, since: now };
      }
      if (now - known.since > (found.forMs ?? retryTimeoutMs))
        throw new JoinError(found.what, { reason: found.reason });
      await sleep(this.#clock, retryMs);
    }
  }

  async #step(): Promise<ServerConfig | JoinBlocker> {
    const { initialAdvertisePeerUrls: urls } = this.#config;
    try {
      const { header, members } = await this.#members();
      if (isGrpcProxyMemberList(members))
        throw new JoinError(
          `a gRPC proxy answers at ${this.#config.join.endpoints.join(', ')}, and does not list the real members: give the client URL of a member`,
          { reason: 'endpointIsProxy' },
        );
      await this.#checkQuota();
      const own = members.find((m) => areSameMemberUrls(m.peerURLs, urls));
      const others = members.filter((m) => m !== own);
      const view = await this.#remote.members(others.flatMap((m) => m.peerURLs).sort(), peerMs);
      if (own === undefined) {
        const obstacle = await this.#mayAdd(members, header?.clusterId ?? 0n, view);
        if (obstacle !== undefined) return obstacle;
        const hold = await this.#findHold?.();
        if (hold !== undefined) return { key: 'hold', reason: 'joinOnHold', what: hold };
        const { member } = await this.#client.call(
          Cluster.memberAdd,
          { peerURLs: [...urls], isLearner: true },
          { timeoutMs: callMs },
        );
        this.#log.info('the cluster has this member as a learner', {
          event: 'addedAsLearner',
          'member-id': formatIdAsHex(member?.ID ?? 0n),
        });
        // The next check will find this member in the list.
        return {
          key: 'added',
          reason: 'additionNotApplied',
          what: 'the other members have not applied the addition of this member yet',
        };
      }
      if (own.name !== '' || own.clientURLs.length > 0)
        throw new JoinError(missingDataMessage(own, this.#config), { reason: 'memberDataMissing' });
      // A starting member fetches the member list from one of its peers, so wait until that peer knows about the new
      // member.
      if (view === undefined || !view.members.some((m) => m.id === own.ID) || view.members.length !== members.length)
        return {
          key: 'unknown',
          reason: 'unknownToPeers',
          what:
            view === undefined
              ? this.#describeUnreachable(members.flatMap((m) => (m === own ? [] : m.peerURLs)))
              : 'the other members do not know of this one yet',
        };
      return Object.freeze({ ...this.#config, initialCluster: buildInitialCluster(this.#config, members) });
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      return this.#classifyRefusal(error as EtcdError);
    }
  }

  /**
   * Lists the members of the cluster with a linearizable request. There is one exception: if a single-member cluster
   * has added this member as its second voter, it has no leader until this member starts. The first member's local list
   * is then used, since it cannot have changed without a leader.
   */
  async #members(): Promise<MemberListResponse> {
    try {
      return await this.#client.call(Cluster.memberList, { linearizable: true }, { timeoutMs: callMs });
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      const known = await this.#client
        .call(Cluster.memberList, { linearizable: false }, { timeoutMs: callMs })
        .catch(() => undefined);
      const voters = known?.members.filter((m) => !m.isLearner) ?? [];
      const isAwaited = voters.some(
        (m) =>
          m.name === '' &&
          m.clientURLs.length === 0 &&
          areSameMemberUrls(m.peerURLs, this.#config.initialAdvertisePeerUrls),
      );
      if (known === undefined || voters.length !== 2 || !isAwaited) throw error;
      return known;
    }
  }

  /**
   * Compares this member's quota with the cluster's. Skipped if the cluster does not report its status to this client.
   * @throws JoinError if the cluster's data exceeds this member's quota
   */
  async #checkQuota(): Promise<void> {
    if (this.#isQuotaChecked) return;
    const status = await this.#client.call(Maintenance.status, {}, { timeoutMs: callMs }).catch(() => undefined);
    if (status === undefined) return;
    this.#isQuotaChecked = true;
    const problem = checkJoinQuota(this.#config.quotaBackendBytes, status);
    if (problem?.kind === 'exceeded') throw new JoinError(problem.text);
    if (problem !== undefined) this.#log.warn('joining with a smaller quota', { reason: problem.text });
  }

  /** Checks for known reasons against adding a member now. @throws JoinError for permanent ones */
  async #mayAdd(
    members: readonly Member[],
    clusterId: bigint,
    view: Awaited<ReturnType<RemoteClusterSource['members']>>,
  ): Promise<JoinBlocker | undefined> {
    const { name, initialAdvertisePeerUrls: urls, maxLearners } = this.#config;
    const peerUrls = members.flatMap((m) => m.peerURLs).sort();
    if (urls.some(isOwnMachine) && !peerUrls.every(isOwnMachine)) throw new JoinError(unreachableText(this.#config));
    const namesake = members.find((m) => m.name === name);
    if (namesake !== undefined)
      throw new JoinError(
        `the cluster has a member called ${JSON.stringify(name)} already, at ${namesake.peerURLs.join(',')}: give this one another --name; ` +
          `if it replaces that member, first run: tsetcd member remove ${formatIdAsHex(namesake.ID)}`,
        { reason: 'nameTaken' },
      );
    // If no member answers, the cause is probably on this side, and not that a learner is down.
    if (view === undefined)
      return { key: 'peers', reason: 'peersUnreachable', what: this.#describeUnreachable(peerUrls) };
    const learners = members.filter((m) => m.isLearner && m.name !== '');
    if (learners.length >= maxLearners) {
      const answers = await Promise.all(learners.map((m) => this.#remote.version(m.peerURLs, peerMs)));
      const down = learners.find((_, i) => answers[i] === undefined);
      // A learner that is down never catches up, however long this member waits.
      if (down !== undefined)
        return {
          key: `away ${down.ID}`,
          reason: 'learnerDown',
          what: `${down.name} is a learner, and does not respond at ${down.peerURLs.join(',')}: start it again, or remove it with tsetcd member remove ${formatIdAsHex(down.ID)}`,
        };
      return {
        key: 'learner',
        reason: 'tooManyLearners',
        what: `${learners.map((m) => m.name).join(', ')} is a learner, and there may be only ${maxLearners} (--max-learners): promote it with tsetcd member promote ${formatIdAsHex(learners[0]?.ID ?? 0n)}, or, if it is meant to stay a learner, raise --max-learners on all members`,
        forMs: learnerMs,
      };
    }
    const unstarted = members.find((m) => m.name === '' && m.clientURLs.length === 0);
    if (unstarted !== undefined)
      return {
        key: `unstarted ${unstarted.ID}`,
        reason: 'memberNotStarted',
        what:
          `member ${formatIdAsHex(unstarted.ID)} at ${unstarted.peerURLs.join(',')} was added and has not started: ` +
          `start it, or remove it with tsetcd member remove ${formatIdAsHex(unstarted.ID)}`,
      };
    if (view.clusterId !== clusterId)
      throw new JoinError(
        `the peer URLs ${peerUrls.join(', ')} belong, as seen from this machine, to a different cluster than ${this.#config.join.endpoints.join(', ')}`,
        { reason: 'peerUrlsOfOtherCluster' },
      );
    return this.#checkVersion(peerUrls);
  }

  #describeUnreachable(peerUrls: readonly string[]): string {
    return describeUnreachablePeers(peerUrls.map((url) => ({ url, error: this.#remote.findFailure?.(url) })));
  }

  async #checkVersion(peerUrls: readonly string[]): Promise<JoinBlocker | undefined> {
    const { cluster = 'not_decided' } = (await this.#remote.version(peerUrls, peerMs)) ?? {};
    if (cluster === 'not_decided')
      return {
        key: 'version',
        reason: 'clusterVersionUndecided',
        what: 'the members have not agreed on a version yet',
      };
    const tooOld = checkJoinableClusterVersion(cluster);
    if (tooOld !== undefined) throw new JoinError(tooOld, { reason: 'clusterTooOld' });
    if (
      compareMinorVersions(cluster, etcdServerVersion) > 0 &&
      !(await this.#remote.downgradeEnabled(peerUrls, peerMs))
    )
      throw new JoinError(
        `the cluster is at version ${cluster}, and this program at ${etcdServerVersion}: use a program that is at least as new as the cluster`,
        { reason: 'clusterTooNew' },
      );
    return undefined;
  }

  /** @throws JoinError for a permanent rejection */
  async #classifyRefusal(error: EtcdError): Promise<JoinBlocker> {
    const reason = etcdErrorName(error.status);
    const what = error.message.replace(/^etcdserver: /, '');
    switch (reason) {
      case 'tooManyLearners':
        return {
          key: reason,
          reason,
          what: 'another learner is catching up, and the number of learners is limited (--max-learners)',
          forMs: learnerMs,
        };
      case 'unhealthy':
      case 'memberNotEnoughStarted':
      case 'memberNotEnoughStartedUnknown':
        return {
          key: reason,
          reason: 'quorumAtRisk',
          what: `one more failure could stop the cluster (${what}). ${await this.#describeDownMembers()}`,
        };
      case 'userEmpty':
      case 'userNotFound':
      case 'permissionDenied':
      case 'authFailed':
      case 'invalidAuthToken':
        throw new JoinError(
          `authentication is enabled, and adding a member requires a user with the root role (${what}): pass --join-user NAME, with the password in TSETCD_JOIN_PASSWORD or --join-password-file. ` +
            `If your users have certificates instead, run this as such a user, and start this member again: tsetcd member add ${quoteShellWord(this.#config.name)} --learner --peer-urls ${quoteShellWord(this.#config.initialAdvertisePeerUrls.join(','))}`,
          { reason: 'rootRoleRequired' },
        );
      case 'peerURLExist':
        throw new JoinError(
          `some of ${this.#config.initialAdvertisePeerUrls.join(', ')} belong to another member already: tsetcd member list shows which one`,
          { reason: 'peerUrlsOverlap' },
        );
    }
    // A protocol error suggests that the user gave a peer port, which speaks HTTP/1.
    if (what.includes('protocol error'))
      throw new JoinError(
        `no member serves clients at ${this.#config.join.endpoints.join(', ')}: give a port from a member's --listen-client-urls, usually 2379 (${what})`,
        { reason: 'notClientUrl' },
      );
    if (
      error.code === Code.Unavailable ||
      error.code === Code.DeadlineExceeded ||
      reason === 'notSupportedForLearner' ||
      reason === 'notLeader'
    )
      return {
        key: 'away',
        reason: 'clusterUnavailable',
        what: `no answer from a cluster with a leader at ${this.#config.join.endpoints.join(', ')} (${what})`,
      };
    throw new JoinError(what);
  }

  async #describeDownMembers(): Promise<string> {
    const { members } = await this.#client
      .call(Cluster.memberList, { linearizable: false }, { timeoutMs: callMs })
      .catch(() => ({ members: [] as Member[] }));
    const answers = await Promise.all(members.map((m) => this.#remote.version(m.peerURLs, peerMs)));
    const down = members.filter((_, i) => answers[i] === undefined);
    if (down.length === 0) return 'All its members respond, but they may have connected only a moment ago.';
    const names = down.map((m) => `${m.name === '' ? formatIdAsHex(m.ID) : m.name} (${m.peerURLs.join(',')})`);
    return `No answer from ${names.join(', ')}: start it again, or remove it with tsetcd member remove ${formatIdAsHex(down[0]?.ID ?? 0n)}`;
  }
}

const isOwnMachine = (url: string): boolean =>
  /^(unixs?:|https?:\/\/(localhost|127\.[\d.]+|\[::1\]|0\.0\.0\.0|\[::\])(:|$))/.test(url);

/**
 * Builds the initial cluster: peer URLs by member name. If two other members have the same name, the second is listed
 * under its id, since the names only have to be unique within this map.
 */
function buildInitialCluster(config: ServerConfig, members: readonly Member[]): ServerConfig['initialCluster'] {
  const cluster = new Map([[config.name, config.initialAdvertisePeerUrls]]);
  for (const m of members) {
    if (areSameMemberUrls(m.peerURLs, config.initialAdvertisePeerUrls)) continue;
    cluster.set(m.name === '' || cluster.has(m.name) ? formatIdAsHex(m.ID) : m.name, [...m.peerURLs].sort());
  }
  return cluster;
}

function missingDataMessage(own: Member, { dataDir }: ServerConfig): string {
  const id = formatIdAsHex(own.ID);
  return (
    `member ${id} (${own.name}) has run at these peer URLs before, but there is no data in ${dataDir}: writes that it acknowledged could be lost. ` +
    `Start it with its data, or run ${formatReplaceCommand(own.name, own.peerURLs)} to replace it. You can also remove it, and start this one again: tsetcd member remove ${id}`
  );
}

function unreachableText({ initialAdvertisePeerUrls, listenPeerUrls }: ServerConfig): string {
  const port = /:(\d+)$/.exec(listenPeerUrls[0] ?? '')?.[1] ?? '2380';
  return (
    `the other members cannot reach this one at ${initialAdvertisePeerUrls.join(', ')}: ` +
    `add --listen-peer-urls http://ADDRESS:${port} --listen-client-urls http://ADDRESS:2379 with an address of this machine, or 0.0.0.0 for all`
  );
}

/** Errors that retrying cannot fix. */
const permanentErrors: readonly (ErrorName | 'unknown')[] = ['stopped', 'memberNotFound', 'memberNotLearner'];

/**
 * How long a member must run before it becomes the second voter, ms. With two voters, both are needed for a quorum. The
 * delay protects the first member from one that is started only as a test, fails soon after starting, or restarts
 * repeatedly.
 */
const secondVoterUptimeMs = 30_000;

/** How long peers may take to connect to a newly started member before a missing connection is reported, ms. */
const connectMs = 3000;

export interface SelfPromotionOptions extends Pick<JoinOptions, 'findHold'> {
  /** Aborted when the shutdown begins. A member that was promoted after that would be a voter that is down. */
  readonly signal?: AbortSignal;
  /** How long this member waits before it requests a promotion that would make it the second voter, ms. */
  readonly waitMs?: number;
  /** Reports which members are participating in the cluster. */
  readonly present?: () => Promise<readonly MemberParticipation[] | undefined>;
  /** The peer URLs in this member's settings. */
  readonly advertised?: readonly string[];
}

/**
 * Requests this member's promotion until it succeeds; the leader decides whether the member has caught up. Needs no
 * login, since the request goes between peers. All running voters must first be connected to the member in both
 * directions.
 */
export function requestPromotionToVoter(
  { member }: Pick<RunningServer, 'member'>,
  log: Log,
  options: SelfPromotionOptions = {},
): void {
  const { waitMs = secondVoterUptimeMs, present = () => Promise.resolve(undefined), advertised } = options;
  if (!member.isLearner) return;
  const { clock } = member;
  const began = clock.mono();
  let lastReported = '';
  const report = (event: string, reason: string): void => {
    if (lastReported !== reason) log.info('this member is not promoted yet', { event, reason });
    lastReported = reason;
  };
  log.info('this member is a learner, and will be promoted when it has caught up', { event: 'awaitingPromotion' });
  const attemptPromotion = async (): Promise<void> => {
    if (member.stopped) return;
    const missing = await findMissingVoterConnection(member, present);
    if (missing !== undefined) {
      // A member that has just started is still connecting.
      if (clock.mono() - began >= connectMs)
        report('voterNotConnected', `${missing}${peerUrlUpdateHint(member, advertised)}`);
      again();
      return;
    }
    const isSecond = wouldBeSecondVoter(member);
    if (isSecond && clock.mono() - began < waitMs) {
      report(
        'wouldBeSecondVoter',
        `the cluster has one voter, and two voters tolerate no failure: this member stays a learner until it has run for ${waitMs / 1000} s or a third member joins`,
      );
      again();
      return;
    }
    const hold = await options.findHold?.();
    if (options.signal?.aborted === true) return;
    if (hold !== undefined) {
      report('joinOnHold', hold);
      again();
      return;
    }
    member.promoteMember(member.memberId, (error) => {
      if (error === undefined || !member.isLearner) {
        log.info('this member has caught up and was promoted to a voter', { event: 'promotedToVoter' });
        if (isSecond)
          log.warn('the cluster now has two voters, and writes stop if either fails: add a third member', {
            event: 'twoVoters',
          });
        return;
      }
      if (permanentErrors.includes(etcdErrorName(error))) return;
      report(
        'promotionRefused',
        isForwardedPromoteError(new RpcError(error))
          ? `${error.message}; an etcd leader may require a login to promote a learner, so run tsetcd member promote ${formatIdAsHex(member.memberId)} --user=root`
          : error.message,
      );
      again();
    });
  };
  const again = (): void => void clock.after(retryMs, () => void attemptPromotion());
  void attemptPromotion();
}

/** Explains how to update the peer URLs, if the configured ones now differ from those registered in the cluster. */
function peerUrlUpdateHint(
  { cluster, memberId }: RunningServer['member'],
  advertised: readonly string[] | undefined,
): string {
  const known = cluster.member(memberId)?.peerUrls;
  if (advertised === undefined || known === undefined || areSameMemberUrls(known, advertised)) return '';
  return `. The cluster keeps the peer URLs of the first start; to change them: tsetcd member update ${formatIdAsHex(memberId)} --peer-urls=${advertised.join(',')}`;
}

/**
 * Whether promoting this member would leave the cluster with just two voters: there is one voter now, and no other
 * learner is connected that will be promoted too.
 */
function wouldBeSecondVoter(member: RunningServer['member']): boolean {
  const others = member.cluster.members().filter((m) => m.id !== member.memberId);
  return (
    others.filter((m) => !m.isLearner).length === 1 && !others.some((m) => m.isLearner && member.isConnectedWith(m.id))
  );
}
