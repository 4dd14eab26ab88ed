/** Reference models for the randomized tests of locks, semaphores, elections and similar recipes. */
import { type Actor, isExpiry, type Model, type Run } from './run.ts';

interface LockKind {
  readonly limit: number;
  readonly create: (actor: Actor, name: string) => object;
  /** The names of the methods that acquire the lock. Each acquisition picks one at random. */
  readonly methods: readonly string[];
}

/** The expected state of one lock object. Each client has two lock objects, which share its session. */
interface Slot {
  readonly object: object;
  readonly session: Actor['session'];
  /** The name of the method that acquired the lock, or undefined if the lock is not held. */
  holds?: string;
  readonly waiting: string[];
  acquired: number;
  releasesBegun: number;
  releasesEnded: number;
  /** The sequence number of the latest completed release that cancels the lock calls made before it. */
  cancelledUpTo: number;
}

export const lockModel =
  ({ limit, create, methods }: LockKind) =>
  (run: Run): Model => {
    const name = `${run.name}lock`;
    const slots = new Map<string, Slot>();
    let lastToken = 0;
    const live = (): Slot[] => [...slots.values()].filter(({ session }) => !session.closed);
    const holders = (): Slot[] => live().filter((slot) => slot.holds && slot.releasesBegun === slot.releasesEnded);
    const storedRevisions = async (): Promise<number[]> =>
      (await run.store.list(`${name}/`)).map((kv) => kv.createRevision);

    function findSlot(actor: Actor, index: number): Slot {
      const { session } = actor;
      const id = `${session.lease} ${index}`;
      if (!slots.has(id))
        slots.set(id, {
          object: create(actor, name),
          session,
          waiting: [],
          acquired: 0,
          releasesBegun: 0,
          releasesEnded: 0,
          cancelledUpTo: 0,
        });
      return slots.get(id);
    }

    function acquire(actor: Actor, choice: number): void {
      const index = Number(choice % 4 === 0);
      const [slot, method] = [findSlot(actor, index), methods[(choice >> 2) % methods.length]];
      const { object, releasesBegun } = slot;
      slot.waiting.push(method);
      run.start(actor, `${method} ${index}`, method !== 'tryLock', async (signal) => {
        try {
          const result = await (method === 'campaign'
            ? object.campaign(`${choice}`, { signal })
            : object[method]({ signal }));
          if (result === false) return result;
        } catch (error) {
          const isWithdrawn = slot.session.closed || slot.releasesBegun > releasesBegun;
          if (error.reason === 'alreadyLocked' || (isExpiry(error) && isWithdrawn)) return error.message;
          throw error;
        } finally {
          slot.waiting.splice(slot.waiting.indexOf(method), 1);
        }
        run.check(slot.cancelledUpTo <= releasesBegun, 'a call acquired the lock after a later release had resolved');
        slot.holds = method;
        slot.acquired++;
        const isShared = holders().every(({ holds }) => holds === 'readLock');
        run.check(isShared || holders().length <= limit, 'the lock has too many holders');
        if (limit > 1 || method === 'readLock' || !holders().includes(slot)) return true;
        run.check(object.revision >= lastToken, 'the fencing token went back');
        lastToken = object.revision;
        return true;
      });
    }

    function release(actor: Actor, slot: Slot, label: string): void {
      const { object } = slot;
      // `revision` identifies the key that must be gone after the release. It is 0 for an RWMutex that was acquired
      // several times, since `unlock` releases only one acquisition.
      const revision = methods.includes('readLock') && slot.acquired > 1 ? 0 : object.revision;
      const cancels = !methods.includes('readLock') || object.revision === 0;
      const number = ++slot.releasesBegun;
      run.start(actor, label, false, async () => {
        await (object.resign?.() ?? object.unlock());
        if (object.revision === 0) slot.holds = undefined;
        slot.releasesEnded++;
        if (cancels) slot.cancelledUpTo = Math.max(slot.cancelledUpTo, number);
        run.check(!(await storedRevisions()).includes(revision), 'a release resolved, but its hold is still there');
      });
    }

    function releaseUsed(actor: Actor, choice: number): void {
      const index = Number(choice % 4 === 0);
      if (slots.has(`${actor.session.lease} ${index}`)) release(actor, findSlot(actor, index), `release ${index}`);
    }

    return {
      steps: {
        acquire,
        acquireAgain: acquire,
        release: releaseUsed,
        releaseAndAcquire(actor, choice) {
          releaseUsed(actor, choice);
          acquire(actor, choice);
        },
        acquireAndRelease(actor, choice) {
          acquire(actor, choice);
          releaseUsed(actor, choice);
        },
        endSession: (actor, choice) => choice % 3 === 0 && run.endSession(actor),
      },
      async findProblem() {
        const stored = await storedRevisions();
        const held = holders();
        if (held.some(({ object }) => object.lost.aborted || !stored.includes(object.revision)))
          return 'a holder has lost its key';
        const waiting = [...slots.values()].flatMap((slot) => slot.waiting);
        const onlyReads = [...waiting, ...held.map(({ holds }) => holds)].every((method) => method === 'readLock');
        return waiting.length > 0 && (held.length < limit || onlyReads) && 'a call waits for a lock that is free';
      },
      async finish() {
        await run.abortAll();
        for (const slot of live()) {
          const actor = run.actors.find(({ session }) => session === slot.session);
          for (let i = 0; i < slot.acquired && slot.holds; i++) {
            release(actor, slot, 'release');
            await run.abortAll();
          }
        }
        await run.pause({ findProblem: async () => (await storedRevisions()).length > 0 && 'a key is left' });
      },
    };
  };

/** Models an election as a lock, plus an observer that must see the current holder. */
export function electionModel(run: Run): Model {
  const create: LockKind['create'] = ({ lib, session }, name) => new lib.Election(session, name);
  const model = lockModel({ limit: 1, methods: ['campaign'], create })(run);
  const [observer, prefix] = [run.actors[0], `${run.name}lock/`];
  let observed: number | undefined = 0;
  run.start(observer, 'observe', true, async (signal) => {
    for await (const { modRevision } of observer.lib.observe(observer.client, Buffer.from(prefix), { signal })) {
      run.check(modRevision !== observed, 'the observer saw one value twice');
      observed = modRevision;
    }
    observed = undefined;
  });
  return {
    ...model,
    async findProblem() {
      const [leader] = await run.store.list(prefix, { sort: { by: 'CREATE', order: 'ASCEND' } });
      const isBehind = leader !== undefined && observed !== undefined && observed !== leader.modRevision;
      return isBehind ? 'the observer does not see the leader' : model.findProblem();
    },
  };
}

type StartJob = (
  actor: Actor,
  name: string,
  signal: AbortSignal,
  job: (token: number) => Promise<void>,
) => Promise<unknown>;

/** Models a recipe that runs a job in at most `limit` processes at a time. */
export const jobModel =
  (limit: number, startJob: StartJob) =>
  (run: Run): Model => {
    const running = new Set<() => void>();
    let [callers, lastToken] = [0, 0];
    const job = (signal: AbortSignal, token: number): Promise<void> =>
      new Promise((resolve) => {
        const end = (): void => {
          running.delete(end);
          resolve();
        };
        run.check(running.add(end).size <= limit, 'too many jobs run');
        run.check(limit > 1 || token > lastToken, 'the fencing token or the due time did not increase');
        lastToken = token;
        if (signal.aborted) end();
        else signal.addEventListener('abort', end);
      });
    return {
      steps: {
        start: (actor) =>
          run.start(actor, 'start', true, (signal) => {
            callers++;
            return startJob(actor, `${run.name}job`, signal, (token) => job(signal, token)).finally(() => callers--);
          }),
        endJob: (_, choice) => [...running][choice % running.size]?.(),
      },
      findProblem: () => running.size < Math.min(limit, callers) && 'a caller waits although its job may run',
      async finish() {
        await run.abortAll();
        await run.pause({
          findProblem: async () => (await run.store.list(`${run.name}job/`)).length > 0 && 'a key is left',
        });
      },
    };
  };
