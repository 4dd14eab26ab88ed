/**
 * Which member of this process a connection comes from. Members that talk TLS hide their names from the network between them, so it is told by the way
 * that leads from a member's start to everything that it does later.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Socket } from 'node:net';
import type { PeerNet } from '../../../support/peer-net.ts';

interface Member {
  readonly net: PeerNet;
  readonly name: string;
}

const members = new AsyncLocalStorage<Member>();

/** Runs a member, so that the network knows its connections. */
export const asMember = <T>(member: Member, run: () => T): T => members.run(member, run);

/** To be called with each socket that begins to connect. */
export function recordDial(socket: Socket): void {
  const member = members.getStore();
  if (member !== undefined) socket.once('connect', () => member.net.registerDial(socket.localPort ?? 0, member.name));
}
