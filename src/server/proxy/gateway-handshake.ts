/**
 * The start of a connection through the TCP gateway, until a member answers.
 *
 * A member answers a TLS or HTTP/2 handshake at once, unless it is frozen or still starting. The gateway can then offer
 * the same handshake to a further member, and the first that answers gets the connection. Without TLS, a client may
 * send requests right behind its preface. They are held back until then, so that only one member receives a write.
 */
import type { Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import { http2Preface } from '../../wire/h2/frames.ts';

/** How long a member may take to answer a handshake, ms. */
export const handshakeTimeoutMs = 1500;
/** The gateway reads no more from a client before a member has answered, in bytes. A TLS ClientHello takes about 2 kB. */
const heldBytesMax = 64 * 1024;
const tlsHandshakeRecord = 0x16;

export interface HandshakeListener {
  /** The member has left the handshake unanswered for too long. It can still get the connection. */
  onSilent(): void;
  /** The member has answered, possibly after another one. */
  onAnswer(): void;
}

interface Candidate {
  readonly member: Socket;
  readonly listener: HandshakeListener;
  sentBytes: number;
}

export class GatewayHandshake {
  readonly #client: Socket;
  readonly #clock: Clock;
  /** All members that were offered the client. */
  readonly #members: Socket[] = [];
  /** The members that may still get the connection, oldest first. */
  #candidates: Candidate[] = [];
  #received: Buffer = Buffer.alloc(0);
  #state: 'new' | 'waiting' | 'forwarding' = 'new';

  constructor(client: Socket, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
    client.once('close', () => this.#members.forEach((member) => member.destroy()));
  }

  /** Whether the client is still waiting for a member. */
  get isPending(): boolean {
    return this.#state !== 'forwarding' && !this.#client.destroyed;
  }

  /** Offers the client to a member whose connection is open. That connection is closed with the client's. */
  offer(member: Socket, listener: HandshakeListener): void {
    if (!this.isPending) return void member.destroy();
    const candidate = { member, listener, sentBytes: 0 };
    this.#candidates.push(candidate);
    this.#members.push(member);
    member.once('data', (answer: Buffer) => {
      listener.onAnswer();
      if (this.isPending) {
        this.#client.write(answer);
        this.#forward(candidate);
      } else if (this.#candidates[0] !== candidate) member.destroy();
    });
    member.once('end', () => this.#withdraw(candidate));
    member.once('close', () => {
      this.#withdraw(candidate);
      if (this.#candidates[0] === candidate) this.#client.destroy();
    });
    if (this.#state === 'waiting') return this.#sendHandshake(candidate);
    this.#state = 'waiting';
    this.#client
      .on('data', this.#receive)
      .once('end', () => this.#forwardToOldest())
      .resume();
  }

  readonly #receive = (data: Buffer): void => {
    this.#received = Buffer.concat([this.#received, data]);
    if (countHandshakeBytes(this.#received) === 0) return this.#forwardToOldest();
    if (this.#received.length >= heldBytesMax) this.#client.pause();
    for (const candidate of this.#candidates) this.#sendHandshake(candidate);
  };

  #sendHandshake(candidate: Candidate): void {
    const { member, listener, sentBytes } = candidate;
    candidate.sentBytes = countHandshakeBytes(this.#received);
    if (candidate.sentBytes === sentBytes) return;
    member.write(this.#received.subarray(sentBytes, candidate.sentBytes));
    if (sentBytes > 0) return;
    const timer = this.#clock.after(handshakeTimeoutMs, () => listener.onSilent());
    member.once('data', () => timer.cancel()).once('close', () => timer.cancel());
  }

  /** Gives up a member that has hung up. If it was the last one, the client sees that. */
  #withdraw(candidate: Candidate): void {
    const others = this.#candidates.filter((other) => other !== candidate);
    if (others.length === 0) return this.#forwardToOldest();
    this.#candidates = others;
    candidate.member.destroy();
  }

  #forwardToOldest(): void {
    if (this.isPending) this.#forward(this.#candidates[0] as Candidate);
  }

  #forward(candidate: Candidate): void {
    const { member, sentBytes } = candidate;
    this.#state = 'forwarding';
    this.#candidates = [candidate];
    this.#client.off('data', this.#receive);
    if (this.#received.length > sentBytes) member.write(this.#received.subarray(sentBytes));
    this.#received = Buffer.alloc(0);
    // Closing one direction keeps the other open, so that a client that has finished sending still gets its answer.
    this.#client.pipe(member);
    member.pipe(this.#client);
  }
}

/** Returns how many of a client's first bytes are a handshake. An HTTP/1 request has none, and may wait long. */
function countHandshakeBytes(received: Buffer): number {
  if (received[0] === tlsHandshakeRecord) return received.length;
  return received.toString('latin1', 0, 4) === 'PRI ' ? Math.min(received.length, http2Preface.length) : 0;
}
