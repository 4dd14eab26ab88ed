/** Faults that nobody fixes. Each begins once the programs are at work. */
import { copyFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { rpc } from '../../../src/client/index.ts';
import type { Relay } from '../../support/net/relay.ts';
import { atTestEnd } from '../../support/teardown.ts';
import type { Certificates, Member } from './cluster.ts';
import type { Site } from './programs.ts';

export interface ClientScene extends Site {
  readonly members: readonly [Member, ...Member[]];
  readonly certificates: Certificates;
  /** In front of the first member, with `hasRelay`. */
  readonly relay: Relay;
}

export interface ClientFault {
  readonly memberCount?: number;
  /** A fault with frequent retries shows a leak sooner, and costs more CPU time. */
  readonly intervalMs?: number;
  readonly hasTls?: boolean;
  readonly hasAuth?: boolean;
  readonly hasRelay?: boolean;
  readonly begin: (scene: ClientScene) => unknown;
  /** For a fault that depends on the programs' behaviour: shows in some log that it is in effect. */
  readonly logged?: RegExp;
  /** Runs once in each interval. */
  readonly load?: (scene: ClientScene) => Promise<unknown>;
  /** The programs that may exit with an error instead of waiting. */
  readonly mayExit?: readonly string[];
}

const stop = (members: readonly Member[]) => Promise.all(members.map((member) => member.stop()));

function keepClosing(relay: Relay): void {
  const timer = setInterval(() => relay.closeConnections(), 200);
  atTestEnd(() => clearInterval(timer));
}

export const clientFaults: Readonly<Record<string, ClientFault>> = {
  'the only endpoint is down': { begin: ({ members }) => stop(members) },
  'one endpoint of three is down': { memberCount: 3, begin: ({ members }) => stop(members.slice(2)) },
  'there is no leader': { memberCount: 3, intervalMs: 15_000, begin: ({ members }) => stop(members.slice(1)) },
  "the member's certificate has expired": {
    hasTls: true,
    hasRelay: true,
    logged: /certificate has expired/,
    begin({ members, certificates, relay }) {
      members[0].useCertificate(certificates.expired);
      relay.closeConnections();
    },
  },
  "the client's certificate has expired": {
    hasTls: true,
    hasRelay: true,
    logged: /certificate has expired/,
    begin({ dir, certificates, relay }) {
      copyFileSync(certificates.expired.cert, join(dir, 'client.crt'));
      copyFileSync(certificates.expired.key, join(dir, 'client.key'));
      relay.closeConnections();
    },
  },
  'permission is denied': {
    hasAuth: true,
    mayExit: ['make-mirror', 'watch', 'lock, waiting'],
    logged: /permission denied/,
    hasRelay: true,
    async begin({ admin, relay }) {
      await admin.call(rpc.Auth.userRevokeRole, { name: 'app', role: 'root' });
      relay.closeConnections();
    },
  },
  'the target is not writable': {
    mayExit: ['make-mirror'],
    logged: /space exceeded/,
    async begin({ dir, destination }) {
      renameSync(join(dir, 'target'), join(dir, 'unmounted'));
      writeFileSync(join(dir, 'target'), '');
      const { header } = await destination.client.status();
      await destination.client.call(rpc.Maintenance.alarm, { action: 1, alarm: 1, memberID: header!.memberId });
    },
    load: ({ admin }) => admin.put('data/a', String(Date.now())),
  },
  'connections are closed at once': { hasRelay: true, begin: ({ relay }) => relay.disconnect() },
  'connections are closed after a moment': { hasRelay: true, begin: ({ relay }) => keepClosing(relay) },
};

export interface PeerFault {
  readonly hasTls?: boolean;
  /** Starts the faulty member, if at all. */
  readonly begin: (faulty: Member, start: (...flags: string[]) => Promise<void>, certificates: Certificates) => unknown;
  /** Shows in the healthy member's log that the fault is in effect. */
  readonly logged: string;
}

export const peerFaults: Readonly<Record<string, PeerFault>> = {
  'is down': { begin: () => undefined, logged: 'lost TCP streaming' },
  'has an expired certificate': {
    hasTls: true,
    begin(faulty, start, certificates) {
      faulty.useCertificate(certificates.expired);
      return start();
    },
    logged: 'certificate has expired',
  },
  'has another cluster token': {
    begin: (_, start) => start('--initial-cluster-token=other'),
    logged: 'cluster ID mismatch',
  },
  'closes every connection': {
    begin({ peerUrl }) {
      const server = createServer((socket) => socket.destroy()).listen(Number(new URL(peerUrl).port), '127.0.0.1');
      atTestEnd(() => server.close());
    },
    logged: 'lost TCP streaming',
  },
};
