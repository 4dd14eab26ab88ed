/** Reference models for the randomized tests of queues and topics. */
import { type Actor, isExpiry, isRefusal, type Model, type Run } from './run.ts';

interface Item {
  readonly priority: number;
  /** An item is `uncertain` if its write is pending or was aborted, and `orphaned` if its consumer's session ended. */
  state: 'uncertain' | 'queued' | 'taken' | 'orphaned' | 'done';
  /**
   * `began` and `ended` are the logical times of the `enqueue` call. `isMoved` is set once the item has been delivered,
   * after which its position in the queue is unknown.
   */
  readonly began: number;
  ended: number;
  isMoved?: boolean;
  session?: Actor['session'];
}

export const queueModel =
  (kind: 'Queue' | 'PriorityQueue') =>
  (run: Run): Model => {
    const name = `${run.name}jobs`;
    const queues = run.actors.map(({ lib, client }) => new lib[kind](client, name));
    const items: Item[] = [];
    const claims = run.actors.map(() => []);
    const waiting = { take: 0, dequeue: 0 };
    let time = 0;
    const has = (state: Item['state']): boolean => items.some((item) => item.state === state);

    /** Enqueues as earlier releases and etcd's Go recipe do, restarting at sequence number 0 if no item is queued. */
    async function enqueueFromZero({ client, lib }: Actor, value: string, priority: number): Promise<void> {
      const prefix = `${name}/0000${priority}`;
      for (let isWritten = false; !isWritten;) {
        const { kvs, header } = await client.get(prefix, { prefix: true });
        const number = kvs.length === 0 ? 0 : Number(String(kvs.at(-1).key).split('/').at(-1)) + 1;
        ({ succeeded: isWritten } = await client
          .txn()
          .if(lib.compare.modRevision(`__${prefix}`, '<', header.revision + 1))
          .then(lib.op.put(`__${prefix}`, ''), lib.op.put(`${prefix}/${String(number).padStart(16, '0')}`, value))
          .commit());
      }
    }

    function enqueue(actor: Actor, choice: number): void {
      const priority = kind === 'Queue' ? 0 : Number(choice % 4 === 0);
      const item: Item = { priority, state: 'uncertain', began: time++, ended: Infinity };
      const [value, queue] = [String(items.push(item) - 1), queues[actor.id]];
      const isForeign = kind === 'PriorityQueue' && choice % 5 === 0;
      run.start(actor, `enqueue ${value}${isForeign ? ' as another client' : ''}`, false, async (signal) => {
        if (isForeign) await enqueueFromZero(actor, value, priority);
        else await (kind === 'Queue' ? queue.enqueue(value, { signal }) : queue.enqueue(value, priority, { signal }));
        item.ended = time++;
        if (!item.isMoved) item.state = 'queued';
      });
    }

    function receive(actor: Actor, method: 'take' | 'dequeue'): void {
      const [{ session }, queue, began] = [actor, queues[actor.id], time++];
      run.start(actor, method, true, async (signal) => {
        waiting[method]++;
        const message = await (method === 'take' ? queue.take(session, { signal }) : queue.dequeue({ signal }))
          .catch((error) => (isExpiry(error) && session.closed ? undefined : Promise.reject(error)))
          .finally(() => waiting[method]--);
        if (message === undefined) return 'session ended';
        const item = items[message.text];
        // If the session has ended, its item may already have been redelivered, so the item's state is unknown.
        if (method === 'take' && session.closed) {
          if (item.state === 'queued' || item.state === 'uncertain')
            Object.assign(item, { state: 'uncertain', isMoved: true });
          return message.text;
        }
        run.check(
          item.state !== 'taken' && item.state !== 'done',
          `item ${message.text} was delivered although it is ${item.state}`,
        );
        const isAhead = (other: Item): boolean =>
          other.state === 'queued' &&
          !other.isMoved &&
          other.ended < began &&
          (other.priority < item.priority || (other.priority === item.priority && other.ended < item.began));
        run.check(
          waiting.take + waiting.dequeue > 0 || hasLostClaim || !items.some(isAhead),
          `item ${message.text} came too early`,
        );
        Object.assign(item, { state: method === 'take' ? 'taken' : 'done', isMoved: true, session });
        if (method === 'take') claims[actor.id].push({ item, message, session });
        return message.text;
      });
    }

    function end(actor: Actor, choice: number, method: 'done' | 'putBack'): void {
      const claim = claims[actor.id].at(-1 - (choice % 2)) ?? claims[actor.id][0];
      if (claim === undefined || claim.session.closed || (claim.endedBy ?? method) !== method || claim.isBusy) return;
      const { item, message, session } = claim;
      const isRepeated = claim.endedBy !== undefined;
      Object.assign(claim, { endedBy: method, isBusy: true });
      if (!isRepeated) Object.assign(item, { state: 'uncertain', session: claim });
      const settle = (state: Item['state']): unknown =>
        item.session === claim && !isRepeated && Object.assign(item, { state, session });
      run.start(actor, `${method} ${message.text}`, false, async () => {
        try {
          await message[method]();
          run.check(
            method === 'putBack' || isRepeated || item.session === claim,
            `item ${message.text} was done and delivered again`,
          );
          settle(method === 'done' ? 'done' : 'queued');
        } catch (error) {
          settle(session.closed ? 'orphaned' : 'taken');
          claim.endedBy = undefined;
          if (!isRefusal(error) && !(isExpiry(error) && session.closed)) throw error;
        } finally {
          claim.isBusy = false;
        }
      });
    }

    /** Whether a session ended during a `take` call, which may then have claimed an item without returning it. */
    let hasLostClaim = false;
    const endSession = (actor: Actor): void =>
      run.endSession(actor, (session) => {
        hasLostClaim ||= waiting.take > 0;
        for (const item of items) if (item.state === 'taken' && item.session === session) item.state = 'orphaned';
      });
    const findProblem = (): string | false =>
      ((has('queued') && (waiting.take > 0 || (waiting.dequeue > 0 && !hasLostClaim))) ||
        (has('orphaned') && waiting.take > 0)) &&
      `a consumer waits, but these items are due: ${[...items.keys()].filter((i) => /queued|orphaned/.test(items[i].state))}`;
    return {
      steps: {
        enqueue,
        enqueueAgain: enqueue,
        take: (actor) => receive(actor, 'take'),
        takeOrDequeue: (actor, choice) => receive(actor, choice % 2 === 0 ? 'take' : 'dequeue'),
        done: (actor, choice) => end(actor, choice, 'done'),
        putBack: (actor, choice) => end(actor, choice, 'putBack'),
        endSession: (actor, choice) => choice % 2 === 0 && endSession(actor),
      },
      findProblem,
      async finish() {
        await run.abortAll();
        run.actors.forEach(endSession);
        await run.abortAll();
        for (let i = 0; i <= items.length; i++) {
          receive(run.actors[0], 'take');
          await run.pause({ findProblem });
          if (waiting.take > 0) break;
        }
      },
    };
  };

/** Models a topic on which each client is a subscriber that stops and resumes. */
export function topicModel(run: Run): Model {
  const name = `${run.name}news`;
  const topics = run.actors.map(({ lib, client }) => new lib.Topic(client, name));
  const subscribers = run.actors.map(() => ({
    stream: undefined,
    isWaiting: false,
    processed: 0,
    last: 0,
    start: undefined,
  }));
  let published = 0;
  const listStored = () => run.store.get(`${name}/messages/`, { prefix: true });
  const readPosition = async (id: number): Promise<number> =>
    Number(await run.store.getText(`${name}/positions/${id}`));

  async function receive({ id }: Actor, from: 'now' | 'oldest', signal: AbortSignal): Promise<string | undefined> {
    const own = subscribers[id];
    if (own.stream === undefined) {
      const [before, position] = [await listStored(), await readPosition(id)];
      const floor = Number.isNaN(position) ? (from === 'now' ? before.header.revision : 0) : position;
      run.check(floor >= own.processed, 'the position went back');
      Object.assign(own, { stream: topics[id].subscribe(String(id), { from }), start: before, last: 0, floor });
      own.mayStartLater = Number.isNaN(position) && from === 'now';
    }
    const { stream, start, last } = own;
    const stop = (): void => void stream.return().catch(() => undefined);
    signal.addEventListener('abort', stop);
    own.stream = undefined;
    const { value: message } = await (signal.aborted ? stream.return() : stream.next());
    if (message === undefined || signal.aborted) return 'stopped';
    const { revision } = message;
    const passed = Math.max(last, own.floor);
    run.check(revision > passed, `message ${message.text} is repeated, or older than the subscription`);
    const wasStored = revision > start.header.revision || start.kvs.some((kv) => kv.modRevision === revision);
    run.check(wasStored, `message ${message.text} was deleted before the subscription began`);
    const skips = (await listStored()).kvs.some(({ modRevision }) => modRevision > passed && modRevision < revision);
    run.check(!skips || (own.mayStartLater && last === 0), `a message before ${message.text} was skipped`);
    signal.removeEventListener('abort', stop);
    if (!signal.aborted) Object.assign(own, { stream, last: revision, processed: Math.max(own.processed, last) });
    return message.text;
  }

  function next(actor: Actor, choice: number): void {
    const own = subscribers[actor.id];
    if (own.isWaiting) return;
    own.isWaiting = true;
    const from = choice % 3 === 0 ? 'now' : 'oldest';
    run.start(actor, `next (${from})`, true, (signal) =>
      receive(actor, from, signal).finally(() => (own.isWaiting = false)),
    );
  }

  function publish(actor: Actor, choice: number): void {
    const [text, ttl] = [String(published++), choice % 2 === 0 ? 60 : undefined];
    run.start(actor, `publish ${text}`, false, (signal) => topics[actor.id].publish(text, { ttl, signal }));
  }

  return {
    steps: {
      publish,
      publishAgain: publish,
      next,
      nextAgain: next,
      stop(actor) {
        const own = subscribers[actor.id];
        if (own.isWaiting || own.stream === undefined) return;
        run.start(actor, 'stop', false, () => own.stream.return().then(() => undefined));
        own.stream = undefined;
      },
      trim: (actor) => run.start(actor, 'trim', false, (signal) => topics[actor.id].trim({ signal })),
      expire: (actor) =>
        run.start(actor, 'expire a message', false, async () => {
          const kv = (await listStored()).kvs.find(({ lease }) => lease !== 0n);
          if (kv !== undefined) await run.store.revokeLease(kv.lease).catch(() => undefined);
          return kv?.value;
        }),
    },
    async findProblem() {
      const { kvs } = await listStored();
      for (const [id, own] of subscribers.entries()) {
        if (!own.isWaiting) continue;
        const position = await readPosition(id);
        if (Number.isNaN(position) || kvs.some((kv) => kv.modRevision > position))
          return `subscriber ${id} waits for a stored message`;
      }
      return undefined;
    },
    async finish() {
      for (const { stream } of subscribers) await stream?.return();
    },
  };
}
