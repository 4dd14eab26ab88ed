/**
 * Checks that a follower that keeps refusing snapshots does not make the leader retain its WAL without limit. The
 * leader may keep only the entries since its last attempt to send one.
 */
import { listWalSegments } from '../../src/server/wal/replay.ts';
import type { Process } from './machine.ts';

const walDir = 'data/member/wal';

interface Refusal {
  readonly applied: number;
  readonly snapshotIndex: number;
}

/**
 * Checks the WAL retention of one leader process. The check applies only while all its snapshots went to the same
 * follower and were refused, since other followers may still need the log.
 */
export class RefusedSnapshots {
  readonly #process: Process;
  readonly #refusals: Refusal[] = [];
  #receiver: number | undefined;
  #applies: boolean;

  constructor(process: Process) {
    this.#process = process;
    // Skip the check if followers catch up from the WAL, since those transfers are not visible here.
    this.#applies = process.machine.cluster.knobs.sizes.prefersLog !== true;
  }

  /** Call this for each snapshot that the process begins to send. */
  sent(receiver: number, isRefused: boolean): void {
    this.#applies &&= isRefused && receiver === (this.#receiver ??= receiver);
    const { server, machine } = this.#process;
    if (!this.#applies || server === undefined) return;
    const { applied, snapshotIndex } = server.member.loop;
    const [beforeLast, last] = [this.#refusals.at(-2), this.#refusals.at(-1)];
    this.#refusals.push({ applied, snapshotIndex });
    // Skip the check until the leader has taken a new local raft snapshot, since only that releases WAL segments.
    if (beforeLast === undefined || last === undefined || snapshotIndex === last.snapshotIndex) return;
    const neededAfter = Math.min(beforeLast.applied, snapshotIndex);
    const [, second] = listWalSegments(machine.disk, walDir).filter(({ name }) =>
      machine.disk.isLocked(`${walDir}/${name}`),
    );
    if (second !== undefined && second.index < neededAfter)
      machine.cluster.world.fail(
        `${machine.name} keeps its log before entry ${second.index} for a member that refuses every snapshot`,
      );
  }
}
