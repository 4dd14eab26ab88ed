// Random calls about keys and leases, and watches, while the members on our side are killed, stopped, lose their index and catch up by snapshots.
import { sleep } from '../../../support/wait.mjs';
import { keyCall, keyCalls } from './calls.mjs';
import { ResumingWatches } from './resuming-watches.mjs';
import { Generator } from './generate.mjs';

/** Calls between two disturbances. */
const callsPerLife = 40;
/** Time for compactions in the background to end on all members. */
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
      // It takes away what a watch that is behind has not told yet.
      await watches.settle(g.revision);
      const revision = g.compacted + rng.int(Math.max(1, g.revision - g.compacted + 1));
      const { reply } = await both('KV/Compact', { revision, physical: rng.chance(0.5) });
      if (reply !== undefined) g.compacted = revision;
    } else if (kind === 'timetolive') {
      // A lease has its whole time again after a restart or a change of leader, in etcd too.
      await both('Lease/LeaseTimeToLive', { ID: g.lease(), keys: true }, { drop: ['TTL'], sort: 'keys' });
    } else if (kind === 'watch') {
      // Each has a stream of its own, on which the server numbers it.
      const { watch_id: _, ...request } = g.watchCreate();
      await watches.create({ ...request, start_revision: request.start_revision ?? g.revision + 1 });
    } else if (kind === 'progress') await watches.settle(g.revision);
    else await keyCall(kind, { pair, both, g });
  }
  await ours.whole();
  await watches.settle(g.revision);
  await fragments({ both, watches, g });
  watches.close();
  // All that is left, and all that ever was since the last compaction.
  await both('KV/Range', { key: Buffer.of(0), range_end: Buffer.of(0) });
  await both('KV/Put', { key: Buffer.from('the end') });
  await both('KV/Compact', { revision: g.revision, physical: true });
  await both('KV/Put', { key: Buffer.from('the end') });
  await sameHashes(pair, g.revision);
}

/** A transaction of 1.2 MB, twice: with the former values its events are more than the 2 MB of a message. */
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
 * A compaction runs on each member by itself, and until it is over a hash may differ. The revision is named: without one a server that has ever compacted at
 * revision 0 tells the hash of that moment, until it is started again.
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
