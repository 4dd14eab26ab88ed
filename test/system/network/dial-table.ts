/** Accidents while connecting. Each row starts a `DialTrial`, prepares the accident, and strikes. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { isDeepStrictEqual } from 'node:util';
import type { DnsServer } from '../../support/net/dns.ts';
import { sleep, until } from '../../support/wait.mjs';
import { type DialTrial, doorPort, gatewayPort, startAlone } from './dial-trial.ts';

export interface DialRow {
  readonly run: (trial: DialTrial) => Promise<void>;
  /** Not even where etcd's client does so may a client write to the other cluster. */
  readonly isStricterThanEtcd?: boolean;
  /** The row also runs with TLS. */
  readonly hasTlsForm?: boolean;
}

const nft = (rules: string): void => void execFileSync('nft', ['-f', '-'], { input: rules });
const isSyn = `tcp dport ${doorPort} tcp flags == syn`;

function changeDns({ network }: DialTrial, settings: Partial<DnsServer>): void {
  for (const server of network.nameServers) Object.assign(server, settings);
}

const silent = { ignores: () => true };
const failing = { failure: 'SERVFAIL' } as const;
const healthy = { ignores: () => false, failure: undefined };

/** Moves the name to the second door, and lets the other cluster take the first. */
function swap({ doors, network, other }: DialTrial): void {
  doors[0].leadTo(other);
  network.setAddress('m4.test', doors[1].address);
}

const createOutageRow = (outage: Partial<DnsServer>, ms: number): DialRow => ({
  async run(trial) {
    await trial.start();
    changeDns(trial, outage);
    await trial.strike(ms, () => changeDns(trial, healthy));
  },
});

const createSwapRow = (outage: Partial<DnsServer>, ms: number): DialRow => ({
  async run(trial) {
    await trial.start();
    changeDns(trial, outage);
    swap(trial);
    await trial.strike(ms, () => changeDns(trial, healthy));
  },
});

export const dialAccidents: Record<string, DialRow> = {
  'a refused connection': {
    async run(trial) {
      await trial.start();
      trial.doors[0].shut();
      await trial.strike(3000, () => trial.doors[0].open());
    },
  },

  // As with a Service that pointed at a deleted pod: connection tracking sends each repeated SYN the same way.
  'a dropped SYN that stays dropped': {
    async run(trial) {
      await trial.start();
      nft(`table ip t {
        set lost { type inet_service; flags dynamic; }
        chain lose { type filter hook input priority 0; ${isSyn} add @lost { tcp sport }; }
        chain forget { type filter hook input priority 1; ${isSyn} tcp sport @lost drop; }
      }`);
      await trial.strike(3000, () => nft('flush chain ip t lose'));
    },
  },

  'an accepted but silent connection': {
    hasTlsForm: true,
    async run(trial) {
      await trial.start();
      trial.doors[0].serve = (socket) => socket.resume();
      await trial.strike(3000, () => trial.doors[0].leadTo(trial.own));
    },
  },

  'a handshake of 3 s': {
    hasTlsForm: true,
    async run(trial) {
      await trial.start();
      trial.doors[0].leadTo(trial.own, 3000);
      await trial.strike();
    },
  },

  'a TCP connect of 3 s': {
    async run(trial) {
      await trial.start();
      nft(`table ip t {
        set seen { type inet_service; flags dynamic; }
        set young { type inet_service; flags dynamic, timeout; timeout 2500ms; }
        chain delay {
          type filter hook input priority 0;
          ${isSyn} tcp sport != @seen add @seen { tcp sport } add @young { tcp sport };
          ${isSyn} tcp sport @young drop;
        }
      }`);
      await trial.strike();
    },
  },

  'HAProxy with a frozen member': {
    hasTlsForm: true,
    async run(trial) {
      const { network, own, doors } = trial;
      const frozen = network.machines[2];
      await Promise.all([trial.start(), startAlone(frozen)]);
      const check = `check inter 1s fall 3${network.scheme === 'https' ? ' check-ssl verify none' : ''}`;
      const config = `global\n maxconn 200
        listen members
          mode tcp
          bind 127.0.0.1:2379
          timeout connect 5s\n timeout client 1h\n timeout server 1h
          option httpchk GET /readyz
          server frozen ${frozen.address}:2379 ${check}
          server serving ${own.address}:2379 ${check} backup\n`;
      writeFileSync('haproxy.cfg', config);
      network.spawn(['haproxy', '-db', '-f', 'haproxy.cfg']);
      const isServing = async () => (await network.fetch(`${network.scheme}://localhost:2379/version`)) !== undefined;
      await until('HAProxy', isServing);
      frozen.child.kill('SIGSTOP');
      doors[0].leadTo({ address: '127.0.0.1' });
      await trial.strike();
    },
  },

  'a web server in place of a member': {
    hasTlsForm: true,
    async run(trial) {
      await trial.start();
      const server = createServer((_request, response) => response.end('<html></html>'));
      trial.doors[0].serve = (socket) => server.emit('connection', socket);
      await trial.strike(3000, () => trial.doors[0].leadTo(trial.own));
    },
  },

  'silent name servers': createOutageRow(silent, 6000),
  'failing name servers': createOutageRow(failing, 3000),

  'one silent name among the endpoints': {
    async run(trial) {
      trial.network.setAddress('m3.test', trial.doors[1].address);
      await trial.start(['m3.test', 'm4.test']);
      changeDns(trial, { ignores: (name) => name.startsWith('m3.') });
      trial.doors[1].shut();
      const fetchVersion = () => trial.network.fetch(`http://127.0.0.1:${gatewayPort}/version`, undefined, {}, 5000);
      const answers = Promise.all(Array.from({ length: 20 }, fetchVersion));
      await trial.require('the gateway serves every client', async () => !(await answers).includes(undefined), 0);
      await trial.strike();
      changeDns(trial, healthy);
    },
  },

  'answers that take 1 s, and another cluster at the former address': createSlowAnswerRow(1000),
  'answers that take 3 s, and another cluster at the former address': createSlowAnswerRow(3000),

  'rotating answers, and a lost query': {
    async run(trial) {
      await trial.start();
      let turn = 0;
      setInterval(() => trial.network.setAddress('m4.test', trial.doors[turn++ % 2].address), 30);
      changeDns(trial, silent);
      await trial.strike(500, () => changeDns(trial, healthy));
      await trial.requireOneSocketEach();
      const list = () => ['grpc-js', 'builtin', 'gateway', 'proxy'].map((client) => trial.listSockets(client));
      const before = list();
      // The system's resolver repeats the lost query after 5 s.
      await sleep(6000);
      await trial.require('the connections stay open', () => isDeepStrictEqual(list(), before), 0);
    },
  },

  'a silent search domain, and another cluster in the next one': {
    isStricterThanEtcd: true,
    async run(trial) {
      appendFileSync('resolv.conf', 'search test corp\n');
      trial.doors[1].leadTo(trial.other);
      trial.network.setAddress('m4.corp', trial.doors[1].address);
      await trial.start(['m4']);
      changeDns(trial, { ignores: (name) => name.endsWith('.test') });
      await trial.strike(12_000, () => changeDns(trial, healthy));
    },
  },

  'another cluster at the former address': {
    async run(trial) {
      await trial.start();
      swap(trial);
      await trial.strike();
    },
  },
  'another cluster at the former address, and failing name servers': createSwapRow(failing, 3000),
  'another cluster at the former address, and silent name servers': createSwapRow(silent, 6000),
};

function createSlowAnswerRow(delayMs: number): DialRow {
  return {
    async run(trial) {
      await trial.start();
      changeDns(trial, { delayMs });
      swap(trial);
      await trial.strike();
    },
  };
}
