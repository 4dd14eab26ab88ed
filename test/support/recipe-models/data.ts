/** Reference models for the randomized tests of transactions and service discovery. */
import type { Actor, Model, Run } from './run.ts';

/** Models three counters. `left` and `right` are always incremented together, and `single` on its own. */
export function counterModel(run: Run): Model {
  const keys = { left: `${run.name}left`, right: `${run.name}right`, single: `${run.name}single` };
  /** The bounds of each counter: `least` counts the completed increments, and `most` the started ones. */
  const [least, most] = [0, 1].map(() => ({ left: 0, right: 0, single: 0 }));
  const choose = (choice: number): string => Object.keys(keys)[choice % 3];

  /** Returns a function that checks that a value read includes all increments completed before this call. */
  function beginReads(): (counter: string, text: string | undefined) => number {
    const floor = { ...least };
    return (counter, text = '0') => {
      const value = Number(text);
      run.check(
        value >= floor[counter] && value <= most[counter],
        `read ${counter} = ${value} after ${floor[counter]} increments`,
      );
      return value;
    };
  }

  function raise(
    actor: Actor,
    label: string,
    counters: string[],
    write: (signal: AbortSignal) => Promise<unknown>,
  ): void {
    for (const counter of counters) most[counter]++;
    run.start(actor, label, false, async (signal) => {
      await write(signal);
      for (const counter of counters) least[counter]++;
    });
  }

  /** Reads all counters in one transaction, in an order set by `choice`, and increments those in `raised`. */
  async function transact(actor: Actor, choice: number, raised: string[], signal: AbortSignal): Promise<number> {
    const seen = beginReads();
    const order = [0, 1, 2].map((i) => choose(choice + i));
    const attempt = async (view): Promise<Record<string, string>> => {
      const values = {};
      const read = async (counter: string): Promise<unknown> => (values[counter] = await view.get(keys[counter]));
      if (choice % 2 === 0) await Promise.all(order.map(read));
      else for (const counter of order) await read(counter);
      run.check(values.left === values.right, 'a transaction read at two revisions');
      for (const counter of raised) view.put(keys[counter], String(Number(values[counter] ?? 0) + 1));
      return values;
    };
    // Check only the values of the committed attempt. Earlier attempts may have read at the revision of a stale cached
    // key.
    const committed = await actor.lib.stm(actor.client, attempt, { signal });
    return order.map((counter) => seen(counter, committed[counter]))[0];
  }

  function get(actor: Actor, choice: number): void {
    const [counter, seen] = [choose(choice), beginReads()];
    run.start(actor, `get ${counter}`, false, async (signal) =>
      seen(counter, await actor.client.getText(keys[counter], { signal })),
    );
  }

  return {
    steps: {
      get,
      getAgain: get,
      update(actor) {
        const seen = beginReads();
        raise(actor, 'update', ['single'], (signal) =>
          actor.client.update(keys.single, (old) => String(seen('single', old) + 1), { signal }),
        );
      },
      write(actor, choice) {
        const raised = ['left', 'right'];
        raise(actor, 'stm that writes', raised, (signal) => transact(actor, choice, raised, signal));
      },
      read: (actor, choice) =>
        run.start(actor, 'stm that reads', false, (signal) => transact(actor, choice, [], signal)),
    },
    findProblem: () => undefined,
    async finish() {
      for (const actor of run.actors) {
        for (const step of ['update', 'write', 'read']) this.steps[step](actor, 1);
        await run.pause(this);
      }
    },
  };
}

export function serviceModel(run: Run): Model {
  const name = `${run.name}web`;
  const registrations = new Map<string, { close(): Promise<void> } | 'changing'>();
  /** For each watcher of the service, a function that returns its current endpoint list. */
  const followers = new Set<() => readonly { address: string }[] | undefined>();
  const format = (endpoints): string => endpoints?.map(({ address }) => address).join();

  function follow(
    actor: Actor,
    label: string,
    work: (signal: AbortSignal, show: (read) => void) => Promise<unknown>,
  ): void {
    let read = () => undefined;
    const follower = () => read();
    followers.add(follower);
    run.start(actor, label, true, (signal) =>
      work(signal, (given) => (read = given)).finally(() => followers.delete(follower)),
    );
  }

  function toggle(actor: Actor, choice: number): void {
    const address = `host${actor.id}:${choice % 2}`;
    const registration = registrations.get(address);
    if (registration === 'changing') return;
    registrations.set(address, 'changing');
    run.start(actor, `${registration ? 'close' : 'register'} ${address}`, false, async (signal) => {
      try {
        if (registration) await Promise.all([registration.close(), registration.close()]);
        else
          return void registrations.set(
            address,
            await actor.lib.registerService(actor.client, name, address, { signal }),
          );
      } finally {
        if (registrations.get(address) === 'changing') registrations.delete(address);
      }
    });
  }

  return {
    steps: {
      toggle,
      toggleAgain: toggle,
      deleteKey: (actor, choice) =>
        run.start(actor, 'delete a key', false, () =>
          actor.client.delete(`${name}/host${choice % 2}:0`).then(() => undefined),
        ),
      discover: (actor) =>
        follow(actor, 'discover', async (signal, show) => {
          const service = await actor.lib.discoverService(actor.client, name, { signal });
          show(() => service.endpoints);
          if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
        }),
      watch: (actor) =>
        follow(actor, 'watch', async (signal, show) => {
          for await (const endpoints of actor.lib.watchService(actor.client, name, { signal })) show(() => endpoints);
        }),
    },
    async findProblem() {
      const [{ lib, client }] = run.actors;
      const expected = [...registrations.keys()].sort().join();
      const shown = [await lib.listService(client, name), ...[...followers].map((read) => read())].map(format);
      return shown.some((list) => list !== expected) && `registered are ${expected}, but shown: ${shown.join(' and ')}`;
    },
    async finish() {
      for (const registration of registrations.values()) await registration.close();
    },
  };
}
