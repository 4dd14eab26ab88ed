/** Checks that a leader whose snapshots a follower refuses retains its WAL only from the last attempt on. */
import { listWalSegments } from '../../src/server/wal/replay.ts';
import type { Process } from './machine.ts';

const walDir = 'data/member/wal';

interface Refusal {
  readonly applied: number;
  readonly snapshotIndex: number;
}

/**
 * Checks one process, as long as all its snapshots went to one member and were refused. Other receivers may need the
 * log.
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
    // The WAL is released only when the member takes a local raft snapshot.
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
