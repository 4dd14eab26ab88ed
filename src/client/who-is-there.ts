/**
 * Checks all members of a cluster: at the given endpoints, at the client URLs that members
 * advertise, and at the peer URLs of members that do not answer.
 */
import { lookup as lookupName } from 'node:dns/promises';
import type { Member } from '../api/gen/etcdserverpb.ts';
import { Code, RpcError } from '../api/status.ts';
import { type Knock, knock } from './knock.ts';
import { isProxyList, membersNow, membersOf, withKnownMembers } from './members-of.ts';
import { type ClientOptions, parseEndpoint } from './options.ts';
import { spareOf } from './spare.ts';
import { type MemberPresence, presenceOf } from './presence.ts';
import { idOf, isAnswer, type Sighting } from './sighting.ts';
import { signIn } from './sign-in.ts';
import { doubtedOf, unheardMs } from './unheard.ts';
import { addressOf, type Looking, type Visit, visit } from './visit.ts';

/** Longest wait for one answer, ms. */
const lookMsDefault = 3_000;
/**
 * How long to wait for answers before the peer URLs of the other members are tried as well, ms: a
 * machine that drops what is sent to it would take two full waits.
 */
const graceMs = 500;
/** How long a missing connection between two members is given to come back, ms. */
const reconnectMs = 1_000;
/** Pause between two readings that show whether the leader hears a member, ms: some heartbeats. */
const listenMs = 250;
/** Maximum number of addresses that are checked; a longer list is a mistake. */
const addressesMax = 64;

const proxyStatus = {
  code: Code.FailedPrecondition,
  message: 'a gRPC proxy answers, and does not tell who the members are: give the endpoints of members',
} as const;

/** The options of `clusterHealth`. */
export interface HealthOptions {
  /** Longest wait for one answer, ms; default 3000. Two such waits may follow each other. */
  readonly timeoutMs?: number | undefined;
  /** The members, if already known; otherwise they are read from the endpoints. */
  readonly members?: readonly Member[] | undefined;
  /** Ignores answers from other clusters. Default: the cluster that the members were read from. */
  readonly clusterId?: bigint | undefined;
  /**
   * Reports a missing connection also for members that were just started, and may connect soon.
   * @internal
   */
  readonly withYoung?: boolean | undefined;
  /** Looks up a host name; default: the system's resolver. @internal */
  readonly lookup?: Looking['lookup'] | undefined;
}

/** The result of `clusterHealth`. */
export interface ClusterHealth {
  /** Every member of the cluster. */
  readonly members: readonly MemberPresence[];
  /** The leader's member id; 0 when no member knows a leader. */
  readonly leader: bigint;
  /**
   * How many more voters may fail, whichever they are, before the cluster can no longer write;
   * negative when it cannot already.
   */
  readonly spare: number;
  /**
   * Given endpoints whose answer comes from no member of this cluster, or does not say from which.
   */
  readonly strangers: readonly Pick<MemberPresence, 'endpoint' | 'why' | 'status'>[];
}

/**
 * Checks the cluster without changing anything.
 * @throws EtcdError when `members` is not given and no endpoint lists them
 */
export async function whoIsThere(options: ClientOptions, more: HealthOptions = {}): Promise<ClusterHealth> {
  const lookMs = more.timeoutMs ?? lookMsDefault;
  const { client } = await signIn(options, lookMs);
  const looking: Looking = { client, lookMs, lookup: more.lookup ?? lookupName };
  const known = more.members === undefined ? await membersOf(client, lookMs) : { members: more.members, clusterId: more.clusterId };
  if (more.members === undefined && isProxyList(known.members)) throw new RpcError(proxyStatus);
  const early: Visit[] = [];
  const beganMs = performance.now();
  const visiting = visitAll(known.members, looking, (v) => early.push(v));
  let timer: NodeJS.Timeout | undefined;
  await Promise.race([visiting, new Promise((resolve) => (timer = setTimeout(resolve, graceMs)))]);
  clearTimeout(timer);
  const ofCluster = (v: Visit): boolean => isOf(known.clusterId, v);
  const knocking = knockAtSilent(known.members, early.filter(ofCluster), looking);
  const aged = (v: Visit): Visit => (more.withYoung === true && v.upMs !== undefined ? { ...v, upMs: Infinity } : v);
  const visits = (await withKnownMembers((await visiting).filter(ofCluster), client, lookMs)).map(aged);
  const now = more.members === undefined ? await membersNow(client, known.clusterId, visits, lookMs) : undefined;
  if (now !== undefined && idsOf(now.members) !== idsOf(known.members)) return whoIsThere(options, { ...more, ...now });
  const others = (await visiting).filter((v) => !ofCluster(v));
  const knocks = await knocking;
  const lookAgain = async (afterMs: number): Promise<Visit[]> => {
    await new Promise((resolve) => setTimeout(resolve, afterMs));
    const shown = visits.filter((v) => v.metrics !== undefined);
    return (await Promise.all(shown.map((v) => visit(v.endpoint, v.given, looking)))).map(aged);
  };
  const isApart = healthOf(known.members, visits, knocks).members.some((m) => m.apartFrom !== undefined);
  let later = isApart ? await lookAgain(reconnectMs) : visits;
  while (doubtedOf(known.members, visits, later).length > 0) {
    const isLast = performance.now() - beganMs > unheardMs;
    later = await lookAgain(listenMs);
    if (isLast) break;
  }
  return withOthers(healthOf(known.members, visits, knocks, later), known.members, others);
}

/** Says of a member that does not answer whether another cluster does so in its place. */
function withOthers(health: ClusterHealth, members: readonly Member[], others: readonly Visit[]): ClusterHealth {
  const explained = health.members.map((m): MemberPresence => {
    const addresses = members.find(({ ID }) => ID === m.id)?.clientURLs.map((url) => addressOf(parseEndpoint(url, false)));
    const other = m.status === undefined ? others.find(({ address }) => addresses?.includes(address)) : undefined;
    return other === undefined ? m : { ...m, why: `another cluster answers at ${other.endpoint}${m.why === '' ? '' : `; ${m.why}`}` };
  });
  return { ...health, members: explained };
}

const idsOf = (members: readonly Member[]): string =>
  members
    .map((m) => m.ID)
    .sort()
    .join();

/**
 * Computes the result from answers that were already collected.
 * @param later  answers of a moment later, as in `presenceOf`
 */
export function healthOf(
  members: readonly Member[],
  visits: readonly (Sighting & Pick<Visit, 'given'>)[],
  knocks: readonly Knock[],
  later?: readonly Sighting[],
): ClusterHealth {
  const found = presenceOf(members, visits, knocks, later);
  // When two members claim to be leader, the one with the newer term is right: the other has not
  // yet learned of its replacement.
  const newest = found
    .flatMap(({ status, presence }) => (status === undefined || status.leader === 0n || presence === 'cut-off' ? [] : [status]))
    .sort((a, b) => b.raftTerm - a.raftTerm);
  const isKnown = (id: bigint | undefined): boolean => members.some((m) => m.ID === id);
  const strangers = visits.filter((v) => v.given && isAnswer(v) && !isKnown(idOf(v)));
  return {
    members: found,
    leader: newest[0]?.leader ?? 0n,
    spare: spareOf(found),
    strangers: strangers.map(({ endpoint, trouble, status }) => ({
      endpoint,
      status,
      why: trouble?.text ?? 'it is none of the known members',
    })),
  };
}

function isOf(clusterId: bigint | undefined, { status }: Visit): boolean {
  const told = status?.header?.clusterId ?? 0n;
  return clusterId === undefined || told === 0n || told === clusterId;
}

/** @param each  receives each visit at once */
function visitAll(members: readonly Member[], looking: Looking, each: (visit: Visit) => void): Promise<Visit[]> {
  const { endpoints, tls } = looking.client;
  const asked = new Set<string>();
  const isNew = (endpoint: string, secure: boolean): boolean => {
    const address = addressOf(parseEndpoint(endpoint, secure));
    return !asked.has(address) && asked.add(address).size <= addressesMax;
  };
  const given = endpoints.filter((e) => isNew(e, tls !== undefined));
  const advertised = members.flatMap((m) => m.clientURLs).filter((url) => isNew(url, false));
  const go = async (endpoint: string, isGiven: boolean): Promise<Visit> => {
    const found = await visit(endpoint, isGiven, looking);
    each(found);
    return found;
  };
  return Promise.all([...given.map((e) => go(e, true)), ...advertised.map((url) => go(url, false))]);
}

/** Tries the peer URLs of members whose client URLs did not answer. */
export function knockAtSilent(members: readonly Member[], visits: readonly Sighting[], looking: Looking): Promise<Knock[]> {
  const met = new Set(visits.map(idOf));
  const urls = members.filter((m) => !met.has(m.ID)).flatMap((m) => m.peerURLs);
  return Promise.all([...new Set(urls)].slice(0, addressesMax).map((url) => knock(url, looking)));
}
