/** A simulated cluster whose members may exit, with the calls that the disk fault tests make to it. */
import { expect } from 'vitest';
import { Auth, Cluster as ClusterRpc, Maintenance, type MethodDef } from '../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import type { Clock } from '../../../src/base/clock.ts';
import type { Channel, ClientStream } from '../../../src/wire/channel.ts';
import { Cluster } from '../cluster.ts';
import { generatePlan } from '../knobs.ts';
import type { Machine } from '../machine.ts';
import { serves } from '../scenario.ts';
import { SimClock, World } from '../world.ts';

export const storeDir = 'data/member/snap/db.store';
export const rootLogin = { name: 'root', password: 'root' };

const waitMsMax = 60_000;
const flags = [
  '--snapshot-count=40',
  '--snapshot-catchup-entries=10',
  '--strict-reconfig-check=false',
  '--heartbeat-interval=200',
  '--election-timeout=1000',
];

export class Rig {
  readonly world: World;
  readonly cluster: Cluster;
  /** A clock for work outside the members. */
  readonly clock: Clock;
  /** Why each machine's process has exited by itself. */
  readonly exits = new Map<Machine, Error>();
  readonly log: string[] = [];
  hasAuth = false;

  /** Creates the machines, but starts none. */
  constructor(seed: number, size: number, segmentBytes = 24 * 1024) {
    this.world = new World(seed);
    this.world.trace = (line) => void this.log.push(`${Math.round(this.world.now)} ${line}`);
    const { knobs } = generatePlan(1);
    const store = { segmentBytes, cacheBytes: 4 << 20, checkpointBytes: 64 * 1024 };
    const sizes = { walSegmentBytes: 64 * 1024, store, logCutEntries: 5, raftMessageBytes: 1 << 20, prefersLog: false };
    const network = { ...knobs.network, loss: 0, duplicate: 0 };
    const settings = { ...knobs, flags, sizes, network, disk: {}, lookMs: 0, fencing: true };
    this.cluster = new Cluster(this.world, settings, undefined);
    const owner = { alive: true, busyUntil: 0, number: -1, process: undefined };
    this.clock = new SimClock(this.world, owner, { rate: 1, wallOffsetMs: 0, lookMs: 0 }, 'operator');
    for (let i = 0; i < size; i++) this.cluster.addMachine();
    for (const machine of this.machines) machine.initialCluster = this.#memberList;
  }

  get machines(): Machine[] {
    return this.cluster.machines;
  }

  get #memberList(): string {
    return this.machines.map((m) => `${m.name}=${m.url}`).join(',');
  }

  /** Runs the simulation until `done` returns true, or for at most `ms`. Returns whether it did. */
  async runUntil(done: () => boolean, ms = waitMsMax): Promise<boolean> {
    // An empty event makes time pass even if no member runs.
    this.world.after(ms, () => undefined);
    await this.world.runTo(this.world.now + ms, done);
    expect(this.world.failure).toBeUndefined();
    return done();
  }

  async pass(ms: number): Promise<void> {
    await this.runUntil(() => false, ms);
  }

  /** Runs the simulation until a promise settles. `machine` is the one whose process runs `work`. */
  async settle<T>(work: () => Promise<T>, machine?: Machine): Promise<T> {
    const process = machine?.process;
    let result: Promise<T> | undefined;
    this.world.at(this.world.now, process, () => {
      const running = work();
      const note = (): void => void (result = running);
      running.then(note, note);
    });
    await this.runUntil(() => result !== undefined || process?.alive === false);
    if (result === undefined) throw new Error(process?.alive === false ? 'the member has exited' : 'no answer');
    return result;
  }

  /** Starts machines, and waits until each serves or has exited. */
  async start(...machines: Machine[]): Promise<void> {
    for (const machine of machines) {
      this.exits.delete(machine);
      machine.adoptsFile = false;
      machine.stopsFor = (_process, error) => void this.exits.set(machine, error as Error);
      machine.start();
    }
    const isSettled = await this.runUntil(() => machines.every((m) => serves(m) || this.exits.has(m)));
    expect(isSettled, 'each member serves or exits').toBe(true);
  }

  async stop(machine: Machine): Promise<void> {
    const server = machine.process?.server;
    if (server !== undefined) await this.settle(() => server.stop(), machine);
    machine.die('process');
  }

  async call<Req, Res>(machine: Machine, method: MethodDef<Req, Res>, request: MessageInit<Req>): Promise<Res> {
    const metadata = await this.#login(machine);
    return this.settle(() => channelOf(machine).unary(method, request, { metadata }), machine);
  }

  /** Sends one request on a stream, and passes on responses until `take` returns true. Throws the stream's error. */
  async stream<Req, Res>(
    machine: Machine,
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    take: (response: Res) => boolean,
  ): Promise<void> {
    const metadata = await this.#login(machine);
    const read = (stream: ClientStream<Req, Res>): Promise<void> =>
      new Promise((resolve, reject) => {
        stream.onMessage = (response) => {
          if (!take(response)) return;
          resolve();
          stream.cancel();
        };
        stream.onEnd = ({ code, message }) => (code === 0 ? resolve() : reject(new Error(message)));
        stream.send(request);
        if (method.path === Maintenance.snapshot.path) stream.halfClose();
      });
    await this.settle(() => read(channelOf(machine).stream(method, { metadata })), machine);
  }

  readonly #tokens = new WeakMap<object, string>();

  async #login(machine: Machine): Promise<Record<string, string>> {
    if (!this.hasAuth) return {};
    const channel = channelOf(machine);
    const token =
      this.#tokens.get(channel) ??
      (await this.settle(() => channel.unary(Auth.authenticate, rootLogin), machine)).token;
    this.#tokens.set(channel, token);
    return { token };
  }

  async lead(machine: Machine): Promise<void> {
    await this.runUntil(() => this.cluster.leader() !== undefined);
    const leader = this.cluster.leader() as Machine;
    if (leader !== machine) await this.call(leader, Maintenance.moveLeader, { targetID: machine.memberId as bigint });
  }

  /** Adds a learner through a member, and starts it. */
  async addLearner(via: Machine): Promise<Machine> {
    const machine = this.cluster.addMachine();
    await this.call(via, ClusterRpc.memberAdd, { peerURLs: [machine.url], isLearner: true });
    Object.assign(machine, { joining: true, initialCluster: this.#memberList });
    await this.pass(1000);
    await this.start(machine);
    return machine;
  }

  metric(machine: Machine, name: string): number {
    return Number(new RegExp(`^${name} (.*)$`, 'm').exec(machine.process?.server?.metrics.text() ?? '')?.[1]);
  }
}

function channelOf(machine: Machine): Channel {
  if (machine.process?.channel === undefined) throw new Error('the member has exited');
  return machine.process.channel;
}
