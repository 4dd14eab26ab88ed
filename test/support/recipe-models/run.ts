/**
 * Runs a random sequence of overlapping calls of a recipe (a lock, queue, barrier, …) from several clients, called
 * actors. A reference model of the recipe checks each result (safety). Whenever the sequence pauses, the model also
 * reports any call that is blocked although it should have completed (liveness).
 */
import type * as Library from '../../../src/client/index.ts';
import { isWriteRequest } from '../../../src/client/failover/retry.ts';
import { random } from '../random.ts';
import { nextTurn, sleep, until } from '../wait.mjs';

export type Lib = typeof Library;

/** A simulated process, with its own copy of the library and its own connection. */
export interface Host {
  readonly lib: Lib;
  readonly client: Library.Client;
}

export interface Actor extends Host {
  readonly id: number;
  session: Library.Session;
  refusesWrite: boolean;
}

export interface Model {
  /** The operations that the test picks from. `choice` is a random number that selects an object, key or variant. */
  readonly steps: Readonly<Record<string, (actor: Actor, choice: number) => void>>;
  /**
   * Describes how the recipe's state differs from the expected one, such as a call that waits for a free lock. It is
   * called when all pending calls are blocked.
   */
  readonly findProblem: () => string | false | undefined | Promise<string | false | undefined>;
  /** Completes the recipe's outstanding work, and checks the final state. */
  readonly finish?: () => Promise<void>;
}

export interface Sequence {
  readonly actors: number;
  readonly wrapper: keyof typeof wrappers;
  /** Seeds the random delays of calls. */
  readonly timing: number;
  readonly steps: readonly { actor: number; step: number; choice: number; gap: (typeof gaps)[number] }[];
}

interface Call {
  readonly actor: Actor;
  readonly label: string;
  readonly waits: boolean;
  readonly abort: AbortController;
}

export const gaps = ['none', 'none', 'turn', 'millisecond', 'pause', 'pause'] as const;
export const wrappers = {
  plain: (_, client) => client,
  namespace: (lib, client) => lib.withNamespace(client, 'space/'),
  leasing: (lib, client) => lib.withLeasing(client, 'owners/'),
  ordering: (lib, client) => lib.withOrdering(client),
  all: (lib, client) => lib.withOrdering(lib.withLeasing(lib.withNamespace(client, 'space/'), 'owners/')),
} satisfies Record<string, (lib: Lib, client: Library.Client) => Library.Client>;

/** The timeout for a call that should not be blocked, according to the model. */
const progressMs = 20_000;
let runCount = 0;

export const isRefusal = (error): boolean => error?.reason === 'noSpace';
export const isExpiry = (error): boolean => error?.name === 'LeaseExpiredError';

export class Run {
  readonly name = `model-${runCount++}-`;
  readonly actors: Actor[] = [];
  /** A client that reads the store directly, without injected delays or a cache. */
  readonly store: Library.Client;
  readonly #calls = new Set<Call>();
  readonly #trace: string[] = [];
  #failure: unknown;

  private constructor(store: Library.Client) {
    this.store = store;
  }

  static async play(hosts: readonly Host[], sequence: Sequence, makeModel: (run: Run) => Model): Promise<void> {
    const { lib, client } = hosts[0];
    const hasNamespace = sequence.wrapper === 'namespace' || sequence.wrapper === 'all';
    const run = new Run(hasNamespace ? wrappers.namespace(lib, client) : client);
    try {
      for (const host of hosts.slice(0, sequence.actors)) await run.#addActor(host, sequence);
      await run.#play(sequence, makeModel(run));
    } catch (error) {
      throw new Error(`${error.message}\n${run.#trace.join('\n')}`, { cause: error });
    } finally {
      await run.#close();
    }
  }

  /**
   * Starts `work` without awaiting it. Any error other than an abort or an injected no-space error fails the test.
   * @param waits  whether the call may block, as on a held lock, so that `pause()` does not wait for it
   */
  start(actor: Actor, label: string, waits: boolean, work: (signal: AbortSignal) => Promise<unknown>): void {
    const call = { actor, label, waits, abort: new AbortController() };
    const { signal } = call.abort;
    this.#calls.add(call);
    this.#trace.push(`${actor.id} ${label}`);
    const end = (result: string): void => {
      this.#calls.delete(call);
      this.#trace.push(`  ${actor.id} ${label}: ${result}`);
    };
    work(signal).then(
      (result) => end(String(result ?? 'done')),
      (error) => {
        const isAbort = signal.aborted && (error === signal.reason || error.reason === 'contextCanceled');
        if (!isAbort && !isRefusal(error)) this.#failure ??= error;
        end(error.message);
      },
    );
  }

  /** Fails the test unless `holds` is true. It does not throw, since a recipe could catch a callback's error. */
  check(holds: boolean, violation: string): void {
    if (!holds) this.#failure ??= new Error(violation);
  }

  /** Closes the session of `actor`, and creates a new session for it. */
  endSession(actor: Actor, onEnding: (session: Library.Session) => void = () => undefined): void {
    const { session } = actor;
    if (session.closed) return;
    onEnding(session);
    this.start(actor, 'end session', false, async () => {
      await session.close();
      actor.session = await actor.lib.Session.create(actor.client);
    });
  }

  /** Waits until the only pending calls are those that the model expects to block. */
  async pause(model: Pick<Model, 'findProblem'>): Promise<void> {
    let problem: unknown;
    const findBusyCall = (): string | undefined => {
      const busy = [...this.#calls].find(({ waits, abort }) => !waits || abort.signal.aborted);
      return busy && `${busy.label} of actor ${busy.actor.id} does not end`;
    };
    const isQuiet = async (): Promise<boolean> =>
      this.#failure !== undefined || !(problem = findBusyCall() ?? (await model.findProblem()));
    await until('progress', isQuiet, progressMs).catch(
      (error) => (this.#failure ??= problem ? new Error(String(problem)) : error),
    );
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Aborts all pending calls, and waits until they have settled. */
  async abortAll(): Promise<void> {
    for (const { abort } of this.#calls) abort.abort();
    await this.pause({ findProblem: () => undefined });
  }

  async #play(sequence: Sequence, model: Model): Promise<void> {
    const abort = (actor: Actor, choice: number): void => {
      const own = [...this.#calls].filter((call) => call.actor === actor);
      const call = own[choice % own.length];
      if (call !== undefined) this.#trace.push(`${actor.id} aborts ${call.label}`);
      call?.abort.abort();
    };
    const own = Object.values(model.steps);
    const steps = [...own, ...own, abort, abort, (actor: Actor) => (actor.refusesWrite = true)];
    for (const { actor, step, choice, gap } of sequence.steps) {
      steps[step % steps.length](this.actors[actor % this.actors.length], choice);
      if (gap === 'turn') await nextTurn();
      else if (gap === 'millisecond') await sleep(1);
      else if (gap === 'pause') await this.pause(model);
    }
    for (const actor of this.actors) actor.refusesWrite = false;
    await this.pause(model);
    this.#trace.push('finish');
    await model.finish?.();
    await this.abortAll();
  }

  async #addActor({ lib, client: shared }: Host, { wrapper, timing }: Sequence): Promise<void> {
    const id = this.actors.length;
    const next = random(timing + id);
    const delay = (): Promise<unknown> | undefined => (next() < 0.8 ? undefined : sleep(next() ** 4 * 10));
    const { connection } = lib.withNamespace(shared, '', { closeParent: false });
    const call = connection.call.bind(connection);
    connection.call = async (method, request, options) => {
      await delay();
      if (actor.refusesWrite && isWriteRequest(method, request) && storesData(request)) {
        actor.refusesWrite = false;
        throw new lib.EtcdError(new lib.RpcError(lib.errors.noSpace), 'model');
      }
      return call(method, request, options).finally(delay);
    };
    const actor = { id, lib, client: wrappers[wrapper](lib, new lib.Client(connection)) } as Actor;
    this.actors.push(actor);
    actor.session = await lib.Session.create(actor.client);
  }

  async #close(): Promise<void> {
    for (const { abort } of this.#calls) abort.abort();
    for (const { client, session } of this.actors) {
      await session?.close().catch(() => undefined);
      for (let layer = client.connection; layer !== undefined; layer = layer.below) await layer.release?.();
      client.close();
    }
    for (const prefix of [this.name, `__${this.name}`]) await this.store.delete(prefix, { prefix: true });
  }
}

/**
 * Whether a request puts a key, so that a full database would refuse it. The leasing layer's `owners/` keys are exempt.
 */
function storesData({ key, value, success = [] }): boolean {
  if (value !== undefined) return !Buffer.from(key).includes('owners/');
  return success.some((op) => storesData(op.requestPut ?? op.requestTxn ?? {}));
}
