/**
 * Read errors that go away, as on a network disk: a segment of the store cannot be read during one event, and is intact afterwards.
 *
 * Each file fails once. A place that is still unreadable when a peer's copy arrives is overwritten, which makes it a bad sector.
 */
import type { Backend } from '../../src/store/backend.ts';
import type { Machine } from './machine.ts';

/** Chance that a read begins the error of its file. */
const chance = 0.3;

export class TransientReadErrors {
  /** By machine and path: the event during which the file fails. */
  readonly #failsIn = new Map<string, number>();
  readonly #watched = new WeakSet<Backend>();
  #isDeleting = false;

  /**
   * Lets files of a machine fail within the next `ms`.
   * @param onlyCompactions  errors begin only with reads of a compaction that deletes a row. Otherwise clients nearly always come first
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

/** A member without peers raises an alarm, and one that is opening a store exits. Both are right, but fail the run. */
function canRecover({ process }: Machine): boolean {
  const member = process?.channel === undefined ? undefined : process.server?.member;
  return member !== undefined && member.cluster.members().length > 1 && member.loop.installing === 0;
}
