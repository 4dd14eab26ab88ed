// Ordinary client workloads for three members, with member 0 as the leader. A load wraps requests in `measure` to
// record their failures and latency, or in `measureLock` if they wait for a lock. It may use only library features that
// every compared release has.
import { sleep } from '../support/wait.mjs';

const megabyte = Buffer.alloc(1e6);
const inParallel = (count, action) => Promise.all(Array.from({ length: count }, (_, i) => action(i)));
/** Starts actions at a fixed rate, however long they take. */
const atRate = (perSecond, seconds, action) =>
  inParallel(perSecond * seconds, (i) => sleep((1000 * i) / perSecond).then(() => action(i)));

function separateMembers(cluster) {
  for (const i of [0, 1, 2]) cluster.shape(i, (i + 1) % 3, 60);
}

export const loads = {
  /** One connection carries both large and small puts, as a proxy's would, while a second client also writes. */
  async 'mixed-sizes'({ cluster, connect, measure }) {
    separateMembers(cluster);
    const [shared, other] = [connect(1), connect(1)];
    await Promise.all([
      atRate(60, 10, () => measure(shared.put('large', megabyte.subarray(0, 90_000)))),
      atRate(20, 10, () => measure(shared.put('small', 'v'))),
      atRate(1, 10, () => measure(other.put('other', 'v'))),
    ]);
  },

  /**
   * With peer links of 10 Mbit/s, 40 clients each put 500 kB once. Only the small puts of one more client are measured.
   */
  async 'slow-link-burst'({ cluster, connect, measure }) {
    const [light, ...bulk] = await inParallel(41, () => connect(0));
    await Promise.all([light, ...bulk].map((client) => client.put('key', 'v')));
    for (const i of [0, 1, 2]) cluster.shape(i, (i + 1) % 3, 1, 10);
    const traffic = atRate(2, 20, () => measure(light.put('key', 'v', { timeoutMs: 5000 })));
    await sleep(1000);
    await Promise.allSettled(bulk.map((client, i) => client.put(`large${i}`, megabyte.subarray(0, 500_000))));
    await traffic;
  },

  /**
   * With a round-trip time of 60 ms between members, runs transactions that write one key. Their failure branch counts
   * the keys under a large prefix.
   */
  async 'distant-members'({ cluster, connect, measure, library: { op } }) {
    const client = connect(0);
    for (let batch = 0; batch < 700; batch++)
      await client
        .txn()
        .then(...Array.from({ length: 100 }, (_, i) => op.put(`items/${batch}/${i}`, 'v')))
        .commit();
    separateMembers(cluster);
    const count = op.get('items/', { prefix: true, countOnly: true });
    await atRate(50, 5, (i) =>
      measure(
        client
          .txn()
          .then(op.put(`items/${i}`, 'v'))
          .else(count)
          .commit(),
      ),
    );
  },

  /** Keeps 1,500 leases alive while the leader is slow. A lost lease counts as a failed request. */
  async 'many-leases'({ cluster, connect, measure, countFailure }) {
    const client = connect(0, 1, 2);
    await inParallel(30, async () => {
      for (let i = 0; i < 50; i++) client.keepLease((await client.grantLease(10)).ID, 10).onLost = countFailure;
    });
    cluster.delaySyncs([0], 700);
    await atRate(5, 25, () => measure(client.put('key', 'v')));
  },

  /** A follower's disk hangs for 8 s while Lock calls are waiting on that follower. */
  async 'disk-stall'({ cluster, connect, measure, measureLock }) {
    const [leader, follower] = cluster.members;
    const client = connect(0);
    const lock = async (member, i) =>
      member.ask('lock/lock', { name: btoa(`lock${i}`), lease: String((await client.grantLease(600)).ID) });
    const held = await inParallel(5, (i) => lock(leader, i));
    const waiting = inParallel(5, (i) => measureLock(lock(follower, i)));
    const traffic = atRate(5, 11, () => measure(client.put('key', 'v')));
    await sleep(1000);
    cluster.delaySyncs([1], 600_000);
    await sleep(8000);
    cluster.heal();
    await traffic;
    for (const { key } of held) await leader.ask('lock/unlock', { key });
    await waiting;
  },

  /** A follower is paused for 6 s while a client with all three endpoints keeps writing. */
  async 'member-pause'({ cluster, connect, measure }) {
    const client = connect(0, 1, 2);
    const traffic = atRate(20, 10, () => measure(client.put('key', 'v')));
    await sleep(2000);
    cluster.members[1].child.kill('SIGSTOP');
    await sleep(6000);
    cluster.heal();
    await traffic;
  },

  /**
   * A follower is paused, and a client with all three endpoints releases six locks. The client waiting for these locks
   * is connected to the leader.
   */
  async 'lock-handover'({ cluster, connect, measureLock, library: { Mutex, Session } }) {
    const client = connect(0, 1, 2);
    const [holder, waiter] = await Promise.all([client, connect(0)].map((c) => Session.create(c)));
    const held = await inParallel(6, (i) => new Mutex(holder, `lock${i}`));
    for (const mutex of held) await mutex.lock();
    const waiting = held.map((_, i) => new Mutex(waiter, `lock${i}`).lock());
    await atRate(20, 1, () => client.get('key'));
    cluster.members[1].child.kill('SIGSTOP');
    for (const mutex of held) mutex.unlock().catch(() => {});
    await Promise.all(waiting.map(measureLock));
  },

  /** The peer connections are reset while a follower forwards large writes. Only later requests are measured. */
  async 'peer-reset'({ cluster, connect, measure }) {
    const [bulk, other] = [connect(1), connect(1)];
    await bulk.put('large', megabyte);
    cluster.links[1][0].cut();
    inParallel(5, () => bulk.put('large', megabyte)).catch(() => {});
    await sleep(500);
    for (const link of cluster.links.flat()) link.reset();
    cluster.heal();
    await sleep(1500);
    await atRate(10, 3, () => measure(other.put('small', 'v')));
  },

  /** Clients keep sending large writes to a member that has no quorum. Only serializable reads can succeed. */
  async 'no-quorum'({ cluster, connect, measure }) {
    for (const i of [1, 2]) cluster.members[i].child.kill('SIGSTOP');
    await sleep(3000);
    const [reader, ...writers] = await inParallel(41, () => connect(0));
    await Promise.all([
      atRate(40, 12, (i) => writers[i % writers.length].put('large', megabyte, { timeoutMs: 1000 }).catch(() => {})),
      atRate(10, 12, () => measure(reader.get('key', { serializable: true }))),
    ]);
  },
};
