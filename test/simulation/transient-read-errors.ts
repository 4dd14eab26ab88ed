/**
 * Injects transient read errors, as on a network disk: a store segment is unreadable during one simulation event, and
 * intact afterwards. Each file fails only once. If it still failed when a peer's copy arrives, the member would treat
 * the error as a bad sector, and overwrite the data.
 */
import type { Backend } from '../../src/store/backend.ts';
import type { Machine } from './machine.ts';

/** The probability that a read fails, if its file has not failed before. */
const chance = 0.3;

export class TransientReadErrors {
  /** The number of the simulation event during which each file is unreadable, keyed by machine and path. */
  readonly #failsIn = new Map<string, number>();
  readonly #watched = new WeakSet<Backend>();
  #isDeleting = false;

  /**
   * Injects read errors into a machine's files during the next `ms`.
   * @param onlyCompactions  triggers errors only when a compaction deletes a row. Otherwise client reads nearly always
   * come first
   */
  begin(machine: Machine, ms: number, onlyCompactions: boolean): void {
    const backend = machine.process?.server?.member.backend;
    if (backend !== undefined) this.#watch(backend);
    const { world } = machine.cluster;
    const until = world.now + ms;
    const random = world.random(`read errors ${machine.number} ${world.events}`);
    machine.disk.failsRead = (path) => {
      if (!/\/db\.store\/[^/]+\.seg(\.tmp)?$/.test(path)) return false;
      const file = `${machine.name} ${path.replace(/\.tmp$/, '')}`;
      const mayBegin = !this.#failsIn.has(file) && world.now < until && (this.#isDeleting || !onlyCompactions);
      if (mayBegin && canRecover(machine) && random.float() < chance) this.#failsIn.set(file, world.events);
      return this.#failsIn.get(file) === world.events;
    };
  }

  #watch(backend: Backend): void {
    if (this.#watched.has(backend)) return;
    this.#watched.add(backend);
    const kill = backend.kill.bind(backend);
    backend.kill = (key, revision) => {
      this.#isDeleting = true;
      try {
        kill(key, revision);
      } finally {
        this.#isDeleting = false;
      }
    };
  }
}

/**
 * Whether the member can recover from a read error. A member without peers would raise an alarm, and one that is
 * opening a store would exit. Both reactions are correct, but would fail the simulation.
 */
function canRecover({ process }: Machine): boolean {
  const member = process?.channel === undefined ? undefined : process.server?.member;
  return member !== undefined && member.cluster.members().length > 1 && member.loop.installing === 0;
}
