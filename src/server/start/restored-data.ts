/**
 * Compares this member's data with that of the others before it serves for the first time.
 *
 * Members that are restored from a backup begin with the same raft log as members of a new cluster.
 * When some are restored and others begin empty, or with another backup, raft does not notice, and
 * each would serve data of its own.
 */
import type { Clock } from '../../base/clock.ts';
import type { RaftStatus } from '../../raft/machine.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';
import { UnusableDataError } from '../bootstrap/data-dir.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import type { PeerKvHash, PeerTransport } from '../consensus/peer-transport.ts';
import { hashesAgree, hashesDiffer } from '../maintenance/corruption.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { HashResult } from '../mvcc/types.ts';
import type { Backend } from '../../store/backend.ts';
import type { MvccStore } from '../mvcc/mvcc-store.ts';

/**
 * Largest database whose content is compared, in bytes: reading it delays the start. Different
 * backups that end at the same revision by accident are small.
 */
const hashedBytesMax = 64 * 1024 * 1024;
/** Pause before an undecided comparison is repeated, ms. */
const retryDelayMs = 50;
/** How long a leader may lack this member's data, ms. One that does notices that itself, and stops. */
const leaderMismatchGraceMs = 5000;
/**
 * How long an etcd may read its rows to tell its newest revision, ms: enough for some 10 GB. It only
 * reads them when it has data that this member lacks. Most likely it was restored then, so its silence
 * must not count as consent.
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
  readonly transport: Pick<PeerTransport, 'revisions' | 'hashAt'>;
  /**
   * The revision with which this member started, if its store has data that did not come from its log,
   * as after a restore; else 0.
   */
  readonly restoredRev: number;
}

/** Resolves when this member has the data of the others. @throws UnusableDataError */
export async function verifyDataMatchesPeers(compared: RestoredDataCheckOptions): Promise<void> {
  await compareRevisions(compared);
  await compareContent(compared);
}

async function compareRevisions(compared: RestoredDataCheckOptions): Promise<void> {
  const { member, clock, transport, restoredRev } = compared;
  let start = clock.mono();
  let lackingSince: number | undefined;
  const pause = (): Promise<void> => new Promise((resolve) => void clock.after(retryDelayMs, resolve));
  const hasRead = async (): Promise<boolean> =>
    (await new Promise((resolve) => member.linearizableRead(resolve))) === undefined;
  for (; !member.stopped; await pause()) {
    const { leader } = member;
    const leads = leader === member.memberId;
    // Clients may have written to the others for long, so that the leader has a higher revision than the
    // backup without its data. Those writes come here, too: with them, this member must not be ahead. And
    // an etcd reads all its rows if it has newer ones than this member, and holds up writes meanwhile.
    if (leader === noMemberId || (!leads && !(await hasRead()))) {
      // The leader may apply an entry a little later than this member, so one comparison proves nothing.
      start = clock.mono();
      continue;
    }
    const own = member.kv.currentRev;
    const revisions = await new Promise<Revisions>((resolve) => {
      // Members of a restored cluster must have the backup. Others only matter if they have more than this one.
      if (transport.revisions === undefined) resolve(new Map());
      else if (restoredRev > 0) transport.revisions(() => restoredRev, resolve);
      else transport.revisions(() => member.kv.currentRev + 1, resolve, etcdReadMs);
    });
    if (member.leader !== leader) {
      // The answers do not tell what the new one has.
      start = clock.mono();
      continue;
    }
    // A member that leads without peers is the only one.
    if (revisions.size === 0 && leads) return;
    const newest = Math.max(0, ...[...revisions.values()].map((revision) => revision ?? 0));
    if (newest > member.kv.currentRev) {
      // The others may be ahead by entries that this member has not applied yet.
      if (!(await hasRead())) continue;
      if (newest > member.kv.currentRev) throw missingDataError(member.memberId);
    }
    const isOver = clock.mono() - start >= leaderMismatchGraceMs;
    // Connections may come up later than the leader is known. A leader asks its followers.
    const there = leads ? newest || undefined : revisions.get(leader);
    if (there === undefined ? isOver : restoredRev === 0) return;
    if (there === undefined) continue;
    if (!leads && there < own) {
      if (!isOver) continue;
      // While clients write, a leader may apply later than this member for as long as they do. If it has
      // the same rows up to the backup, it has the backup.
      if (there >= restoredRev && (await compareHashesWithLeader(compared, hashesAgree))) return;
      throw peersMissingDataError(member.memberId);
    }
    if (majorityHasBackup(compared, revisions)) return;
    if (!leads && isOver) return;
    if (!leads) continue;
    // A member that is still getting the store will have the data. One that only gets entries will not.
    const lacking = [...revisions].filter(([, revision]) => revision !== undefined && revision < restoredRev);
    const { progress } = member.raftStatus();
    if (!lacking.some(([id]) => progress.get(id)?.state === 'replicate')) lackingSince = undefined;
    else if (clock.mono() - (lackingSince ??= clock.mono()) >= leaderMismatchGraceMs)
      throw peersMissingDataError(member.memberId);
    if (lacking.length === 0 && isOver) return;
  }
}

type Revisions = ReadonlyMap<MemberId, number | undefined>;

/**
 * Whether most voters have the data of the backup. Until then, writes would be acknowledged by members
 * that are about to be refused, and be lost when the backup is restored again.
 */
function majorityHasBackup({ member, restoredRev }: RestoredDataCheckOptions, revisions: Revisions): boolean {
  const voters = member.cluster.members().filter((m) => !m.isLearner);
  const having = voters.filter(({ id }) => id === member.memberId || (revisions.get(id) ?? 0) >= restoredRev);
  return having.length > voters.length / 2;
}

/** Tells apart backups that end at the same revision. The leader is right: the others follow it. */
async function compareContent(compared: RestoredDataCheckOptions): Promise<void> {
  const { leader, memberId, stopped, backend } = compared.member;
  if (compared.restoredRev === 0 || leader === memberId || stopped || backend.sizeInUseBytes > hashedBytesMax) return;
  if (await compareHashesWithLeader(compared, hashesDiffer)) throw peersMissingDataError(memberId);
}

/** Judges the hashes of the backup's revision, here and at the leader; false without both. */
async function compareHashesWithLeader(
  { member, transport, restoredRev }: RestoredDataCheckOptions,
  judge: typeof hashesDiffer,
): Promise<boolean> {
  const { leader, kv } = member;
  const [own, theirs] = await Promise.all([
    new Promise<HashResult | undefined>((resolve) => kv.hashByRev(restoredRev, (_error, hash) => resolve(hash))),
    new Promise<PeerKvHash | undefined>((resolve) =>
      transport.hashAt === undefined ? resolve(undefined) : transport.hashAt(leader, restoredRev, resolve),
    ),
  ]);
  return own !== undefined && theirs !== undefined && judge(own, theirs);
}

/** The others have acknowledgements of this member, so it must not come back empty as the same one. */
const rejoinAdvice = (memberId: MemberId): string =>
  `take this member out, and let it join with an empty data directory: tsetcd member remove ${formatIdAsHex(memberId)}; tsetcd server --join`;

/**
 * This member must not vote again. With others that lack the same data, it would elect one of them.
 */
export class MissingRestoredDataError extends UnusableDataError {}

function missingDataError(memberId: MemberId): MissingRestoredDataError {
  return new MissingRestoredDataError(
    'the other members were restored from a backup, and this one lacks data of it: it was started with an empty data directory before they ran, or restored from an older backup. ' +
      `It has served nobody. To go on, ${rejoinAdvice(memberId)}. If too few members have the backup for that, stop all, and restore each from the same file`,
  );
}

function peersMissingDataError(memberId: MemberId): UnusableDataError {
  return new UnusableDataError(
    'this member was restored from a backup, but the others run without that data: they were started with empty data directories, or restored from another backup. ' +
      `It has served nobody. To go on with the backup, stop all members, and restore each from the same file. To go on without it, ${rejoinAdvice(memberId)}`,
  );
}
