/**
 * Sends single messages by POST: to peers whose streams are not open yet, and to members that are
 * not known as peers.
 */
import { MessageCodec } from '../../api/gen/raftpb.ts';
import type { Log } from '../../base/log.ts';
import type { MemberId, Message } from '../../raft/types.ts';
import { type LocalMemberIdentity, peerIdentityHeaders } from './compatibility.ts';
import type { PeerClient } from './peer-client.ts';

/** Concurrent requests to one peer. */
const concurrentMax = 4;
/** Maximum number of messages in the queue; further ones are dropped. */
const queueMax = 64;
/**
 * Maximum number of bytes in the queue. It bounds the memory used by messages for a peer that is down, since each
 * message may be 1 MiB.
 */
const queueBytesMax = 64 * 1024 * 1024;
/** Timeout of a POST request, ms, so that a hanging peer does not block all `concurrentMax` slots forever. */
const postTimeoutMs = 30_000;
const responseBytesMax = 64 * 1024;

export interface PeerPostPipelineOptions {
  readonly own: LocalMemberIdentity;
  readonly peer: MemberId;
  readonly client: PeerClient;
  readonly log: Log;
  readonly onUp: () => void;
  readonly onDown: (what: string, error: string) => void;
  readonly onSent: (bytes: number) => void;
  readonly onFailed: () => void;
  /** Called when the peer reports that this member was removed from the cluster. */
  readonly onRemoved: () => void;
}

interface Post {
  readonly bytes: Uint8Array;
  /**
   * False when this member forwards another member's message: a "removed" response then does not apply to this member.
   */
  readonly isOwn: boolean;
}

export class PeerPostPipeline {
  readonly #options: PeerPostPipelineOptions;
  #queue: Post[] = [];
  #queuedBytes = 0;
  readonly #posts = new Set<{ cancel(): void }>();
  #stopped = false;
  /** The peer's last refusal, so that it is not logged for every heartbeat. */
  #loggedRefusal: string | undefined;

  constructor(options: PeerPostPipelineOptions) {
    this.#options = options;
  }

  /** Returns false when the queue is full. */
  send(m: Message): boolean {
    if (this.#stopped || this.#queue.length >= queueMax || this.#queuedBytes > queueBytesMax) return false;
    const bytes = MessageCodec.encode(m);
    this.#queue.push({ bytes, isOwn: m.from === this.#options.own.memberId });
    this.#queuedBytes += bytes.length;
    this.#next();
    return true;
  }

  stop(): void {
    this.#stopped = true;
    this.#queue = [];
    for (const post of this.#posts) post.cancel();
    this.#posts.clear();
  }

  #next(): void {
    while (!this.#stopped && this.#posts.size < concurrentMax) {
      const next = this.#queue.shift();
      if (next === undefined) return;
      this.#queuedBytes -= next.bytes.length;
      this.#post(next);
    }
  }

  #post({ bytes, isOwn }: Post): void {
    const { own, client, onUp, onDown, onSent, onFailed, onRemoved, log, peer } = this.#options;
    const post = client.request(
      {
        method: 'POST',
        path: '/raft',
        headers: { ...peerIdentityHeaders(own), 'Content-Type': 'application/protobuf' },
        body: bytes,
        timeoutMs: postTimeoutMs,
        bytesMax: responseBytesMax,
      },
      (error, answer) => {
        this.#posts.delete(post);
        if (this.#stopped) return;
        if (answer?.status === 204) {
          this.#loggedRefusal = undefined;
          onUp();
          onSent(bytes.length);
        } else {
          const reason = error?.message ?? answer?.body.toString('utf8').trim() ?? '';
          // Check the response text, too. A peer that has taken over another member's URL also responds with 403, which
          // does not mean that this member was removed.
          if (answer?.status === 403 && reason.includes('removed member')) {
            if (isOwn) onRemoved();
          } else if (answer?.status === 412 && reason !== this.#loggedRefusal) {
            this.#loggedRefusal = reason;
            log.warn('request sent was ignored by remote peer', {
              'local-member-id': own.memberId,
              'remote-peer-id': peer,
              'local-member-cluster-id': own.clusterId,
              'remote-peer-cluster-id': answer.headers['x-etcd-cluster-id'],
              error: reason,
            });
          }
          onDown('write', reason);
          onFailed();
        }
        this.#next();
      },
    );
    this.#posts.add(post);
  }
}
