// How the cost of each kind of work grows with the store: `npm run bench -- scale --keys 15000000`. Values have 1 KiB. Beside each phase one client puts and another
// gets every 50 ms; their latencies are given as `put` and `get`, the 99th percentile in ms. Each phase is printed as it ends. `--seconds 1800` makes the phase with updates longer.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beside, etcdctl, library, tool } from './loads.mjs';
import { sleep, top } from './members.mjs';

const value = randomBytes(512).toString('hex');
const keysPerTxn = 100;
const writers = 8;
const probeMs = 50;
const updatesPerSecond = 2000;
/** The phase with updates has this many compactions. */
const compactions = 6;

/** Any number below 2^32 gives another one: neighbours in time are none in order. */
const scattered = (i) => (Math.imul(i, 2654435761) >>> 0).toString(16).padStart(8, '0');
const inOrder = (i) => i.toString(16).padStart(8, '0');
const nameOf = (folder, i, order) => `/registry/${folder}/namespace/${order(i)}`;

async function fill(m, client, { folder, from, to, order }) {
  const { op } = library();
  const before = m.writtenMB();
  let next = from;
  const write = async () => {
    while (next < to) {
      const first = next;
      next = Math.min(to, next + keysPerTxn);
      const puts = Array.from({ length: next - first }, (_, i) => op.put(nameOf(folder, first + i, order), value));
      await client
        .txn()
        .then(...puts)
        .commit();
    }
  };
  const begun = performance.now();
  await Promise.all(Array.from({ length: writers }, write));
  const seconds = (performance.now() - begun) / 1000;
  return { 'keys/s': (to - from) / seconds, 'KB/key': ((m.writtenMB() - before) * 1000) / (to - from) };
}

/** Updates of old keys at a fixed rate, with compactions meanwhile. @returns by how much the files have grown, and grew in the second half */
async function update(m, client, { keys, seconds }) {
  const before = m.diskMB();
  const end = performance.now() + seconds * 1000;
  const pauseMs = Math.min(60_000, (seconds * 1000) / compactions);
  let middle = before;
  const compacting = (async () => {
    for (let turn = 1; performance.now() + pauseMs < end; turn++) {
      await sleep(pauseMs);
      const { header } = await client.get('probe');
      await client.compact(header.revision);
      if (turn === Math.floor((seconds * 1000) / pauseMs / 2)) middle = m.diskMB();
    }
  })();
  const perTick = Math.round(updatesPerSecond / 20);
  for (let tick = performance.now(); tick < end; tick += 50) {
    await Promise.all(
      Array.from({ length: perTick }, () => client.put(nameOf('ordered', Math.floor(Math.random() * keys), inOrder), value)),
    );
    await sleep(Math.max(0, tick + 50 - performance.now()));
  }
  await compacting;
  const after = m.diskMB();
  return { 'grown MB': after - before, 'second half grown MB': after - middle };
}

/** A backup of all, changes of one key in a hundred, and a backup of what is new. */
async function backups(m, client, { keys, phase }) {
  const place = join(m.dir, 'backups');
  mkdirSync(place);
  const backup = async () =>
    void (await promisify(execFile)(join(top, 'bin/tsetcd'), [...m.toolFlags, 'backup', 'run', `--to=${place}`, '--whole-every=24h']));
  await phase('backup', backup);
  await fill(m, client, { folder: 'ordered', from: 0, to: Math.round(keys / 100), order: inOrder });
  await phase('second backup', backup);
  rmSync(place, { recursive: true, force: true });
}

export const scale = {
  scale: {
    once: true,
    async run(m, { keys, seconds = 60 }) {
      const { connect } = library();
      const client = connect({ endpoints: m.endpoints.split(',') });
      const half = Math.round(keys / 2);
      const figures = {};
      const phase = async (name, work) => {
        const all = Object.entries(await beside(client, probeMs, work));
        const found = Object.fromEntries(all.map(([field, v]) => [`${name} ${field}`, v]));
        console.error(
          Object.entries(found)
            .map(([field, v]) => `${field} ${v.toFixed(1)}`)
            .join(', '),
        );
        Object.assign(figures, found);
      };
      try {
        await phase('ordered', () => fill(m, client, { folder: 'ordered', from: 0, to: half, order: inOrder }));
        // The first and the last tenth tell whether the rate falls.
        const tenth = Math.round(half / 10);
        const random = (from, to) => () => fill(m, client, { folder: 'random', from, to, order: scattered });
        await phase('random, first', random(0, tenth));
        await phase('random, between', random(tenth, half - tenth));
        await phase('random, last', random(half - tenth, half));
        await phase('updates', () => update(m, client, { keys: half, seconds }));
        const { header } = await client.get('probe');
        await phase('compaction', async () => void (await client.compact(header.revision, { physical: true })));
        await phase('hash', async () => void (await etcdctl(m, 'endpoint', 'hashkv', '--command-timeout=1h')));
        const file = join(m.dir, 'snapshot.db');
        await phase(
          'snapshot',
          async () => void (await tool('etcdctl', [...m.toolFlags, 'snapshot', 'save', file, '--command-timeout=1h'])),
        );
        rmSync(file, { force: true });
        if (m.kind === 'tsetcd') await backups(m, client, { keys, phase });
        let leave;
        await phase('join', async () => void (leave = await m.join()));
        await leave();
      } finally {
        await client.close();
      }
      await m.stop('SIGKILL');
      figures['start s'] = (await m.start()) / 1000;
      if (m.kind === 'tsetcd') {
        await m.stop('SIGKILL');
        const store = join(m.members[0].dir, 'member/snap/db');
        for (const name of readdirSync(store)) if (name.startsWith('index')) rmSync(join(store, name));
        figures['start without index s'] = (await m.start()) / 1000;
      }
      return figures;
    },
  },
};
