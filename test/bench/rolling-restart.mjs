// `node test/bench/rolling-restart.mjs [--clients 1000] [--pause 1000] [--rounds 1] [--kind etcd|tsetcd] [--client
// go|own]`
// Gracefully restarts three members, one at a time, while clients write. Reports how many writes succeeded and how many
// had an unknown outcome, for etcd and tsetcd, with etcd's Go client and with ours.
import { spawn } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { sleep } from '../support/wait.mjs';
import { bin, Cluster, top } from './members.mjs';

const { values: flags } = parseArgs({
  options: {
    clients: { type: 'string', default: '1000' },
    pause: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '1' },
    kind: { type: 'string' },
    client: { type: 'string' },
  },
});
/** The pause between two restarts. */
const calmMs = 3_000;

/** Starts clients that keep writing. The returned `end` stops them and returns their results. */
async function startWriters(by, endpoints) {
  const words =
    by === 'go'
      ? [join(bin, 'load'), '-endpoints', endpoints, 'writers', '-clients', flags.clients, '-pause', `${flags.pause}ms`]
      : [process.execPath, join(top, 'test/bench/writers.mjs'), endpoints, flags.clients, flags.pause];
  const child = spawn(words[0], words.slice(1), { stdio: ['pipe', 'pipe', 'ignore'] });
  let out = '';
  const ended = new Promise((resolve) => child.once('close', resolve));
  await new Promise((resolve, reject) => {
    child.once('close', () => reject(new Error(`the load ended before it began: ${words.join(' ')}`)));
    child.stdout.setEncoding('utf8').on('data', (text) => {
      out += text;
      resolve();
    });
  });
  return async () => {
    child.stdin.end();
    await ended;
    return JSON.parse(out.trim().split('\n').at(-1));
  };
}

for (const by of ['go', 'own'].filter((c) => flags.client === undefined || c === flags.client)) {
  for (const kind of ['etcd', 'tsetcd'].filter((k) => flags.kind === undefined || k === flags.kind)) {
    const cluster = new Cluster(kind, { members: 3, dir: tmpdir() });
    try {
      await cluster.start();
      const end = await startWriters(by, cluster.endpoints);
      await sleep(calmMs);
      for (let round = 0; round < Number(flags.rounds); round++) {
        for (const member of cluster.members) {
          await member.stop('SIGTERM');
          await cluster.startOne(member);
          await sleep(calmMs);
        }
      }
      const { done, errors, longestMs } = await end();
      const doubtful = Object.entries(errors).filter(([text]) => !text.startsWith('not processed: '));
      const sum = doubtful.reduce((n, [, times]) => n + times, 0);
      console.log(
        `${by === 'go' ? "etcd's client" : 'our client'} on ${kind}: ${done} writes, ${sum} in doubt, longest ${longestMs} ms`,
        errors,
      );
    } finally {
      await cluster.remove();
    }
  }
}
