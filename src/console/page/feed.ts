/** The page's change feed: a single watch whose changes are passed to every listening view. */
import type { FeedMessage, FeedFocus, AccessRange, ClusterProblem } from '../protocol.ts';
import { clearRevisionTimes, recordRevisionTime } from './revision-times.ts';
import { streamChangeFeed } from './api-client.ts';
import { currentStoreProof, setCurrentStoreProof } from './session.ts';
import { containsRanges } from './tree/tree-node.ts';
import { t } from './texts.ts';
import { ConsoleRequestError, isCompactedError } from './request-error.ts';

/** Delay before a failed feed is reopened, ms. */
const pauseMs = 1_000;
/**
 * Debounce time for changes of the feed's focus (the keys that the user is viewing), ms, since the user may be typing.
 */
const focusDebounceMs = 200;

/**
 * Time without a message after which the feed's connection counts as lost and is reopened, ms. The server sends a
 * message every 15 s. The timeout is needed because the browser may never notice a dropped connection (for example
 * after the machine slept), or a proxy that buffers the messages.
 */
const idleTimeoutMs = 40_000;

/** `away`: the console's server is unreachable. `refused`: it rejected the feed, with a reason. */
export type ChangeFeedProblem = ClusterProblem | { readonly kind: 'away' | 'refused'; readonly detail: string };

/** Receives each feed message. `focus` is the filter with which the server selected `line.focused`. */
type Listener = (line: FeedMessage, focus: FeedFocus | undefined) => void;

export class ChangeFeedClient {
  readonly #listeners = new Set<Listener>();
  #ranges: readonly AccessRange[];
  /** Set while the current stream lacks some of the ranges. Their past changes are not news, so the next does not resume. */
  #isWidened = false;
  #focus: FeedFocus | undefined;
  #closed = false;
  #opened = false;
  /** Ends the current stream. */
  #stop = new AbortController();
  /** The revision at which the next stream resumes. Set when a stream is aborted, as when the user views other keys. */
  #since: number | undefined;
  /** The highest revision received. */
  #seen = 0;
  /** Set when the cluster was restored or replaced, so that the page shows stale data. Stays set until a reload. */
  #isReplaced = false;
  #focusTimer: ReturnType<typeof setTimeout> | undefined;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  /**
   * Called for each feed message, with the reason why the cluster or the console's server is unavailable, or with
   * undefined if both are healthy.
   */
  onProblem: ((problem: ChangeFeedProblem | undefined) => void) | undefined;
  /** Called for each feed message that contains a cluster ID. */
  onCluster: ((id: string) => void) | undefined;
  /** Called when the cluster's store was replaced, so that the page shows stale data. */
  onReplaced: (() => void) | undefined;
  /** Awaited before a failed feed is reopened, since the user may have lost some of the ranges. */
  onFailure: (() => Promise<unknown>) | undefined;

  constructor(ranges: readonly AccessRange[]) {
    this.#ranges = ranges;
  }

  /** Starts the feed. Called after the first render, which must not wait for it. */
  open(): void {
    this.#opened = true;
    void this.#run();
  }

  /** Watches other ranges from now on. */
  setRanges(ranges: readonly AccessRange[]): void {
    if (JSON.stringify(ranges) === JSON.stringify(this.#ranges)) return;
    this.#isWidened ||= !containsRanges(this.#ranges, ranges);
    this.#ranges = ranges;
    this.#stop.abort();
  }

  /** The newest revision that the feed has reported; undefined before its first message. */
  get revision(): number | undefined {
    return this.#seen === 0 ? undefined : this.#seen;
  }

  listen(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Asks the server to send every change to the keys that the user is viewing, regardless of the overall change rate.
   */
  look(focus: FeedFocus | undefined): void {
    const isSame = JSON.stringify(focus) === JSON.stringify(this.#focus);
    this.#focus = focus;
    // If the focus was only cleared, keep the stream: its old focus does no harm.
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

  /** Restarts the idle timer, which reopens the feed if no message arrives in time. */
  #expectLine(): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => this.#reopen(), idleTimeoutMs);
  }

  #reopen(): void {
    this.onProblem?.({ kind: 'away', detail: t.cutOff });
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    while (!this.#closed) {
      this.#stop = new AbortController();
      const { signal } = this.#stop;
      const focus = this.#focus;
      const since = this.#isWidened ? undefined : this.#since;
      let revision = since;
      this.#since = undefined;
      this.#isWidened = false;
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
          this.onProblem?.(line.trouble);
          if (line.clusterId !== undefined) this.onCluster?.(line.clusterId);
          // If the cluster was restored or replaced, keep the old `proof` (the hash that identifies its history). The
          // server then rejects writes that are based on the stale data in the page.
          if (line.proof !== undefined && !this.#isReplaced) setCurrentStoreProof(line.proof);
          for (const listener of this.#listeners) listener(line, focus);
        });
      } catch (error) {
        if (signal.aborted) {
          this.#since = revision;
          continue;
        }
        // The resume revision is compacted: the next stream starts at the current revision.
        if (since !== undefined && isCompactedError(error)) continue;
        const isThere = error instanceof ConsoleRequestError && !error.away;
        this.onProblem?.({ kind: isThere ? 'refused' : 'away', detail: (error as Error).message });
        // The ranges that the user still may read continue without a gap.
        if (isThere && error.reason === 'denied') this.#since = revision;
        await this.onFailure?.();
      }
      clearTimeout(this.#idleTimer);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}
