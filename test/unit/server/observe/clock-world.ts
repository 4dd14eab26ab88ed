/**
 * A cluster in simulated time whose machines restart, pause, sleep and lose touch with the others, and
 * whose clocks go wrong. Members are replaced, lose their files, and compact. It writes revisions, and
 * knows when each was really written.
 */
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { Clock, SystemUptime, Timer } from '../../../../src/base/clock.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RevisionTimes } from '../../../../src/server/times/revision-times.ts';
import { RevisionTimesSync, type RevisionTimesSyncOptions } from '../../../../src/server/times/revision-times-sync.ts';
import { random } from '../../../support/random.ts';

const epochMs = 1_700_000_000_000;
/** How long a machine takes to start. */
const bootMs = 5000;
/** Clocks may differ by five seconds, and times are rounded to seconds. */
const errorMs = 6500;
/** By how much time synchronisation corrects a clock in two seconds, if it does so slowly. */
const slewMs = 160;
/** After a pause, a machine may not know for this long that it was paused. */
const unawareMs = 10_000;

interface Due {
  readonly atMs: number;
  readonly fn: () => void;
}

class World {
  nowMs = bootMs;
  #timers: Due[] = [];

  after(ms: number, fn: () => void): Timer {
    const due: Due = { atMs: this.nowMs + ms, fn };
    // Those of one moment run in order.
    const at = this.#timers.findIndex((one) => one.atMs > due.atMs);
    this.#timers.splice(at < 0 ? this.#timers.length : at, 0, due);
    return { cancel: () => void (this.#timers = this.#timers.filter((one) => one !== due)) };
  }

  pass(ms: number): void {
    const endMs = this.nowMs + ms;
    for (let next = this.#timers[0]; next !== undefined && next.atMs <= endMs; next = this.#timers[0]) {
      this.#timers.shift();
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.fn();
    }
    this.nowMs = endMs;
  }
}

class Machine implements Clock {
  readonly #world: World;
  /** By how much the clock is ahead, ms. */
  wrongMs = 0;
  /** Time that the monotonic clock did not count, and that of it which the machine does not know of, ms. */
  asleepMs = 0;
  #unnoticedMs = 0;
  /** How much time synchronisation has added to all clocks of the machine. */
  #fasterMs = 0;
  #bootedAtMs = 0;
  #boot = 1;
  /** When the machine was paused, ms; undefined if it runs. */
  pausedAtMs: number | undefined;
  resumedAtMs = -Infinity;

  constructor(world: World) {
    this.#world = world;
  }

  get #nowMs(): number {
    return this.pausedAtMs ?? this.#world.nowMs;
  }
  wall(): number {
    return epochMs + this.#nowMs + this.wrongMs;
  }
  mono(): number {
    return this.#nowMs - this.asleepMs + this.#fasterMs;
  }
  sinceBoot(): SystemUptime {
    return { id: `boot ${this.#boot}`, ms: this.#nowMs - this.#bootedAtMs - this.#unnoticedMs + this.#fasterMs };
  }
  after(ms: number, fn: () => void): Timer {
    return this.#world.after(ms, fn);
  }
  every(): Timer {
    throw new Error('not needed');
  }
  defer(fn: () => void): void {
    this.#world.after(0, fn);
  }

  reboot(): void {
    this.#boot++;
    this.#bootedAtMs = this.#nowMs - bootMs;
    this.#unnoticedMs = 0;
    this.#fasterMs = 0;
  }

  /** @param isNoticed  whether the machine knows how long it was paused, as after sleep */
  resume(isNoticed: boolean): void {
    const ms = this.#world.nowMs - (this.pausedAtMs ?? this.#world.nowMs);
    this.pausedAtMs = undefined;
    this.resumedAtMs = this.#world.nowMs;
    this.asleepMs += ms;
    if (!isNoticed) this.#unnoticedMs += ms;
  }

  /**
   * The clock stood still during the pause. Time synchronisation corrects it later: at once, or by
   * making all clocks of the machine go faster.
   */
  lag(ms: number, afterMs: number, isSlow: boolean): void {
    this.wrongMs = -ms;
    const correct = (): void => {
      // Somebody else has set the clock.
      if (this.wrongMs !== -ms) return;
      const partMs = isSlow ? Math.min(ms, slewMs) : ms;
      this.wrongMs = (ms = ms - partMs) === 0 ? 0 : -ms;
      if (isSlow) this.#fasterMs += partMs;
      if (ms > 0) this.#world.after(2000, correct);
    };
    this.#world.after(afterMs, correct);
  }
}

interface Entry {
  readonly revision: number;
  readonly proposer: bigint;
  readonly proposedMs: number;
}

class Member {
  readonly id: bigint;
  readonly machine: Machine;
  readonly disk: MemoryDisk;
  times: RevisionTimes;
  upkeep: RevisionTimesSync | undefined;
  revision = 1;
  committed = 1;
  isUp = false;
  isCut = false;
  isLate = false;
  /** How long entries are on their way to this member, ms. */
  delayMs = 0;

  constructor(id: bigint, world: World) {
    this.id = id;
    this.machine = new Machine(world);
    this.disk = new MemoryDisk(this.machine);
    this.disk.mkdir('member', 0o700);
    this.times = this.open(true);
  }

  open(isNew: boolean): RevisionTimes {
    return (this.times = new RevisionTimes({
      clock: this.machine,
      disk: this.disk,
      log: silentLog,
      dir: 'member',
      isNew,
    }));
  }

  get isReached(): boolean {
    return this.isUp && !this.isCut && this.machine.pausedAtMs === undefined;
  }

  get isInTime(): boolean {
    return this.isReached && this.delayMs === 0;
  }

  apply({ revision, proposer, proposedMs }: Entry): void {
    this.revision = revision;
    const request = { ...InternalRaftRequest.create(), header: { ID: 1n, username: 'ann', authRevision: 0 } };
    this.times.applied(revision, request, {
      isLate: this.isLate,
      proposedAt: () => (proposer === this.id ? proposedMs : undefined),
    });
  }
}

export interface ClockWorldOptions {
  readonly seed: number;
  readonly members: number;
  /** How many clocks may be wrong at the same time. */
  readonly wrongClocks: number;
  /** Whether links may become slow without breaking. */
  readonly slowLinks?: boolean;
}

export class ClockWorld {
  readonly #options: ClockWorldOptions;
  readonly #random: () => number;
  readonly #world = new World();
  #members: readonly Member[];
  readonly #log: Entry[] = [];
  /** When each revision was written; the store began with revision 1. */
  readonly #writtenMs: number[] = [0, 0];
  /** What happened, for a failure. */
  readonly events: string[] = [];
  #compacted = -1;
  asked = 0;
  /** How many questions some member answered, and how many all did. */
  known = 0;
  knownToAll = 0;
  /** Answers that were wrong. */
  readonly wrong: string[] = [];

  constructor(options: ClockWorldOptions) {
    this.#options = options;
    this.#random = random(options.seed);
    this.#members = Array.from({ length: options.members }, (_, i) => new Member(BigInt(i + 1), this.#world));
    this.#lastId = options.members;
    for (const member of this.#members) this.#start(member);
  }

  #lastId = 0;

  #pick(below: number): number {
    return Math.floor(this.#random() * below);
  }

  #any(): Member {
    return this.#members[this.#pick(this.#members.length)] as Member;
  }

  #note(text: string): void {
    this.events.push(`${Math.round(this.#world.nowMs / 1000)} s, revision ${this.#log.length + 1}: ${text}`);
  }

  #start(member: Member): void {
    member.isUp = true;
    member.isLate = member.revision > 1 || this.#log.length > 0;
    member.times.opened(member.revision);
    const { times } = member;
    const compactRev = (): number => this.#compacted;
    const leader = (): bigint => this.#members.find((one) => one.isInTime)?.id ?? 0n;
    const own = {
      clock: member.machine,
      memberId: member.id,
      cluster: { members: () => this.#members.map(({ id }) => ({ id })) },
      kv: {
        get compactRev() {
          return compactRev();
        },
        compacting: false,
      },
      get isLate() {
        return member.isLate;
      },
      get leader() {
        return leader();
      },
    };
    const transport: RevisionTimesSyncOptions['transport'] = {
      activeSince: (id) =>
        member.isReached && this.#members.some((one) => one.id === id && one.isReached) ? 0 : undefined,
      revisionTimes: (id, from, done) => {
        const other = this.#members.find((one) => one.id === id);
        const answer = (body: Buffer | undefined): void => {
          if (member.isUp && member.times === times) done(body);
        };
        const lagMs = this.#pick(10) === 0 ? this.#pick(3000) : this.#pick(20);
        this.#world.after(lagMs, () => {
          const body =
            member.isReached && other?.isReached === true ? Buffer.concat([...other.times.encoded(from)]) : undefined;
          this.#world.after(body === undefined ? 5000 : this.#pick(20), () => answer(body));
        });
      },
    };
    member.upkeep = new RevisionTimesSync({
      member: own as unknown as RevisionTimesSyncOptions['member'],
      transport,
      times,
    });
    this.#catchUp(member);
  }

  #catchUp(member: Member, last = this.#log.length): void {
    if (!member.isReached || (member.isLate && last < this.#log.length)) return;
    for (const entry of this.#log.slice(member.revision - 1, last)) member.apply(entry);
    member.isLate = false;
  }

  #commit(member: Member): void {
    member.times.save();
    this.#world.pass(0);
    member.committed = member.revision;
  }

  #stop(member: Member): void {
    // A member that is killed reads its last entries again.
    if (this.#pick(3) > 0) this.#commit(member);
    member.upkeep?.stop();
    member.times.close();
    this.#world.pass(0);
    member.isUp = false;
    member.revision = member.committed;
  }

  #restart(member: Member, isReboot: boolean): void {
    if (isReboot) {
      member.machine.reboot();
      // Nobody could notice that with a single member.
      if (this.#members.length > 1 && this.#pick(2) === 0) this.#setClock(member);
    }
    this.#note(`${member.id} starts${isReboot ? ', and its machine' : ''}`);
    if (!isReboot && this.#members.length > 1 && this.#pick(20) === 0) {
      this.#note('its times are lost');
      member.disk.unlink('member/revision-times');
    }
    member.open(false);
    this.#start(member);
  }

  /** A clock that is wrong becomes right, and one that is right becomes wrong if that is allowed. */
  #setClock(member: Member): void {
    const { machine } = member;
    const wrong = this.#members.filter((one) => one.machine.wrongMs !== 0);
    if (machine.wrongMs !== 0) machine.wrongMs = 0;
    else if (wrong.length < this.#options.wrongClocks)
      machine.wrongMs =
        ([3_600_000, -3_600_000, 7_200_000][this.#pick(6)] ?? this.#pick(7_200_000) - 3_600_000) +
        10_000 * Number(member.id);
    this.#note(`the clock of ${member.id} is wrong by ${Math.round(machine.wrongMs / 1000)} s`);
  }

  #write(): void {
    const reached = this.#members.filter((one) => one.isReached);
    if (2 * reached.filter((one) => one.isInTime).length <= this.#members.length) return;
    const proposer = reached[this.#pick(reached.length)] as Member;
    this.#log.push({ revision: this.#log.length + 2, proposer: proposer.id, proposedMs: proposer.machine.wall() });
    this.#writtenMs.push(this.#world.nowMs);
    const last = this.#log.length;
    for (const member of reached) {
      if (member.delayMs === 0) this.#catchUp(member);
      else this.#world.after(member.delayMs, () => this.#catchUp(member, last));
    }
  }

  /** Something that happens to one machine, or to its way to the others. */
  #strike(): void {
    const member = this.#any();
    const { machine } = member;
    const isAlone = this.#members.length === 1;
    switch (this.#pick(this.#options.slowLinks === true ? 9 : 7)) {
      case 0:
        if (member.isUp && machine.pausedAtMs === undefined) return this.#setClock(member);
        return;
      case 1:
        if (machine.pausedAtMs !== undefined) return;
        if (member.isUp) {
          this.#note(`${member.id} stops`);
          this.#stop(member);
        } else this.#restart(member, this.#pick(2) === 0);
        return;
      case 2:
        if (!member.isUp || machine.pausedAtMs !== undefined) return;
        this.#note(`the machine of ${member.id} is paused`);
        machine.pausedAtMs = this.#world.nowMs;
        return;
      case 3:
        if (!isAlone) member.isCut = !member.isCut;
        this.#note(`${member.id} is ${member.isCut ? 'cut off' : 'connected'}`);
        if (!member.isCut) this.#comeBack(member);
        return;
      case 4:
        for (const one of this.#members) if (one.machine.pausedAtMs !== undefined) this.#resume(one);
        return;
      case 5:
        if (this.#pick(3) > 0) return;
        this.#compacted = Math.max(this.#compacted, this.#log.length - this.#pick(100));
        return this.#note(`revisions before ${this.#compacted} are compacted`);
      case 6:
        if (!isAlone && this.#pick(3) === 0) this.#replace(member);
        return;
      default:
        // A majority is reached in time.
        for (const one of this.#members) one.delayMs = 0;
        if (this.#members.length > 2) member.delayMs = this.#pick(20_000);
        this.#note(`what is sent to ${member.id} takes ${Math.round(member.delayMs / 1000)} s`);
    }
  }

  /** A new member on a new machine gets a snapshot, and later entries one by one. */
  #replace(old: Member): void {
    if (this.#members.filter((one) => one !== old && one.isReached).length * 2 <= this.#members.length) return;
    if (old.isUp) this.#stop(old);
    const member = new Member(BigInt(++this.#lastId), this.#world);
    this.#members = this.#members.map((one) => (one === old ? member : one));
    this.#note(`${member.id} replaces ${old.id}`);
    member.times.opened(1);
    member.revision = Math.max(1, this.#log.length + 1 - this.#pick(30));
    this.#start(member);
  }

  #resume(member: Member): void {
    const isNoticed = this.#pick(3) === 0 || (this.#members.length < 3 && this.#options.wrongClocks === 0);
    const { machine } = member;
    const pausedMs = this.#world.nowMs - (machine.pausedAtMs ?? 0);
    machine.resume(isNoticed);
    const wrong = this.#members.filter((one) => one.machine.wrongMs !== 0).length;
    if (
      !isNoticed &&
      this.#members.length > 1 &&
      machine.wrongMs === 0 &&
      wrong < this.#options.wrongClocks &&
      this.#pick(2) === 0
    ) {
      machine.lag(pausedMs, this.#pick(120_000), pausedMs < 60_000);
      this.#note(`the clock of ${member.id} lags by ${Math.round(pausedMs / 1000)} s`);
    }
    this.#note(`the machine of ${member.id} goes on, and ${isNoticed ? 'knows' : 'does not know'} that it was paused`);
    this.#comeBack(member);
  }

  #comeBack(member: Member): void {
    member.isLate = true;
    this.#catchUp(member);
  }

  /** All machines lose power, and start again. */
  #fail(): void {
    this.#note('the power fails');
    for (const member of this.#members) {
      if (member.machine.pausedAtMs !== undefined) this.#resume(member);
      if (member.isUp) this.#stop(member);
    }
    this.#world.pass(this.#pick(600_000));
    for (const member of this.#members) this.#restart(member, true);
  }

  /** Brings everything back, but leaves wrong clocks wrong. */
  #mend(): void {
    for (const member of this.#members) {
      if (member.machine.pausedAtMs !== undefined) this.#resume(member);
      member.isCut = false;
      member.delayMs = 0;
      if (member.isUp) this.#comeBack(member);
      else this.#restart(member, false);
    }
  }

  /** Asks all members for the revisions at random times, as `get --at` does. */
  #ask(): void {
    const { nowMs } = this.#world;
    for (let i = 0; i < 20; i++) {
      const agoMs = this.#pick(2) === 0 ? this.#pick(nowMs - bootMs) : this.#pick(Math.min(nowMs - bootMs, 1_200_000));
      const newestAt = (ms: number): number => this.#writtenMs.findLastIndex((at) => at <= ms);
      const [earliest, latest] = [newestAt(nowMs - agoMs - errorMs), newestAt(nowMs - agoMs + errorMs)];
      const members = this.#members.filter(
        (one) => one.isReached && one.revision > this.#log.length && nowMs - one.machine.resumedAtMs >= unawareMs,
      );
      // The empty store has no time.
      if (earliest < Math.max(2, this.#compacted) || members.length === 0) continue;
      const answers = members.map((one) => one.times.at(one.machine.wall() - agoMs) ?? 0);
      this.asked++;
      if (answers.some((found) => found > 0)) this.known++;
      if (answers.every((found) => found > 0)) this.knownToAll++;
      for (const [k, found] of answers.entries())
        if (found > 0 && (found < earliest || found > latest))
          this.wrong.push(
            `member ${members[k]?.id} finds ${found}, not ${earliest} to ${latest}, for ${Math.round((nowMs - agoMs) / 1000)} s`,
          );
    }
  }

  run(rounds: number): void {
    for (let round = 0; round < rounds && this.wrong.length === 0; round++) {
      for (let writes = this.#pick(40); writes > 0; writes--) {
        if (this.#pick(10) === 0) this.#strike();
        this.#world.pass(this.#pick(20_000));
        this.#write();
        for (const member of this.#members) if (member.isUp && this.#pick(10) > 0) this.#commit(member);
        if (this.#pick(12) === 0 && this.#options.wrongClocks > 0) this.#ask();
      }
      if (this.#pick(5) === 0) this.#fail();
      this.#mend();
      // Let the members compare their clocks.
      this.#world.pass(60_000);
      this.#ask();
    }
  }
}
