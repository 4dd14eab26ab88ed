// Runs three members in network namespaces, with controllable peer links and disk sync delays. Use this cluster only in
// a process started by `runIsolated`: it reconfigures the network, and relies on the PID namespace to kill its child
// processes.
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { renameSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Member } from '../members.mjs';
import { Link } from './link.mjs';

const runMsMax = 300_000;
const slowSync = '/run/slow-sync';
const delayFile = (i) => `/run/sync-ms-${i}`;
const hubAddress = '10.9.9.9';
const addressOf = (i) => `10.9.0.${i + 1}`;
const ip = (words) => execFileSync('ip', words.split(' '));

/**
 * Runs a script in network, mount and process namespaces of its own. Returns the JSON that it prints. Needs root.
 * @param program  the build for its members, if not the default one
 */
export async function runIsolated(script, args, program = process.env.TSETCD_PROGRAM) {
  const unshare = ['--net', '--pid', '--mount-proc', '--kill-child', process.execPath, fileURLToPath(script)];
  const options = { timeout: runMsMax, killSignal: 'SIGKILL', env: { ...process.env, TSETCD_PROGRAM: program } };
  return JSON.parse((await promisify(execFile)('unshare', [...unshare, ...args], options)).stdout);
}

export class FaultyCluster {
  /** `links[from][to]` carries the peer traffic from one member to another. */
  links = [0, 1, 2].map(() => [new Link(), new Link(), new Link()]);
  #syncMs;

  /** @param syncMs  the time that each member's syncs take while there is no fault */
  constructor(kind, dir, syncMs = [0, 0, 0]) {
    this.#syncMs = syncMs;
    if (process.pid !== 1) throw new Error('a FaultyCluster needs namespaces of its own: use runIsolated');
    // Use tmpfs, so that a sync takes only the injected delay.
    for (const path of [dir, '/run']) execFileSync('mount', ['-t', 'tmpfs', 'none', path]);
    syncMs.forEach((ms, i) => this.delaySyncs([i], ms));
    execFileSync('cc', ['-o', slowSync, fileURLToPath(new URL('slow-sync.c', import.meta.url))]);
    this.members = [0, 1, 2].map((i) =>
      Object.assign(new Member(kind, `m${i}`, dir, 'http', []), {
        endpoint: `${addressOf(i)}:2379`,
        url: `http://${addressOf(i)}:2379`,
        listenPeer: `http://${addressOf(i)}:2380`,
        peer: `http://${hubAddress}:${2380 + i}`,
      }),
    );
  }

  /** Starts the members, and makes the first one the leader. */
  async start() {
    ip('link set lo up');
    ip(`address add ${hubAddress} dev lo`);
    for (const i of this.members.keys()) await this.#connectNamespace(i);
    await Promise.all(this.members.map((_, i) => this.startMember(i)));
    const statuses = await Promise.all(this.members.map((m) => m.status()));
    const leader = this.members[statuses.findIndex((s) => s.leader === s.header.member_id)];
    await leader.ask('maintenance/transfer-leadership', { targetID: statuses[0].header.member_id });
  }

  async #connectNamespace(i) {
    ip(`netns add m${i}`);
    ip(`link add name hub${i} up type veth peer name eth0 netns m${i}`);
    ip(`route add ${addressOf(i)} dev hub${i} src ${hubAddress}`);
    for (const words of ['link set lo up', 'link set eth0 up', `address add ${addressOf(i)}/16 dev eth0`])
      ip(`-n m${i} ${words}`);
    const relay = createServer({ noDelay: true }, (caller) => {
      const from = [0, 1, 2].findIndex((n) => addressOf(n) === caller.remoteAddress);
      if (from < 0) return void caller.destroy();
      const callee = connect({ host: addressOf(i), port: 2380, noDelay: true });
      void this.links[from][i].relay(caller, callee);
      void this.links[i][from].relay(callee, caller);
    });
    await once(relay.listen(2380 + i, hubAddress), 'listening');
  }

  startMember(i) {
    const member = this.members[i];
    const command = member.command(this.members.map((m) => `${m.name}=${m.peer}`).join(), []);
    command.unshift(slowSync, delayFile(i));
    return member.run(['ip', 'netns', 'exec', member.name, ...command]);
  }

  /** Sets the round-trip time and the bandwidth between two members. */
  shape(a, b, roundTripMs, mbitPerSecond = Infinity) {
    for (const link of [this.links[a][b], this.links[b][a]])
      Object.assign(link, { delayMs: roundTripMs / 2, mbitPerSecond });
  }

  /** Delays every disk sync of these members by `ms`, until `heal` is called. */
  delaySyncs(members, ms) {
    for (const i of members) {
      writeFileSync('/run/sync-ms', String(ms));
      renameSync('/run/sync-ms', delayFile(i));
    }
  }

  /** Restores the normal sync times, reconnects all links, and resumes paused members. */
  heal() {
    this.#syncMs.forEach((ms, i) => this.delaySyncs([i], ms));
    for (const link of this.links.flat()) link.heal();
    for (const { child } of this.members) child.kill('SIGCONT');
  }
}
