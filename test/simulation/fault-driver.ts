/** Injects a simulation's scheduled faults, and heals them all at the end. */
import type { Cluster } from './cluster.ts';
import { ExclusiveFaults, nonEssentialFiles, injectNewerFormat, loseIndex, touchDatabase } from './restart-faults.ts';
import type { Fault } from './knobs.ts';
import type { Machine } from './machine.ts';
import { Operator } from './operator.ts';
import { TransientReadErrors } from './transient-read-errors.ts';

/** The delay before a crashed machine is restarted. */
const restartMs = 500;

/** `slowestMeanMs` is the mean latency of the slowest disk. Almost no operation takes longer than `slowestMs`. */
const slowestMeanMs = 1000;
const slowestMs = 10 * slowestMeanMs;

export class FaultDriver {
  readonly #cluster: Cluster;
  readonly #faults: readonly Fault[];
  readonly operator: Operator;
  readonly #quiet: ExclusiveFaults;
  readonly #readErrors = new TransientReadErrors();
  #healed = false;

  constructor(cluster: Cluster, faults: readonly Fault[]) {
    this.#cluster = cluster;
    this.#faults = faults;
    this.operator = new Operator(cluster);
    this.#quiet = new ExclusiveFaults(cluster, this.operator);
    cluster.onFailedJoin = (machine) => void cluster.world.after(restartMs, () => this.operator.retryJoin(machine));
    cluster.onDied = (machine) => this.#restartIn(machine, restartMs);
  }

  start(): void {
    const { world } = this.#cluster;
    for (const fault of this.#faults) {
      world.at(fault.at, undefined, () => {
        if (!this.#healed && !this.#quiet.busy) this.#strike(fault);
      });
    }
    const copied = this.#faults.find((f) => f.kind === 'olderCopy');
    if (copied !== undefined) world.at(copied.at / 2, undefined, () => this.#quiet.keepImages());
  }

  #restartIn(machine: Machine, ms: number): void {
    this.#cluster.world.after(ms, () => {
      if (machine.process === undefined && !machine.retired) machine.start();
    });
  }

  #target(fault: Fault): Machine | undefined {
    const { live } = this.#cluster;
    if (fault.target < 0) return this.#cluster.leader() ?? live[0];
    return live[fault.target % live.length];
  }

  #strike(fault: Fault): void {
    const cluster = this.#cluster;
    const { world, network, counts } = cluster;
    const machine = this.#target(fault);
    if (machine === undefined) return;
    world.trace?.(`fault ${fault.kind} on ${machine.name} for ${fault.ms} ms`);
    switch (fault.kind) {
      case 'power':
        counts.crashes++;
        machine.powerOff();
        this.#restartIn(machine, fault.ms);
        return;
      case 'kill':
        counts.kills++;
        machine.die('process');
        this.#restartIn(machine, fault.ms);
        return;
      case 'blackout':
        counts.crashes += cluster.live.length;
        for (const [i, m] of cluster.live.entries()) {
          m.powerOff();
          this.#restartIn(m, fault.ms + ((fault.dice >>> (i * 3)) & 7) * 50);
        }
        return;
      case 'pause':
        counts.pauses++;
        // Never shorten a running pause, since that would reorder the events that wait for it.
        machine.pausedUntil = Math.max(machine.pausedUntil, world.now + fault.ms);
        return;
      case 'partition':
        counts.partitions++;
        this.#partition(fault, machine);
        return;
      case 'clog': {
        counts.clogs++;
        for (const other of cluster.live)
          if ((fault.dice >>> other.number) & 1) network.clog(machine.number, other.number, fault.ms);
        return;
      }
      case 'reset':
        counts.resets++;
        for (const other of cluster.live) if (other !== machine) network.reset(machine.number, other.number);
        return;
      case 'fullDisk':
        counts.fullDisks++;
        this.#sickDisk(machine, fault.ms, () => {
          const before = machine.disk.faults.freeBytes;
          const left = fault.dice % 40_000;
          machine.disk.faults.freeBytes = left;
          return () => (machine.disk.faults.freeBytes += before - left);
        });
        return;
      case 'failedSync':
        counts.failedSyncs++;
        this.#sickDisk(machine, fault.ms, () => {
          machine.disk.faults.syncError = 0.3;
          return () => (machine.disk.faults.syncError = 0);
        });
        return;
      case 'slowDisk': {
        counts.slowDisks++;
        const { faults } = machine.disk;
        const before = cluster.knobs.disk.latencyMeanMs ?? 0;
        faults.latencyMeanMs = 20 + (fault.dice % slowestMeanMs);
        world.after(fault.ms, () => (faults.latencyMeanMs = before));
        return;
      }
      case 'diskCrash':
        machine.disk.crashAt = machine.disk.operations + 1 + (fault.dice % 60);
        return;
      case 'wallJump':
        counts.wallJumps++;
        machine.traits.wallOffsetMs += (fault.dice % 7_200_000) - 3_600_000;
        return;
      case 'stop':
        counts.stops++;
        this.#stop(machine, fault.ms, () => undefined);
        return;
      case 'takeOver':
        machine.leavesFile = true;
        this.#stop(machine, fault.ms, () => {
          machine.leavesFile = false;
          touchDatabase(machine.disk);
        });
        return;
      case 'lostIndex':
        counts.lostIndexes++;
        // Clear file faults first: a member cannot recover if it has no index and no space to rebuild it.
        machine.disk.failingFiles = undefined;
        if (fault.dice % 2 === 0) machine.powerOff();
        else machine.die('process');
        loseIndex(machine.disk, fault.dice >>> 1);
        this.#restartIn(machine, fault.ms);
        return;
      case 'laterFormat':
        if (machine.stopsFor !== undefined) return;
        machine.powerOff();
        injectNewerFormat(machine, fault.dice, () => this.#restartIn(machine, fault.ms));
        return;
      case 'sickFiles':
        if (machine.disk.failingFiles !== undefined) return;
        counts.sickFiles++;
        machine.disk.failingFiles = {
          matches: nonEssentialFiles(machine.disk),
          code: fault.dice % 2 === 0 ? 'ENOSPC' : 'EIO',
        };
        world.after(fault.ms * 3, () => (machine.disk.failingFiles = undefined));
        return;
      case 'refusesSnapshots':
        // Take the member down first, so that it falls behind and needs a snapshot.
        machine.die('process');
        this.#restartIn(machine, fault.ms);
        machine.refusesSnapshots = true;
        return;
      case 'readError':
        this.#readErrors.begin(machine, fault.ms * 3, fault.dice % 2 === 1);
        return;
      case 'emptied':
      case 'olderCopy':
        this.#quiet.forget(fault.dice, fault.kind === 'olderCopy');
        return;
      case 'downToOne':
        this.#quiet.removeAllButOne(fault.dice);
        return;
      case 'crashPoints':
        cluster.crashPoint = 0.002 + (fault.dice % 100) / 5000;
        world.after(fault.ms, () => (cluster.crashPoint = 0));
        return;
      case 'members':
        this.operator.act(fault.dice);
        return;
    }
  }

  /** Shuts a member down gracefully, then calls `stopped`. */
  #stop(machine: Machine, ms: number, stopped: () => void): void {
    const { process } = machine;
    if (process?.channel === undefined) return;
    const { world } = this.#cluster;
    world.at(world.now, process, () => {
      const end = (): void => {
        if (!process.alive) return;
        machine.die('process');
        stopped();
        this.#restartIn(machine, ms);
      };
      process.server?.stop().then(end, (error: unknown) => machine.ended(process, error));
    });
  }

  #sickDisk(machine: Machine, ms: number, begin: () => () => void): void {
    if (machine.diskFaulty) return;
    machine.diskFaulty = true;
    const undo = begin();
    const { world, knobs } = this.#cluster;
    world.after(ms, () => {
      undo();
      if (knobs.staysUp === true) {
        // Clear `diskFaulty` only after a delay, since a process that hit a disk error may still be shutting down.
        world.after(restartMs, () => (machine.diskFaulty = false));
        machine.lateErrorsUntil = world.now + slowestMs;
        return;
      }
      // Drop the page cache: after a failed sync, it holds data that is readable but not on the disk.
      if (machine.process === undefined) machine.disk.crash();
      else machine.powerOff();
      machine.diskFaulty = false;
      this.#restartIn(machine, restartMs);
    });
  }

  #partition(fault: Fault, machine: Machine): void {
    const { network, world, live } = this.#cluster;
    const cut: [number, number][] = [];
    const both = (a: Machine, b: Machine): void => {
      cut.push([a.number, b.number], [b.number, a.number]);
    };
    const side = (m: Machine): number => (fault.dice >>> (8 + m.number)) & 1;
    const others = live.filter((m) => m !== machine);
    switch (fault.dice % 6) {
      case 0:
      case 1:
        for (const m of others) both(machine, m);
        break;
      case 2:
        for (const m of others) cut.push([machine.number, m.number]);
        break;
      case 3:
        for (const m of others) cut.push([m.number, machine.number]);
        break;
      case 4:
        // A partial partition: `machine` stays connected to both sides.
        for (const a of others) for (const b of others) if (a.number < b.number && side(a) !== side(b)) both(a, b);
        break;
      default:
        for (const a of live) for (const b of live) if (a.number < b.number && side(a) !== side(b)) both(a, b);
    }
    for (const [a, b] of cut) network.cut(a, b, true);
    world.after(fault.ms, () => {
      for (const [a, b] of cut) network.cut(a, b, false);
    });
  }

  /**
   * Restarts all machines, and repairs links and disks. Paused processes are not resumed early, since that would
   * reorder their delayed events.
   */
  heal(): void {
    const cluster = this.#cluster;
    const { network, world } = cluster;
    this.#healed = true;
    this.operator.stop();
    cluster.crashPoint = 0;
    network.healAll();
    network.faults = {
      ...network.faults,
      loss: 0,
      duplicate: 0,
      // With one entry per message, reordering makes a leader resend faster than a slow machine rejects (seed 168421).
      inOrder: true,
      delayMinMs: Math.min(1, network.faults.delayMinMs),
      delayMeanMs: Math.min(1, network.faults.delayMeanMs),
    };
    for (const m of cluster.live) {
      m.disk.crashAt = undefined;
      m.disk.failingFiles = undefined;
      m.disk.failsRead = undefined;
      m.refusesSnapshots = false;
      Object.assign(m.disk.faults, {
        syncError: 0,
        writeError: 0,
        stall: 0,
        latencyMinMs: 0,
        latencyMeanMs: 0,
        freeBytes: 2 ** 40,
      });
      if (m.process === undefined) this.#restartIn(m, 1);
    }
    world.trace?.('healed');
  }
}
