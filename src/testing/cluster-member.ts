/** One member of a test cluster. Its disk persists across restarts. */
import { silentLog } from '../base/log.ts';
import { MemoryDisk } from '../base/memory-disk.ts';
import type { Clock } from '../base/clock.ts';
import type { MemberId } from '../raft/types.ts';
import type { ServerConfig } from '../server/config/config.ts';
import { startServer } from '../server/server.ts';
import { embeddedServerOptions } from '../server/start/embedded.ts';
import type { TestLeaseClock } from './lease-clock.ts';
import { MemoryTransport, type MemoryTransportPeer } from './memory-transport.ts';
import type { RunningServer } from '../server/server-types.ts';

export interface TestMemberOptions {
  readonly config: ServerConfig;
  readonly listen: boolean;
  readonly clock: Clock;
  readonly leaseClock: TestLeaseClock;
  /** All members of the cluster, this one included. */
  readonly members: readonly TestClusterMember[];
}

export class TestClusterMember {
  readonly name: string;
  readonly disk: MemoryDisk;
  readonly snapDir: string;
  /**
   * The member's state. While `starting`, it communicates with its peers; it serves clients once the cluster has a
   * leader.
   */
  state: 'stopped' | 'starting' | 'serving' = 'stopped';
  isIsolated = false;
  server: RunningServer | undefined;
  /** Why its last start failed, or why it stopped unexpectedly. */
  failure: Error | undefined;
  readonly #options: TestMemberOptions;

  constructor(options: TestMemberOptions) {
    this.#options = options;
    this.name = options.config.name;
    this.disk = new MemoryDisk(options.clock);
    this.snapDir = `${options.config.dataDir}/member/snap`;
  }

  get isConnected(): boolean {
    return this.server !== undefined && !this.isIsolated;
  }

  /** Starts the member. Resolves once it can communicate with its peers, and rejects if startup fails. */
  start(): Promise<void> {
    const { config, listen, clock, leaseClock } = this.#options;
    let own: RunningServer | undefined;
    const isCurrent = (): boolean => own !== undefined && own === this.server;
    const transport = new MemoryTransport({
      clock,
      own: () => (isCurrent() ? own : undefined),
      reach: (id) => (isCurrent() ? this.#reachablePeer(id) : undefined),
    });
    this.failure = undefined;
    return new Promise((resolve, reject) => {
      const fail = (error: Error): void => {
        if (isCurrent()) this.failure = error;
        reject(error);
      };
      const onBuilt = (server: RunningServer): void => {
        own = this.server = server;
        this.state = 'starting';
        resolve();
      };
      const options = {
        ...embeddedServerOptions(config, clock),
        loadConsole: () => import('../member-console.ts'),
        disk: this.disk,
        log: silentLog,
        leaseClock,
        listen,
        transport,
      };
      startServer({ ...options, onBuilt, onFatal: fail }).then(() => {
        if (isCurrent()) this.state = 'serving';
      }, fail);
    });
  }

  /** Disconnects the member immediately, so that its peers see a crash. */
  stop(): Promise<void> | undefined {
    const { server } = this;
    this.server = undefined;
    this.state = 'stopped';
    server?.dropConnections();
    // Stop the member right away, or the calls that it has already accepted on its port would hang until their
    // timeouts.
    queueMicrotask(() => server?.member.stop());
    return server?.stop();
  }

  /** Advances raft by one heartbeat interval immediately. */
  tick(): void {
    this.server?.raft.tick();
    this.server?.member.loop.wake();
  }

  #reachablePeer(id: MemberId): MemoryTransportPeer | undefined {
    const peer = this.#options.members.find((m) => m.server?.member.memberId === id);
    if (peer?.server === undefined || !peer.isConnected || this.isIsolated) return undefined;
    return { server: peer.server, disk: peer.disk, snapDir: peer.snapDir };
  }
}
