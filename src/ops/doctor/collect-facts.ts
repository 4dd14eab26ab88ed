/**
 * Collects the facts for `doctor`. Probes all endpoints and members concurrently, so that unreachable ones cost only
 * one timeout.
 */
import { markOptional } from '../../api/optional-call.ts';
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import {
  type AlarmMember,
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmResponse,
  AlarmType,
  type AuthStatusResponse,
  type Member,
} from '../../api/gen/etcdserverpb.ts';
import { Auth, Maintenance, type MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { Code, RpcError } from '../../api/status.ts';
import { reportsStalledDisk } from '../../client/health/observation.ts';
import { Client } from '../../client/client.ts';
import { raftLagWarningEntries } from '../../client/health/cluster-health.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { type PeerPortProbe, probePeerPort } from '../../client/health/peer-port-probe.ts';
import {
  isGrpcProxyMemberList,
  type ClusterMemberList,
  refetchMembersIfPartitioned,
  fetchMemberList,
  attachLeaderMemberLists,
} from '../../client/health/member-list.ts';
import { parseEndpoint } from '../../client/options.ts';
import { didEndpointRespond } from '../../client/health/observation.ts';
import { loginToAnyMember } from '../../client/shared-login.ts';
import { urlHostname } from '../../client/health/hosts.ts';
import {
  isHostResolvable,
  isProbeUnanswered as isHung,
  type ProbeOptions,
  certValidityPeriod,
  type EndpointProbe,
  probeEndpoint,
  probeHttp,
  toPeerTarget,
} from '../../client/health/endpoint-probe.ts';
import { canonicalEndpointAddress } from '../../wire/client/channel-options.ts';
import { fetchDataHashes } from './data-hashes.ts';
import type { DoctorFacts } from './facts.ts';
import { diskLatencyThresholds } from './metric-rules.ts';
import { measureMemberLatencies } from './latency.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';
import type { DoctorConnectionArgs } from './remedy-command.ts';
import type { OperationClock } from '../../base/clock.ts';
import { fetchUsageReports } from './usage-facts.ts';

/** Maximum number of endpoints that are probed; a longer list is a mistake. */
const endpointsMax = 64;
/** Number of retries for an endpoint that accepts connections without responding. */
const probeRetriesMax = 2;

/** Timeout for a request to an open peer port, ms. It is short, since a hung member has already delayed the report. */
const schemeProbeMs = 1000;

export interface CollectFactsOptions extends ProbeOptions {
  readonly clock: OperationClock;
  readonly deep: boolean;
  readonly called?: DoctorConnectionArgs | undefined;
}

export async function collectFacts(options: CollectFactsOptions): Promise<DoctorFacts> {
  const unseen: string[] = [];
  const { username, password } = options.client;
  const savedToken = options.client.token ?? options.client.tokens?.load();
  const login = await loginToAnyMember(options.client, options.probeTimeoutMs);
  const probeOptions = { ...options, client: markOptional(login.client) };
  const cluster = new Client({ ...probeOptions.client, connectTimeoutMs: options.probeTimeoutMs, failFast: true });
  // If the login timed out, give that as the reason, since members would only report a missing user name.
  const whyRefused = (text: string): string =>
    login.unanswered !== true ? text : 'the login, which needs a quorum, got no answer';
  let isUnanswered = false;
  const answered = async <Res>(answer: Promise<Res>, what?: string): Promise<Res | undefined> => {
    try {
      return await answer;
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      isUnanswered ||= error.code === Code.DeadlineExceeded;
      // Unreachable members are already reported for their endpoints.
      if (what !== undefined && isAuthError(error)) unseen.push(`${what}: ${whyRefused(formatRpcError(error))}`);
      return undefined;
    }
  };
  const call = <Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    what?: string,
  ): Promise<Res | undefined> => answered(cluster.call(method, request, { timeoutMs: options.probeTimeoutMs }), what);
  const fetchMembers = async (endpoints = probeOptions.client.endpoints): Promise<ClusterMemberList | undefined> => {
    const known = await answered(
      fetchMemberList({ ...probeOptions.client, endpoints }, options.probeTimeoutMs),
      'the list of members',
    );
    if (known === undefined || !isGrpcProxyMemberList(known.members)) return known;
    unseen.push('the member list, because a gRPC proxy answers and lists only itself: give the endpoints of members');
    return undefined;
  };
  try {
    const fetchAlarms = (): Promise<AlarmResponse | undefined> =>
      call(Maintenance.alarm, { action: AlarmAction.GET }, 'alarms');
    const fetchAuthStatus = (): Promise<AuthStatusResponse | undefined> => call(Auth.authStatus, {});
    const [given, { known: first, probes: more }, firstAlarms, firstAuth] = await Promise.all([
      probeAllEndpoints(options.client.endpoints, true, probeOptions),
      fetchMembers().then(async (known) => {
        const queried = new Set(
          options.client.endpoints.map((e) =>
            canonicalEndpointAddress(parseEndpoint(e, probeOptions.client.tls !== undefined)),
          ),
        );
        const urls = (known?.members ?? []).flatMap((m) => m.clientURLs);
        const others = urls.filter((url) => !queried.has(canonicalEndpointAddress(parseEndpoint(url, false))));
        return { known, probes: await probeAllEndpoints([...new Set(others)], false, probeOptions) };
      }),
      fetchAlarms(),
      fetchAuthStatus(),
    ]);
    const { members, probes, sinceMs } = await completeProbes({ given, more, first }, probeOptions, {
      fetchMembers,
      isUnanswered: () => isUnanswered,
    });
    // A partitioned member cannot serve requests that need a quorum, so use the members that have a leader.
    const leading = isUnanswered ? probes.filter(canServeQuorumRequests).map((v) => v.endpoint) : [];
    if (leading.length > 0) cluster.endpoints = leading;
    isUnanswered = false;
    const isAgain = leading.length > 0;
    const [alarms, auth] = await Promise.all([
      firstAlarms ?? (isAgain ? fetchAlarms() : undefined),
      firstAuth ?? (isAgain ? fetchAuthStatus() : undefined),
    ]);
    const isStalled = isUnanswered;
    if (alarms === undefined && isLeaderless(probes) && !unseen.some((what) => what.startsWith('alarms: ')))
      unseen.push('alarms: members without a leader do not receive new alarms');
    const access = await collectAuthFacts(auth, members !== undefined && isAnonymous(probeOptions.client), () =>
      call(Auth.userList, {}),
    );
    for (const v of probes) unseen.push(...describeSkippedChecks(v, whyRefused));
    const peerProbes = await probeAllPeerPorts(members ?? [], probeOptions);
    if (peerProbes.length > 0 && peerProbes.every(({ portState }) => portState === 'silent'))
      unseen.push('the peer ports: none can be reached from this machine, which is expected behind a firewall');
    // Measure before computing hashes, which puts load on the members.
    const latencies = await measureMemberLatencies(probes, probeOptions, {
      clock: options.clock,
      sinceMs,
      disks: diskLatencyThresholds,
      isStalled,
      listed: members,
    });
    const raised = alarms?.alarms ?? parseStatusAlarms(probes);
    const [wrongSchemeUrls, read, usage] = await Promise.all([
      findWrongSchemeUrls(peerProbes, probeOptions),
      fetchDataHashes(probes, members?.length ?? 0, probeOptions),
      fetchUsageReports(
        probes,
        probeOptions,
        raised.some(({ alarm }) => alarm === AlarmType.NOSPACE),
      ),
    ]);
    unseen.push(...read.unseen, ...usage.unseen);
    return {
      nowMs: options.clock.wall(),
      probes,
      peerProbes,
      wrongSchemeUrls,
      called: options.called,
      members,
      alarms: raised,
      usage: usage.reports,
      isStalled,
      ...access,
      loginRefused: login.refused,
      sendsPassword: username !== undefined && password !== undefined,
      // A simple token has two parts, and a JWT has three.
      sendsSavedToken: savedToken?.split('.').length === 2 && savedToken === login.client.token,
      ownCertificate: ownCertificate(options),
      latencies,
      hashes: read.hashes,
      isUncompared: read.isUncompared,
      isCorrupt: members?.length === 1 && read.corrupt.length > 0,
      corruptMembers: read.corrupt,
      unknownPeers: await unknownPeers(members ?? [], probeOptions, {
        unseen,
        isWorking: probes.some(canServeQuorumRequests),
      }),
      unseen: [...new Set(unseen)],
    };
  } finally {
    cluster.close();
  }
}

interface FirstProbes {
  /** `given`: probes of the endpoints on the command line. `more`: probes of other endpoints that members advertise. */
  readonly given: EndpointProbe[];
  readonly more: EndpointProbe[];
  readonly first: ClusterMemberList | undefined;
}

/** Repeats the probes that hung or may be stale, and probes members discovered in the meantime. */
async function completeProbes(
  { given, more, first }: FirstProbes,
  probeOptions: CollectFactsOptions,
  {
    fetchMembers,
    isUnanswered,
  }: { fetchMembers(endpoints: readonly string[]): Promise<ClusterMemberList | undefined>; isUnanswered(): boolean },
): Promise<Pick<DoctorFacts, 'members' | 'probes'> & { readonly sinceMs: number }> {
  const others = await retryHungEndpoints([...given, ...more], first?.members ?? [], probeOptions);
  // If the member list request got no response, retry it several times at each responding endpoint. Behind a load
  // balancer, the request may have gone to a hung member, and so may the next one.
  const answering =
    first === undefined && isUnanswered() ? [...given, ...others].filter((v) => v.status !== undefined) : [];
  const retryEndpoints = answering.flatMap(({ endpoint }) => Array<string>(probeRetriesMax).fill(endpoint));
  const second = retryEndpoints.length > 0 ? await fetchMembers(retryEndpoints) : undefined;
  const seen = [...given, ...others, ...more];
  const sinceMs = probeOptions.clock.mono();
  const needsReprobe = isUnanswered() || seemsToLag(seen);
  const firstProbes = needsReprobe
    ? await reprobeServingMembers(seen, first?.members ?? second?.members ?? [], probeOptions)
    : seen;
  const now =
    (await refetchMembersIfPartitioned(probeOptions.client, first?.clusterId, firstProbes, probeOptions.probeTimeoutMs))
      ?.members ?? second?.members;
  const members = now ?? first?.members;
  const allProbes = now === undefined ? firstProbes : await probeRemainingEndpoints(now, firstProbes, probeOptions);
  const probes = await attachLeaderMemberLists(allProbes, probeOptions.client, probeOptions.probeTimeoutMs);
  return { members, probes, sinceMs };
}

const isLeaderless = (probes: readonly EndpointProbe[]): boolean =>
  probes.some((v) => v.status !== undefined) && probes.every((v) => (v.status?.leader ?? 0n) === 0n);

/** @param servesAnonymous  the cluster listed its members to an unauthenticated caller */
async function collectAuthFacts(
  auth: AuthStatusResponse | undefined,
  servesAnonymous: boolean,
  listUsers: () => Promise<{ readonly users: readonly string[] } | undefined>,
): Promise<Pick<DoctorFacts, 'authEnabled' | 'users' | 'hasRoot'>> {
  // Before 3.5, there was no request for the authentication status. If an unauthenticated caller may list the users,
  // authentication is off.
  const users = (auth === undefined ? servesAnonymous : !auth.enabled) ? await listUsers() : undefined;
  return {
    authEnabled: auth?.enabled ?? (users === undefined ? undefined : false),
    users: users?.users.length ?? 0,
    hasRoot: users?.users.includes('root'),
  };
}

/**
 * The alarms that members report in their status, such as `memberID:1 alarm:NOSPACE`. Listing alarms needs a quorum; a
 * status request does not.
 */
function parseStatusAlarms(probes: readonly EndpointProbe[]): AlarmMember[] {
  const texts = new Set(probes.flatMap(({ status }) => status?.errors ?? []).map((text) => text.trim()));
  return [...texts].flatMap((text) => {
    const [, id = '0', kind] = /^(?:memberID:(\d+) )?alarm:(NOSPACE|CORRUPT)$/.exec(text) ?? [];
    return kind === undefined ? [] : [{ memberID: BigInt(id), alarm: AlarmType[kind as 'NOSPACE' | 'CORRUPT'] }];
  });
}

/**
 * Probes all peer URLs, including those of serving members. Such a member may be connected to the others although its
 * own peer URL is unreachable, and its peer certificate may expire before its client certificate.
 */
function probeAllPeerPorts(members: readonly Member[], probeOptions: ProbeOptions): Promise<PeerPortProbe[]> {
  const urls = new Set(members.flatMap((m) => m.peerURLs));
  return Promise.all([...urls].slice(0, endpointsMax).map((url) => probePeerPort(url, probeOptions)));
}

/** See `DoctorFacts.wrongSchemeUrls`. Tries the other scheme only if the listed one fails, since members log that. */
async function findWrongSchemeUrls(peerProbes: readonly PeerPortProbe[], { client }: ProbeOptions): Promise<string[]> {
  const options = { client, probeTimeoutMs: schemeProbeMs };
  const found = peerProbes.map(async ({ url, portState, certificate }): Promise<string[]> => {
    const target = toPeerTarget(url);
    if (portState !== 'open' || certificate !== undefined || target === undefined || target.unix) return [];
    const plain = await probeHttp({ ...target, secure: false }, '/version', options);
    if (target.secure) return plain.code === 200 ? [url] : [];
    // Go answers a plain request to a TLS port with status 400.
    if (plain.failure?.kind !== 'failing' && plain.code !== 400) return [];
    const secure = await probeHttp({ ...target, secure: true }, '/version', options);
    return secure.certificate !== undefined || secure.failure?.kind === 'client-certificate' ? [url] : [];
  });
  return (await Promise.all(found)).flat();
}

/** Whether the client sends nothing that identifies a user. */
const isAnonymous = ({ token, tokens, tls }: CollectFactsOptions['client']): boolean =>
  (token ?? tokens?.load()) === undefined && tls?.cert === undefined;

function isAuthError(error: RpcError): boolean {
  const reason = etcdErrorName(error.status);
  return (
    reason === 'userEmpty' ||
    reason === 'permissionDenied' ||
    reason === 'invalidAuthToken' ||
    reason === 'notSupportedForLearner'
  );
}

function probeAllEndpoints(
  endpoints: readonly string[],
  given: boolean,
  probeOptions: ProbeOptions,
): Promise<EndpointProbe[]> {
  return Promise.all(endpoints.slice(0, endpointsMax).map((endpoint) => probeEndpoint(endpoint, given, probeOptions)));
}

/**
 * Retries endpoints that accept connections without responding. A member may have been too busy to respond in time, and
 * behind a load balancer the next connection may reach another member. Returns the probes that got a response,
 * including rejections such as a certificate error.
 */
async function retryHungEndpoints(
  probes: readonly EndpointProbe[],
  members: readonly Member[],
  probeOptions: ProbeOptions,
): Promise<EndpointProbe[]> {
  const retryEndpoints = probes
    .filter((v) => isHung(v.failure))
    .flatMap((v) => Array<EndpointProbe>(isAdvertisedByOneMember(v, members) ? 1 : probeRetriesMax).fill(v))
    .slice(0, endpointsMax);
  const again = await Promise.all(retryEndpoints.map((v) => probeEndpoint(v.endpoint, v.given, probeOptions)));
  const isSame = (a: EndpointProbe, b: EndpointProbe): boolean =>
    a.address === b.address && a.failure?.text === b.failure?.text;
  return again.filter(
    (v, i) =>
      didEndpointRespond(v) &&
      !isHung(v.failure) &&
      (v.status !== undefined || again.findIndex((o) => isSame(o, v)) === i),
  );
}

/** Whether exactly one member advertises the endpoint; otherwise it may be that of a load balancer. */
const isAdvertisedByOneMember = ({ address }: EndpointProbe, members: readonly Member[]): boolean =>
  members.filter((m) => m.clientURLs.some((url) => canonicalEndpointAddress(parseEndpoint(url, false)) === address))
    .length === 1;

/**
 * Returns a probe result for each endpoint on the command line and each client URL of `members`. Reuses the results in
 * `seen`, and probes the remaining URLs.
 */
async function probeRemainingEndpoints(
  members: readonly Member[],
  seen: readonly EndpointProbe[],
  probeOptions: ProbeOptions,
): Promise<readonly EndpointProbe[]> {
  const urls = new Map(
    members.flatMap((m) => m.clientURLs).map((url) => [canonicalEndpointAddress(parseEndpoint(url, false)), url]),
  );
  const kept = seen.filter((v) => v.given || urls.has(v.address));
  for (const { address } of kept) urls.delete(address);
  return [...kept, ...(await probeAllEndpoints([...urls.values()], false, probeOptions))];
}

/** Whether the member can serve requests that need a quorum; a learner rejects them. */
const canServeQuorumRequests = ({ status }: EndpointProbe): boolean =>
  status !== undefined && status.leader !== 0n && !status.isLearner && !reportsStalledDisk({ status });

/** Whether a member seems to lag. Not conclusive: a busy cluster writes thousands of entries between two probes. */
function seemsToLag(probes: readonly EndpointProbe[]): boolean {
  const seen = probes.flatMap(({ status }) => status ?? []);
  return (
    Math.max(...seen.map((s) => s.raftIndex)) - Math.min(...seen.map((s) => s.raftAppliedIndex)) > raftLagWarningEntries
  );
}

/**
 * Probes the members that had a leader once more, since the cluster may have lost quorum after the first probe. If the
 * new probe hangs, it is retried once, since the member may only be busy. But if the endpoint may be a load balancer,
 * the hung probe may have reached a different member, so both results are kept instead.
 */
async function reprobeServingMembers(
  probes: readonly EndpointProbe[],
  members: readonly Member[],
  probeOptions: ProbeOptions,
): Promise<EndpointProbe[]> {
  const again = probes.map(async (v): Promise<EndpointProbe[]> => {
    if (v.status === undefined || v.status.leader === 0n) return [v];
    const now = await probeEndpoint(v.endpoint, v.given, probeOptions);
    if (!isHung(now.failure)) return [now];
    if (members.length > 1 && !isAdvertisedByOneMember(v, members)) return [v, now];
    return [await probeEndpoint(v.endpoint, v.given, probeOptions)];
  });
  return (await Promise.all(again)).flat();
}

function describeSkippedChecks(
  { endpoint, status, failure, metrics, clockAheadMs }: EndpointProbe,
  whyRefused: (text: string) => string,
): string[] {
  if (failure?.kind === 'login') return [`the state of ${endpoint}: ${whyRefused(failure.text)}`];
  if (status === undefined) return [];
  return [
    ...(metrics === undefined ? [`disk, network and history of ${endpoint}: it serves no metrics there`] : []),
    ...(clockAheadMs === undefined ? [`the clock of ${endpoint}: it does not report its time over HTTP`] : []),
  ];
}

function ownCertificate({ client }: CollectFactsOptions): DoctorFacts['ownCertificate'] {
  return client.tls?.cert === undefined ? undefined : certValidityPeriod(new X509Certificate(client.tls.cert));
}

/**
 * Finds peer URLs whose host names do not resolve. If the cluster works although no member's name resolves here, this
 * machine is outside the members' network, as is common with containers, and the names are not reported.
 */
async function unknownPeers(
  members: readonly Member[],
  probeOptions: ProbeOptions,
  { unseen, isWorking }: { readonly unseen: string[]; readonly isWorking: boolean },
): Promise<DoctorFacts['unknownPeers']> {
  const urls = members.flatMap((m) => m.peerURLs.map((url) => ({ member: m.ID, url, host: urlHostname(url) })));
  const named = urls
    .filter(({ url, host }) => !/^unix/i.test(url) && host !== '' && isIP(host) === 0)
    .slice(0, endpointsMax);
  const known = await Promise.all(named.map(({ host }) => isHostResolvable(host, probeOptions)));
  const unknown = named.filter((_, i) => known[i] === false).map(({ member, url }) => ({ member, url }));
  if (unknown.length === 0) return [];
  const isUnknown = ({ peerURLs }: Member): boolean => peerURLs.every((url) => unknown.some((u) => u.url === url));
  if (members.length < 2 || !isWorking || !members.every(isUnknown))
    return unknown.filter(({ member }) => members.some((m) => m.ID === member && isUnknown(m)));
  unseen.push('the peer URLs of the members: their names do not resolve on this machine');
  return [];
}
