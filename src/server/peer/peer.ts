/**
 * The connection with one other member: two streams in each direction, POST requests as a fallback,
 * and its health.
 *
 * A *remote* is a member that announced itself before this member learned of it (this member is
 * joining and does not have the log yet). It is answered by POST only.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { entriesPayloadBytes } from '../../raft/message.ts';
import { type MemberId, type Message, MessageType } from '../../raft/types.ts';
import type { HttpResponse } from '../../wire/http/http.ts';
import type { PeerReachability } from '../consensus/peer-transport.ts';
import type { LocalMemberIdentity } from './compatibility.ts';
import type { PeerClient } from './peer-client.ts';
import type { PeerMetrics } from './peer-metrics.ts';
import { PeerStatus } from './peer-status.ts';
import { PeerPostPipeline } from './pipeline.ts';
import { PeerProber } from './prober.ts';
import { PeerStreamReader } from './stream-reader.ts';
import { type PeerStreamKind, peerStreamLogNames, PeerStreamWriter } from './stream-writer.ts';

/** A chunk of this size, a little less than a packet, holds more than heartbeats. */
const longChunkBytes = 1024;
/** Larger forwarded proposals are sent by POST. On a slow link, they would hold up the stream's heartbeats and votes. */
const streamedProposalBytesMax = 256 * 1024;

export interface PeerOptions {
  readonly id: MemberId;
  readonly own: LocalMemberIdentity;
  readonly client: PeerClient;
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: PeerMetrics;
  readonly readTimeoutMs: number;
  readonly writeTimeoutMs: number;
  readonly receive: (m: Message, from: MemberId) => void;
  /** Called when a message could not be sent. */
  readonly unreachable: (id: MemberId) => void;
  /** Called for each part of a long message, such as a forwarded proposal. */
  readonly active?: (id: MemberId) => void;
  readonly onRemoved: () => void;
}

/** The common interface of known peers and remotes (members that this member has not learned of through raft yet). */
export interface RaftMessageTarget {
  readonly id: MemberId;
  readonly client: PeerClient;
  send(m: Message): void;
  flush(): void;
  stop(): void;
}

export class SendOnlyPeer implements RaftMessageTarget {
  readonly id: MemberId;
  readonly client: PeerClient;
  readonly #pipeline: PeerPostPipeline;

  constructor(options: PeerOptions) {
    this.id = options.id;
    this.client = options.client;
    this.#pipeline = createPipeline(options, undefined);
  }

  send(m: Message): void {
    this.#pipeline.send(m);
  }

  flush(): void {}

  stop(): void {
    this.#pipeline.stop();
    this.client.close();
  }
}

export class Peer implements RaftMessageTarget {
  readonly id: MemberId;
  readonly client: PeerClient;
  readonly status: PeerStatus;
  readonly #options: PeerOptions;
  readonly #writers: Readonly<Record<PeerStreamKind, PeerStreamWriter>>;
  readonly #readers: readonly PeerStreamReader[];
  readonly #pipeline: PeerPostPipeline;
  readonly #prober: PeerProber;
  #stopped = false;

  constructor(options: PeerOptions) {
    this.#options = options;
    const { id, client, clock, log, metrics, own } = options;
    this.id = id;
    this.client = client;
    this.status = new PeerStatus({ clock, log, local: own.memberId, id, metrics });
    this.#writers = { message: this.#writer('message'), msgapp: this.#writer('msgapp') };
    this.#pipeline = createPipeline(options, this.status);
    this.#readers = (['message', 'msgapp'] as const).map(
      (kind) =>
        new PeerStreamReader({
          kind,
          own,
          peer: id,
          client,
          clock,
          log,
          readTimeoutMs: options.readTimeoutMs,
          onMessage: (m) => options.receive(m, id),
          onUp: () => this.status.up(),
          onDown: (what, error) => this.status.down(what, error),
          onReceived: (bytes) => {
            metrics.received(id, bytes);
            // A post to the peer's former address may fail after the streams have opened, and no other post follows.
            if (this.status.since === undefined && this.link.reaches && this.link.isReached) this.status.up();
            if (kind === 'message' && bytes >= longChunkBytes) options.active?.(id);
          },
          onRemoved: options.onRemoved,
        }),
    );
    this.#prober = new PeerProber({
      peer: id,
      client,
      clock,
      log,
      onRoundTrip: (s) => metrics.roundTrip(id, s),
      onAnswer: () => metrics.urlsReached(id, client.urls, true),
    });
  }

  /** Open streams stay, since the new URLs may not work yet. A probe shows whether they do. */
  setUrls(urls: readonly string[]): void {
    const { metrics } = this.#options;
    metrics.forgetUrls(this.id, this.client.urls);
    this.client.setUrls(urls);
    metrics.urlsReached(this.id, urls, false);
    this.#prober.restart();
  }

  /** The peer's current wall clock time, ms since the epoch; undefined if it did not answer the last probe in time. */
  get wallMs(): number | undefined {
    return this.#prober.wallMs;
  }

  get link(): PeerReachability {
    return {
      reaches: this.#readers.every((r) => r.isOpen),
      isReached: Object.values(this.#writers).every((w) => w.attached),
    };
  }

  start(): void {
    const { log, own } = this.#options;
    const fields = { 'local-member-id': own.memberId, 'remote-peer-id': this.id };
    log.info('started HTTP pipelining with remote peer', fields);
    for (const kind of Object.values(peerStreamLogNames)) {
      log.info('started stream writer with remote peer', fields);
      log.info('started stream reader with remote peer', { 'stream-reader-type': kind, ...fields });
    }
    this.#options.metrics.urlsReached(this.id, this.client.urls, false);
    for (const r of this.#readers) r.start();
  }

  #writer(kind: PeerStreamKind): PeerStreamWriter {
    const { clock, log, own, metrics, id, writeTimeoutMs } = this.#options;
    const fields = {
      'stream-writer-type': peerStreamLogNames[kind],
      'local-member-id': own.memberId,
      'remote-peer-id': id,
    };
    return new PeerStreamWriter({
      kind,
      clock,
      writeTimeoutMs,
      onUp: () => {
        this.status.up();
        // Probe now, so that a skewed local clock is detected before the first write.
        this.#prober.probe();
        log.info('established TCP streaming connection with remote peer', fields);
      },
      onDown: (error) => {
        // This member closed the stream itself, so there is nothing to report.
        if (this.#stopped) return;
        this.status.down('write stream', error);
        log.warn('lost TCP streaming connection with remote peer', { ...fields, error });
        this.#options.unreachable(id);
      },
      onSent: (bytes) => metrics.sent(id, bytes),
    });
  }

  attach(kind: PeerStreamKind, response: HttpResponse): void {
    this.#writers[kind].attach(response);
  }

  detach(kind: PeerStreamKind, response: HttpResponse, error: string): void {
    this.#writers[kind].detach(response, error);
  }

  /**
   * Queues a message on a stream or on the POST pipeline. If that is full, the message is dropped and raft is notified.
   * Messages queued on streams are sent by `flush`.
   */
  send(m: Message): void {
    const { msgapp, message } = this.#writers;
    const isBulky = m.type === MessageType.MsgProp && entriesPayloadBytes(m.entries) > streamedProposalBytesMax;
    const sent =
      m.type === MessageType.MsgApp && msgapp.attached
        ? msgapp.send(m)
        : message.attached && !isBulky
          ? message.send(m)
          : this.#pipeline.send(m);
    if (sent) return;
    this.#options.metrics.sendFailed(this.id);
    this.#options.unreachable(this.id);
  }

  flush(): void {
    this.#writers.msgapp.flush();
    this.#writers.message.flush();
  }

  heartbeat(): void {
    const { reaches } = this.link;
    this.#writers.msgapp.heartbeat(reaches);
    this.#writers.message.heartbeat(reaches);
  }

  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    const { log, own } = this.#options;
    log.info('stopping remote peer', { 'remote-peer-id': this.id });
    for (const r of this.#readers) r.stop();
    for (const w of Object.values(this.#writers)) w.close('the peer is stopped');
    this.#pipeline.stop();
    this.#prober.stop();
    this.#options.metrics.forgetUrls(this.id, this.client.urls);
    this.client.close();
    const fields = { 'local-member-id': own.memberId, 'remote-peer-id': this.id };
    for (const kind of Object.values(peerStreamLogNames)) {
      log.info('stopped TCP streaming connection with remote peer', {
        'stream-writer-type': kind,
        'remote-peer-id': this.id,
      });
      log.info('stopped stream reader with remote peer', { 'stream-reader-type': kind, ...fields });
    }
    log.info('stopped HTTP pipelining with remote peer', fields);
    log.info('stopped remote peer', { 'remote-peer-id': this.id });
  }
}

function createPipeline(options: PeerOptions, status: PeerStatus | undefined): PeerPostPipeline {
  const { id, own, client, log, metrics, unreachable, onRemoved } = options;
  return new PeerPostPipeline({
    own,
    peer: id,
    client,
    log,
    onUp: () => status?.up(),
    onDown: (what, error) => status?.down(what, error),
    onSent: (bytes) => metrics.sent(id, bytes),
    onFailed: () => {
      metrics.sendFailed(id);
      unreachable(id);
    },
    onRemoved,
  });
}
