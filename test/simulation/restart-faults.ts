/**
 * Faults that change a machine's data before it restarts.
 *
 * The member must recover from a lost index and from an externally modified database file. It must also serve a store
 * in a newer format once the newer release is back. With an empty disk or an old copy of its data, the member has lost
 * acknowledged writes, and must stop before that does harm.
 */
import { resolveDataDirPaths } from '../../src/server/bootstrap/data-dir.ts';
import { replaceByPlaceholder } from '../../src/server/bootstrap/database-file.ts';
import { reconcileDatabaseFile } from '../unit/server/bootstrap/reconcile.ts';
import { convertEtcdDatabaseInPlace } from '../../src/server/offline/adopt.ts';
import { NewerFormatError } from '../../src/store/revlog/format-error.ts';
import { headerRecordBytes, recordHeaderBytes } from '../../src/store/revlog/format.ts';
import type { Log } from '../../src/base/log.ts';
import type { Disk } from '../../src/base/disk.ts';
import type { Cluster } from './cluster.ts';
import type { Machine, Process } from './machine.ts';
import type { Operator } from './operator.ts';
import type { DiskImage, FailingFiles, SimDisk } from './sim-disk.ts';

const paths = resolveDataDirPaths({ dataDir: 'data', walDir: '' });
const { snapDir } = paths;
/** While waiting for a stable cluster, poll every `lookMs`, at most `looksMax` times. */
const lookMs = 100;
const looksMax = 100;
/** The minimum downtime after a power loss. */
const bootMs = 10;
/** The service manager's restart delay. */
const restartMs = 100;
/** How long a member's removal takes, from the request until the change is durable. */
const removalMs = 60;
/** A member must detect lost entries within this many election timeouts, since every heartbeat reveals the loss. */
const noticeElections = 6;

/**
 * Matches the store files that a member can serve without: temporary files, and the current index, which can be
 * rebuilt.
 */
export function nonEssentialFiles(disk: SimDisk): FailingFiles['matches'] {
  const dir = storeOf(disk);
  const index = new Set(dir === undefined ? [] : disk.list(dir).filter((name) => name.startsWith('index')));
  return (path, op) => {
    if (dir === undefined || !path.startsWith(`${dir}/`)) return false;
    const name = path.slice(dir.length + 1);
    // A recreated file no longer lies on the bad sectors, so stop injecting errors into it.
    if (op === 'create') index.delete(name);
    return name.endsWith('.tmp') || index.has(name);
  };
}

/** The store's directory; undefined when there is none yet. */
function storeOf(disk: SimDisk): string | undefined {
  return disk.stat(paths.backendDir) === undefined ? undefined : paths.backendDir;
}

/** Deletes some or all index files, or flips a bit in one. The machine must be down. */
export function loseIndex(disk: SimDisk, dice: number): void {
  const dir = storeOf(disk);
  if (dir === undefined) return;
  const files = disk.list(dir).filter((name) => name.startsWith('index'));
  const one = files[(dice >>> 4) % Math.max(1, files.length)];
  if (one === undefined) return;
  const bytes = disk.stat(`${dir}/${one}`)?.bytes ?? 0;
  if (dice % 4 === 0 && bytes > 0) disk.flipBit(`${dir}/${one}`, (dice >>> 8) % bytes, (dice >>> 5) & 7);
  else for (const name of dice % 4 === 1 ? [one] : files) disk.unlink(`${dir}/${name}`);
}

/** The offsets of the checksum and the format version in a segment's header. */
const [checksumAt, versionAt] = [0, recordHeaderBytes + 8];

/**
 * Marks a segment as written in a newer format. The member must report that and change nothing. The mark is then
 * removed, to simulate the return of the newer release. The machine must be down; `restart` starts it.
 */
export function injectNewerFormat(machine: Machine, dice: number, restart: () => void): void {
  const { disk, cluster } = machine;
  const dir = storeOf(disk);
  const segments = dir === undefined ? [] : disk.list(dir).filter((name) => name.endsWith('.seg'));
  const path = `${dir ?? ''}/${segments[dice % 2 === 0 ? segments.length - 1 : (dice >>> 1) % segments.length] ?? ''}`;
  const toggle = (): void => {
    if (disk.stat(path) === undefined)
      return cluster.world.fail(`${machine.name} has removed ${path}, which is of a later format`);
    disk.flipBit(path, checksumAt, 0);
    disk.flipBit(path, versionAt, 1);
  };
  if (segments.length > 0 && (disk.stat(path)?.bytes ?? 0) > headerRecordBytes) {
    toggle();
    cluster.counts.laterFormats++;
    machine.stopsFor = (_process, error) => {
      if (!(error instanceof NewerFormatError))
        cluster.world.fail(`${machine.name} takes a later format for something else: ${String(error)}`);
      toggle();
      restart();
    };
  }
  restart();
}

/** After a graceful shutdown, makes the database file look externally modified, as by `etcdutl defrag` or etcd. */
export function touchDatabase(disk: SimDisk): void {
  const mark = `${snapDir}/db.exported`;
  if (disk.stat(mark) !== undefined) disk.flipBit(mark, 100, 0);
}

/**
 * Converts an externally modified database file before the server starts. The server would do this itself, but it
 * imports the code lazily, which takes real time and would make runs nondeterministic.
 */
export async function adoptDatabaseBeforeStart(process: Process, disk: Disk, log: Log): Promise<void> {
  if (disk.stat(snapDir) === undefined || reconcileDatabaseFile(disk, snapDir) !== 'changed') return;
  const { counts } = process.machine.cluster;
  await convertEtcdDatabaseInPlace({ disk, clock: process.clock, log, storageLog: log, lockTimeoutMs: 1 }, paths);
  replaceByPlaceholder(disk, snapDir);
  counts.takeOvers++;
  process.tookOver = true;
}

/**
 * Faults whose effects can be distinguished from bugs only in isolation. Each waits for a healthy cluster, and blocks
 * other faults until it is over.
 */
export class ExclusiveFaults {
  readonly #cluster: Cluster;
  readonly #operator: Operator;
  /** An old disk image of each machine, with which to simulate an operator restoring an outdated copy. */
  readonly #images = new Map<Machine, DiskImage>();
  /** Whether an exclusive fault is running or waiting to run. */
  busy = false;

  constructor(cluster: Cluster, operator: Operator) {
    this.#cluster = cluster;
    this.#operator = operator;
  }

  keepImages(): void {
    for (const m of this.#cluster.live) if (!this.#images.has(m) && m.up) this.#images.set(m, m.disk.image());
  }

  /** Restarts a member with an old image of its disk if `older` is set, or else with an empty disk. */
  forget(dice: number, older: boolean): void {
    this.#whenSteady((leader) => this.#send(leader, dice, older));
  }

  /**
   * Removes all members but one, the leader last, then crashes the survivor, which must restart as a single-member
   * cluster. If the leader acknowledged the removal, the survivor may not know of it yet and restart with two voters,
   * so the removed member must still be reachable.
   */
  removeAllButOne(dice: number): void {
    this.#whenSteady((leader) => {
      const { live, world, counts } = this.#cluster;
      const followers = live.filter((m) => m !== leader);
      const stays = (dice >>> 16) % 4 === 0 ? leader : (followers[(dice >>> 4) % followers.length] as Machine);
      const go = live.filter((m) => m !== stays).sort((a, b) => Number(a === leader) - Number(b === leader));
      const over = (): void => void (this.busy = false);
      const next = (): void => {
        const gone = go.shift();
        if (gone?.memberId === undefined) return over();
        const isLast = go.length === 0;
        const cutShort = isLast && (dice >>> 8) % 3 === 0;
        if (cutShort) {
          // Cut the power at a random time between the request and the moment when the change is durable.
          world.after((dice >>> 18) % removalMs, () => {
            if (!stays.up) return;
            stays.powerOff();
            world.after(restartMs, () => stays.start());
          });
        }
        this.#operator.removeThrough(isLast && dice % 3 === 0 ? leader : stays, gone.memberId, (done) => {
          if (!done) return this.#whenAlone(stays, over);
          if (!isLast) return next();
          counts.lastOnes++;
          if (cutShort) return this.#whenAlone(stays, over);
          if (dice % 2 === 0) stays.powerOff();
          else stays.die('process');
          world.after(restartMs, () => stays.start());
          this.#whenAlone(stays, over);
        });
      };
      next();
    });
  }

  /** Waits until `machine` knows that it is the only member. Until then, it may need the removed member's vote. */
  #whenAlone(machine: Machine, then: () => void): void {
    let looks = 0;
    const look = (): void => {
      if (machine.process?.server?.member.cluster.members().length === 1 || ++looks === looksMax) then();
      else this.#cluster.world.after(lookMs, look);
    };
    look();
  }

  /** Runs `act` once the cluster is stable, or gives up after a timeout. `act` must clear `busy` when it is done. */
  #whenSteady(act: (leader: Machine) => void): void {
    if (this.busy) return;
    this.busy = true;
    let looks = 0;
    const look = (): void => {
      const leader = this.#steadyLeader();
      if (leader !== undefined) act(leader);
      else if (++looks < looksMax) this.#cluster.world.after(lookMs, look);
      else this.busy = false;
    };
    look();
  }

  /**
   * Returns the leader if all members follow it and have all committed entries, so that wiping one member loses no
   * data.
   */
  #steadyLeader(): Machine | undefined {
    const { live, network } = this.#cluster;
    const leader = this.#cluster.leader();
    const server = leader?.process?.server;
    if (leader === undefined || server === undefined || !this.#operator.isIdle || this.#operator.isBusy)
      return undefined;
    const voters = server.member.cluster.members().filter((m) => !m.isLearner);
    if (voters.length < 3 || live.length !== server.member.cluster.members().length) return undefined;
    const well = live.every((m) => {
      const s = m.process?.server;
      if (s === undefined || m.process?.channel === undefined || m.diskFaulty || m.disk.crashAt !== undefined)
        return false;
      if (live.some((other) => other !== m && network.isCut(m.number, other.number))) return false;
      return (
        s.member.leader === server.member.memberId &&
        s.raft.term === server.raft.term &&
        s.raft.lastIndex >= server.raft.commit
      );
    });
    return well ? leader : undefined;
  }

  #send(leader: Machine, dice: number, older: boolean): void {
    const cluster = this.#cluster;
    const { world, counts, knobs } = cluster;
    const followers = cluster.live.filter((m) => m !== leader && (!older || this.#images.has(m)));
    const machine = followers[(dice >>> 4) % Math.max(1, followers.length)];
    const server = leader.process?.server;
    if (machine?.memberId === undefined || server === undefined) {
      this.busy = false;
      return;
    }
    const id = machine.memberId;
    const { term } = server.raft;
    const isLost = (): boolean => {
      const own = machine.process?.server?.raft;
      return own !== undefined && (server.raft.status().progress.get(id)?.match ?? 0) > own.lastIndex;
    };
    counts.forgotten++;
    machine.powerOff();
    machine.disk.replaceWith(older ? this.#images.get(machine) : undefined);
    cluster.oracle.forget(machine);
    world.trace?.(`${machine.name} comes back ${older ? 'with an older copy' : 'empty'}`);
    machine.joining = true;
    machine.initialCluster = this.#operator.clusterOf(leader, machine);
    const over = (): void => {
      machine.stopsFor = undefined;
      this.busy = false;
    };
    machine.stopsFor = () => {
      counts.forgottenStops++;
      // Restart the member, as a service manager would. It must stop again without contacting its peers.
      machine.stopsFor = ({ server: built }) => {
        over();
        if (built !== undefined)
          world.fail(`${machine.name} stopped as it lacks entries that it acknowledged, and takes part again`);
        this.#operator.replace(machine, id);
      };
      world.after(restartMs, () => machine.start());
    };
    world.after(bootMs, () => machine.start());
    const noticeMs = noticeElections * knobs.tickMs * knobs.electionTicks;
    const notice = (): void => {
      if (machine.stopsFor === undefined) return;
      const { process } = machine;
      // Give the member `noticeMs` of uptime to detect the loss.
      if (process?.server === undefined || world.now - process.builtAt < noticeMs)
        return void world.after(noticeMs, notice);
      // Require the member to stop only if the leader is unchanged. A new leader would just resend the lost entries.
      const same = leader.process?.server === server && server.member.isLeader && server.raft.term === term;
      if (same && (isLost() || !older)) world.fail(`${machine.name} lacks entries that it acknowledged, and goes on`);
      over();
    };
    notice();
  }
}
