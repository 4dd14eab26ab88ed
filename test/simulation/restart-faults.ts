/**
 * Faults that change a machine's data before it restarts. After a lost index, a store in a newer format (once the newer
 * program is back) or an externally modified database file, the member must serve normally. With no data or an older
 * copy, it has lost acknowledged writes and must stop before that does harm.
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
/** Between two looks whether the cluster has come to rest, and how often to look. */
const lookMs = 100;
const looksMax = 100;
/** A machine is back no sooner after it lost power. */
const bootMs = 10;
/** A supervisor's rest. */
const restartMs = 100;
/** So long takes the removal of a member, from the request to the durable store. */
const removalMs = 60;
/** Election timeouts in which a member must have noticed that it lacks what it acknowledged: each heartbeat tells it. */
const noticeElections = 6;

/** Files of the store without which a member can serve: what the background makes, and the index that is there now, which can be made anew beside it. */
export function nonEssentialFiles(disk: SimDisk): FailingFiles['matches'] {
  const dir = storeOf(disk);
  const index = new Set(dir === undefined ? [] : disk.list(dir).filter((name) => name.startsWith('index')));
  return (path, op) => {
    if (dir === undefined || !path.startsWith(`${dir}/`)) return false;
    const name = path.slice(dir.length + 1);
    // Made anew it lies elsewhere on the disk.
    if (op === 'create') index.delete(name);
    return name.endsWith('.tmp') || index.has(name);
  };
}

/** The store's directory; undefined when there is none yet. */
function storeOf(disk: SimDisk): string | undefined {
  return disk.stat(paths.backendDir) === undefined ? undefined : paths.backendDir;
}

/** Takes a part of the index, or all of it, or flips a bit in it. The machine is down. */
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

/** Where a segment's header has its version, and the checksum over both. */
const [checksumAt, versionAt] = [0, recordHeaderBytes + 8];

/**
 * The machine had a newer program for a while, which wrote a segment in its own format. This one must say so and touch nothing: then the newer one comes
 * back, here with all it had written in today's format. The machine is down; `restart` starts it.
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

/** After an orderly stop: the database file is not the one that was left, as after `etcdutl defrag` or some time under an etcd. */
export function touchDatabase(disk: SimDisk): void {
  const mark = `${snapDir}/db.exported`;
  if (disk.stat(mark) !== undefined) disk.flipBit(mark, 100, 0);
}

/**
 * What a start does first with such a file. The server does the same by itself, but loads the code for it only then, which takes as long as it takes:
 * no two runs would be alike.
 */
export async function adoptDatabaseBeforeStart(process: Process, disk: Disk, log: Log): Promise<void> {
  if (disk.stat(snapDir) === undefined || reconcileDatabaseFile(disk, snapDir) !== 'changed') return;
  const { counts } = process.machine.cluster;
  await convertEtcdDatabaseInPlace({ disk, clock: process.clock, log, storageLog: log, lockTimeoutMs: 1 }, paths);
  replaceByPlaceholder(disk, snapDir);
  counts.takeOvers++;
  process.tookOver = true;
}

/** What is only told from a mistake when nothing else happens meanwhile: it waits until the cluster is well, and no fault strikes until it is over. */
export class ExclusiveFaults {
  readonly #cluster: Cluster;
  readonly #operator: Operator;
  /** Images of disks, as somebody keeps them: of each machine the first that was taken. */
  readonly #images = new Map<Machine, DiskImage>();
  /** One is under way, or waits. */
  busy = false;

  constructor(cluster: Cluster, operator: Operator) {
    this.#cluster = cluster;
    this.#operator = operator;
  }

  keepImages(): void {
    for (const m of this.#cluster.live) if (!this.#images.has(m) && m.up) this.#images.set(m, m.disk.image());
  }

  /** `older`: with an image of its disk, else with nothing. */
  forget(dice: number, older: boolean): void {
    this.#whenSteady((leader) => this.#send(leader, dice, older));
  }

  /**
   * All members but one are removed, the leader last, and the one that stays goes down as soon as that is done: it has to be a cluster by itself then. When the
   * leader said so, the other may not have heard of it, and comes back with two voters: the one that goes has to be there still.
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
          // Somewhere between the request and the moment at which all is durable.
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

  /** Until it knows, nobody may take the machine away whose vote it may need. */
  #whenAlone(machine: Machine, then: () => void): void {
    let looks = 0;
    const look = (): void => {
      if (machine.process?.server?.member.cluster.members().length === 1 || ++looks === looksMax) then();
      else this.#cluster.world.after(lookMs, look);
    };
    look();
  }

  /** Runs `act` when all are well, if they are soon enough. It has to say when it is over. */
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

  /** One leader whom all follow, with all that it has committed: what the one that goes forgets is on every other machine. */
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
      // Whoever starts it again has not heard why it stopped: it may not say a word any more.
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
      // It has to be there for that long.
      if (process?.server === undefined || world.now - process.builtAt < noticeMs)
        return void world.after(noticeMs, notice);
      // Another leader finds out what there is, and sends the rest.
      const same = leader.process?.server === server && server.member.isLeader && server.raft.term === term;
      if (same && (isLost() || !older)) world.fail(`${machine.name} lacks entries that it acknowledged, and goes on`);
      over();
    };
    notice();
  }
}
