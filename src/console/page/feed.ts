/** The single watch of the page. It passes changes to every view that listens. */
import type { FeedMessage, FeedFocus, AccessRange, ClusterProblem } from '../protocol.ts';
import { clearRevisionTimes, recordRevisionTime } from './revision-times.ts';
import { streamChangeFeed } from './api-client.ts';
import { isRequestAwaitingLogin, currentStoreProof, setCurrentStoreProof } from './session.ts';
import { t } from './texts.ts';
import { ConsoleRequestError } from './request-error.ts';

/** Pause before a broken feed is opened again, ms. */
const pauseMs = 1_000;
/** A new focus waits this long for the next one, ms, since the user may be typing. */
const focusDebounceMs = 200;

/**
 * After this time without a line, ms, the connection counts as lost, and another is opened. The
 * server sends a line every 15 s, but the browser may never learn that a connection was cut, for
 * example while the machine slept, or that a proxy keeps the lines to itself.
 */
const idleTimeoutMs = 40_000;

/** `away`: the console's server does not answer. `refused`: it refuses the feed, with a reason. */
export type ChangeFeedProblem = ClusterProblem | { readonly kind: 'away' | 'refused'; readonly detail: string };

/** `focus` is the one that `line.focused` belongs to. */
type Listener = (line: FeedMessage, focus: FeedFocus | undefined) => void;

export class ChangeFeedClient {
  readonly #listeners = new Set<Listener>();
  readonly #ranges: readonly AccessRange[];
  #focus: FeedFocus | undefined;
  #closed = false;
  #opened = false;
  /** Ends the current stream. */
  #stop = new AbortController();
  /**
   * The revision that the last stream had reached when another focus ended it. The next stream
   * continues there.
   */
  #since: number | undefined;
  /** The newest revision of all lines. */
  #seen = 0;
  /** The page shows another store than the feed follows, until it is loaded again. */
  #isReplaced = false;
  #focusTimer: ReturnType<typeof setTimeout> | undefined;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  /**
   * Called with each line. The argument says why the cluster or the console does not serve;
   * undefined if they do.
   */
  onTrouble: ((trouble: ChangeFeedProblem | undefined) => void) | undefined;
  /** Called with each line that names its cluster. */
  onCluster: ((id: string) => void) | undefined;
  /** Called when the cluster has another store than before: what the page shows is old. */
  onReplaced: (() => void) | undefined;

  constructor(ranges: readonly AccessRange[]) {
    this.#ranges = ranges;
  }

  /** Starts the feed. Called after the first drawing, which must not wait for it. */
  open(): void {
    this.#opened = true;
    void this.#run();
  }

  listen(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Asks the server to send every change of what the user looks at, however many others there are.
   */
  look(focus: FeedFocus | undefined): void {
    const isSame = JSON.stringify(focus) === JSON.stringify(this.#focus);
    this.#focus = focus;
    // A stream with the old focus does no harm.
    if (isSame || focus === undefined || !this.#opened) return;
    clearTimeout(this.#focusTimer);
    this.#focusTimer = setTimeout(() => this.#stop.abort(), focusDebounceMs);
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#focusTimer);
    clearTimeout(this.#idleTimer);
    this.#stop.abort();
  }

  /** Waits for the next line. While somebody has to log in, none can come. */
  #expectLine(): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => (isRequestAwaitingLogin() ? this.#expectLine() : this.#reopen()), idleTimeoutMs);
  }

  #reopen(): void {
    this.onTrouble?.({ kind: 'away', detail: t.cutOff });
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    while (!this.#closed) {
      this.#stop = new AbortController();
      const { signal } = this.#stop;
      const focus = this.#focus;
      const since = this.#since;
      let revision = since;
      this.#since = undefined;
      this.#expectLine();
      try {
        const proof = this.#isReplaced ? undefined : currentStoreProof();
        await streamChangeFeed({ ranges: this.#ranges, focus, since, seen: this.#seen, proof }, signal, (line) => {
          if (signal.aborted) return;
          this.#expectLine();
          if (line.replaced === true) {
            revision = undefined;
            this.#seen = 0;
            this.#isReplaced = true;
            clearRevisionTimes();
            this.onReplaced?.();
          } else {
            ({ revision } = line);
            this.#seen = Math.max(this.#seen, revision);
            recordRevisionTime(revision);
          }
          this.onTrouble?.(line.trouble);
          if (line.clusterId !== undefined) this.onCluster?.(line.clusterId);
          // With the old proof, no change that was meant for the old store is made in the new one.
          if (line.proof !== undefined && !this.#isReplaced) setCurrentStoreProof(line.proof);
          for (const listener of this.#listeners) listener(line, focus);
        });
      } catch (error) {
        if (signal.aborted) {
          this.#since = revision;
          continue;
        }
        const { message } = error as Error;
        // What has changed since then is forgotten: the next stream begins with what is there now.
        if (since !== undefined && message.includes('compacted')) continue;
        const isThere = error instanceof ConsoleRequestError && !error.away;
        this.onTrouble?.({ kind: isThere ? 'refused' : 'away', detail: message });
      }
      clearTimeout(this.#idleTimer);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}
