// Tests that a lagging member catches up from a snapshot under write load without stalling the leader's puts. `npm run
// bench -- catch-up` measures this with large stores, and compares with etcd.
import { afterEach, describe, expect, it } from 'vitest';
import { connect, rpc, type Client } from '../../../../src/client/index.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { lastingLeader, ProcessCluster } from '../../../support/cluster.ts';
import { type MemberProcess } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const putsPerSecond = 200;
const args = ['--log-level=info', '--snapshot-count=1000', '--snapshot-catchup-entries=500', lastingLeader];

/** Sends puts at a fixed rate, without waiting for the responses to earlier puts. */
class PutLoad {
  readonly done: { readonly at: number; readonly ms: number }[] = [];
  /** The number of failed puts for each error message. */
  readonly errors = new Map<string, number>();
  #sent = 0;
  readonly #clients: Client[];
  readonly #timer: NodeJS.Timeout;

  constructor(endpoint: string, rate: number) {
    this.#clients = Array.from({ length: 8 }, () =>
      connect({ endpoints: [endpoint], requestTimeoutMs: 20_000, connect: connectHttp2 }),
    );
    const began = performance.now();
    const value = 'v'.repeat(256);
    this.#timer = setInterval(() => {
      for (const due = ((performance.now() - began) / 1000) * rate; this.#sent < due; this.#sent++) {
        const at = performance.now();
        this.#clients[this.#sent % 8]?.put(`load/${this.#sent % 10_000}`, value).then(
          () => this.done.push({ at, ms: performance.now() - at }),
          (error: unknown) => {
            const name = error instanceof Error ? error.message : String(error);
            this.errors.set(name, (this.errors.get(name) ?? 0) + 1);
          },
        );
      }
    }, 2);
  }

  get failed(): number {
    return [...this.errors.values()].reduce((sum, n) => sum + n, 0);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await until('the last answers', () => this.done.length + this.failed >= this.#sent);
    for (const c of this.#clients) c.close();
  }
}

describe('snapshot catch-up under load', () => {
  let cluster: ProcessCluster | undefined;
  let load: PutLoad | undefined;
  afterEach(async () => {
    await load?.stop();
    await cluster?.remove();
    load = cluster = undefined;
  });

  /** Checks that most puts are answered while the member returned by `begin` is still catching up. */
  async function besidePuts(leader: MemberProcess, begin: () => Promise<MemberProcess>): Promise<void> {
    const puts = (load = new PutLoad(leader.endpoint, putsPerSecond));
    await until('the first put', () => puts.done.length > 0);
    const started = performance.now();
    const member = await begin();
    const status = (m: MemberProcess): Promise<{ readonly raftAppliedIndex: number } | undefined> =>
      cluster!
        .client(m)
        .call(rpc.Maintenance.status, {}, { timeoutMs: 2000 })
        .catch(() => undefined);
    await until(
      'the member to catch up',
      async () => {
        const [a, b] = [await status(leader), await status(member)];
        return a !== undefined && b !== undefined && b.raftAppliedIndex > a.raftAppliedIndex - putsPerSecond / 2;
      },
      180_000,
    );
    const ended = performance.now();
    await puts.stop();
    load = undefined;
    expect(puts.failed, JSON.stringify([...puts.errors])).toBeLessThan(puts.done.length / 100);
    const during = puts.done.filter(({ at }) => at >= started && at < ended);
    expect(during.filter(({ at, ms }) => at + ms < ended).length).toBeGreaterThan(during.length / 2);
    expect(member.log).toContain('applied snapshot');
    const { isLearner } = await cluster!.client(member).status();
    if (isLearner) {
      const ID = await cluster!.id(member);
      await until('the promotion', () =>
        cluster!
          .client(leader)
          .call(rpc.Cluster.memberPromote, { ID })
          .then(
            () => true,
            () => false,
          ),
      );
    }
    await cluster!.converged();
    await cluster!.client(member).put('caught/up', 'x');
  }

  it("brings a restarted member up to date without stalling the leader's puts", async () => {
    const there = (cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args }));
    const leader = await there.leader();
    const away = there.members.find((m) => m !== leader) as MemberProcess;
    await there.client(leader).put('x', 'x');
    await away.stop('SIGKILL');
    const client = there.client(leader);
    for (let i = 0; i < 8; i++)
      await Promise.all(Array.from({ length: 200 }, (_, n) => client.put(`away/${n}`, `${i}`)));
    await besidePuts(leader, async () => {
      away.spawn();
      return Promise.resolve(away);
    });
  }, 400_000);

  it("brings a new learner up to date without stalling the leader's puts", async () => {
    const there = (cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args }));
    const leader = await there.leader();
    const client = there.client(leader);
    for (let i = 0; i < 20; i++)
      await Promise.all(Array.from({ length: 200 }, (_, n) => client.put(`there/${i}/${n}`, 'v'.repeat(256))));
    await besidePuts(leader, async () => {
      const joiner = await there.addMember('m3', 'tsetcd', async (url) => {
        // Retry, because MemberAdd fails with "unhealthy cluster" until the members have been connected for five
        // seconds.
        await until('the learner to be added', () =>
          client.call(rpc.Cluster.memberAdd, { peerURLs: [url], isLearner: true }).then(
            () => true,
            (e: unknown) => {
              if (!(e instanceof Error) || !e.message.includes('unhealthy cluster')) throw e;
              return false;
            },
          ),
        );
      });
      joiner.spawn();
      return joiner;
    });
  }, 600_000);
});
