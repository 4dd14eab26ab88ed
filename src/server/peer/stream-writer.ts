/**
 * The sending end of a raft stream, which is the response to a peer's GET request. All messages of one event-loop turn
 * are sent together.
 */
import type { Clock } from '../../base/clock.ts';
import { failpoint } from '../../base/failpoint.ts';
import { Queue } from '../../base/queue.ts';
import { inflightBytesMax } from '../../raft/tracker/inflights.ts';
import { type Message, MessageType } from '../../raft/types.ts';
import type { HttpResponse } from '../../wire/http/http.ts';
import { createPeerStreamEncoder, type PeerStreamEncoder } from './framing.ts';

export type PeerStreamKind = 'message' | 'msgapp';

/** etcd's names of the streams in logs. */
export const peerStreamLogNames: Readonly<Record<PeerStreamKind, string>> = {
  message: 'stream Message',
  msgapp: 'stream MsgApp v2',
};

/**
 * Maximum number of unsent bytes per peer; above this, messages are dropped as if the network had
 * lost them. Raft sends again what is missing.
 */
const bufferedBytesMax = 2 * inflightBytesMax;
/** Maximum size of one write to the socket. Node reports progress only when a whole write is complete. */
const writeBytesMax = 256 * 1024;
/**
 * The write timeout for a peer whose own streams work, ms. The kernel buffers megabytes, and accepts more only when a
 * third of them are sent, which takes many seconds on a slow link. Such a peer reconnects if nothing arrives.
 */
const livePeerTimeoutMs = 60_000;

interface AttachedStream {
  readonly response: HttpResponse;
  readonly encoder: PeerStreamEncoder;
  /** Encoded bytes that wait for the socket to drain. */
  readonly backlog: Queue<Uint8Array>;
  backlogBytes: number;
  needsDrain: boolean;
}

export interface PeerStreamWriterOptions {
  readonly kind: PeerStreamKind;
  readonly clock: Clock;
  /** A peer that accepts no data for this long, ms, is disconnected. */
  readonly writeTimeoutMs: number;
  readonly onUp: () => void;
  readonly onDown: (error: string) => void;
  readonly onSent: (bytes: number) => void;
}

export class PeerStreamWriter {
  readonly kind: PeerStreamKind;
  readonly #options: PeerStreamWriterOptions;
  #attached: AttachedStream | undefined;
  /**
   * Number of bytes that would be buffered if the peer had read nothing since the last check. If fewer are buffered,
   * the peer is still reading.
   */
  #offeredBytes = 0;
  #lastProgressMs = 0;

  constructor(options: PeerStreamWriterOptions) {
    this.kind = options.kind;
    this.#options = options;
  }

  get attached(): boolean {
    return this.#attached !== undefined;
  }

  /** Replaces the previous stream. The response's headers have already been sent. */
  attach(response: HttpResponse): void {
    this.#attached?.response.abort();
    const encoder = createPeerStreamEncoder(this.kind);
    const attached: AttachedStream = { response, encoder, backlog: new Queue(), backlogBytes: 0, needsDrain: false };
    this.#attached = attached;
    response.onDrain = () => {
      attached.needsDrain = false;
      if (this.#attached === attached) this.#writeBacklog(attached);
    };
    this.#offeredBytes = 0;
    this.#lastProgressMs = this.#options.clock.mono();
    this.#options.onUp();
    this.heartbeat();
  }

  /** Called when the peer has disconnected. */
  detach(response: HttpResponse, error: string): void {
    if (this.#attached?.response !== response) return;
    this.#attached = undefined;
    this.#options.onDown(error);
  }

  /** Queues a message until `flush`; returns false when the stream cannot take it. */
  send(m: Message): boolean {
    const attached = this.#attached;
    if (attached === undefined) return false;
    if (attached.response.bufferedBytes + attached.backlogBytes + attached.encoder.bytes > bufferedBytesMax)
      return false;
    if (m.type === MessageType.MsgHeartbeat && failpoint('raftDropHeartbeat') !== undefined) return true;
    attached.encoder.message(m);
    // Otherwise a burst of large entries would make the encoder's buffer grow, and be copied each time.
    if (attached.encoder.bytes >= writeBytesMax) this.flush();
    return true;
  }

  flush(): void {
    const attached = this.#attached;
    if (attached === undefined || attached.encoder.bytes === 0) return;
    const { bytes } = attached.encoder;
    for (const part of attached.encoder.take())
      if (part.length <= writeBytesMax) attached.backlog.push(part);
      else
        for (let at = 0; at < part.length; at += writeBytesMax)
          attached.backlog.push(part.subarray(at, at + writeBytesMax));
    attached.backlogBytes += bytes;
    this.#writeBacklog(attached);
    this.#options.onSent(bytes);
  }

  #writeBacklog(attached: AttachedStream): void {
    while (!attached.needsDrain) {
      const bytes = attached.backlog.shift();
      if (bytes === undefined) return;
      attached.backlogBytes -= bytes.length;
      this.#offeredBytes += bytes.length;
      attached.needsDrain = !attached.response.write(bytes) && attached.response.bufferedBytes >= writeBytesMax;
    }
  }

  /**
   * Sends a heartbeat, and checks whether the peer still accepts data.
   *
   * @param isPeerLive  whether data arrives on the peer's streams to this member
   */
  heartbeat(isPeerLive = false): void {
    const attached = this.#attached;
    if (attached === undefined) return;
    const now = this.#options.clock.mono();
    const buffered = attached.response.bufferedBytes;
    // Test whether the peer has read anything, not whether the buffer has shrunk: with TLS, even a healthy stream
    // nearly always has the last write buffered.
    if (buffered === 0 || buffered < this.#offeredBytes) this.#lastProgressMs = now;
    this.#offeredBytes = buffered;
    if (now - this.#lastProgressMs > Math.max(this.#options.writeTimeoutMs, isPeerLive ? livePeerTimeoutMs : 0)) {
      this.close('i/o timeout');
      return;
    }
    if (failpoint('raftDropHeartbeat') !== undefined) return;
    attached.encoder.heartbeat();
    this.flush();
  }

  close(error: string): void {
    const attached = this.#attached;
    if (attached === undefined) return;
    this.#attached = undefined;
    attached.response.abort();
    this.#options.onDown(error);
  }
}
