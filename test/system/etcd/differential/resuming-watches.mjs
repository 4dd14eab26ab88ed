// Watches on both servers that resume when their member stops. Their accumulated events are compared.
import { sleep } from '../../../support/wait.mjs';

/** The limit on concurrent watches. Creating another one closes the oldest. */
const watchesMax = 6;
/** How long to wait for both servers to reach a revision and deliver the same events. */
const settleMs = 20_000;
/** The interval for repeating a progress request, which a lagging member does not answer. */
const askAgainMs = 200;

/**
 * A watch on one of the two servers. If its member stops, it resumes on another after the last event, as clients do.
 */
class Follower {
  events = [];
  /** The watch's creation and cancellation responses. */
  notes = [];
  /** The number of responses that were marked as fragments. */
  fragments = 0;
  /** The revision up to which all events have been delivered. */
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

  /**
   * @param parts  the events from earlier fragments of this response
   * @returns the events that are still waiting for the final fragment
   */
  #take(message, parts) {
    const { created, canceled, fragment, header, events = [], watch_id, cancel_reason, compact_revision } = message;
    if (created || canceled) {
      const note = { created, canceled, watch_id, cancel_reason, compact_revision };
      // Record only the first creation response, not those caused by resuming.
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

  /**
   * The revision up to which no more events can arrive. It includes revisions before the watch's start, for which a
   * server sends no progress notification.
   */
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

  /**
   * Creates the watch on both servers. The request needs a start revision, since members' current revisions can differ.
   */
  async create(request) {
    if (this.#watches.length >= watchesMax) {
      await this.#same(this.#watches[0]);
      this.#watches.shift().sides.forEach((s) => s.close());
    }
    this.#pair.note('Watch/Watch', request);
    // Make every member catch up. One that has not applied the last compaction would still deliver compacted events.
    await this.#pair.ours.each('KV/Range', { key: Buffer.from('a'), count_only: true });
    const watch = {
      request,
      sides: this.#pair.targets.map((t) => new Follower(() => t.stream('Watch/Watch'), request)),
    };
    this.#watches.push(watch);
    return watch;
  }

  /** Waits until every watch has reached `revision` on both servers, and compares their events. */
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

  /**
   * Compares how the servers fragment events that exceed the message size limit.
   * @param make  writes keys that the request covers, and returns the revision
   */
  async fragments(request, make) {
    const watches = [];
    for (const fragment of [true, false]) watches.push(await this.create({ ...request, fragment }));
    // Wait for the creation responses, because etcd does not fragment events that it queued before sending them.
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
