/** Requests to other members besides raft's messages. */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../api/gen/etcdserverpb.ts';
import { LeaseInternalRequest, LeaseInternalResponse } from '../../api/gen/leasepb.ts';
import { Code, errors, type Status } from '../../api/status.ts';
import type { MemberId } from '../../raft/types.ts';
import type { LeaseInfo, MemberDone } from '../consensus/facade.ts';
import type { PeerHash, PeerVersion } from '../consensus/peer-transport.ts';
import { type ClusterMember } from '../membership/cluster.ts';
import { datedIdsIn } from '../membership/dated-ids.ts';
import { idText } from '../membership/ids.ts';
import { decodeMembers } from '../membership/member-json.ts';
import type { Revision } from '../../store/backend.ts';
import { type OwnIdentity, ownHeaders } from './compatibility.ts';
import { timesBytesMax } from '../../store/times/times-file.ts';
import type { Answer, AskOptions, PeerClient } from './peer-client.ts';
import type { Standing } from './removal-notices.ts';
import { type HeldFiles, jsonBytesMax, parseHeld, storePath } from './store-format.ts';

/** The path at which a member reports its own id. etcd does not have it. */
export const ownIdPath = '/members/own-id';
/** In that answer: what the member says about others (`Standing`). */
export const forcedOutHeader = 'x-forced-out';
export const goneOnWithoutHeader = 'x-gone-on-without';
/** The path at which a member reports the hash of a revision, and its newest revision. */
export const hashPath = '/members/hashkv';
/** Asks for the newest revision alone: no row is hashed up to a negative one. An etcd reads all rows. */
const newestRevisionOnly = -1;
/**
 * Longest answer with a lease's time to live, in bytes, which may list all its keys; etcd's limit.
 */
const leaseBytesMax = 100 * 1024 * 1024;
/** Longest row, in bytes: more than any --max-request-bytes in use. */
const rowBytesMax = 100 * 1024 * 1024;
/** Longest answer that is a single line or a list of members, in bytes. */
const smallBytesMax = 4 * 1024 * 1024;
/** The texts with which a leader refuses a promotion. */
const notReady = 'can only promote a learner member which is in sync with leader';
const notLearner = 'can only promote a learner member';

/** @param done  receives the error when there is no version */
export function askVersion(client: PeerClient, timeoutMs: number, done: (version: PeerVersion | undefined, error: string) => void): void {
  client.ask({ method: 'GET', path: '/version', timeoutMs, bytesMax: smallBytesMax }, (error, answer) => {
    const version = answer?.status === 200 ? versionOf(answer.body.toString('utf8')) : undefined;
    done(version, error?.message ?? `unexpected answer with status ${answer?.status ?? 0}`);
  });
}

export function versionOf(text: string): PeerVersion | undefined {
  try {
    const o = JSON.parse(text) as { etcdserver?: unknown; etcdcluster?: unknown };
    return typeof o.etcdserver === 'string' && typeof o.etcdcluster === 'string'
      ? { server: o.etcdserver, cluster: o.etcdcluster }
      : undefined;
  } catch {
    return undefined;
  }
}

/** Asks a member for the members that it knows. */
export function askMembers(client: PeerClient, timeoutMs: number, done: (members: readonly ClusterMember[] | undefined) => void): void {
  client.ask({ method: 'GET', path: '/members', timeoutMs, bytesMax: smallBytesMax }, (_error, answer) =>
    done(answer?.status === 200 ? membersOf(answer.body.toString('utf8')) : undefined),
  );
}

/** Asks a member what it says about others. An etcd does not tell. */
export function askStanding(client: PeerClient, timeoutMs: number, done: (standing: Standing | undefined) => void): void {
  client.ask({ method: 'GET', path: ownIdPath, timeoutMs, bytesMax: smallBytesMax }, (_error, answer) => {
    if (answer?.status !== 200) return done(undefined);
    const { date = '', [forcedOutHeader]: forcedOut, [goneOnWithoutHeader]: goneOnWithout } = answer.headers;
    done({ forcedOut: datedIdsIn(forcedOut), goneOnWithout: datedIdsIn(goneOnWithout), nowSeconds: Date.parse(date) / 1000 });
  });
}

interface HashQuestion {
  readonly rev: number;
  readonly clusterId: bigint;
  readonly timeoutMs: number;
}

export function askHash(client: PeerClient, options: HashQuestion, done: (hash: PeerHash | undefined) => void): void {
  hashAnswer(client, options, (answer) => done(answer?.status === 200 ? hashOf(answer.body.toString('utf8')) : undefined));
}

/**
 * Asks for the newest revision if it is at least `from`; a lower one may be answered as `from` − 1. So an etcd
 * need not read its rows when it has no newer ones.
 *
 * @param readTimeoutMs  how long an etcd may read its rows
 */
export function askRevision(
  client: PeerClient,
  { from, readTimeoutMs, ...options }: Omit<HashQuestion, 'rev'> & { readonly from: number; readonly readTimeoutMs?: number },
  done: (revision: number | undefined) => void,
): void {
  const reading = { ...options, timeoutMs: readTimeoutMs ?? options.timeoutMs };
  const askNewest = (asked: typeof options): void => askHash(client, { ...asked, rev: newestRevisionOnly }, (hash) => done(hash?.revision));
  client.ask({ method: 'GET', path: ownIdPath, timeoutMs: options.timeoutMs, bytesMax: smallBytesMax }, (error, answer) => {
    if (error !== undefined || answer === undefined) return done(undefined);
    if (answer.status !== 404) return askNewest(options);
    hashAnswer(client, { ...reading, rev: from }, (found) => {
      const text = found?.body.toString('utf8') ?? '';
      if (found?.status === 200) done(hashOf(text)?.revision);
      else if (text.includes('future revision')) done(from - 1);
      else if (text.includes('compacted')) askNewest(reading);
      else done(undefined);
    });
  });
}

function hashAnswer(client: PeerClient, options: HashQuestion, done: (answer: Answer | undefined) => void): void {
  const ask: AskOptions = {
    method: 'GET',
    path: hashPath,
    headers: { 'Content-Type': 'application/json', 'X-Etcd-Cluster-ID': idText(options.clusterId) },
    body: JSON.stringify({ revision: options.rev }),
    timeoutMs: options.timeoutMs,
    bytesMax: smallBytesMax,
  };
  client.ask(ask, (_error, answer) => done(answer));
}

function hashOf(text: string): PeerHash | undefined {
  try {
    const o = JSON.parse(text) as { header?: { revision?: number }; hash?: number; compact_revision?: number; hash_revision?: number };
    return {
      hash: o.hash ?? 0,
      compactRevision: o.compact_revision ?? 0,
      hashRevision: o.hash_revision ?? 0,
      revision: o.header?.revision ?? 0,
    };
  } catch {
    return undefined;
  }
}

/**
 * @param done  gets false when the member has no such row, and undefined when it does not answer or
 * is still starting
 */
export function askRow(
  client: PeerClient,
  options: { readonly own: OwnIdentity; readonly revision: Revision; readonly timeoutMs: number },
  done: (copy: Buffer | false | undefined) => void,
): void {
  const { own, revision, timeoutMs } = options;
  const path = `/members/row?main=${revision.main}&sub=${revision.sub}`;
  client.ask({ method: 'GET', path, headers: ownHeaders(own), timeoutMs, bytesMax: rowBytesMax }, (_error, answer) => {
    done(answer?.status === 200 ? answer.body : answer?.status === 404 ? false : undefined);
  });
}

/** Asks when revisions were written. See `PeerTransport.revisionTimes`. */
export function askRevisionTimes(
  client: PeerClient,
  options: { readonly from: number; readonly clusterId: bigint; readonly timeoutMs: number },
  done: (times: Buffer | 'unknown' | undefined) => void,
): void {
  const ask: AskOptions = {
    method: 'GET',
    path: `/members/revision-times?from=${options.from}`,
    headers: { 'X-Etcd-Cluster-ID': idText(options.clusterId) },
    timeoutMs: options.timeoutMs,
    bytesMax: timesBytesMax,
  };
  client.ask(ask, (_error, answer) => done(answer?.status === 200 ? answer.body : answer?.status === 404 ? 'unknown' : undefined));
}

/**
 * Asks a member what it has of a store that it receives as files. `unknown`: it cannot receive
 * stores as files, like etcd and older releases. Undefined: no answer.
 */
export function askHeldFiles(
  client: PeerClient,
  options: { readonly own: OwnIdentity; readonly timeoutMs: number },
  done: (held: HeldFiles | 'unknown' | undefined) => void,
): void {
  const { own, timeoutMs } = options;
  client.ask({ method: 'GET', path: storePath, headers: ownHeaders(own), timeoutMs, bytesMax: jsonBytesMax }, (_error, answer) => {
    if (answer === undefined) done(undefined);
    else done((answer.status === 200 ? parseHeld(answer.body.toString('utf8')) : undefined) ?? 'unknown');
  });
}

export function askRenewal(
  client: PeerClient,
  options: { readonly id: bigint; readonly timeoutMs: number },
  done: (error: Status | undefined, ttl: number) => void,
): void {
  const body = LeaseKeepAliveRequest.encode({ ID: options.id });
  const headers = { 'Content-Type': 'application/protobuf' };
  client.ask(
    { method: 'POST', path: '/leases', headers, body, timeoutMs: options.timeoutMs, bytesMax: smallBytesMax, isForwarded: true },
    (_error, answer) => {
      const bad = leaseError(answer);
      if (bad !== undefined) return done(bad, 0);
      try {
        const response = LeaseKeepAliveResponse.decode(answer?.body ?? new Uint8Array(0));
        done(response.ID === options.id ? undefined : errors.noLeader, response.TTL);
      } catch {
        done(errors.noLeader, 0);
      }
    },
  );
}

export function askTimeToLive(
  client: PeerClient,
  options: { readonly id: bigint; readonly withKeys: boolean; readonly timeoutMs: number },
  done: (error: Status | undefined, info: LeaseInfo | undefined) => void,
): void {
  const body = LeaseInternalRequest.encode({ LeaseTimeToLiveRequest: { ID: options.id, keys: options.withKeys } });
  const headers = { 'Content-Type': 'application/protobuf' };
  const ask: AskOptions = {
    method: 'POST',
    path: '/leases/internal',
    headers,
    body,
    timeoutMs: options.timeoutMs,
    bytesMax: leaseBytesMax,
    isForwarded: true,
  };
  client.ask(ask, (_error, answer) => {
    const bad = leaseError(answer);
    if (bad === errors.leaseNotFound) return done(undefined, { ttl: -1, grantedTtl: 0, keys: [] });
    if (bad !== undefined) return done(bad, undefined);
    try {
      const response = LeaseInternalResponse.decode(answer?.body ?? new Uint8Array(0)).LeaseTimeToLiveResponse;
      if (response === undefined || response.ID !== options.id) return done(errors.noLeader, undefined);
      done(undefined, { ttl: response.TTL, grantedTtl: response.grantedTTL, keys: response.keys });
    } catch {
      done(errors.noLeader, undefined);
    }
  });
}

function leaseError(answer: { readonly status: number } | undefined): Status | undefined {
  switch (answer?.status) {
    case 200:
      return undefined;
    case 404:
      return errors.leaseNotFound;
    case 408:
      return errors.timeoutWaitAppliedIndex;
    default:
      return errors.noLeader;
  }
}

export function askPromotion(client: PeerClient, options: { readonly id: MemberId; readonly timeoutMs: number }, done: MemberDone): void {
  const path = `/members/promote/${BigInt.asUintN(64, options.id)}`;
  client.ask({ method: 'POST', path, timeoutMs: options.timeoutMs, bytesMax: smallBytesMax, isForwarded: true }, (error, answer) => {
    const text = answer?.body.toString('utf8').trim() ?? '';
    switch (answer?.status) {
      case 200: {
        const members = membersOf(text);
        if (members === undefined) return done(errors.timeout, undefined);
        return done(undefined, { member: members.find((m) => m.id === options.id), members });
      }
      case 404:
        return done(errors.memberNotFound, undefined);
      case 408:
        return done(errors.timeout, undefined);
      case 412:
        if (text.includes(notReady)) return done(errors.learnerNotReady, undefined);
        if (text.includes(notLearner)) return done(errors.memberNotLearner, undefined);
        return done({ code: Code.Unknown, message: `member promote: unknown error(${text})` }, undefined);
      case undefined:
        return done(error?.message.includes('timed out') === true ? errors.timeout : errors.noLeader, undefined);
      default:
        return done({ code: Code.Unknown, message: `member promote: unknown error(${text})` }, undefined);
    }
  });
}

/** Parses the list from `/members`. */
export function membersOf(text: string): ClusterMember[] | undefined {
  try {
    return decodeMembers(text);
  } catch {
    return undefined;
  }
}
