/**
 * The receiving end of a stream: connects to the peer, reads until the connection breaks, and
 * connects again.
 */
import type { ClientRequest, IncomingMessage } from 'node:http';
import { stripCurrentTime } from '../../base/certificate-chain.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { MemberId, Message } from '../../raft/types.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import { type LocalMemberIdentity, peerIdentityHeaders, versionSupportsStreams } from './compatibility.ts';
import { createPeerStreamDecoder } from './framing.ts';
import type { PeerClient } from './peer-client.ts';
import { type PeerStreamKind, peerStreamLogNames } from './stream-writer.ts';

/** Shortest interval between two connections for one stream, ms. */
const redialMs = 100;
/** The redial interval after a peer has reported that this member was removed, ms. */
const removedRedialMs = 1000;
/**
 * How long a stream stays open after its read timeout has expired, while a replacement is being opened, ms. Closing the
 * old stream earlier would make the peer fall back to POST requests, and gain nothing: either the replacement opens
 * soon, or the network drops all inbound traffic and no stream works.
 */
const silentMaxMs = 60_000;
/** How often a stream is checked within its read timeout. An outage lasts up to one such interval longer. */
const checksPerTimeout = 20;
/** Maximum number of bytes read from the body of an error response. */
const refusalBytesMax = 1024;
/** Maximum number of errors that are remembered as logged. */
const loggedErrorsMax = 16;

export interface PeerStreamReaderOptions {
  readonly kind: PeerStreamKind;
  readonly own: LocalMemberIdentity;
  readonly peer: MemberId;
  readonly client: PeerClient;
  readonly clock: Clock;
  readonly log: Log;
  /**
   * A connection without data for this long, ms, counts as lost and is reopened. The sender sends three heartbeats
   * within this time.
   */
  readonly readTimeoutMs: number;
  readonly onMessage: (m: Message) => void;
  readonly onUp: () => void;
  readonly onDown: (what: string, error: string) => void;
  readonly onReceived: (bytes: number) => void;
  /** Called when the peer reports that this member was removed from the cluster. */
  readonly onRemoved: () => void;
}

export class PeerStreamReader {
  readonly #options: PeerStreamReaderOptions;
  #request: ClientRequest | undefined;
  #watch: Timer | undefined;
  #redial: Timer | undefined;
  /** Closes the previous stream, which has timed out but is kept until its replacement is open. */
  #dropSilent: (() => void) | undefined;
  #dialledMs = -Infinity;
  #redialMs = redialMs;
  #stopped = false;
  /** The errors since the stream was last open, so that each is logged only once, even if they alternate. */
  readonly #logged = new Set<string>();

  /** Whether the stream is connected and its read timeout has not expired. */
  isOpen = false;

  constructor(options: PeerStreamReaderOptions) {
    this.#options = options;
  }

  start(): void {
    this.#dial();
  }

  stop(): void {
    this.#stopped = true;
    this.#redial?.cancel();
    this.#watch?.cancel();
    this.#request?.destroy();
    this.#dropSilent?.();
  }

  #dial(): void {
    const { client, own, kind, peer, clock } = this.#options;
    if (this.#stopped) return;
    this.#dialledMs = clock.mono();
    const { url } = client;
    let over = false;
    let request: ClientRequest | undefined;
    /** Closes this stream. Set once its read timeout has expired and a replacement is being opened. */
    let drop: (() => void) | undefined;
    const fail = (what: string, error: string): void => {
      if (over) return;
      if (drop !== undefined) {
        drop();
        return;
      }
      over = true;
      this.#watch?.cancel();
      request?.destroy();
      this.#request = undefined;
      if (this.#stopped) return;
      client.failed(url);
      this.#lost(what, error);
      const wait = Math.max(0, this.#dialledMs + this.#redialMs - clock.mono());
      this.#redial = clock.after(wait, () => this.#dial());
    };
    const dialling = `dial ${formatIdAsHex(peer)} on ${peerStreamLogNames[kind]}`;
    try {
      request = client.open(url, {
        method: 'GET',
        path: `/raft/stream/${kind}/${formatIdAsHex(own.memberId)}`,
        headers: { ...peerIdentityHeaders(own), 'X-Raft-To': formatIdAsHex(peer) },
      });
    } catch (error) {
      fail(dialling, error instanceof Error ? error.message : String(error));
      return;
    }
    this.#request = request;
    // The read timeout also covers waiting for the response headers, but not connecting: the client has its own
    // timeouts for that, and a TLS handshake may use them up.
    let hasSocket = false;
    let heardMs = clock.mono();
    request.once('socket', () => {
      hasSocket = true;
      heardMs = clock.mono();
    });
    let checkedMs = heardMs;
    /**
     * Whether this process was paused for longer than the read timeout. If so, the stream's buffered messages must be
     * dropped: the peer has abandoned the connection, and they may come from a former leader. The peer resends what is
     * missing, from its log or as a snapshot.
     *
     * etcd does read such messages. But it usually gets messages of the new term by POST first, and so ignores the old
     * ones (its TestIssue20271 relies on that). In tsetcd, the stream's stale messages would always be read first.
     */
    const stoodStill = (): boolean => clock.mono() - checkedMs > this.#options.readTimeoutMs;
    this.#watch = clock.every(this.#options.readTimeoutMs / checksPerTimeout, () => {
      const still = stoodStill();
      checkedMs = clock.mono();
      if (!hasSocket || checkedMs - heardMs <= this.#options.readTimeoutMs) return;
      if (!connected || still) {
        fail(connected ? reading : dialling, 'i/o timeout');
        return;
      }
      this.#watch?.cancel();
      this.#request = undefined;
      const giveUp = clock.after(silentMaxMs - this.#options.readTimeoutMs, () => drop?.());
      drop = () => {
        over = true;
        giveUp.cancel();
        request?.destroy();
      };
      // Keep the silent stream until its replacement is open.
      this.#dropSilent = drop;
      client.failed(url);
      this.#lost(reading, 'i/o timeout');
      this.#dial();
    });
    let connected = false;
    const reading = `read ${peerStreamLogNames[kind]}`;
    request.on('error', (error) => fail(connected ? reading : dialling, error.message));
    request.on('response', (response) => {
      heardMs = clock.mono();
      if (over) return;
      this.#redialMs = response.statusCode === 410 ? removedRedialMs : redialMs;
      if (response.statusCode !== 200) {
        this.#refused(response, (text) => fail(dialling, text));
        return;
      }
      const version = response.headers['x-server-version'];
      if (!versionSupportsStreams(typeof version === 'string' ? version : undefined)) {
        fail(dialling, 'stream type is unsupported by the peer');
        return;
      }
      connected = true;
      this.#dropSilent?.();
      this.#connected();
      const decoder = createPeerStreamDecoder(kind, { local: own.memberId, remote: peer });
      response.on('data', (chunk: Buffer) => {
        if (over) return;
        if (drop === undefined && stoodStill()) {
          fail(reading, 'i/o timeout');
          return;
        }
        heardMs = clock.mono();
        this.#options.onReceived(chunk.length);
        try {
          decoder.push(chunk, this.#options.onMessage);
        } catch (error) {
          fail(reading, error instanceof Error ? error.message : String(error));
        }
      });
      response.on('end', () => fail(reading, 'EOF'));
      response.on('aborted', () => fail(reading, 'unexpected EOF'));
      response.on('error', (error) => fail(reading, error.message));
    });
    request.end();
  }

  #connected(): void {
    const { log, kind, own, peer, onUp } = this.#options;
    this.#logged.clear();
    this.isOpen = true;
    onUp();
    log.info('established TCP streaming connection with remote peer', {
      'stream-reader-type': peerStreamLogNames[kind],
      'local-member-id': own.memberId,
      'remote-peer-id': peer,
    });
  }

  #lost(what: string, error: string): void {
    const { log, kind, own, peer, onDown } = this.#options;
    this.isOpen = false;
    onDown(what, error);
    const key = stripCurrentTime(error);
    if (this.#logged.has(key)) return;
    if (this.#logged.size >= loggedErrorsMax) this.#logged.clear();
    this.#logged.add(key);
    log.warn('lost TCP streaming connection with remote peer', {
      'stream-reader-type': peerStreamLogNames[kind],
      'local-member-id': own.memberId,
      'remote-peer-id': peer,
      error,
    });
  }

  #refused(response: IncomingMessage, done: (text: string) => void): void {
    const { own, onRemoved, log, peer } = this.#options;
    const status = response.statusCode ?? 0;
    // The peer's former address may belong to another member by now. Only a new connection looks its name up again.
    const { socket } = response;
    let text = '';
    response.setEncoding('utf8');
    response.on('data', (d: string) => {
      if (text.length < refusalBytesMax) text += d;
    });
    response.on('error', (error) => done(error.message));
    response.on('end', () => {
      socket.destroy();
      const reason = text.trim();
      if (status === 410) {
        onRemoved();
        done('the member has been permanently removed from the cluster');
      } else if (status === 412) {
        if (!this.#logged.has(reason)) {
          log.warn('request sent was ignored by remote peer', {
            'local-member-id': own.memberId,
            'remote-peer-id': peer,
            'local-member-cluster-id': own.clusterId,
            'remote-peer-cluster-id': response.headers['x-etcd-cluster-id'],
            error: reason,
          });
        }
        done(reason);
      } else if (status === 404) done(reason === '' ? 'could not find the member' : reason);
      else done(`unhandled error "${reason}" (status ${status})`);
    });
  }
}
