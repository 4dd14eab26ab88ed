/**
 * Extends the simulated peer transport with the requests that the fencing checks send. Peers are looked up by address,
 * since several machines may have the same member id.
 */
import type { MemberId, Message } from '../../../src/raft/types.ts';
import type { PeerKvHash } from '../../../src/server/consensus/peer-transport.ts';
import { toPeerKvHash } from '../../../src/server/consensus/peer-transport.ts';
import type {
  FencingTransport,
  Members,
  PartitionReport,
  PeerNewestWrite,
} from '../../../src/server/fencing/evidence.ts';
import { formatIdAsHex } from '../../../src/server/membership/ids.ts';
import type { MemberIdentity } from '../../../src/server/membership/remote-cluster.ts';
import type { LogBackend } from '../../../src/store/revlog/log-backend.ts';
import type { Machine, Process } from '../machine.ts';
import { SimPeers } from '../sim-peers.ts';
import type { RunningServer } from '../../../src/server/server-types.ts';

const requestTimeoutMs = 5000;

export class FencedPeers extends SimPeers implements FencingTransport {
  readonly #process: Process;
  readonly #met = new Set<MemberId>();

  constructor(process: Process) {
    super(process);
    this.#process = process;
  }

  protected override machineOf(id: MemberId): Machine | undefined {
    return this.#machineAt(this.urlsOf(id)[0]);
  }

  #machineAt(url: string | undefined): Machine | undefined {
    return this.#process.machine.cluster.machines.find((m) => m.url === url);
  }

  #isCut(to: Machine): boolean {
    return this.#process.machine.cluster.network.isCut(this.#process.number, to.number);
  }

  /** Returns the server on the machine `to`, if that server accepts a raft connection from this process. */
  #connect(to: Machine | undefined): RunningServer | undefined {
    const [own, there] = [this.#process.server?.member, to?.process?.server];
    if (own === undefined || to?.process?.peers.isStarted !== true || this.#isCut(to)) return undefined;
    const headers = new Map([
      ['x-server-from', formatIdAsHex(own.memberId)],
      ['x-etcd-cluster-id', formatIdAsHex(own.clusterId)],
      ['x-peerurls', this.#process.machine.url],
    ]);
    return there?.fence?.refuses({ headers }) === false && there.member.clusterId === own.clusterId ? there : undefined;
  }

  override receive(m: Message, from: Process): string | undefined {
    const server = (from.peers as FencedPeers).#connect(this.#process.machine);
    if (server === undefined || server.member.cluster.isDurablyRemoved(m.from)) return 'refused';
    return super.receive(m, from);
  }

  protected override dialStreams(): void {
    const { member, fence } = this.#process.server as RunningServer;
    for (const id of this.peers) {
      if (member.cluster.isDurablyRemoved(id)) continue;
      this.activeSince(id);
      if (this.#connect(this.machineOf(id))?.member.cluster.isDurablyRemoved(member.memberId)) fence?.removed(id);
    }
  }

  override activeSince(id: MemberId): number | undefined {
    const [own, to] = [this.#process.server?.member, this.machineOf(id)];
    if (own === undefined || to?.process?.peers.peers.has(own.memberId) !== true) return undefined;
    const isRemoved = this.#connect(to)?.member.cluster.isDurablyRemoved(own.memberId);
    if (isRemoved !== false || own.cluster.isDurablyRemoved(id)) return undefined;
    this.#met.add(id);
    return super.activeSince(id);
  }

  hasEverConnected(id: MemberId): boolean {
    return this.#met.has(id);
  }

  #request<T>(to: Machine | undefined, handle: (server: RunningServer) => T | undefined): Promise<T | undefined> {
    return new Promise((resolve) =>
      this.request<T | undefined>(to, requestTimeoutMs, (server, answer) => answer(handle(server)), resolve),
    );
  }

  requestMembers(id: MemberId, done: (members: Members | undefined) => void): void {
    const to = this.machineOf(id);
    void this.#request(to, ({ member }) => (to?.dropsRequests ? undefined : member.cluster.members())).then(done);
  }

  requestPartitionReport(id: MemberId, done: (report: PartitionReport | undefined) => void): void {
    const to = this.machineOf(id);
    void this.#request(to, ({ fence }) => (to?.isEtcd ? undefined : fence?.report())).then(done);
  }

  newestWrite(id: MemberId, _from: number, done: (newest: PeerNewestWrite | undefined) => void): void {
    const to = this.machineOf(id);
    void this.#request(to, ({ member: { kv, backend } }) => ({
      revision: kv.currentRev,
      row: to?.isEtcd ? undefined : (backend as LogBackend).rowCopy({ main: kv.currentRev, sub: 0 }),
    })).then(done);
  }

  revisions(_from: unknown, done: (revisions: ReadonlyMap<MemberId, number | undefined>) => void): void {
    const ask = async (id: MemberId): Promise<[MemberId, number | undefined]> => [
      id,
      this.activeSince(id) && (await this.#request(this.machineOf(id), ({ member }) => member.kv.currentRev)),
    ];
    void Promise.all([...this.peers].map(ask)).then((all) => done(new Map(all)));
  }

  hashAt(id: MemberId, rev: number, done: (hash: PeerKvHash | undefined) => void): void {
    this.request<PeerKvHash | undefined>(
      this.machineOf(id),
      requestTimeoutMs,
      ({ member: { kv } }, answer) =>
        kv.hashByRev(rev, (_error, hash) => answer(hash && toPeerKvHash(hash, kv.currentRev))),
      done,
    );
  }

  async hasBegun(url: string, timeoutMs: number): Promise<boolean> {
    return (await this.version([url], timeoutMs))?.cluster !== 'not_decided';
  }

  async findRunningUrl({ memberId }: MemberIdentity, urls: readonly string[]): Promise<string | undefined> {
    const ids = await Promise.all(urls.map((url) => this.#request(this.#machineAt(url), (s) => s.member.memberId)));
    return urls.find((_, i) => ids[i] === memberId);
  }

  isStartingAt(urls: readonly string[]): Promise<boolean> {
    const isStarting = (m: Machine | undefined): boolean =>
      m?.process?.peers.isStarted === false && !this.#isCut(m) && m.disk.stat('data/member/wal') !== undefined;
    return Promise.resolve(urls.some((url) => isStarting(this.#machineAt(url))));
  }

  isStoppedAt(urls: readonly string[]): Promise<boolean> {
    const isStopped = (m: Machine | undefined): boolean =>
      m !== undefined && m.process === undefined && !this.#isCut(m);
    return Promise.resolve(urls.every((url) => isStopped(this.#machineAt(url))));
  }

  async serves(_clusterId: bigint, urls: readonly string[], timeoutMs: number): Promise<string | undefined> {
    const reads = (url: string): Promise<boolean | undefined> =>
      new Promise((resolve) =>
        this.request<boolean>(
          this.#machineAt(url),
          timeoutMs,
          ({ member }, answer) => member.linearizableRead((error) => answer(error === undefined)),
          resolve,
        ),
      );
    const answers = await Promise.all(urls.map(reads));
    return urls.find((_, i) => answers[i]);
  }
}
