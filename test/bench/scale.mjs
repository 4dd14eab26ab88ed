// `npm run bench -- scale --keys 15000000`: measures how the cost of each operation grows with the store. Values have 1
// KiB. During each phase, one client puts and another gets every 50 ms. `put` and `get` are their p99 latencies in ms,
// and `MB` is the member's peak memory (RssAnon). Each phase is printed when it ends. `--seconds 1800` lengthens the
// update phase.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { sleep } from '../support/wait.mjs';
import { beside, etcdctl, library, tool } from './loads.mjs';
import { Cluster, top } from './members.mjs';
import { steadyPuts } from './steady-puts.mjs';

const value = randomBytes(512).toString('hex');
const keysPerTxn = 100;
const writers = 8;
const probeMs = 50;
/** The interval at which the member's memory use is sampled. */
const memoryMs = 500;
const updatesPerSecond = 2000;
/** The phase with updates has this many compactions. */
const compactions = 6;
/**
 * The store is filled in this many stages. Comparing their put rates shows whether writes slow down as the store grows.
 */
const parts = 15;
/**
 * In each stage of the fill, writes alternate this many times between the measured member and an initially empty
 * member.
 */
const turns = 10;
/** The update phase keeps overwriting a subset of the keys: one in every `hotEvery`. */
const hotEvery = 15;
const deadRows = 30_000;

/** Permutes the 32-bit numbers, so that consecutively written keys are far apart in key order. */
const scattered = (i) => (Math.imul(i, 2654435761) >>> 0).toString(16).padStart(8, '0');
const inOrder = (i) => i.toString(16).padStart(8, '0');
const nameOf = (folder, i, order) => `/registry/${folder}/namespace/${order(i)}`;

async function fill(m, client, { folder = 'random', from = 0, to, order = scattered }) {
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

/**
 * Writes the keys numbered `from` to `to`, alternating with the same number of writes to a new, empty member. The ratio
 * of the two put rates is then independent of changes in the machine's speed.
 */
async function fillBesideEmpty(m, client, { from, to }) {
  const empty = new Cluster(m.kind, { dir: m.dir });
  let other;
  try {
    await empty.start();
    other = library().connect({ endpoints: [empty.endpoints] });
    const count = to - from;
    const upTo = (turn) => Math.round((count * turn) / turns);
    const before = m.writtenMB();
    let [seconds, emptySeconds] = [0, 0];
    for (let turn = 0; turn < turns; turn++) {
      const [first, end] = [upTo(turn), upTo(turn + 1)];
      emptySeconds += (end - first) / (await fill(empty, other, { from: first, to: end }))['keys/s'];
      seconds += (end - first) / (await fill(m, client, { from: from + first, to: from + end }))['keys/s'];
    }
    const writtenKB = (m.writtenMB() - before) * 1000;
    return {
      'keys/s': count / seconds,
      '% of an empty one': (100 * emptySeconds) / seconds,
      'KB/key': writtenKB / count,
    };
  } finally {
    await other?.close();
    await empty.remove();
  }
}

async function compact(client, physical = true) {
  const { header } = await client.put('probe', 'x');
  await client.compact(header.revision, { physical });
}

/**
 * Updates existing keys at a fixed rate, with periodic compactions.
 * @returns the put rate, and the growth of the files over the whole phase and over its last third
 */
async function update(m, client, { keys, seconds }) {
  const before = m.diskMB();
  const end = performance.now() + seconds * 1000;
  const pauseMs = Math.min(60_000, (seconds * 1000) / compactions);
  const grown = [];
  const compacting = (async () => {
    while (performance.now() + pauseMs < end) {
      await sleep(pauseMs);
      await compact(client, false);
      grown.push(m.diskMB() - before);
    }
  })();
  const hotKey = () => nameOf('random', Math.floor((Math.random() * keys) / hotEvery) * hotEvery, scattered);
  const puts = await steadyPuts(m.members[0].url, { perSecond: updatesPerSecond, seconds, key: hotKey, value });
  await compacting;
  console.error(`grown at each compaction, MB: ${grown.join(' ')}`);
  const after = m.diskMB() - before;
  return {
    'puts/s': puts / seconds,
    'grown MB': after,
    'last third grown MB': after - grown[Math.floor((grown.length * 2) / 3)],
  };
}

/** Measures a full backup, changes 1% of the keys, compacts, and then measures a differential backup. */
async function backups({ m, client, keys, phase }) {
  if (m.kind !== 'tsetcd') return;
  const place = join(m.dir, 'backups');
  mkdirSync(place);
  const backup = async () =>
    void (await promisify(execFile)(join(top, 'bin/tsetcd'), [
      ...m.toolFlags,
      'backup',
      'run',
      `--to=${place}`,
      '--whole-every=24h',
    ]));
  await phase('backup', backup);
  await fill(m, client, { to: Math.round(keys / 100) });
  await compact(client);
  await phase('second backup', backup);
  rmSync(place, { recursive: true, force: true });
}

/** The steps that need a running member, in execution order. */
export const steps = {
  async fill({ m, client, keys, phase }) {
    const upTo = (part) => Math.round((keys * part) / parts);
    for (let part = 1; part <= parts; part++)
      await phase(`random ${part}`, () => fillBesideEmpty(m, client, { from: upTo(part - 1), to: upTo(part) }));
    await phase('ordered', () => fill(m, client, { folder: 'ordered', to: upTo(1), order: inOrder }));
  },
  async compaction({ m, client, keys, phase }) {
    await phase('compaction after the fill', () => compact(client));
    await fill(m, client, { to: Math.min(keys, deadRows) });
    await phase('compaction', () => compact(client));
  },
  updates: ({ m, client, keys, seconds, phase }) => phase('updates', () => update(m, client, { keys, seconds })),
  hash: ({ m, phase }) =>
    phase('hash', async () => void (await etcdctl(m, 'endpoint', 'hashkv', '--command-timeout=1h'))),
  async snapshot({ m, phase }) {
    const file = join(m.dir, 'snapshot.db');
    await phase(
      'snapshot',
      async () => void (await tool('etcdctl', [...m.toolFlags, 'snapshot', 'save', file, '--command-timeout=1h'])),
    );
    rmSync(file, { force: true });
  },
  backups,
  async join({ m, phase }) {
    let leave;
    await phase('join', async () => void (leave = await m.join()));
    await leave();
  },
};

export async function starts(m) {
  const figures = {};
  await m.stop('SIGKILL');
  figures['start after a kill s'] = (await m.start()) / 1000;
  await m.stop('SIGTERM');
  figures['start s'] = (await m.start()) / 1000;
  if (m.kind !== 'tsetcd') return figures;
  await m.stop('SIGKILL');
  const store = join(m.members[0].dir, 'member/snap/db.store');
  for (const name of readdirSync(store)) if (name.startsWith('index')) rmSync(join(store, name));
  return { ...figures, 'start without index s': (await m.start()) / 1000 };
}

/** @returns a function that runs one phase while probing latency, prints its results, and adds them to `figures` */
export const phasesOf = (m, client, figures) => async (name, work) => {
  let mostMB = 0;
  const watch = setInterval(() => (mostMB = Math.max(mostMB, m.memory().rssAnonMB)), memoryMs);
  const found = await beside(client, probeMs, work).finally(() => clearInterval(watch));
  const all = Object.entries({ ...found, MB: Math.max(mostMB, m.memory().rssAnonMB) });
  console.error(`${name}: ${all.map(([field, v]) => `${field} ${v.toFixed(1)}`).join(', ')}`);
  for (const [field, v] of all) figures[`${name} ${field}`] = v;
};

export const scale = {
  scale: {
    once: true,
    async run(m, { keys, seconds = 60 }) {
      const client = library().connect({ endpoints: m.endpoints.split(',') });
      const figures = {};
      const phase = phasesOf(m, client, figures);
      try {
        for (const step of Object.values(steps)) await step({ m, client, keys, seconds, phase });
      } finally {
        await client.close();
      }
      return { ...figures, ...(await starts(m)) };
    },
  },
};
