/**
 * Checks invariants after every event of a process: raft's safety properties hold, acknowledged state survives a crash,
 * and all members produce the model's result at each index.
 */
import { AlarmRequest_AlarmAction, InternalRaftRequest } from '../../src/api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../src/api/gen/raftpb.ts';
import { StateType } from '../../src/raft/machine.ts';
import {
  ConfChangeType,
  type Entry,
  EntryType,
  type MemberId,
  type Message,
  MessageType,
} from '../../src/raft/types.ts';
import type { Machine, Process } from './machine.ts';
import { type Effect, Model } from './model.ts';
import type { World } from './world.ts';
import type { RunningServer } from '../../src/server/server-types.ts';

/** The raft state that a member has sent to its peers, and that must survive a crash. */
interface Promised {
  term: number;
  /** The vote that the member cast in `voteTerm`. */
  vote: MemberId;
  voteTerm: number;
  /** The highest log index that the member has acknowledged to the leader of `ackTerm`. */
  ackIndex: number;
  ackTerm: number;
}

interface Watched {
  readonly process: Process;
  readonly server: RunningServer;
  term: number;
  commit: number;
  state: StateType;
  applied: number;
  rev: number;
}

/**
 * How much later than the actual write a member may timestamp a revision. The margin covers waiting for a leader, and a
 * member that is silent for less than an election timeout.
 */
const timeErrorMsMax = 20_000;

export class Oracle {
  readonly model = new Model();
  /** The hash of each entry, by raft index. */
  readonly #entryHash: number[] = [];
  readonly #committedTerm: number[] = [];
  /** The term in which each entry was committed, taken from the leader, which learns of the commit first. */
  readonly #committedIn: number[] = [];
  readonly #ids = new Set<bigint>();
  /** Indexed by revision. `atMs` is when it was first applied; `time` and `user` come from its raft entry. */
  readonly #written: { readonly atMs: number; readonly time: number; readonly user: string }[] = [];
  readonly #leaderOf = new Map<number, Process>();
  readonly #promised = new Map<Machine, Promised>();
  readonly #watched = new Map<Process, Watched>();
  readonly #world: World;
  /** Called when the first member applies an entry. */
  onEffect: ((effect: Effect) => void) | undefined;
  elections = 0;
  checks = 0;
  /** Members that a committed change has removed. */
  readonly removed = new Set<MemberId>();
  /** The voters whose addition was rejected when it was applied. */
  readonly refused = new Set<MemberId>();
  /** The highest index that any member has applied. */
  applied = 0;

  constructor(world: World) {
    this.#world = world;
  }

  // When a process starts, check that it still has everything that it acknowledged before the restart.

  onServerBuilt(process: Process, server: RunningServer): void {
    const { raft, member } = server;
    const promised = this.#promised.get(process.machine);
    const name = process.machine.name;
    if (promised !== undefined) {
      const status = raft.status();
      if (raft.term < promised.term) this.#fail(`${name} forgot term ${promised.term}, it is back at ${raft.term}`);
      if (promised.vote !== 0n && raft.term === promised.voteTerm && status.vote !== promised.vote)
        this.#fail(`${name} forgot its vote in term ${promised.voteTerm}`);
      // Check only within the same term, since a later leader may have overwritten acknowledged entries.
      if (raft.term === promised.ackTerm && raft.lastIndex < promised.ackIndex)
        this.#fail(
          `${name} forgot entries it acknowledged: ${promised.ackIndex} in term ${promised.ackTerm}, the log ends at ${raft.lastIndex}`,
        );
    }
    const watched: Watched = {
      process,
      server,
      term: raft.term,
      commit: 0,
      state: raft.state,
      applied: member.appliedIndex,
      rev: member.kv.currentRev,
    };
    this.#watched.set(process, watched);
    this.#checkState(watched, 'starts');
    this.checkVoters(process);

    // Wrap the apply step to check each entry's order, content and effect.
    const applyNormal = member.applyNormal.bind(member);
    member.applyNormal = (entry, untilMs) => {
      this.#beforeApply(watched, entry);
      const known = this.model.effects[entry.Index];
      let effect = known;
      if (known === undefined && entry.Data.length > 0) {
        const request = InternalRaftRequest.decode(entry.Data);
        // No request may take effect twice (rule G-KV-16).
        const id = request.header?.ID ?? request.ID;
        if (this.#ids.has(id)) this.#fail(`request ${id} took effect twice`);
        this.#ids.add(id);
        effect = this.model.apply(entry.Index, request);
        if (request.alarm?.action === AlarmRequest_AlarmAction.ACTIVATE)
          this.#fail(`an alarm was raised: ${request.alarm.alarm} for ${request.alarm.memberID.toString(16)}`);
        this.onEffect?.(effect);
        this.#written[effect.rev] ??= {
          atMs: this.#world.now,
          time: request.header?.time ?? 0,
          user: request.header?.username ?? '',
        };
      }
      // `applyNormal` returns false if the entry needs more event loop turns. It is then called again.
      if (!applyNormal(entry, untilMs)) return false;
      watched.applied = entry.Index;
      const rev = member.kv.currentRev;
      if (effect !== undefined && rev !== effect.rev)
        this.#fail(
          `${name} is at revision ${rev} after entry ${entry.Index}, not at ${effect.rev}: ${describeEffect(effect)}`,
        );
      if (effect !== undefined && member.lessor.count !== effect.leases)
        this.#fail(`${name} has other leases after entry ${entry.Index}`);
      return true;
    };
    const applyConfChange = member.applyConfChange.bind(member);
    member.applyConfChange = (entry) => {
      this.#beforeApply(watched, entry);
      applyConfChange(entry);
      watched.applied = entry.Index;
      this.checkVoters(process);
      const { type, nodeId } = ConfChangeCodec.decode(entry.Data);
      if (type === ConfChangeType.ConfChangeRemoveNode && member.cluster.isRemoved(nodeId)) this.removed.add(nodeId);
      if (type === ConfChangeType.ConfChangeAddNode && member.cluster.member(nodeId) === undefined)
        this.refused.add(nodeId);
    };
  }

  /**
   * Checks that raft's voters match the cluster's voting members (rule G-R-6). Call it only between applying two
   * entries, or once all committed entries are applied.
   */
  checkVoters({ machine, server }: Process): void {
    if (server === undefined) return;
    const { voters, votersOutgoing } = server.raft.status().confState;
    const members = server.member.cluster.members().filter((m) => !m.isLearner);
    const ids = new Set([...voters, ...votersOutgoing]);
    const counts = [...ids].map((id) => id.toString(16)).sort();
    const are = members.map((m) => m.id.toString(16)).sort();
    if (counts.join(' ') !== are.join(' '))
      this.#fail(`${machine.name} counts the votes of ${counts.join(' ')}, and has members ${are.join(' ')}`);
  }

  /** Checks that each revision timestamp that a member reports is correct or unknown. Returns how many are known. */
  checkTimes({ machine, server }: Process): number {
    let known = 0;
    for (const [revision, written] of this.#written.entries()) {
      const reported = server?.times.of(revision);
      if (written === undefined || reported === undefined || reported.time === 0) continue;
      known++;
      const lateMs = reported.time * 1000 - 1_700_000_000_000 - written.atMs;
      if (reported.time < written.time || lateMs > timeErrorMsMax || reported.user !== written.user)
        this.#fail(
          `${machine.name} remembers revision ${revision} ${lateMs} ms after it was written, by ${JSON.stringify(reported.user)}`,
        );
    }
    return known;
  }

  onProcessEnded(process: Process): void {
    this.#watched.delete(process);
  }

  /** Discards what a machine has acknowledged, after it was removed or lost its data. */
  forget(machine: Machine): void {
    this.#promised.delete(machine);
  }

  #beforeApply(watched: Watched, entry: Entry): void {
    const name = watched.process.machine.name;
    const { raft } = watched.server;
    if (entry.Index > raft.commit) this.#fail(`${name} applies entry ${entry.Index}, committed up to ${raft.commit}`);
    const hash = entryHash(entry);
    const known = this.#entryHash[entry.Index];
    if (known === undefined) {
      this.#entryHash[entry.Index] = hash;
      this.applied = Math.max(this.applied, entry.Index);
    } else if (known !== hash)
      this.#fail(`state machine safety: ${name} applies another entry ${entry.Index} than a member before`);
    this.#world.mix(hash);
  }

  // The following checks run on each raft message that a member sends.

  sent(process: Process, m: Message): void {
    const { machine } = process;
    const hard = m.type === MessageType.MsgAppResp || (m.type === MessageType.MsgVoteResp && !m.reject);
    const leads =
      m.type === MessageType.MsgApp || m.type === MessageType.MsgHeartbeat || m.type === MessageType.MsgSnap;
    if (!hard && !leads) return;
    let p = this.#promised.get(machine);
    if (p === undefined) {
      p = { term: 0, vote: 0n, voteTerm: 0, ackIndex: 0, ackTerm: 0 };
      this.#promised.set(machine, p);
    }
    p.term = Math.max(p.term, m.term);
    if (leads) this.#voted(machine, p, m.term, m.from);
    else if (m.type === MessageType.MsgVoteResp) this.#voted(machine, p, m.term, m.to);
    else if (!m.reject) {
      if (m.term > p.ackTerm) {
        p.ackTerm = m.term;
        p.ackIndex = 0;
      }
      if (m.term === p.ackTerm) p.ackIndex = Math.max(p.ackIndex, m.index);
    }
  }

  #voted(machine: Machine, p: Promised, term: number, candidate: MemberId): void {
    if (term < p.voteTerm) return;
    if (term === p.voteTerm && p.vote !== candidate) this.#fail(`${machine.name} voted twice in term ${term}`);
    p.voteTerm = term;
    p.vote = candidate;
  }

  // Checks that run after each event.

  step(process: Process): void {
    const watched = this.#watched.get(process);
    if (watched === undefined || !process.alive) return;
    this.checks++;
    this.#checkState(watched, '');
  }

  #checkState(w: Watched, when: string): void {
    const { raft, member } = w.server;
    const name = w.process.machine.name;
    const { term, commit, state } = raft;
    if (term < w.term) this.#fail(`${name}: the term went back from ${w.term} to ${term} ${when}`);
    if (commit < w.commit) this.#fail(`${name}: the commit index went back from ${w.commit} to ${commit}`);
    if (member.appliedIndex > commit) this.#fail(`${name}: applied ${member.appliedIndex}, committed ${commit}`);
    if (commit > raft.lastIndex) this.#fail(`${name}: committed ${commit}, the log ends at ${raft.lastIndex}`);
    if (state === StateType.Leader && (w.state !== StateType.Leader || w.term !== term)) {
      const other = this.#leaderOf.get(term);
      if (other !== undefined && other !== w.process)
        this.#fail(`two leaders in term ${term}: ${other.machine.name} and ${name}`);
      this.#leaderOf.set(term, w.process);
      this.elections++;
      for (let i = raft.firstIndex; i < this.#committedTerm.length; i++) {
        const known = this.#committedTerm[i];
        // Delayed votes may elect a leader for an outdated term, so check only entries committed in earlier terms.
        if (known !== undefined && (this.#committedIn[i] as number) < term && raft.termAt(i) !== known)
          this.#fail(`leader completeness: ${name} leads term ${term} without committed entry ${i}`);
      }
    }
    // G-R-4: a leader commits only entries of its own term by counting replicas. Earlier entries commit with them.
    if (
      commit > w.commit &&
      state === StateType.Leader &&
      w.state === StateType.Leader &&
      w.term === term &&
      raft.termAt(commit) !== term
    )
      this.#fail(
        `${name} leads term ${term} and committed entry ${commit} of term ${raft.termAt(commit) ?? 0} by counting`,
      );
    if (commit > w.commit) {
      for (let i = Math.max(w.commit + 1, raft.firstIndex); i <= commit; i++) {
        const t = raft.termAt(i) as number;
        const known = this.#committedTerm[i];
        if (known === undefined) {
          this.#committedTerm[i] = t;
          this.#committedIn[i] = term;
        } else if (known !== t) this.#fail(`committed entry ${i} is of term ${known} and, on ${name}, of term ${t}`);
      }
      this.#world.mix(commit);
    }
    const rev = member.kv.currentRev;
    if (rev < w.rev) this.#fail(`${name}: the revision went back from ${w.rev} to ${rev}`);
    w.term = term;
    w.commit = commit;
    w.state = state;
    w.rev = rev;
  }

  #fail(what: string): void {
    this.#world.fail(what.trim());
  }
}

export function describeEffect(effect: Effect): string {
  const { request } = effect;
  return Object.entries(request)
    .filter(([k, v]) => v !== undefined && k !== 'header' && k !== 'ID')
    .map(([k]) => k)
    .join(',');
}

function entryHash(e: Entry): number {
  let h =
    Math.imul(e.Index, 0x9e3779b1) ^
    Math.imul(e.Term, 0x85ebca6b) ^
    (e.Type === EntryType.EntryNormal ? 0 : 77 + e.Type);
  for (let i = 0; i < e.Data.length; i++) h = Math.imul(h ^ (e.Data[i] as number), 0x01000193);
  return h >>> 0;
}
