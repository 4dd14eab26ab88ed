/**
 * Attributes outgoing connections to in-process members by their async context, since TLS hides the sender's name from
 * the test network.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Socket } from 'node:net';
import type { PeerNet } from '../../../support/peer-net.ts';

interface Member {
  readonly net: PeerNet;
  readonly name: string;
}

const members = new AsyncLocalStorage<Member>();

/** Calls `run` in a member's async context, so that the connections it opens are attributed to that member. */
export const asMember = <T>(member: Member, run: () => T): T => members.run(member, run);

/** Tells the test network which member opened this socket. Call it for every outgoing connection. */
export function recordDial(socket: Socket): void {
  const member = members.getStore();
  if (member !== undefined) socket.once('connect', () => member.net.registerDial(socket.localPort ?? 0, member.name));
}
