/** Detects why the cluster is not serving, using the Status call, which each member answers immediately and locally. */
import type { StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { Code, errors, RpcError } from '../../api/status.ts';
import { reportsStalledDisk } from '../../client/health/observation.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { ClusterAccess } from '../access.ts';
import type { ClusterProblem } from '../protocol.ts';
import { rootCauseMessage, reachableMemberUrls } from './cluster.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';
import { fetchCurrentMembers } from '../../client/health/member-list.ts';

const statusMs = 2_000;
/** Maximum number of endpoints queried when one reports no leader. */
const endpointsMax = 16;
/**
 * Timeout when several members are asked whether there is a leader, ms. Members answer immediately, so this limits the
 * delay caused by one that is silently partitioned.
 */
const silentMs = 1_000;
/** How long the members' addresses are cached, ms. */
const addressesMs = 60_000;

interface Addresses {
  readonly at: number;
  readonly clusterId: bigint | undefined;
  /** The client URLs of all members. */
  readonly urls: readonly string[];
}
const addresses = new WeakMap<ClusterAccess, Addresses>();

export async function detectClusterProblem(
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<ClusterProblem | undefined> {
  const options = { timeoutMs: statusMs, signal };
  let silence: unknown;
  try {
    const status = await access.client.status(options);
    await noteAddresses(access, status.header?.clusterId, options);
    if (reportsStalledDisk({ status }))
      return (await useEndpointsWithLeader(access, options)) ? undefined : { kind: 'stalled' };
    if (status.leader !== 0n) {
      if (hasAlternativeEndpoints(access)) await useEndpointsWithLeader(access, options);
      return alarmProblem(status);
    }
  } catch (error) {
    // A member that rejects this user is still running.
    if (!(error instanceof RpcError) || (error.code !== Code.Unavailable && error.code !== Code.DeadlineExceeded))
      return undefined;
    silence = error;
  }
  if (await useEndpointsWithLeader(access, options)) return undefined;
  // One member may hang while others answer that they have no leader.
  if (silence !== undefined && !(await isClusterLeaderless(access, options)))
    return (await failOverToOtherMembers(access, options))
      ? undefined
      : { kind: 'silent', detail: rootCauseMessage(silence) };
  const hasLeader = ({ leader }: StatusResponse): boolean => leader !== 0n;
  const others = await findSameClusterUrls(access, options, hasLeader);
  if (others.length === 0) return { kind: 'no-leader' };
  if (access.use === undefined) return { kind: 'cut-off' };
  access.use(others);
  return undefined;
}

/** Endpoints that are excluded from calls because healthier ones exist. */
const excludedEndpoints = new WeakMap<ClusterAccess, readonly string[]>();

/** Gives a new session what an earlier one knows of the members, since the configured endpoints may be down. */
export function inheritEndpoints(access: ClusterAccess, from: ClusterAccess): void {
  access.use?.(from.client.endpoints);
  const [known, excluded] = [addresses.get(from), excludedEndpoints.get(from)];
  if (known !== undefined) addresses.set(access, known);
  if (excluded !== undefined) excludedEndpoints.set(access, excluded);
}

/** Whether there is more than one endpoint to choose from. */
export const hasAlternativeEndpoints = (access: ClusterAccess): boolean =>
  access.client.endpoints.length > 1 || excludedEndpoints.has(access);

/**
 * Excludes members that are partitioned or stalled: such a member blocks some calls until they time out, and
 * answers others with stale data. It is included again once it has a leader. While no member has a leader, unresponsive
 * members are excluded.
 * @returns whether any endpoint has a leader
 */
export async function useEndpointsWithLeader(access: ClusterAccess, options: CallOptions): Promise<boolean> {
  const { endpoints } = access.client;
  const all = [...new Set([...endpoints, ...(excludedEndpoints.get(access) ?? [])])];
  const knowLeader = await mapWithConcurrency(all.slice(0, endpointsMax), endpointsMax, (endpoint) =>
    access
      .member([endpoint])
      .status(withShortTimeout(options))
      .then(
        (status) => status.leader !== 0n && !reportsStalledDisk({ status }),
        () => undefined,
      ),
  );
  const hasLed = knowLeader.includes(true);
  /** The probe result for which a member is excluded: `false` for no leader, `undefined` for no response. */
  const worst = hasLed ? false : undefined;
  const lost = knowLeader.every((one) => one === undefined) ? [] : all.filter((_, i) => knowLeader[i] === worst);
  const led = all.filter((endpoint) => !lost.includes(endpoint));
  // A concurrent request may have changed the endpoints.
  if (
    access.use === undefined ||
    led.join() === endpoints.join() ||
    access.client.endpoints.join() !== endpoints.join()
  )
    return hasLed;
  if (lost.length > 0) excludedEndpoints.set(access, lost);
  else excludedEndpoints.delete(access);
  access.use(led);
  return hasLed;
}

const withShortTimeout = (options: CallOptions): CallOptions => ({
  ...options,
  timeoutMs: Math.min(options.timeoutMs ?? Infinity, silentMs),
});

/** Whether members answer, and none of them knows a leader. */
export async function isClusterLeaderless(access: ClusterAccess, options: CallOptions): Promise<boolean> {
  let answers = 0;
  const given = access.client.endpoints.slice(0, endpointsMax).map((endpoint) => [endpoint]);
  const led = await findRespondingUrls(access, given, withShortTimeout(options), ({ leader }) => {
    answers++;
    return leader !== 0n;
  });
  return answers > 0 && led.length === 0;
}

/**
 * Awaits a response that needs a leader. Without a leader, members would block the request until it times out.
 * @throws RpcError immediately if there is no leader
 */
export async function failFastWithoutLeader<T>(
  access: ClusterAccess,
  options: CallOptions,
  answer: Promise<T>,
): Promise<T> {
  if (await Promise.race([answer.then(() => false), isClusterLeaderless(access, options)]))
    throw new RpcError(errors.noLeader);
  return answer;
}

/** Returns the URLs of the members that respond with an acceptable status. */
async function findRespondingUrls(
  access: ClusterAccess,
  members: readonly (readonly string[])[],
  options: CallOptions,
  isRight: (status: StatusResponse) => boolean = () => true,
): Promise<readonly string[]> {
  const found = await mapWithConcurrency(members, endpointsMax, (urls) =>
    access
      .member(urls)
      .status(options)
      .then(
        (status) => (isRight(status) ? urls : []),
        () => [],
      ),
  );
  return found.flat();
}

/**
 * Returns the known member URLs that respond with this cluster's ID. The ID is checked because an advertised URL such
 * as `http://localhost:2379` may lead to another cluster from this machine.
 */
async function findSameClusterUrls(
  access: ClusterAccess,
  options: CallOptions,
  isRight: (status: StatusResponse) => boolean = () => true,
): Promise<readonly string[]> {
  const { urls, clusterId } = addresses.get(access) ?? { urls: [], clusterId: undefined };
  const each = urls.map((url) => [url]);
  return findRespondingUrls(
    access,
    each,
    options,
    (status) => status.header?.clusterId === clusterId && isRight(status),
  );
}

async function noteAddresses(
  access: ClusterAccess,
  clusterId: bigint | undefined,
  options: CallOptions,
): Promise<void> {
  const now = performance.now();
  const known = addresses.get(access);
  if (known !== undefined && (await hasClusterChanged(access, known, clusterId, options))) {
    // Go back to the configured endpoints. The previous cluster may still respond at other addresses, and must get no
    // more calls.
    access.use?.(access.network.endpoints);
    excludedEndpoints.delete(access);
    addresses.delete(access);
    return;
  }
  if ((known?.at ?? -Infinity) + addressesMs > now) return;
  const members = await fetchCurrentMembers(access.client, options).catch(() => []);
  // Keep no failover URLs for a single-member cluster: it has no other member. Its URL could also lead to a different
  // cluster unnoticed, since all single-member clusters with default flags have the same ID.
  const urls = members.length === 1 ? [] : members.flatMap((m) => reachableMemberUrls(access, m));
  if (members.length > 0) addresses.set(access, { at: now, clusterId, urls });
}

/** Whether the configured endpoints now lead to a different cluster, possibly after an outage. */
async function hasClusterChanged(
  access: ClusterAccess,
  known: Addresses,
  clusterId: bigint | undefined,
  options: CallOptions,
): Promise<boolean> {
  if (clusterId !== known.clusterId) return true;
  if (access.use === undefined) return false;
  const given = access.network.endpoints;
  if (access.client.endpoints.every((endpoint) => given.includes(endpoint))) return false;
  const each = given.slice(0, endpointsMax).map((endpoint) => [endpoint]);
  return (
    (await findRespondingUrls(access, each, options, ({ header }) => header?.clusterId !== known.clusterId)).length > 0
  );
}

/**
 * Looks for members at endpoints other than the configured ones, and switches to them. Returns whether any were found.
 */
async function failOverToOtherMembers(access: ClusterAccess, options: CallOptions): Promise<boolean> {
  if (access.use === undefined) return false;
  const others = await findSameClusterUrls(access, options);
  access.use([...new Set([...access.client.endpoints, ...others])]);
  return others.length > 0;
}

function alarmProblem({ errors }: StatusResponse): ClusterProblem | undefined {
  const text = errors.join();
  if (text.includes('NOSPACE')) return { kind: 'no-space' };
  return text.includes('CORRUPT') ? { kind: 'corrupt' } : undefined;
}
