// Makes random key, lease and watch calls while tsetcd members are killed, stopped, lose their index and catch up from
// snapshots.
import { sleep } from '../../../support/wait.mjs';
import { keyCall, keyCalls } from './calls.mjs';
import { ResumingWatches } from './resuming-watches.mjs';
import { Generator } from './generate.mjs';

/** The number of calls between two injected faults. */
const callsPerLife = 40;
/** How long to wait for equal hashes while members finish their background compactions. */
const hashMs = 20_000;

export async function restartRun(pair, rng, steps) {
  const g = new Generator(rng);
  const { ours } = pair;
  const both = async (name, message, options) => {
    const answer = await pair.unary(name, message, options);
    g.revision = Math.max(g.revision, Number(answer.reply?.header?.revision ?? 0));
    return answer;
  };
  const watches = new ResumingWatches(pair);
  const kinds = [...keyCalls, [0.6, 'compact'], [0.6, 'timetolive'], [1.5, 'watch'], [0.3, 'progress']];
  for (let i = 1; i <= steps; i++) {
    if (i % callsPerLife === 0) pair.note('disturbed', await ours.disturb());
    const kind = rng.weighted(kinds);
    if (kind === 'compact') {
      // Let the watches catch up first, or the compaction could remove events that they have not delivered.
      await watches.settle(g.revision);
      const revision = g.compacted + rng.int(Math.max(1, g.revision - g.compacted + 1));
      const { reply } = await both('KV/Compact', { revision, physical: rng.chance(0.5) });
      if (reply !== undefined) g.compacted = revision;
    } else if (kind === 'timetolive') {
      // Ignore the TTL, which a restart or leader change resets, as it does in etcd.
      await both('Lease/LeaseTimeToLive', { ID: g.lease(), keys: true }, { drop: ['TTL'], sort: 'keys' });
    } else if (kind === 'watch') {
      // Each watch has its own stream, so let the server assign its ID.
      const { watch_id: _, ...request } = g.watchCreate();
      await watches.create({ ...request, start_revision: request.start_revision ?? g.revision + 1 });
    } else if (kind === 'progress') await watches.settle(g.revision);
    else await keyCall(kind, { pair, both, g });
  }
  await ours.whole();
  await watches.settle(g.revision);
  await fragments({ both, watches, g });
  watches.close();
  // Finally, compare all remaining keys and the hashes of the history.
  await both('KV/Range', { key: Buffer.of(0), range_end: Buffer.of(0) });
  await both('KV/Put', { key: Buffer.from('the end') });
  await both('KV/Compact', { revision: g.revision, physical: true });
  await both('KV/Put', { key: Buffer.from('the end') });
  await sameHashes(pair, g.revision);
}

/**
 * Tests watch fragmentation. A 1.2 MB transaction is written twice, so that its events with their previous values
 * exceed the 2 MB message limit.
 */
async function fragments({ both, watches, g }) {
  const value = (k) => Buffer.alloc(100_000, k);
  const success = Array.from({ length: 12 }, (_, k) => ({
    request_put: { key: Buffer.from(`large ${k}`), value: value(k) },
  }));
  await both('KV/Txn', { success });
  const request = {
    key: Buffer.from('large '),
    range_end: Buffer.from('large!'),
    start_revision: g.revision + 1,
    prev_kv: true,
  };
  await watches.fragments(request, async () => {
    await both('KV/Txn', { success });
    return g.revision;
  });
}

/**
 * Waits until every member has etcd's hash, which can differ until that member's compaction finishes. The revision must
 * be explicit: otherwise a server that has compacted at revision 0 returns that old hash until it restarts.
 */
async function sameHashes(pair, revision) {
  const { ours, theirs } = pair;
  const name = 'Maintenance/HashKV';
  const hashOf = ({ reply, error }) =>
    error === undefined ? `${reply.hash} of ${reply.compact_revision}` : error.message;
  const end = Date.now() + hashMs;
  for (;;) {
    const wanted = hashOf(await theirs.unary(name, { revision }));
    const got = (await ours.each(name, { revision })).map(hashOf);
    const other = got.find((hash) => hash !== wanted);
    if (other === undefined) return;
    if (Date.now() > end) return pair.report(name, { revision }, { path: '.hash', reference: wanted, ours: other });
    await sleep(50);
  }
}
