/** Reference models for the randomized tests of Barrier and DoubleBarrier. */
import type { Actor, Model, Run } from './run.ts';
import { isExpiry } from './run.ts';

export function barrierModel(run: Run): Model {
  const name = `${run.name}gate`;
  const barriers = run.actors.map(({ lib, client }) => new lib.Barrier(client, name));
  /** For each client that holds the barrier, the session that it used. */
  const heldWith = new Map<Actor, Actor['session'] | undefined>();
  let [begun, ended, waiters] = [0, 0, 0];
  /** Whether the barrier's state is unknown, because an aborted write may still be applied at any time. */
  let isUncertain = false;
  const isHeld = async (): Promise<boolean> => (await run.store.getOne(name)) !== undefined;

  /** Starts a call that changes the barrier. `isAlone()` returns true if no other such call has overlapped it. */
  function change(
    actor: Actor,
    label: string,
    work: (signal: AbortSignal, isAlone: () => boolean) => Promise<unknown>,
  ): void {
    const [wasAlone, number] = [begun === ended, ++begun];
    run.start(actor, label, false, (signal) =>
      work(signal, () => wasAlone && begun === number && !isUncertain).finally(() => {
        isUncertain ||= signal.aborted;
        ended++;
      }),
    );
  }

  return {
    steps: {
      hold: (actor, choice) =>
        change(actor, choice % 4 === 0 ? 'hold' : 'hold with a session', async (signal, isAlone) => {
          const session = choice % 4 === 0 ? undefined : actor.session;
          const wasHeld = await isHeld();
          const result = await barriers[actor.id].hold({ session, signal }).catch((error) => {
            if (error.reason === 'barrierHeld' || (isExpiry(error) && session.closed)) return error.message;
            throw error;
          });
          if (result === undefined) heldWith.set(actor, session);
          run.check(
            !isAlone() || wasHeld === (result !== undefined),
            `hold of a ${wasHeld ? 'held' : 'free'} barrier: ${result}`,
          );
          return result;
        }),
      release: (actor) =>
        change(actor, 'release', async (signal, isAlone) => {
          const session = heldWith.get(actor);
          const wasHeld = await isHeld();
          await barriers[actor.id].release({ signal });
          const stays = await isHeld();
          if (!session?.closed) {
            run.check(!isAlone() || !stays, 'release resolved, but the barrier is still held');
            if (isAlone()) heldWith.delete(actor);
          } else
            run.check(
              !isAlone() || session.hasReleased || stays === wasHeld,
              "a former holder released its successor's hold",
            );
          if (session !== undefined) session.hasReleased = true;
        }),
      wait: (actor) =>
        run.start(actor, 'wait', true, async (signal) => {
          const [wasQuiet, number] = [begun === ended, begun];
          const wasHeld = await isHeld();
          waiters++;
          await barriers[actor.id].wait({ signal }).finally(() => waiters--);
          run.check(!wasHeld || !wasQuiet || begun > number || isUncertain, 'a waiter passed a held barrier');
        }),
      endSession(actor, choice) {
        const { session } = actor;
        if (choice % 2 === 0 || session.closed) return;
        change(actor, 'end session', async () => {
          await session.close();
          actor.session = await actor.lib.Session.create(actor.client);
        });
      },
    },
    findProblem: async () => waiters > 0 && !(await isHeld()) && 'a call waits at an open barrier',
  };
}

/** Models a double barrier that all clients enter and leave repeatedly. */
export function doubleBarrierModel(run: Run): Model {
  const { actors } = run;
  const parts = actors.map(({ lib, session }) => ({
    barrier: new lib.DoubleBarrier(session, `${run.name}step`, actors.length),
    state: 'outside' as 'outside' | 'entering' | 'inside' | 'leaving',
    /** A token for the client's current stay in the barrier. It is set after `enter`, and cleared by `leave`. */
    work: undefined as object | undefined,
    /** The ids of all clients that have been at the barrier since this client called `enter`. */
    met: new Set<number>(),
  }));
  let leaves = 0;
  let hasFailed = false;

  function enter(actor: Actor): void {
    const part = parts[actor.id];
    part.state = 'entering';
    part.met = new Set(actors.map(({ id }) => id).filter((id) => parts[id].state !== 'outside'));
    for (const { met } of parts) met.add(actor.id);
    run.start(actor, 'enter', true, async (signal) => {
      try {
        await part.barrier.enter({ signal });
      } catch (error) {
        part.state = 'outside';
        // Accept a full barrier after a failed or aborted call. That call may write its key late, and the key counts as
        // a participant until it is deleted.
        if (error.code === 'barrier-full' && hasFailed) return error.message;
        hasFailed = true;
        throw error;
      }
      [part.state, part.work] = ['inside', {}];
      run.check(part.met.size === actors.length || hasFailed, 'a process started before all had entered');
    });
  }

  function leave(actor: Actor, entersAgain: boolean): void {
    const part = parts[actor.id];
    [part.state, part.work] = ['leaving', undefined];
    const works = parts.map(({ work }) => work);
    run.start(actor, 'leave', true, async (signal) => {
      await part.barrier.leave({ signal }).catch((error) => {
        [part.state, hasFailed] = ['inside', true];
        throw error;
      });
      part.state = 'outside';
      leaves++;
      run.check(
        hasFailed || !parts.some(({ work }, i) => work && work === works[i]),
        'a process finished before all had left',
      );
      if (entersAgain && !signal.aborted) enter(actor);
    });
  }

  function advance(actor: Actor, choice: number): void {
    const { state } = parts[actor.id];
    if (state === 'outside') enter(actor);
    else if (state === 'inside') leave(actor, choice % 3 > 0);
  }

  const count = (state: string): number => parts.filter((part) => part.state === state).length;
  const findProblem = (): string | false =>
    (count('entering') === actors.length && 'all have entered, but none starts') ||
    (count('leaving') > 0 && count('inside') === 0 && 'all have left, but one still waits');
  return {
    steps: {
      advance,
      advanceAll: (_, choice) => actors.forEach((actor) => advance(actor, choice)),
      enterTwice(actor, choice) {
        const { state, barrier } = parts[actor.id];
        if (state !== 'outside' || choice % 8 > 0) return;
        enter(actor);
        run.start(actor, 'enter twice', false, (signal) =>
          barrier.enter({ signal }).then(
            () => run.check(false, 'one object entered twice'),
            (error) => (error.reason === 'alreadyEntered' ? error.message : Promise.reject(error)),
          ),
        );
      },
    },
    findProblem,
    async finish() {
      for (const goal = leaves + 2 * actors.length; leaves < goal; await run.pause({ findProblem }))
        for (const actor of actors) advance(actor, 1);
    },
  };
}
