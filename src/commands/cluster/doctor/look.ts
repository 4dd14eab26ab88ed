/**
 * Collects the facts for `doctor`. Asks all endpoints and members at the same time, so that absent
 * ones delay it only once.
 */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import {
  type AlarmMember,
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmResponse,
  AlarmType,
  type AuthStatusResponse,
  type Member,
} from '../../../api/gen/etcdserverpb.ts';
import { Auth, Maintenance, type MethodDef } from '../../../api/gen/methods.ts';
import type { Init } from '../../../api/proto-io.ts';
import { Code, RpcError } from '../../../api/status.ts';
import { Client } from '../../../client/client.ts';
import { lagEntries } from '../../../client/cluster-health.ts';
import { reasonOf } from '../../../client/errors.ts';
import { type Knock, knock } from '../../../client/knock.ts';
import { isProxyList, type KnownMembers, membersNow, membersOf, withKnownMembers } from '../../../client/members-of.ts';
import { parseEndpoint } from '../../../client/options.ts';
import { isAnswer } from '../../../client/sighting.ts';
import { signIn } from '../../../client/sign-in.ts';
import { rpcText } from '../../cli/rpc-failure.ts';
import { hostOf } from '../../../client/hosts.ts';
import { addressOf, hasAddress, isUnanswered as isHung, type Looking, validityOf, type Visit, visit } from '../../../client/visit.ts';
import type { DataHash, Facts } from './facts.ts';
import { disks } from './figure-rules.ts';
import { pacesOf } from './pace.ts';
import type { CalledWith } from './remedy-line.ts';

/** Maximum number of endpoints that are visited; a longer list is a mistake. */
const visitsMax = 64;
/** How often an endpoint is visited again that accepts connections without answering. */
const visitsMore = 2;
/**
 * Largest database whose hash is computed without `--deep`, in bytes. More would noticeably load
 * the members.
 */
const hashedBytesMax = 64 * 1024 * 1024;
/** Timeout for the hash of a large database, ms. */
const deepMs = 600_000;

export interface LookOptions extends Looking {
  readonly deep: boolean;
  readonly called?: CalledWith | undefined;
}

export async function look(options: LookOptions): Promise<Facts> {
  const unseen: string[] = [];
  const { username, password } = options.client;
  const login = await signIn(options.client, options.lookMs);
  const looking = { ...options, client: login.client };
  const cluster = new Client({ ...looking.client, connectTimeoutMs: options.lookMs, failFast: true });
  // Without a token, members would only say that no user was given.
  const whyRefused = (text: string): string => (login.unanswered !== true ? text : 'the login got no answer, which takes a majority');
  let isUnanswered = false;
  const answered = async <Res>(answer: Promise<Res>, what?: string): Promise<Res | undefined> => {
    try {
      return await answer;
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      isUnanswered ||= error.code === Code.DeadlineExceeded;
      // Unreachable members are already reported for their endpoints.
      if (what !== undefined && isRefusal(error)) unseen.push(`${what}: ${whyRefused(rpcText(error))}`);
      return undefined;
    }
  };
  const ask = <Req, Res>(method: MethodDef<Req, Res>, request: Init<Req>, what?: string): Promise<Res | undefined> =>
    answered(cluster.call(method, request, { timeoutMs: options.lookMs }), what);
  const askMembers = async (endpoints = looking.client.endpoints): Promise<KnownMembers | undefined> => {
    const known = await answered(membersOf({ ...looking.client, endpoints }, options.lookMs), 'the list of members');
    if (known === undefined || !isProxyList(known.members)) return known;
    unseen.push('the members: a gRPC proxy answers, which lists itself in their place: give the endpoints of members');
    return undefined;
  };
  try {
    const askAlarms = (): Promise<AlarmResponse | undefined> => ask(Maintenance.alarm, { action: AlarmAction.GET }, 'alarms');
    const askAuth = (): Promise<AuthStatusResponse | undefined> => ask(Auth.authStatus, {});
    const [given, { known: first, visits: more }, firstAlarms, firstAuth] = await Promise.all([
      visitAll(options.client.endpoints, true, looking),
      askMembers().then(async (known) => {
        const asked = new Set(options.client.endpoints.map((e) => addressOf(parseEndpoint(e, looking.client.tls !== undefined))));
        const urls = (known?.members ?? []).flatMap((m) => m.clientURLs);
        const others = urls.filter((url) => !asked.has(addressOf(parseEndpoint(url, false))));
        return { known, visits: await visitAll([...new Set(others)], false, looking) };
      }),
      askAlarms(),
      askAuth(),
    ]);
    const others = await secondChances([...given, ...more], first?.members ?? [], looking);
    // Behind a load balancer, the first question may have gone to a member that hangs, and so may the next one.
    const answering = first === undefined && isUnanswered ? [...given, ...others].filter((v) => v.status !== undefined) : [];
    const places = answering.flatMap(({ endpoint }) => Array<string>(visitsMore).fill(endpoint));
    const second = places.length > 0 ? await askMembers(places) : undefined;
    const seen = [...given, ...others, ...more];
    const sinceMs = performance.now();
    const isAskedAgain = isUnanswered || seemsToLag(seen);
    const firstVisits = isAskedAgain ? await visitAgain(seen, first?.members ?? second?.members ?? [], looking) : seen;
    const now = (await membersNow(looking.client, first?.clusterId, firstVisits, options.lookMs))?.members ?? second?.members;
    const members = now ?? first?.members;
    const allVisits = now === undefined ? firstVisits : await visitsOf(now, firstVisits, looking);
    const visits = await withKnownMembers(allVisits, looking.client, options.lookMs);
    // A member that is cut off cannot answer requests that need a majority, so ask those that know
    // a leader.
    const leading = isUnanswered ? visits.filter(leads).map((v) => v.endpoint) : [];
    if (leading.length > 0) cluster.endpoints = leading;
    isUnanswered = false;
    const isAgain = leading.length > 0;
    const [alarms, auth] = await Promise.all([
      firstAlarms ?? (isAgain ? askAlarms() : undefined),
      firstAuth ?? (isAgain ? askAuth() : undefined),
    ]);
    const isStalled = isUnanswered;
    const isLeaderless = visits.some((v) => v.status !== undefined) && visits.every((v) => (v.status?.leader ?? 0n) === 0n);
    if (alarms === undefined && isLeaderless && !unseen.some((what) => what.startsWith('alarms: ')))
      unseen.push('alarms: members without a leader do not hear of new ones');
    // Before 3.5, there was no request for the authentication status. If a caller without a name
    // may list the users, authentication is off.
    const untold = auth === undefined && members !== undefined && isNameless(looking.client);
    const users = auth?.enabled === false || untold ? await ask(Auth.userList, {}) : undefined;
    for (const v of visits) unseen.push(...unseenOf(v, whyRefused));
    const knocks = await knockAll(members ?? [], looking);
    for (const { url, certificate, door } of knocks)
      if (url.startsWith('https:') && door === 'open' && certificate === undefined)
        unseen.push(`the certificate that ${url} shows other members: the handshake failed`);
    // Before the hashes, which load the members.
    const paces = await pacesOf(visits, looking, { sinceMs, disks, isStalled, listed: members });
    const read = await hashesOf(visits, looking, unseen);
    return {
      nowMs: Date.now(),
      visits,
      knocks,
      called: options.called,
      members,
      alarms: alarms?.alarms ?? alarmsIn(visits),
      isStalled,
      authEnabled: auth?.enabled ?? (users === undefined ? undefined : false),
      users: users?.users.length ?? 0,
      hasRoot: users?.users.includes('root'),
      loginRefused: login.refused,
      sendsPassword: username !== undefined && password !== undefined,
      ownCertificate: ownCertificate(options),
      paces,
      hashes: read.hashes,
      isDamaged: members?.length === 1 && read.isDamaged,
      unknownPeers: await unknownPeers(members ?? [], looking, { unseen, isWorking: visits.some(leads) }),
      unseen: [...new Set(unseen)],
    };
  } finally {
    cluster.close();
  }
}

/**
 * The alarms that members tell with their status, such as `memberID:1 alarm:NOSPACE`. The list of
 * alarms takes a majority, a status does not.
 */
function alarmsIn(visits: readonly Visit[]): AlarmMember[] {
  const texts = new Set(visits.flatMap(({ status }) => status?.errors ?? []).map((text) => text.trim()));
  return [...texts].flatMap((text) => {
    const [, id = '0', kind] = /^(?:memberID:(\d+) )?alarm:(NOSPACE|CORRUPT)$/.exec(text) ?? [];
    return kind === undefined ? [] : [{ memberID: BigInt(id), alarm: AlarmType[kind as 'NOSPACE' | 'CORRUPT'] }];
  });
}

/**
 * Connects to all peer URLs, also those of members that serve. Such a member may be connected with
 * the others although nobody can reach its own peer URL, and its peer certificate may expire before
 * its client certificate.
 */
function knockAll(members: readonly Member[], looking: Looking): Promise<Knock[]> {
  const urls = new Set(members.flatMap((m) => m.peerURLs));
  return Promise.all([...urls].slice(0, visitsMax).map((url) => knock(url, looking)));
}

/** Whether the client sends nothing that identifies a user. */
const isNameless = ({ token, tokens, tls }: LookOptions['client']): boolean =>
  (token ?? tokens?.load()) === undefined && tls?.cert === undefined;

function isRefusal(error: RpcError): boolean {
  const reason = reasonOf(error.status);
  return reason === 'userEmpty' || reason === 'permissionDenied' || reason === 'invalidAuthToken' || reason === 'notSupportedForLearner';
}

function visitAll(endpoints: readonly string[], given: boolean, looking: Looking): Promise<Visit[]> {
  return Promise.all(endpoints.slice(0, visitsMax).map((endpoint) => visit(endpoint, given, looking)));
}

/**
 * Visits endpoints again that accept connections without answering. A member may have been too busy to
 * answer in time, and behind a load balancer, the next connection may lead to another one. Returns the
 * visits that were answered, also those that were refused, such as for a certificate.
 */
async function secondChances(visits: readonly Visit[], members: readonly Member[], looking: Looking): Promise<Visit[]> {
  const places = visits
    .filter((v) => isHung(v.trouble))
    .flatMap((v) => Array<Visit>(isOfOne(v, members) ? 1 : visitsMore).fill(v))
    .slice(0, visitsMax);
  const again = await Promise.all(places.map((v) => visit(v.endpoint, v.given, looking)));
  const isSame = (a: Visit, b: Visit): boolean => a.address === b.address && a.trouble?.text === b.trouble?.text;
  return again.filter(
    (v, i) => isAnswer(v) && !isHung(v.trouble) && (v.status !== undefined || again.findIndex((o) => isSame(o, v)) === i),
  );
}

/** Whether exactly one member advertises the endpoint; otherwise it may be that of a load balancer. */
const isOfOne = ({ address }: Visit, members: readonly Member[]): boolean =>
  members.filter((m) => m.clientURLs.some((url) => addressOf(parseEndpoint(url, false)) === address)).length === 1;

/** What was seen of these members and of the given endpoints; visits those that were not seen yet. */
async function visitsOf(members: readonly Member[], seen: readonly Visit[], looking: Looking): Promise<readonly Visit[]> {
  const urls = new Map(members.flatMap((m) => m.clientURLs).map((url) => [addressOf(parseEndpoint(url, false)), url]));
  const kept = seen.filter((v) => v.given || urls.has(v.address));
  for (const { address } of kept) urls.delete(address);
  return [...kept, ...(await visitAll([...urls.values()], false, looking))];
}

/** Whether it can answer what takes a majority; a learner refuses that. */
const leads = ({ status }: Visit): boolean => status !== undefined && status.leader !== 0n && !status.isLearner;

/** A busy cluster writes thousands of entries between two visits. */
function seemsToLag(visits: readonly Visit[]): boolean {
  const seen = visits.flatMap(({ status }) => status ?? []);
  return Math.max(...seen.map((s) => s.raftIndex)) - Math.min(...seen.map((s) => s.raftAppliedIndex)) > lagEntries;
}

/**
 * Visits those members again that seemed to serve, all at the same time: if the cluster does not
 * answer a call, it may have lost its majority since the first visit. Behind a load balancer, another
 * member may be asked this time: if that one hangs, both visits count. A member that is only busy gets
 * a second chance.
 */
async function visitAgain(visits: readonly Visit[], members: readonly Member[], looking: Looking): Promise<Visit[]> {
  const again = visits.map(async (v): Promise<Visit[]> => {
    if (v.status === undefined || v.status.leader === 0n) return [v];
    const now = await visit(v.endpoint, v.given, looking);
    if (!isHung(now.trouble)) return [now];
    if (members.length > 1 && !isOfOne(v, members)) return [v, now];
    return [await visit(v.endpoint, v.given, looking)];
  });
  return (await Promise.all(again)).flat();
}

function unseenOf({ endpoint, status, trouble, metrics, clockAheadMs }: Visit, whyRefused: (text: string) => string): string[] {
  if (trouble?.kind === 'login') return [`the state of ${endpoint}: ${whyRefused(trouble.text)}`];
  if (status === undefined) return [];
  return [
    ...(metrics === undefined ? [`disk, network and history of ${endpoint}: it shows no metrics there`] : []),
    ...(clockAheadMs === undefined ? [`the clock of ${endpoint}: it tells no time by HTTP`] : []),
  ];
}

function ownCertificate({ client }: LookOptions): Facts['ownCertificate'] {
  return client.tls?.cert === undefined ? undefined : validityOf(new X509Certificate(client.tls.cert));
}

/** The hashes of all members that answered, at the same revision, and whether one has found a damaged row. */
async function hashesOf(
  visits: readonly Visit[],
  options: Looking & { readonly deep: boolean },
  unseen: string[],
): Promise<{ readonly hashes: readonly DataHash[]; readonly isDamaged: boolean }> {
  const byMember = new Map(visits.flatMap((v) => (v.status?.header === undefined ? [] : [[v.status.header.memberId, v] as const])));
  const here = [...byMember.values()].flatMap(({ endpoint, status }) => (status === undefined ? [] : [{ endpoint, status }]));
  const isTooLarge = !options.deep && here.some(({ status }) => status.dbSizeInUse > hashedBytesMax);
  if (isTooLarge && here.length > 1) unseen.push('whether the members hold the same data: --deep reads all of it to compare');
  if (isTooLarge) return { hashes: [], isDamaged: false };
  const revision = Math.min(...here.map(({ status }) => status.header?.revision ?? 0));
  const timeoutMs = options.deep ? deepMs : options.lookMs;
  let isDamaged = false;
  const hashes = here.map(async ({ endpoint, status }): Promise<DataHash[]> => {
    const client = new Client({ ...options.client, endpoints: [endpoint] });
    try {
      const { hash, compactRevision } = await client.call(Maintenance.hashKV, { revision }, { timeoutMs });
      // Releases compute the hash differently.
      return [{ member: status.header?.memberId ?? 0n, comparable: `${status.version} ${compactRevision}`, hash }];
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      isDamaged ||= reasonOf(error.status) === 'damagedRow';
      // There is nothing to compare a single member with.
      if (here.length > 1) unseen.push(`a hash of the data at ${endpoint}: ${rpcText(error)}`);
      return [];
    } finally {
      client.close();
    }
  });
  return { hashes: (await Promise.all(hashes)).flat(), isDamaged };
}

/**
 * If the cluster works although no member's name has an address here, this machine is outside of
 * their network, as that of containers often is. Then the names are right.
 */
async function unknownPeers(
  members: readonly Member[],
  looking: Looking,
  { unseen, isWorking }: { readonly unseen: string[]; readonly isWorking: boolean },
): Promise<Facts['unknownPeers']> {
  const urls = members.flatMap((m) => m.peerURLs.map((url) => ({ member: m.ID, url, host: hostOf(url) })));
  const named = urls.filter(({ host }) => host !== '' && isIP(host) === 0).slice(0, visitsMax);
  const known = await Promise.all(named.map(({ host }) => hasAddress(host, looking)));
  const unknown = named.filter((_, i) => known[i] === false).map(({ member, url }) => ({ member, url }));
  if (unknown.length === 0) return [];
  const isUnknown = ({ peerURLs }: Member): boolean => peerURLs.every((url) => unknown.some((u) => u.url === url));
  if (members.length < 2 || !isWorking || !members.every(isUnknown))
    return unknown.filter(({ member }) => members.some((m) => m.ID === member && isUnknown(m)));
  unseen.push('the peer URLs of the members: their names have no address here');
  return [];
}
