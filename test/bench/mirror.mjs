// `npm run bench -- mirror`: compares our `make-mirror --sync` with etcdctl's `make-mirror`, with a round-trip time of
// 80 ms to the destination.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { sleep } from '../support/wait.mjs';
import { bench } from './loads.mjs';
import { bin, Cluster, node, top } from './members.mjs';
import { Link } from './outages/link.mjs';

/** The time limit for each mirror to catch up. etcdctl is stopped early, because it needs one round trip per key. */
const waitMsMax = { etcd: 10_000, tsetcd: 600_000 };
const countKeys = async ({ members: [member] }) =>
  Number((await member.ask('kv/range', { key: btoa('\0'), range_end: btoa('\0'), count_only: true })).count ?? 0);

/** Runs `work` while `source` is mirrored to a new cluster, and then waits until all keys have been copied. */
async function measure(source, work) {
  const destination = new Cluster(source.kind, { dir: source.dir });
  const link = Object.assign(new Link(), { delayMs: 40 });
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: new URL(destination.members[0].url).port, noDelay: true });
    void link.relay(near, far);
    void link.relay(far, near);
  });
  let mirror;
  try {
    await Promise.all([destination.start(), once(relay.listen(0, '127.0.0.1'), 'listening')]);
    const isOurs = source.kind === 'tsetcd';
    const [program, ...words] = isOurs
      ? [node, join(top, 'bin/tsetcd'), 'make-mirror', '--sync']
      : [join(bin, 'etcdctl'), 'make-mirror'];
    mirror = spawn(program, [...words, ...source.toolFlags, `127.0.0.1:${relay.address().port}`], { stdio: 'ignore' });
    const load = await work();
    const startMs = performance.now();
    // tsetcd's mirror stores its own state in one extra key.
    const wanted = (await countKeys(source)) + Number(isOurs);
    while ((await countKeys(destination)) < wanted && performance.now() - startMs < waitMsMax[source.kind])
      await sleep(20);
    return {
      ...load,
      secondsBehind: (performance.now() - startMs) / 1000,
      copiedPercent: (100 * (await countKeys(destination))) / wanted,
      mirrorPeakMB: /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${mirror.pid}/status`, 'utf8'))[1] / 1024,
    };
  } finally {
    mirror?.kill('SIGKILL');
    relay.close();
    await destination.remove();
  }
}

async function fill({ members: [member] }, keys) {
  const put = (n) => ({ request_put: { key: btoa(`key/${n}`), value: btoa('v'.repeat(100)) } });
  for (let n = 0; n < keys; n += 125)
    await member.ask('kv/txn', { success: Array.from({ length: 125 }, (_, i) => put(n + i)) });
}

const steadyPuts = [
  'put',
  '--rate=2000',
  '--clients=50',
  '--sequential-keys',
  '--key-space-size=30000',
  '--val-size=100',
];
export const mirror = {
  'mirror-follow': {
    run: (source) => measure(source, () => sleep(2000).then(() => bench(source, 30_000, ...steadyPuts))),
  },
  'mirror-copy': { once: true, run: (source, { keys }) => fill(source, keys).then(() => measure(source, () => {})) },
};
