// Moves the leadership from member to member while clients write through each of them. A failed write is not repeated,
// so the versions of the keys also show whether a member applied one twice.
import { sleep } from '../support/wait.mjs';
import { library } from './loads.mjs';

const writersPerMember = 5;
const pauseBetweenChangesMs = 200;

async function measure(members, changes) {
  const metrics = { changes, writes: 0, failedAtOldLeader: 0, failedAtOthers: 0, lostOrRepeated: 0, longestMs: 0 };
  const failures = {};
  let oldLeader;
  let isOver = false;

  async function write(member, key) {
    const client = library().connect({ endpoints: [member.endpoint], transport: 'builtin', requestTimeoutMs: 10_000 });
    let [sent, acknowledged] = [0, 0];
    try {
      for (; !isOver; sent++) {
        const [begun, leaderBefore] = [performance.now(), oldLeader];
        try {
          await client.put(key, 'value');
          acknowledged++;
        } catch (error) {
          metrics[member === leaderBefore ? 'failedAtOldLeader' : 'failedAtOthers']++;
          failures[error.message] = (failures[error.message] ?? 0) + 1;
        }
        metrics.longestMs = Math.max(metrics.longestMs, performance.now() - begun);
      }
    } finally {
      client.close();
    }
    const { kvs } = await member.ask('kv/range', { key: btoa(key) });
    const applied = Number(kvs?.[0].version ?? 0);
    metrics.writes += sent;
    metrics.lostOrRepeated += Math.max(0, acknowledged - applied, applied - sent);
  }

  async function moveLeadership() {
    const all = members.members;
    for (let i = 0; i < changes; i++) {
      oldLeader = await members.findLeader();
      const { header } = await all[(all.indexOf(oldLeader) + 1) % all.length].status();
      await oldLeader.ask('maintenance/transfer-leadership', { targetID: header.member_id });
      await sleep(pauseBetweenChangesMs);
    }
  }

  await Promise.all([
    ...members.members.flatMap((m) => Array.from({ length: writersPerMember }, (_, i) => write(m, `${m.name}/${i}`))),
    moveLeadership().finally(() => (isOver = true)),
  ]);
  for (const [text, times] of Object.entries(failures))
    console.error(`leader-change ${oldLeader.program ?? members.kind}: ${times} × ${text}`);
  return metrics;
}

/** @param count  scales an operation count down for quick runs */
export const leaderChange = (count) => ({ members: 3, run: (members) => measure(members, count(40)) });
