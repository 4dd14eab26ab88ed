// Watches on both servers that resume when their member stops. Their accumulated events are compared.
import { sleep } from '../../../support/wait.mjs';

/** Watches at a time; the oldest makes room. */
const watchesMax = 6;
/** Time for both sides to have told the same, and to have reached a revision. */
const settleMs = 20_000;
/** Progress is asked for again after so long: a member that is behind says nothing. */
const askAgainMs = 200;

/** One watch on one side. A member that ends is replaced by another, which is asked for what comes behind the last event, as clients do. */
class Follower {
  events = [];
  /** What was said of the watch itself. */
  notes = [];
  /** Messages that were a part of a larger one. */
  fragments = 0;
  /** All events up to here were told. */
  progress = 0;
  #open;
  #request;
  #next;
  #stream;
  #isOver = false;

  constructor(open, request) {
    this.#open = open;
    this.#request = request;
    this.#next = Number(request.start_revision);
    void this.#follow();
  }

  async #follow() {
    while (!this.#isOver) {
      const stream = (this.#stream = await this.#open());
      stream.send({ create_request: { ...this.#request, start_revision: this.#next } });
      let taken = 0;
      let parts = [];
      while (!this.#isOver && (stream.end === undefined || taken < stream.messages.length)) {
        await stream.until(() => stream.messages.length > taken, 1000);
        for (; taken < stream.messages.length; taken++) parts = this.#take(stream.messages[taken], parts);
      }
      stream.cancel();
    }
  }

  /** @param parts  events of a message that came in fragments. @returns those that still wait for the last one */
  #take(message, parts) {
    const { created, canceled, fragment, header, events = [], watch_id, cancel_reason, compact_revision } = message;
    if (created || canceled) {
      const note = { created, canceled, watch_id, cancel_reason, compact_revision };
      // A later life is no news.
      if (canceled || this.notes.length === 0) this.notes.push(note);
      if (canceled) this.#isOver = true;
      return parts;
    }
    if (fragment) this.fragments++;
    const all = [...parts, ...events];
    if (fragment) return all;
    if (all.length === 0) this.progress = Number(header.revision);
    for (const event of all) {
      const revision = Number(event.kv.mod_revision);
      if (revision < this.#next || revision <= this.progress)
        this.notes.push({ late: revision, next: this.#next, progress: this.progress });
      this.events.push(event);
    }
    this.#next = Math.max(this.#next, 1 + (all.length === 0 ? this.progress : Number(all.at(-1).kv.mod_revision)));
    return [];
  }

  ask() {
    this.#stream?.send({ progress_request: {} });
  }

  /** Nothing up to here is still to come. A server that has not reached the start of a watch does not speak of its progress. */
  get reached() {
    return Math.max(this.progress, this.#next - 1);
  }

  get isCanceled() {
    return this.notes.some((n) => n.canceled);
  }

  get told() {
    return { notes: this.notes, events: this.events };
  }

  close() {
    this.#isOver = true;
    this.#stream?.cancel();
  }
}

export class ResumingWatches {
  #pair;
  #watches = [];

  constructor(pair) {
    this.#pair = pair;
  }

  /** The request names where it starts: members may be behind each other, so that each has a now of its own. */
  async create(request) {
    if (this.#watches.length >= watchesMax) {
      await this.#same(this.#watches[0]);
      this.#watches.shift().sides.forEach((s) => s.close());
    }
    this.#pair.note('Watch/Watch', request);
    // A member that has not applied a compaction would still tell what it took away.
    await this.#pair.ours.each('KV/Range', { key: Buffer.from('a'), count_only: true });
    const watch = {
      request,
      sides: this.#pair.targets.map((t) => new Follower(() => t.stream('Watch/Watch'), request)),
    };
    this.#watches.push(watch);
    return watch;
  }

  /** Both sides say that they have told all up to a revision, and it was the same. */
  async settle(revision) {
    for (const watch of this.#watches) {
      await this.#progress(watch, revision);
      await this.#same(watch);
    }
  }

  async #progress({ request, sides }, revision) {
    this.#pair.note('Watch/Watch', { progress: revision });
    const end = Date.now() + settleMs;
    const isBehind = (s) => !s.isCanceled && s.reached < revision;
    while (sides.some(isBehind)) {
      if (Date.now() > end) {
        const [reference, ours] = sides.map((s) => s.reached);
        return this.#pair.report(
          'Watch/Watch',
          { progress: revision, of: request },
          { path: '.header.revision', reference, ours },
        );
      }
      for (const s of sides.filter(isBehind)) s.ask();
      await sleep(askAgainMs);
    }
  }

  /** Events that are more than one message may hold. @param make  writes keys that the request covers, and returns the revision */
  async fragments(request, make) {
    const watches = [];
    for (const fragment of [true, false]) watches.push(await this.create({ ...request, fragment }));
    // What etcd has to tell before it has announced a watch is never cut.
    for (const watch of watches) await this.#same(watch);
    await this.settle(await make());
    for (const watch of watches) {
      const [reference, ours] = watch.sides.map((s) => s.fragments);
      if (reference !== ours || reference > 0 !== watch.request.fragment)
        this.#pair.report('Watch/Watch', watch.request, { path: '.fragment', reference, ours });
    }
  }

  async #same({ request, sides }) {
    const end = Date.now() + settleMs;
    for (;;) {
      const d = this.#pair.differ(...sides.map((s) => s.told));
      if (d === undefined && sides[0].notes.length > 0) return;
      if (Date.now() > end)
        return this.#pair.report('Watch/Watch', request, d ?? { path: '', reference: 'no answer', ours: 'no answer' });
      await sleep(20);
    }
  }

  close() {
    for (const { sides } of this.#watches) for (const s of sides) s.close();
  }
}
