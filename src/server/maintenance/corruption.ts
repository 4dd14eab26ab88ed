/**
 * Checks that all members have the same data, by comparing hashes of revisions (F-10): before raft starts (gate
 * InitialCorruptCheck), periodically (`--corrupt-check-time`) and after compactions (gate CompactHashCheck). A single
 * member has nothing to compare, but raises the alarm if its own hash meets a corrupt row.
 *
 * When the key space is empty, the hash reflects only which compactions a member has applied
 * (`emptyKeyspaceCompactRev`), so it is not compared. All members must agree on whether the key space is empty.
 */
import { AlarmRequest_AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { MemberId } from '../../raft/types.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import {
  emptyKeyspaceCompactRev,
  type PeerAddress,
  toPeerKvHash,
  type PeerKvHash,
  type PeerTransport,
} from '../consensus/peer-transport.ts';
import { completionFromCallback } from '../consensus/proposals.ts';
import type { HashResult } from '../mvcc/types.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import { hasMajority } from '../../base/majority.ts';

/** This member's data differs from its peers': it must not serve. */
export class DataInconsistencyError extends Error {
  readonly code = 'corruption';
}

type PeerHashes = ReadonlyMap<MemberId, PeerKvHash | undefined>;

/**
 * The value to compare for a peer: its hash, or a sentinel for an empty key space. Undefined if it cannot be compared
 * with this member's hash.
 */
function comparableHash(own: HashResult, peer: PeerKvHash): number | undefined {
  if (peer.compactRevision === emptyKeyspaceCompactRev) return own.bare ? undefined : emptyKeyspaceCompactRev;
  return toPeerKvHash(own, 0).compactRevision === peer.compactRevision ? peer.hash : undefined;
}

/** Whether the hashes of a revision show different data; false when they cannot be compared. */
export function hashesDiffer(own: HashResult, peer: PeerKvHash): boolean {
  const theirs = comparableHash(own, peer);
  return theirs !== undefined && theirs !== own.hash;
}

/** Whether the hashes of a revision show the same data; false when they cannot be compared. */
export function hashesAgree(own: HashResult, peer: PeerKvHash): boolean {
  return comparableHash(own, peer) === own.hash;
}

export class CorruptionMonitor {
  readonly #member: MemberFacade;
  readonly #transport: Pick<PeerTransport, 'hashes'>;
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #timers: Timer[] = [];
  /** The members' hashes are known to match for all compactions up to this revision. */
  #checkedRev = 0;
  #busy = false;

  constructor(member: MemberFacade, transport: Pick<PeerTransport, 'hashes'>) {
    this.#member = member;
    this.#transport = transport;
    this.#log = member.log;
    this.#clock = member.clock;
  }

  start(): void {
    const { config } = this.#member;
    if (config.corruptCheckTimeMs > 0)
      this.#timers.push(this.#clock.every(config.corruptCheckTimeMs, () => void this.#run(() => this.checkNow())));
    if (config.compactHashCheckEnabled) {
      this.#timers.push(
        this.#clock.every(config.compactHashCheckTimeMs, () => void this.#run(() => this.checkCompactions())),
      );
    }
  }

  stop(): void {
    for (const t of this.#timers) t.cancel();
  }

  /**
   * The check before raft starts. Peers that are down or starting are skipped. On a mismatch, this member is considered
   * corrupt unless a majority of the voters shares its hash.
   * @throws DataInconsistencyError
   */
  async checkAtStart(): Promise<void> {
    const { memberId, cluster } = this.#member;
    const members = cluster.members();
    const others = members.filter((m) => m.id !== memberId);
    const agreeing = new Set([memberId]);
    this.#log.info('starting initial corruption check', { 'local-member-id': memberId });
    const own = await this.#ownHash();
    let mismatches = 0;
    for (const [id, peer] of own === undefined ? [] : await this.#peerHashes(own.hashRevision, others)) {
      if (own !== undefined && peer !== undefined && hashesAgree(own, peer)) agreeing.add(id);
      if (peer === undefined) {
        this.#log.warn('cannot fetch hash from remote peer', { 'local-member-id': memberId, 'remote-peer-id': id });
      } else if (own !== undefined && peer.hash !== own.hash) {
        const fields = {
          'local-member-id': memberId,
          'local-member-revision': own.hashRevision,
          'local-member-compact-revision': own.compactRevision,
          'local-member-hash': own.hash,
          'remote-peer-id': id,
          'remote-peer-revision': peer.revision,
          'remote-peer-compact-revision': peer.compactRevision,
          'remote-peer-hash': peer.hash,
        };
        if (hashesDiffer(own, peer)) {
          mismatches++;
          this.#log.warn('found different hash values from remote peer', fields);
        } else {
          this.#log.warn('found different compact revision values from remote peer', fields);
        }
      }
    }
    const voters = members.filter((m) => !m.isLearner);
    const isConfirmed =
      agreeing.size > 1 && hasMajority(voters.filter((m) => agreeing.has(m.id)).length, voters.length);
    if (mismatches === 0)
      this.#log.info('initial corruption checking passed; no corruption', { 'local-member-id': memberId });
    else if (isConfirmed)
      this.#log.error(
        'a majority of the members has the same data as this member; replace the peers whose hash values differ',
        {
          'local-member-id': memberId,
        },
      );
    else throw new DataInconsistencyError(`${formatIdAsHex(memberId)} found data inconsistency with peers`);
  }

  /** Compares the peers' KV hashes with this member's at its current revision. Runs only on the leader. */
  async checkNow(): Promise<void> {
    const { memberId } = this.#member;
    const first = await this.#ownHash();
    if (first === undefined) return;
    const peers = await this.#peerHashes(first.hashRevision);
    const failed = await new Promise((resolve) => this.#member.linearizableRead(resolve));
    const second = failed === undefined ? await this.#ownHash() : undefined;
    if (second === undefined || !this.#member.isLeader) return;
    let alarmed = false;
    const mismatch = (id: MemberId): void => {
      if (alarmed) return;
      alarmed = true;
      this.#alarm(id);
    };
    if (
      second.hash !== first.hash &&
      second.hashRevision === first.hashRevision &&
      second.compactRevision === first.compactRevision
    ) {
      this.#log.warn('found hash mismatch', {
        'revision-1': first.hashRevision,
        'hash-1': first.hash,
        'hash-2': second.hash,
      });
      mismatch(memberId);
    }
    for (const [id, peer] of peers) {
      if (peer === undefined) continue;
      const fields = {
        'leader-revision': second.hashRevision,
        'follower-revision': peer.revision,
        'follower-peer-id': id,
      };
      if (peer.revision > second.hashRevision) {
        this.#log.warn('revision from follower must be less than or equal to leader', fields);
        mismatch(id);
      }
      if (peer.compactRevision > second.compactRevision) {
        this.#log.warn('compact revision from follower must be less than or equal to leader', fields);
        mismatch(id);
      }
      if (hashesDiffer(first, peer)) {
        this.#log.warn('same compact revision then hashes must match', {
          ...fields,
          'leader-hash': first.hash,
          'follower-hash': peer.hash,
        });
        mismatch(id);
      }
    }
    this.#log.info('finished peer corruption check', { 'number-of-peers-checked': peers.size });
  }

  /**
   * Compares the members' hashes of past compactions, newest first; only on the leader. If the hashes of one compaction
   * match, so do those of all earlier ones.
   */
  async checkCompactions(): Promise<void> {
    const hashes = [...this.#member.kv.compactionHashes()]
      .filter(
        (h) => h.hashRevision > this.#checkedRev && toPeerKvHash(h, 0).compactRevision !== emptyKeyspaceCompactRev,
      )
      .sort((a, b) => b.hashRevision - a.hashRevision);
    let checked = 0;
    for (const hash of hashes) {
      const peers = await this.#peerHashes(hash.hashRevision);
      if (!this.#member.isLeader) return;
      checked++;
      if (peers.size > 0 && this.#compare(hash, peers)) break;
    }
    this.#log.info('finished compaction hash check', { 'number-of-hashes-checked': checked });
  }

  /**
   * Compares the members' hashes of one compaction. Returns false if the result is inconclusive, so that the caller
   * tries an older compaction.
   */
  #compare(own: HashResult, peers: PeerHashes): boolean {
    const { memberId } = this.#member;
    const byHash = new Map<number, MemberId[]>([[own.hash, [memberId]]]);
    let answered = 0;
    for (const [id, peer] of peers) {
      const value = peer === undefined ? undefined : comparableHash(own, peer);
      if (value === undefined) {
        this.#log.warn("Skipped peer's hash", {
          'leader-id': memberId,
          'peer-id': id,
          reason: peer === undefined ? 'no response' : 'the peer has compacted at a different revision',
        });
        continue;
      }
      answered++;
      byHash.getOrInsert(value, []).push(id);
    }
    if (byHash.size === 1) {
      if (answered < peers.size) {
        this.#log.warn('skipped revision in compaction hash check; was not able to check all peers', {
          'number-of-peers-checked': answered,
          'number-of-peers': peers.size,
          revision: own.hashRevision,
        });
        return false;
      }
      this.#checkedRev = own.hashRevision;
      this.#log.info('successfully checked hash on whole cluster', {
        'number-of-peers-checked': answered,
        revision: own.hashRevision,
      });
      return true;
    }
    const quorum = Math.floor((peers.size + 1) / 2) + 1;
    const majority = [...byHash].find(([, ids]) => ids.length >= quorum)?.[0];
    if (majority === undefined) {
      this.#log.error(
        'Detected compaction hash mismatch but cannot identify the corrupted members, so intentionally set the memberID as 0',
        {
          'leader-id': memberId,
          revision: own.hashRevision,
        },
      );
      this.#alarm(0n);
    }
    for (const [hash, ids] of byHash) {
      if (majority === undefined || hash === majority) continue;
      for (const id of ids) {
        this.#log.error('Detected compaction hash mismatch', {
          'leader-id': memberId,
          'member-id': id,
          hash,
          revision: own.hashRevision,
        });
        this.#alarm(id);
      }
    }
    return true;
  }

  #alarm(memberID: MemberId): void {
    this.#member.propose(
      { alarm: { memberID, action: AlarmRequest_AlarmAction.ACTIVATE, alarm: AlarmType.CORRUPT } },
      undefined,
      completionFromCallback(() => {}),
    );
  }

  #ownHash(): Promise<HashResult | undefined> {
    return new Promise((resolve) => {
      const done = (error: Error | undefined, result: HashResult | undefined): void => {
        if (error !== undefined) this.#log.warn('cannot fetch hash', { error });
        resolve(result);
      };
      // These checks exist to raise the alarm, so a corrupt row counts as it does for a client's read.
      this.#member.kv.hashByRev(0, done, 'read');
    });
  }

  #peerHashes(rev: number, members?: readonly PeerAddress[]): Promise<PeerHashes> {
    return new Promise((resolve) => this.#transport.hashes(rev, resolve, members));
  }

  /** Runs one check at a time, and only on the leader. */
  async #run(check: () => Promise<void>): Promise<void> {
    if (this.#busy || !this.#member.isLeader) return;
    this.#busy = true;
    try {
      await check();
    } finally {
      this.#busy = false;
    }
  }
}
