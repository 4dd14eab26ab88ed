/** The rule for a leader whose snapshots a follower refuses: it keeps its write-ahead log only from the last attempt on. */
import { listWalSegments } from '../../src/server/wal/replay.ts';
import type { Process } from './machine.ts';

const walDir = 'data/member/wal';

interface Refusal {
  readonly applied: number;
  readonly snapshotIndex: number;
}

/** Watches one process for as long as it has sent snapshots to one member only, and all were refused. Others may rightly hold the log. */
export class RefusedSnapshots {
  readonly #process: Process;
  readonly #refusals: Refusal[] = [];
  #receiver: number | undefined;
  #applies: boolean;

  constructor(process: Process) {
    this.#process = process;
    // Entries from the log are sent without a snapshot that could be seen here.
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
    // The log is released only with the member's own snapshots.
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
