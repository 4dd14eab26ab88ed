/**
 * Compares this member's data with that of the others before it serves for the first time.
 *
 * Members that are restored from a backup start with the same raft log as members of a new cluster.
 * When some are restored and others start empty, or from another backup, raft does not notice, and
 * each would serve different data.
 */
import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import type { RaftStatus } from '../../raft/machine.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import type { PeerKvHash, PeerTransport } from '../consensus/peer-transport.ts';
import { hashesAgree, hashesDiffer } from '../maintenance/corruption.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { HashResult } from '../mvcc/types.ts';
import type { MvccStore } from '../mvcc/mvcc-store.ts';
import type { Backend } from '../../store/backend.ts';
import { decide, hasServedIn, isMajority, peerGraceMs, voters } from './decide.ts';
import type { Evidence, FencingTransport, Members } from './evidence.ts';

/**
 * Largest database whose hash is compared with the leader's, in bytes. Hashing delays startup, and two large backups
 * that differ are unlikely to end at the same revision.
 */
const hashedBytesMax = 64 * 1024 * 1024;
/** Pause before an undecided comparison is repeated, ms. */
const retryDelayMs = 50;
/**
 * Timeout for an etcd member to report its newest revision, ms: enough to scan about 10 GB. etcd scans its rows only if
 * it has data that this member lacks, most likely from a restore. A short timeout would hide exactly that case.
 */
const etcdReadMs = 60_000;

export interface RestoredDataCheckOptions {
  readonly member: Pick<MemberFacade, 'memberId' | 'leader' | 'linearizableRead'> & {
    readonly stopped: boolean;
    readonly cluster: Pick<MemberFacade['cluster'], 'members'>;
    readonly raftStatus: () => Pick<RaftStatus, 'progress'>;
    readonly kv: Pick<MvccStore, 'currentRev' | 'hashByRev'>;
    readonly backend: Pick<Backend, 'sizeInUseBytes'>;
  };
  readonly clock: Pick<Clock, 'mono' | 'after'>;
  readonly transport: Pick<PeerTransport, 'revisions' | 'hashAt'> & Partial<Pick<FencingTransport, 'requestMembers'>>;
  /**
   * This member's revision at startup, if its store has data that did not come from its raft log, as after a restore
   * from a backup. Otherwise 0.
   */
  readonly restoredRev: number;
}

export interface DataMismatch {
  readonly reason: 'memberLacksBackup' | 'othersLackBackup';
  readonly message: string;
  /**
   * Whether this member lacks data. If so, it must not vote again, since it could elect a member that lacks the same
   * data.
   */
  readonly isLacking: boolean;
}

/**
 * Resolves with the reason why this member must not serve; with undefined if its data matches its peers', or if it is
 * stopped first.
 */
export async function findDataMismatch(options: RestoredDataCheckOptions): Promise<DataMismatch | undefined> {
  const { member, clock, restoredRev } = options;
  let startMs = clock.mono();
  let emptySinceMs: number | undefined;
  const hasRead = async (): Promise<boolean> =>
    (await new Promise((resolve) => member.linearizableRead(resolve))) === undefined;
  for (; !member.stopped; await sleep(clock, retryDelayMs)) {
    const { leader } = member;
    const isLeader = leader === member.memberId;
    // Catch up with the leader before comparing revisions, for two reasons. First, later writes may have taken a leader
    // that lacks the backup past the backup's revision; the mismatch then shows only after this member has applied the
    // same writes. Second, an etcd member that is ahead of this one scans all its rows to respond, which delays writes.
    const isCurrent = leader !== noMemberId && (isLeader || (await hasRead()));
    const revisionBefore = member.kv.currentRev;
    const revisions = isCurrent ? new Map(await fetchRevisions(options)) : undefined;
    if (revisions === undefined || member.leader !== leader) {
      startMs = clock.mono();
      continue;
    }
    // A leader without peers is the only member, so there is nothing to compare.
    if (revisions.size === 0 && isLeader) return undefined;
    const ahead = [...revisions].flatMap(([id, revision = 0]) => (revision > member.kv.currentRev ? id : []));
    const mayHaveServed = restoredRev > 0 ? await findPossiblyServed(options, ahead) : [];
    // Peers may be ahead only because this member has not applied the latest entries, so catch up with a linearizable
    // read.
    if (ahead.length > 0 && !(await hasRead())) continue;
    // Ignore the revision of a peer that has served clients, but not in this cluster: it has not been restored yet, and
    // still has its old data.
    for (const id of mayHaveServed) if (!hasServedIn(member.cluster.members(), id)) revisions.set(id, undefined);
    const newest = Math.max(0, ...[...revisions.values()].map((revision) => revision ?? 0));
    const empty = [...revisions].filter(([, revision]) => revision !== undefined && revision < restoredRev);
    const getsEntriesOnly =
      isLeader && empty.some(([id]) => member.raftStatus().progress.get(id)?.state === 'replicate');
    emptySinceMs = getsEntriesOnly ? (emptySinceMs ?? clock.mono()) : undefined;
    const members = member.cluster.members();
    const restored = voters(members).filter(
      ({ id }) => id === member.memberId || (revisions.get(id) ?? 0) >= restoredRev,
    );
    const evidence: Evidence['firstService'] = {
      restoredRev,
      isLeader,
      revisionBefore,
      revision: member.kv.currentRev,
      newest,
      theirs: isLeader ? newest || undefined : revisions.get(leader),
      elapsedMs: clock.mono() - startMs,
      hasMajorityRestored: isMajority(restored.length, members),
      hasEmptyPeers: empty.length > 0,
      emptyFollowerMs: clock.mono() - (emptySinceMs ?? clock.mono()),
      hash: 'unknown',
    };
    const { action, rule } = decide('firstService', evidence);
    // The leader may be known before the connections to the peers are up, so give them time to respond.
    const mayAnswerSoon = evidence.theirs === undefined && evidence.elapsedMs < peerGraceMs;
    if (action === 'wait' || (action === 'accept' && mayAnswerSoon)) continue;
    const isHashed =
      action === 'accept'
        ? member.backend.sizeInUseBytes <= hashedBytesMax
        : rule === 'leader-lacks-backup' && (evidence.theirs ?? 0) >= restoredRev;
    const final =
      isHashed && restoredRev > 0 && !isLeader && !member.stopped
        ? decide('firstService', { ...evidence, hash: await compareHashWithLeader(options) })
        : { action, rule };
    return final.action === 'stop' ? describeMismatch(member.memberId, final.rule === 'lacks-backup') : undefined;
  }
  return undefined;
}

/**
 * Fetches the peers' revisions. If this member was restored, what matters is whether they have reached the backup's
 * revision; otherwise, whether they are ahead of this member.
 */
function fetchRevisions(options: RestoredDataCheckOptions): Promise<ReadonlyMap<MemberId, number | undefined>> {
  const { member, transport, restoredRev } = options;
  return new Promise((resolve) => {
    if (transport.revisions === undefined) resolve(new Map());
    else if (restoredRev > 0) transport.revisions(() => restoredRev, resolve);
    else transport.revisions(() => member.kv.currentRev + 1, resolve, etcdReadMs);
  });
}

/**
 * Returns the peers that may have served clients: those whose own member list says so, and those that do not respond.
 */
async function findPossiblyServed({ transport }: RestoredDataCheckOptions, peers: MemberId[]): Promise<MemberId[]> {
  const requestMembers = transport.requestMembers?.bind(transport);
  if (requestMembers === undefined) return [];
  const lists = await Promise.all(
    peers.map((id) => new Promise<Members | undefined>((done) => requestMembers(id, done))),
  );
  return peers.filter((id, i) => lists[i] === undefined || hasServedIn(lists[i], id));
}

async function compareHashWithLeader(options: RestoredDataCheckOptions): Promise<Evidence['firstService']['hash']> {
  const { member, transport, restoredRev } = options;
  const [own, theirs] = await Promise.all([
    new Promise<HashResult | undefined>((resolve) => member.kv.hashByRev(restoredRev, (_error, hash) => resolve(hash))),
    new Promise<PeerKvHash | undefined>((resolve) =>
      transport.hashAt === undefined ? resolve(undefined) : transport.hashAt(member.leader, restoredRev, resolve),
    ),
  ]);
  if (own === undefined || theirs === undefined) return 'unknown';
  return hashesAgree(own, theirs) ? 'equal' : hashesDiffer(own, theirs) ? 'different' : 'unknown';
}

function describeMismatch(memberId: MemberId, isLacking: boolean): DataMismatch {
  // The other members rely on this member's raft acknowledgements, so it must not restart empty under the same ID.
  const rejoin = `remove this member, and join it with an empty data directory: tsetcd member remove ${formatIdAsHex(memberId)}; tsetcd server --join`;
  const message = isLacking
    ? 'the other members were restored from a backup, and this one lacks data from it: it was started with an empty data directory before they were running, or restored from an older backup. ' +
      `It has served no clients. To continue, ${rejoin}. If too few members have the backup for that, stop all members, and restore each from the same file`
    : 'this member was restored from a backup, but the others are running without that data: they were started with empty data directories, or restored from another backup. ' +
      `It has served no clients. To continue with the backup, stop all members, and restore each from the same file. To continue without it, ${rejoin}`;
  return { reason: isLacking ? 'memberLacksBackup' : 'othersLackBackup', message, isLacking };
}
